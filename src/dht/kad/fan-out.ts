/**
 * Scatter-gather: sends a request to several peers concurrently and returns as soon as enough of
 * them have responded. Every write, read and repair of the record store uses it, so that one slow
 * peer cannot delay a call.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { deadline } from '../../base/deadline.ts';
import type { Cancel, Clock } from '../../base/ports.ts';

/**
 * What to do after a response. `done`: return now. `enough`: wait at most `graceMs` for more
 * responses. `more`: wait until all peers have responded or the timeout expires.
 */
export type FanOutDecision = 'done' | 'enough' | 'more';

export interface FanOutOptions<T> {
  /** The candidates, in order of preference. */
  readonly peers: readonly PeerId[];
  /**
   * The number of responses wanted, which is also the concurrency. If a request fails or `counts`
   * rejects its response, the next peer is tried.
   */
  readonly width: number;
  readonly timeoutMs: number;
  readonly graceMs: number;
  /** The grace period ends when only requests to such peers are left. */
  readonly isSlow?: ((peer: PeerId) => boolean) | undefined;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** What happens to requests that are still running when `fanOut` returns. */
  readonly stragglers: 'abort' | 'finish';
  /** Rejects if the peer does not respond. */
  request(peer: PeerId, signal: AbortSignal): Promise<T>;
  /** Whether a response counts towards `width`. */
  counts(response: T): boolean;
  /** Called after each response, with all responses so far. */
  decide(responses: ReadonlyMap<PeerId, T>): FanOutDecision;
  /** Called for each failed request, except those that `fanOut` aborted when it returned. */
  onError(peer: PeerId, thrown: unknown): void;
  /** Called when the last request has ended, which may be after `fanOut` has returned. */
  onEnd?(): void;
}

/** @returns the responses that arrived in time, in order of arrival. Never rejects. */
export function fanOut<T>(options: FanOutOptions<T>): Promise<ReadonlyMap<PeerId, T>> {
  const { peers, width, clock, isSlow } = options;
  return new Promise((resolve) => {
    const limit = deadline(clock, options.timeoutMs, options.signal);
    const responses = new Map<PeerId, T>();
    let next = 0;
    const running = new Set<PeerId>();
    let counted = 0;
    let isFinished = false;
    let grace: Cancel | undefined;

    const finish = (): void => {
      if (isFinished) return;
      isFinished = true;
      grace?.();
      if (options.stragglers === 'abort') limit.abort();
      resolve(responses);
    };
    const refill = (): void => {
      while (!isFinished && running.size + counted < width) {
        const peer = peers[next++];
        if (peer === undefined) break;
        running.add(peer);
        void query(peer);
      }
      if (running.size > 0) {
        if (grace !== undefined && isSlow !== undefined && [...running].every(isSlow)) finish();
        return;
      }
      finish();
      limit.end();
      options.onEnd?.();
    };
    const query = async (peer: PeerId): Promise<void> => {
      try {
        const response = await options.request(peer, limit.signal);
        if (isFinished) return;
        responses.set(peer, response);
        if (options.counts(response)) counted++;
        const decision = options.decide(responses);
        if (decision === 'done') finish();
        else if (decision === 'enough') grace ??= clock.after(options.graceMs, finish);
      } catch (thrown) {
        // An aborted request is not the peer's fault.
        if (!isFinished || options.stragglers === 'finish') options.onError(peer, thrown);
      } finally {
        running.delete(peer);
        refill();
      }
    };
    limit.signal.addEventListener('abort', finish, { once: true });
    if (limit.signal.aborted) finish();
    refill();
  });
}
