/**
 * The reconnection policy of commands that run until they are interrupted. A daemon that has
 * stopped gets time for a restart. A silent daemon or a network outage can last any time, as when a
 * laptop sleeps.
 * @module
 */
import { BzzzError, type ErrorCode, systemCode, toBzzzError } from '../../base/errors.ts';
import { pause } from '../../base/pause.ts';
import type { Clock } from '../../base/ports.ts';
import { MAX_SHARED_WAIT_MS, retryAfterSeconds } from '../../base/retry-after.ts';

export interface ReconnectOptions {
  readonly isRemote: boolean;
  readonly clock: Clock;
  readonly signal: AbortSignal | undefined;
  /** Called at the first failure that may be retried without limit. */
  readonly onOutage: (error: BzzzError) => void;
}

const RETRY_MS = 500;
const OUTAGE_RETRY_MS = 2_000;
/** How long to wait for a daemon that has stopped. A restart takes a few seconds. */
const RESTART_MS = 30_000;

/** @throws a permanent error of `attempt`, or its last error if the daemon stays stopped. */
export async function reconnect<T>(
  attempt: () => Promise<T>,
  { isRemote, clock, signal, onOutage }: ReconnectOptions,
): Promise<T> {
  let stoppedAt: number | undefined;
  let isReported = false;
  for (;;) {
    try {
      return await attempt();
    } catch (thrown) {
      const error = toBzzzError(thrown);
      if (!isUnanswered(error.code)) throw thrown;
      if (error.code === 'TIMEOUT' || (isRemote && isNetworkFailure(error))) {
        stoppedAt = undefined;
        if (!isReported) onOutage(error);
        isReported = true;
      } else {
        stoppedAt ??= clock.now();
        if (clock.now() - stoppedAt > RESTART_MS) throw thrown;
      }
      const retryMs = stoppedAt === undefined ? OUTAGE_RETRY_MS : RETRY_MS;
      const askedMs = Math.min(1_000 * retryAfterSeconds(error), MAX_SHARED_WAIT_MS);
      await pause(clock, Math.max(retryMs, askedMs), signal);
    }
    if (signal?.aborted) throw new BzzzError('INTERRUPTED', 'interrupted');
  }
}

export const isUnanswered = (code: ErrorCode): boolean =>
  code === 'DAEMON_UNREACHABLE' || code === 'BUSY' || code === 'TIMEOUT';

/** Whether the host did not answer at all. A refused connection is an answer. */
export const isNetworkFailure = ({ code, cause, details }: BzzzError): boolean =>
  code === 'DAEMON_UNREACHABLE' &&
  cause !== undefined &&
  !['ECONNRESET', 'EPIPE'].includes(systemCode(cause)) &&
  details.connectionRefused !== true;
