/**
 * Who is there. Right after a start, of this node or of another, streams are just being opened: a
 * request that needs somebody waits a moment before it says that they are missing.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { pause } from '../../base/pause.ts';
import type { PartyDeps } from './ports.ts';
import { throwIfAborted } from './wait.ts';

const POLL_MS = 25;

/** This node and those that it can talk to now. */
export const connectedPeers = ({ signer, direct }: PartyDeps): ReadonlySet<PeerId> =>
  new Set([signer.peerId, ...direct.connected()]);

/**
 * Waits until `need` of these peers are connected, but not for long.
 * @param mostMs the time that the request has.
 * @returns those that are not. @throws INTERRUPTED when the client goes.
 */
export async function waitForPeers(
  peers: readonly PeerId[],
  need: number,
  deps: PartyDeps,
  signal: AbortSignal,
  mostMs: number = LIMITS.connectingMs,
): Promise<readonly PeerId[]> {
  const { clock } = deps;
  const end = clock.now() + Math.min(mostMs, LIMITS.connectingMs);
  for (;;) {
    throwIfAborted(signal);
    const here = connectedPeers(deps);
    const missing = peers.filter((peer) => !here.has(peer));
    if (peers.length - missing.length >= need || clock.now() >= end) return missing;
    await pause(clock, POLL_MS);
  }
}

/** Somebody is missing who may come, be it a party or a member to choose. */
const SHORTAGE_CODES: ReadonlySet<string> = new Set([
  'INSUFFICIENT_PERSISTENT_PARTIES',
  'INSUFFICIENT_PARTIES',
]);

/** Whether a request failed because too few parties are there. */
export const isShortage = (thrown: unknown): thrown is BzzzError =>
  thrown instanceof BzzzError && SHORTAGE_CODES.has(thrown.code);

/**
 * Plans a request again while too few are there for it, but not for long.
 * @param shouldWait whether it is worth while to wait for more of them.
 * @throws what `plan` throws; INTERRUPTED when the client goes.
 */
export async function planWithRetry<T>(
  plan: () => T,
  shouldWait: () => boolean,
  { clock }: PartyDeps,
  signal: AbortSignal,
): Promise<T> {
  const end = clock.now() + LIMITS.connectingMs;
  for (;;) {
    throwIfAborted(signal);
    try {
      return plan();
    } catch (thrown) {
      if (!isShortage(thrown) || clock.now() >= end || !shouldWait()) throw thrown;
    }
    await pause(clock, POLL_MS);
  }
}
