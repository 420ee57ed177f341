/**
 * Reads this host's own addresses and resource usage, which it announces to other members. Free
 * memory and CPU load help to rank the candidates in a leader election. The addresses also keep the
 * host from dialling itself.
 * @module
 */
import { availableParallelism, loadavg, totalmem } from 'node:os';
import type { Resources } from '../election/machine/score.ts';
import type { Host } from './host.ts';
import { normalise } from './peering/address-book.ts';
import { isLoopback } from './peering/dial-order.ts';

/** The host's multiaddrs, without the peer id. */
export const ownAddresses = (host: Host): readonly string[] =>
  host.getMultiaddrs().flatMap((addr) => normalise(addr.toString()) ?? []);

/**
 * Whether `addr` reaches this node. That includes any loopback address with a port that this node
 * listens on.
 */
export function isOwnAddress(host: Host, listen: readonly string[], addr: string): boolean {
  const own = ownAddresses(host);
  const ports = new Set([...own, ...listen].map(portOf));
  return own.includes(addr) || (isLoopback(addr) && ports.has(portOf(addr)));
}

const portOf = (addr: string): string | undefined => /\/tcp\/(\d+)/.exec(addr)?.[1];

/** A container's memory limit may be below the machine's total. */
const memoryLimit = (): number => Math.min(totalmem(), process.constrainedMemory() || totalmem());

export const ownResources = (): Resources => ({
  freeMemory: Math.min(1, process.availableMemory() / memoryLimit()),
  cpus: availableParallelism(),
  load1: loadavg()[0] ?? 0,
});
