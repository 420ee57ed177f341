/**
 * Sends a request to several peers at once, and returns as soon as enough of them have answered.
 * Every write, read and repair of the record store uses it, so that no slow peer delays a call.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { deadline } from '../../base/deadline.ts';
import type { Cancel, Clock } from '../../base/ports.ts';

/**
 * `done`: return now. `enough`: wait for further answers, but for `graceMs` at most. `more`: wait
 * until all peers have answered or the time is up.
 */
export type Verdict = 'done' | 'enough' | 'more';

export interface Question<T> {
  /** In the order in which they are asked. */
  readonly peers: readonly PeerId[];
  /**
   * Number of wanted answers, and of peers asked at once. Others are asked if one does not count.
   */
  readonly width: number;
  readonly timeoutMs: number;
  readonly graceMs: number;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** What happens to requests that still run when `askPeers` returns. */
  readonly rest: 'abort' | 'finish';
  /** Rejects if the peer does not answer. */
  ask(peer: PeerId, signal: AbortSignal): Promise<T>;
  /** Whether an answer counts towards `width`. */
  counts(answer: T): boolean;
  /** Called after each answer with all answers so far. */
  judge(answers: ReadonlyMap<PeerId, T>): Verdict;
  /** Called for each peer that did not answer, unless its request was aborted by the end. */
  failed(peer: PeerId, thrown: unknown): void;
}

/** @returns the answers that came in time, in the order of their arrival. Never rejects. */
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
        // An aborted request is no failure of its peer.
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
