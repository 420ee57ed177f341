/** Measures traffic between hosts on loopback with the kernel's per-connection counters. */
import { spawnSync } from 'node:child_process';

/**
 * @param ports the ports used for traffic between hosts.
 * @returns the bytes sent in both directions over the currently open connections, or NaN if
 * iproute2's `ss` is missing.
 */
export function bytesBetween(ports: readonly number[]): number {
  const filter = ports.map((port) => `sport = :${port}`).join(' or ');
  const args = ['-tinH', 'state', 'established', `( ${filter} )`];
  const { status, stdout } = spawnSync('ss', args, { encoding: 'utf8' });
  if (status !== 0) return Number.NaN;
  const counts = stdout.matchAll(/bytes_(?:acked|received):(\d+)/g);
  return [...counts].reduce((sum, [, count]) => sum + Number(count), 0);
}
