/**
 * Periodic republishing, as in Kademlia: a pass over all stored items that creates their missing
 * replicas. A pass runs soon after the start, soon after `passSoon`, and otherwise once per
 * interval. It works in batches with pauses, so that a large store does not block the node. All
 * delays are jittered, so that nodes that started together do not republish together.
 * @module
 */
import { randomFraction } from '../../base/backoff.ts';
import type { Env } from '../../base/ports.ts';
import { Task, type TaskContext } from '../../base/task.ts';

export interface RepublishTiming {
  /** Time between passes, with a jitter of ±10%. */
  readonly intervalMs: number;
  /** The delay of a pass after `start` or `passSoon` is between this and twice as long. */
  readonly soonMs: number;
  /**
   * Limits the duty cycle of a routine pass: the pause after a batch is this many times the batch's
   * duration, between {@link BATCH_PAUSE_MS} and 3 s. It does not apply after `passSoon`, because
   * replicas may then be missing. @default 0
   */
  readonly pauseRatio?: number;
}

export interface RepublisherDeps extends Env {
  /**
   * Republishes one batch.
   * @param from the cursor, which is `''` for the first batch of a pass.
   * @returns the next cursor, or undefined after the last batch.
   */
  runBatch(from: string, signal: AbortSignal): Promise<string | undefined>;
}

/** The shortest pause between two batches of a pass. */
export const BATCH_PAUSE_MS = 100;
/** A longer batch has waited for a timeout or a transfer, which a pause should not multiply. */
const MAX_PAUSE_MS = 3_000;

export class Republisher {
  readonly #timing: RepublishTiming;
  readonly #deps: RepublisherDeps;
  readonly #task: Task;
  #isRequested = false;

  constructor(timing: RepublishTiming, deps: RepublisherDeps) {
    this.#timing = timing;
    this.#deps = deps;
    this.#task = new Task(deps.clock, (context) => this.#run(context));
  }

  start(): void {
    this.#task.start();
  }

  stop(): Promise<void> {
    return this.#task.stop();
  }

  /**
   * Schedules an early pass. If a pass is running, another one follows it. A pass that is due sooner
   * keeps its time. Otherwise, a flapping host or a series of changes would prevent all repairs.
   */
  passSoon(): void {
    this.#isRequested = true;
    this.#task.wake();
  }

  async #run(context: TaskContext): Promise<void> {
    const { intervalMs, soonMs } = this.#timing;
    const { clock, random } = this.#deps;
    const jitter = (): number => randomFraction(random);
    const soon = (): number => clock.now() + soonMs * (1 + jitter());
    this.#isRequested = false;
    let isUrgent = false;
    let dueAt = soon();
    while (await context.wait(Math.max(0, dueAt - clock.now()))) {
      if (this.#isRequested) {
        this.#isRequested = false;
        isUrgent = true;
        dueAt = Math.min(dueAt, soon());
      } else {
        await this.#pass(context, isUrgent);
        isUrgent = false;
        dueAt = clock.now() + intervalMs * (0.9 + jitter() / 5);
      }
    }
  }

  async #pass({ signal, sleep }: TaskContext, isUrgent: boolean): Promise<void> {
    const { runBatch, clock, log } = this.#deps;
    try {
      for (let from = ''; ;) {
        const startedAt = clock.now();
        const next = await runBatch(from, signal);
        const ratio = isUrgent || this.#isRequested ? 0 : (this.#timing.pauseRatio ?? 0);
        const pauseMs = Math.min(Math.round(ratio * (clock.now() - startedAt)), MAX_PAUSE_MS);
        if (next === undefined || !(await sleep(Math.max(BATCH_PAUSE_MS, pauseMs)))) return;
        from = next;
      }
    } catch (err) {
      log.warn({ err }, 'failed to republish some records; retrying in the next pass');
    }
  }
}
