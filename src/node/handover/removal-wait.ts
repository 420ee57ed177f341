/**
 * The waits of a departure that is not forced. Each lasts while data arrives, and ends when it stalls.
 * A hostile host can feign progress, so a forced removal waits for nothing.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { errorText } from '../../base/errors.ts';
import { pause } from '../../base/pause.ts';
import type { Env } from '../../base/ports.ts';
import {
  MIN_BYTES_PER_SECOND,
  type ProgressDeadline,
  progressDeadline,
} from '../../base/progress-deadline.ts';
import type { OnSent } from './handover.ts';
import { type PushResponse, pollUntil } from './requests.ts';
import type { VersionCopies } from './version-copies.ts';

/** The target gives up a stalled member much sooner, in each of its passes. */
const HANDOVER_STALL_MS = 60_000;
const COPY_STALL_MS = 10_000;
/** A request can fail before this host has noticed that the target is offline. */
const DISCONNECT = { withinMs: 3_000, pollMs: 100 } as const;
const RENEW_MS = 1_000;

export interface WaitDeps extends Pick<Env, 'clock' | 'log'> {
  /** The other members that are connected. */
  readonly connected: () => readonly PeerId[];
}

/** Starts the target's handover, or polls the running one. */
export type Push = () => Promise<PushResponse>;

/**
 * Waits until the host to remove, the *target*, has handed over its data.
 * @returns false if it is offline.
 * @throws the target's error; TIMEOUT if it stalls; the signal's reason.
 */
export async function awaitHandover(
  { clock, connected }: WaitDeps,
  target: PeerId,
  push: Push,
  signal: AbortSignal,
  onSent: OnSent,
): Promise<boolean> {
  const isOnline = (): boolean => connected().includes(target);
  if (!isOnline()) return false;
  const limit = progressDeadline(clock, { idleMs: HANDOVER_STALL_MS }, signal);
  const report = growth(limit, onSent);
  try {
    await pollUntil(clock, limit.signal, async () => {
      const { isDone, sentBytes } = await push();
      // A host that reports no progress ends a stalled handover itself.
      if (sentBytes === undefined) limit.advance(MIN_BYTES_PER_SECOND);
      else report(sentBytes);
      return isDone;
    });
    return true;
  } catch (thrown) {
    for (const endMs = clock.now() + DISCONNECT.withinMs; isOnline();) {
      if (signal.aborted || clock.now() >= endMs) throw thrown;
      await pause(clock, DISCONNECT.pollMs, signal);
    }
    return false;
  } finally {
    limit.end();
  }
}

/**
 * Renews the lease of the target's handover for as long as its removal can still take effect. The
 * target would otherwise accept writes again in between. Never rejects.
 */
export async function renewHandover(
  { clock, log, connected }: WaitDeps,
  target: PeerId,
  push: Push,
  signal: AbortSignal,
  isWanted: () => boolean,
): Promise<void> {
  for (;;) {
    await pause(clock, RENEW_MS, signal);
    if (signal.aborted || !isWanted()) return;
    if (!connected().includes(target)) continue;
    await push().catch((thrown: unknown) =>
      log.debug({ target, error: errorText(thrown) }, 'failed to renew a handover'),
    );
  }
}

/**
 * Copies the files of all connected members, because this host can check only the files that it knows.
 * It skips a member that fails or stalls. Never rejects.
 */
export async function copyFromAll(
  { clock, log, connected }: WaitDeps,
  self: PeerId,
  pull: VersionCopies['pull'],
  signal: AbortSignal,
  onSent: OnSent,
): Promise<void> {
  const limit = progressDeadline(clock, { idleMs: COPY_STALL_MS }, signal);
  const report = growth(limit, onSent);
  const copy = (peer: PeerId): Promise<void> =>
    pull(self, peer, limit.signal, ({ storedBytes }) => report(storedBytes)).catch(
      (thrown: unknown) =>
        log.debug({ peer, error: errorText(thrown) }, 'failed to copy the files of a host'),
    );
  await Promise.all(connected().map(copy));
  limit.end();
}

/** Returns a function that takes samples of an amount, and counts each new maximum as progress. */
function growth(limit: ProgressDeadline, onSent: OnSent): (amount: number) => void {
  let most: number | undefined;
  return (amount) => {
    if (most !== undefined && amount > most) {
      limit.advance(amount - most);
      onSent(amount - most);
    }
    most = Math.max(most ?? amount, amount);
  };
}
