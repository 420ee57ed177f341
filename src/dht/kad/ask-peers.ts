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
export type Verdict = 'done' | 'enough' | 'more';

export interface Question<T> {
  /** The candidates, in order of preference. */
  readonly peers: readonly PeerId[];
  /**
   * The number of responses wanted, which is also the concurrency. If a request fails or its
   * response does not count, the next peer is tried.
   */
  readonly width: number;
  readonly timeoutMs: number;
  readonly graceMs: number;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** What happens to requests that are still running when `fanOut` returns. */
  readonly rest: 'abort' | 'finish';
  /** Rejects if the peer does not respond. */
  ask(peer: PeerId, signal: AbortSignal): Promise<T>;
  /** Whether a response counts towards `width`. */
  counts(answer: T): boolean;
  /** Called after each response, with all responses so far. */
  judge(answers: ReadonlyMap<PeerId, T>): Verdict;
  /** Called for each failed request, except those that `fanOut` aborted when it returned. */
  failed(peer: PeerId, thrown: unknown): void;
}

/** @returns the responses that arrived in time, in order of arrival. Never rejects. */
export function askPeers<T>(question: Question<T>): Promise<ReadonlyMap<PeerId, T>> {
  const { peers, width, clock } = question;
  return new Promise((resolve) => {
    const limit = deadline(clock, question.timeoutMs, question.signal);
    const answers = new Map<PeerId, T>();
    let asked = 0;
    let running = 0;
    let counted = 0;
    let over = false;
    let grace: Cancel | undefined;

    const finish = (): void => {
      if (over) return;
      over = true;
      grace?.();
      if (question.rest === 'abort') limit.abort();
      resolve(answers);
    };
    const refill = (): void => {
      while (!over && running + counted < width) {
        const peer = peers[asked++];
        if (peer === undefined) break;
        running++;
        void one(peer);
      }
      if (running > 0) return;
      finish();
      limit.end();
    };
    const one = async (peer: PeerId): Promise<void> => {
      try {
        const answer = await question.ask(peer, limit.signal);
        if (over) return;
        answers.set(peer, answer);
        if (question.counts(answer)) counted++;
        const verdict = question.judge(answers);
        if (verdict === 'done') finish();
        else if (verdict === 'enough') grace ??= clock.after(question.graceMs, finish);
      } catch (thrown) {
        // An aborted request is not the peer's fault.
        if (!over || question.rest === 'finish') question.failed(peer, thrown);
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
