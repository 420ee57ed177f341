/**
 * Follows one member's progress on a request to hold content: extends the deadline, retries after an
 * interruption, and measures the rate of a transfer that fails.
 * @module
 */
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { pause } from '../../base/pause.ts';
import type { Clock } from '../../base/ports.ts';
import { MIN_BYTES_PER_SECOND, type ProgressDeadline } from '../../base/progress-deadline.ts';
import type { HoldOptions, HoldResult } from './client.ts';

/** An attempt that ends sooner says nothing about the rate. */
const MIN_RATE_SAMPLE_MS = 5_000;
/**
 * When a link suddenly slows down, pings wait behind the data in flight, and the connection is
 * dropped and redialed. A write therefore retries a request that the member was working on. Only
 * progress renews the retries, so a member that has crashed is soon replaced.
 */
const RETRIES = 5;
const RETRY_MS = 1_000;

const isInterruption = (thrown: unknown): boolean =>
  ['PEER_UNREACHABLE', 'TIMEOUT'].includes(toBzzzError(thrown).code);

const rateOf = (reason: unknown): number | undefined =>
  reason instanceof BzzzError ? reason.details.bytesPerSecond : undefined;

type OnReport = NonNullable<HoldOptions['onProgress']>;

interface Hold {
  /** The content's size in bytes. */
  readonly size: number;
  /** False during a repair, which has its own retries. */
  readonly isWrite: boolean;
  readonly send: (signal: AbortSignal, onProgress: OnReport) => Promise<HoldResult>;
  /** Called with the number of bytes that the member has so far. */
  readonly onBytes: (bytes: number) => void;
  /** Called if the request ends after it stayed below the minimum rate. */
  readonly onSlow: (bytesPerSecond: number) => void;
}

/**
 * @param limit is ended before this returns.
 * @throws the reason of `limit`, or the error of `send`.
 */
export async function followHold(
  clock: Clock,
  limit: ProgressDeadline,
  { size, isWrite, send, onBytes, onSlow }: Hold,
): Promise<HoldResult> {
  const startedAt = clock.now();
  let received = 0;
  let hasReported = false;
  let retries = 0;
  // A member cannot gain time by reporting more than the whole content.
  const advanceTo = (bytes: number): void => {
    const more = Math.min(size, bytes) - received;
    if (more <= 0) return;
    received += more;
    retries = 0;
    limit.advance(more);
    onBytes(received);
  };
  const onProgress: OnReport = ({ bytes }) => {
    hasReported = true;
    advanceTo(bytes);
  };
  const hold = async (): Promise<HoldResult> => {
    try {
      return await send(limit.signal, onProgress);
    } catch (thrown) {
      const mayRetry = isWrite && hasReported && isInterruption(thrown);
      if (!mayRetry || ++retries > RETRIES) throw thrown;
      await pause(clock, RETRY_MS, limit.signal);
      limit.signal.throwIfAborted();
      return hold();
    }
  };
  try {
    const result = await hold();
    if (result.response === 'held') advanceTo(size);
    return result;
  } catch (thrown) {
    // A slow link can lose its connection before the first report. A closed port fails at once.
    const hasWaited = clock.now() - startedAt >= MIN_RATE_SAMPLE_MS;
    if (!hasReported && hasWaited && isInterruption(thrown)) onSlow(0);
    throw limit.signal.reason ?? thrown;
  } finally {
    limit.end();
    const ms = clock.now() - startedAt;
    const rate = rateOf(limit.signal.reason) ?? Math.floor((1_000 * received) / ms);
    const isPartial = hasReported && received < size && ms >= MIN_RATE_SAMPLE_MS;
    if (isPartial && rate < MIN_BYTES_PER_SECOND) onSlow(rate);
  }
}
