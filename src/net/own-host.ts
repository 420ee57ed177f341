/**
 * What this host announces about itself: its addresses, and its free memory and load, which count
 * in its score as a leader. Peering must not dial the addresses that lead to this node.
 * @module
 */
import { availableParallelism, loadavg, totalmem } from 'node:os';
import type { Resources } from '../election/machine/score.ts';
import type { Host } from './host.ts';
import { normalise } from './peering/address-book.ts';
import { isLoopback } from './peering/dial-order.ts';

/** Addresses without the peer id. */
export const ownAddresses = (host: Host): readonly string[] =>
  host.getMultiaddrs().flatMap((addr) => normalise(addr.toString()) ?? []);

/** Whether `addr` leads to this node, as does every loopback address with a port it listens on. */
export function isOwnAddress(host: Host, listen: readonly string[], addr: string): boolean {
  const own = ownAddresses(host);
  const ports = new Set([...own, ...listen].map(portOf));
  return own.includes(addr) || (isLoopback(addr) && ports.has(portOf(addr)));
}

const portOf = (addr: string): string | undefined => /\/tcp\/(\d+)/.exec(addr)?.[1];

/** A container may have less than its host. */
const memoryLimit = (): number => Math.min(totalmem(), process.constrainedMemory() || totalmem());

export const ownResources = (): Resources => ({
  freeMemory: Math.min(1, process.availableMemory() / memoryLimit()),
  cpus: availableParallelism(),
  load1: loadavg()[0] ?? 0,
});
