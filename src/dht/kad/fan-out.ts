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
}

/** @returns the responses that arrived in time, in order of arrival. Never rejects. */
export function fanOut<T>(options: FanOutOptions<T>): Promise<ReadonlyMap<PeerId, T>> {
  const { peers, width, clock } = options;
  return new Promise((resolve) => {
    const limit = deadline(clock, options.timeoutMs, options.signal);
    const responses = new Map<PeerId, T>();
    let next = 0;
    let running = 0;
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
      while (!isFinished && running + counted < width) {
        const peer = peers[next++];
        if (peer === undefined) break;
        running++;
        void query(peer);
      }
      if (running > 0) return;
      finish();
      limit.end();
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
        running--;
        refill();
      }
    };
    limit.signal.addEventListener('abort', finish, { once: true });
    if (limit.signal.aborted) finish();
    refill();
  });
}
