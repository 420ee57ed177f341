/**
 * Waits until the host has all its configured listen addresses. At boot, the daemon may start
 * before the network interfaces are up.
 * @module
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { hasAddress } from '../../system/own-address.ts';

const POLL_MS = 500;

/**
 * Polls until every address is assigned or `signal` aborts.
 * @param listen multiaddrs such as `/ip4/10.0.0.1/tcp/4750`.
 * @param onChange called whenever the list of missing addresses changes, including when it becomes
 * empty.
 */
export async function waitForAddresses(
  listen: readonly string[],
  onChange: (missing: readonly string[]) => void,
  signal: AbortSignal,
): Promise<void> {
  let reported = '';
  while (!signal.aborted) {
    const isAssigned = await Promise.all(listen.map((address) => hasAddress(address)));
    const missing = listen.filter((_, i) => !isAssigned[i]);
    if (missing.join() !== reported) onChange(missing);
    reported = missing.join();
    if (missing.length === 0) return;
    await sleep(POLL_MS, undefined, { signal }).catch(() => undefined);
  }
}
