/**
 * Reads a host and its port, as people type them. Pure.
 * @module
 */
import { isIPv6 } from 'node:net';

/** Whether it is the decimal number of a port. */
export const isPort = (s: string | undefined, min = 1): boolean =>
  s !== undefined && /^\d{1,5}$/.test(s) && Number(s) >= min && Number(s) <= 65_535;

/** `host:port` or `[ip6]:port`; the host may be absent. */
export function hostAndPort(
  s: string,
): { readonly host: string; readonly port: string } | undefined {
  const [, ip6, host = '', port = ''] =
    /^(?:\[([0-9a-fA-F:.]+)\]|([^:/[\]]*)):(\d+)$/.exec(s) ?? [];
  const isGood = isPort(port, 0) && (ip6 === undefined || isIPv6(ip6));
  return isGood ? { host: ip6 ?? host, port } : undefined;
}
