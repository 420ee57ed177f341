/**
 * Parses `host:port` strings. Pure.
 * @module
 */
import { isIPv6 } from 'node:net';

/** Whether `s` is a decimal port number of at least `min`. */
export const isPort = (s: string | undefined, min = 1): boolean =>
  s !== undefined && /^\d{1,5}$/.test(s) && Number(s) >= min && Number(s) <= 65_535;

/** Parses `host:port` or `[ip6]:port`. The host may be empty. */
export function hostAndPort(
  s: string,
): { readonly host: string; readonly port: string } | undefined {
  const [, ip6, host = '', port = ''] =
    /^(?:\[([0-9a-fA-F:.]+)\]|([^:/[\]]*)):(\d+)$/.exec(s) ?? [];
  const isValid = isPort(port, 0) && (ip6 === undefined || isIPv6(ip6));
  return isValid ? { host: ip6 ?? host, port } : undefined;
}
