/**
 * Waits for addresses to listen on that the host does not have yet, as at a boot that is faster
 * than the network.
 * @module
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { hasAddress } from '../../system/own-address.ts';

const LOOK_MS = 500;

/**
 * @param listen multiaddrs such as `/ip4/10.0.0.1/tcp/4750`.
 * @param tell called with the addresses that are missing, whenever these change, and at the end
 * with none.
 * @param signal ends the wait.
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
