/** The time that S3 allows an ECDSA session after its coordinator has failed. */

import {
  SIGNING_TIMING,
  withEcdsaRounds,
} from '../../../../src/mpc/protocols/sign/machine/timing.ts';
import { IS_ECDSA } from '../mode.ts';
import type { Plan } from '../plan.ts';

/** The checks wait at least this long for any session. It covers every takeover with FROST. */
const FROST_MS = 2_500;
/** A coordinator repeats its request this often before it gives up on the best set of signers. */
const COMMIT_RETRIES = 4;

/**
 * Returns how much longer a takeover can take than with FROST. The last holder in the takeover order
 * may be the only survivor that still runs the session. Its first attempt starts without asking the
 * holders, so it may include a dead one and time out.
 */
export function ecdsaExtraMs({ threshold, holders, skew }: Plan): number {
  if (!IS_ECDSA) return 0;
  const timing = withEcdsaRounds(SIGNING_TIMING, threshold, 0, { runningAttempts: 0, medianMs: 0 });
  const retryMs = timing.sharesMs + COMMIT_RETRIES * timing.commitRetryMs;
  return Math.max(0, ((holders - 1) * timing.takeoverMs + retryMs) / (1 - skew) - FROST_MS);
}
