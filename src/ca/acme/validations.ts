/**
 * Runs the validations that this host's clients have started, in the background (RFC 8555, sections
 * 7.5.1 and 8.2). Each counts against its client's address until every holder that is not slow has
 * responded, even if the verdict came earlier, so that one address cannot fill the holders' slots.
 * @module
 */
import { deadline } from '../../base/deadline.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { pause } from '../../base/pause.ts';
import type { Clock } from '../../base/ports.ts';
import { FairLimit } from './fair-limit.ts';
import { PROBES, REPROBE_MS } from './holder.ts';
import type { ChallengeType } from './ports.ts';
import { type Problem, toProblem } from './problem.ts';

/** The total is this host's share of each holder's slots, so it waits here and not there. */
const RUNNING = {
  what: 'ACME validations',
  total: PROBES.perSender,
  perSender: 12,
  waitMs: 120_000,
};
const MAX_QUEUED = 1_024;
/** Most validations end within this time, which saves the client a poll. */
const HOLD_MS = 2_000;
/** No retry starts later than this. Some clients stop polling after a minute. */
const RETRY_FOR_MS = 20_000;

interface Validation {
  readonly id: string;
  readonly type: ChallengeType;
  readonly sender: string;
  /**
   * Asks all holders once, and calls `onFailed` as soon as the challenge is invalid.
   * @returns why there is no verdict, if there is none.
   */
  attempt(onFailed: () => void): Promise<Problem | undefined>;
  /** Ends a validation that has no verdict. */
  giveUp(problem: Problem): void;
}

export class Validations {
  readonly #clock: Clock;
  readonly #limit: FairLimit;
  readonly #started = new Map<string, ChallengeType>();

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#limit = new FairLimit(RUNNING, clock);
  }

  /** Returns undefined unless the validation is queued or running. */
  typeOf(id: string): ChallengeType | undefined {
    return this.#started.get(id);
  }

  /**
   * Starts the validation, unless it has started already, and briefly waits for its verdict.
   * @throws BUSY if the queue is full. The client can then respond again.
   */
  async start(validation: Validation): Promise<void> {
    const { id, type, sender } = validation;
    if (this.#started.has(id)) return;
    if (this.#started.size >= MAX_QUEUED)
      throw new BzzzError('BUSY', 'too many ACME validations are queued; retry later');
    this.#started.set(id, type);
    const hold = deadline(this.#clock, HOLD_MS);
    const run = this.#limit
      .run(sender, () => this.#attemptUntilDecided(validation, hold.abort))
      .catch((thrown: unknown) => {
        if (!hold.signal.aborted) throw thrown;
        validation.giveUp(toProblem(toBzzzError(thrown)));
      })
      .finally(() => this.#started.delete(id));
    await Promise.race([run, pause(this.#clock, Infinity, hold.signal)]).finally(hold.end);
  }

  async #attemptUntilDecided({ attempt, giveUp }: Validation, onFailed: () => void): Promise<void> {
    const lastStart = this.#clock.now() + RETRY_FOR_MS;
    for (;;) {
      const problem = await attempt(onFailed);
      if (problem === undefined) return;
      if (this.#clock.now() + REPROBE_MS > lastStart) return giveUp(problem);
      await pause(this.#clock, REPROBE_MS);
    }
  }
}
