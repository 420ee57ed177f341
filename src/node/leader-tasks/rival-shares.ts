/**
 * Refreshes the keys of which this host still has the share of a rival link. That share cannot be
 * erased within its epoch, but it fits the share that a faulty participant of the same session has
 * kept, even if that participant is no longer a holder. Only the next epoch makes it worthless.
 *
 * Every holder does this for itself, because no other host knows which shares it has left.
 * @module
 */
import { toBzzzError } from '../../base/errors.ts';
import { pause } from '../../base/pause.ts';
import type { Clock, Logger } from '../../base/ports.ts';
import { dueKeys, type KeyAge } from '../../mpc/keys/key-age.ts';

/** Time for the holders to agree on one link, and before the first retry, in ms. */
const INTERVAL_MS = 600_000;

export interface RivalShareDeps {
  readonly keys: () => readonly KeyAge[];
  readonly refresh: (keyId: string, signal: AbortSignal) => Promise<unknown>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Runs until the signal aborts. Retries with exponential backoff: a failure also leaves rows. */
export async function refreshRivalShares(deps: RivalShareDeps, signal: AbortSignal): Promise<void> {
  /** For each due key, the number of rounds in which it has been due. */
  let rounds = new Map<string, number>();
  for (;;) {
    await pause(deps.clock, INTERVAL_MS, signal);
    if (signal.aborted) return;
    const due = dueKeys(deps.keys(), INTERVAL_MS);
    const before = rounds;
    rounds = new Map(due.map(({ keyId }) => [keyId, (before.get(keyId) ?? 0) + 1]));
    for (const { keyId, name } of due) {
      if (!Number.isInteger(Math.log2(rounds.get(keyId) ?? 1))) continue;
      await deps.refresh(keyId, signal).catch((thrown: unknown) => {
        const { code, message, hint } = toBzzzError(thrown);
        deps.logger.warn(
          { keyId, name, code, hint },
          `could not refresh a key to erase the share of an unfinished session: ${message}`,
        );
      });
    }
  }
}
