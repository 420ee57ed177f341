/**
 * Waits until the host has all its configured listen addresses. At boot, the daemon may start
 * before the network interfaces are up.
 * @module
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { hasAddress } from '../../system/own-address.ts';

const LOOK_MS = 500;

/**
 * Polls until every address is assigned or `signal` aborts.
 * @param listen multiaddrs such as `/ip4/10.0.0.1/tcp/4750`.
 * @param onChange called with the missing addresses whenever they change, finally with none.
 */
export async function waitForAddresses(
  listen: readonly string[],
  tell: (missing: readonly string[]) => void,
  signal: AbortSignal,
): Promise<void> {
  let told = '';
  while (!signal.aborted) {
    const there = await Promise.all(listen.map((address) => hasAddress(address)));
    const missing = listen.filter((_, i) => !there[i]);
    if (missing.join() !== told) tell(missing);
    told = missing.join();
    if (missing.length === 0) return;
    await sleep(LOOK_MS, undefined, { signal }).catch(() => undefined);
  }
}
