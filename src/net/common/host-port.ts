/**
 * Formats a TCP multiaddr for messages.
 * @module
 */

/** Formats a TCP multiaddr as `host:port`, such as `10.0.0.1:4750`. */
export function hostPortOf(addr: string): string {
  const [, kind, host = '', , port = ''] = addr.split('/');
  return kind === 'ip6' ? `[${host}]:${port}` : `${host}:${port}`;
}
