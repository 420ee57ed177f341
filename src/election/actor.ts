/**
 * Runs the election state machine: queues its inputs, performs its effects and manages its timer. A
 * change of the roster (the cluster's membership log) takes priority over all other inputs.
 *
 * If this process was busy, heartbeats may still be waiting in the sockets when the timer fires.
 * The tick is therefore deferred by one event loop iteration, or more if the timer was late, and
 * handled after all messages received by then. Otherwise a busy node would wrongly conclude that
 * the leader has failed.
 * @module
 */

import { MachineRunner, type RunnerDeps } from '../base/machine-runner.ts';
import type { Clock } from '../base/ports.ts';
import { Timer } from '../base/task.ts';
import { beginElection, stepElection, wakeAt } from './machine/machine.ts';
import type {
  ElectionContext,
  ElectionEffect,
  ElectionInput,
  ElectionState,
  ElectionStep,
  HardState,
  RosterFacts,
} from './machine/types.ts';

/** Maximum number of queued messages. Further ones are dropped and counted. */
const MAX_QUEUED_MESSAGES = 1_024;
/**
 * Maximum number of queued inputs of all kinds. It exceeds the limit for messages, so that messages
 * cannot crowd out local requests.
 */
const MAX_QUEUED_INPUTS = 2 * MAX_QUEUED_MESSAGES;
/** If a timer fires later than this, the event loop was blocked. */
const LATE_MS = 20;
/** Number of event loop iterations to wait after a late timer. */
const LATE_ITERATIONS = 3;
/** Reset a pending timer if it would fire at least this much too early, to save a wake-up. */
const TOO_EARLY_MS = 500;

export interface ActorDeps
  extends Pick<RunnerDeps<ElectionState, ElectionInput, ElectionEffect>, 'perform' | 'onCrash'> {
  readonly clock: Clock;
  /** Resolves after one event loop iteration, during which pending messages are delivered. */
  readonly nextTurn: () => Promise<void>;
  /** Returns the same object until the roster changes. */
  readonly facts: () => RosterFacts;
  readonly context: (roster: RosterFacts) => ElectionContext;
}

export class ElectionActor extends MachineRunner<ElectionState, ElectionInput, ElectionEffect> {
  readonly #deps: ActorDeps;
  readonly #first: ElectionStep;
  #facts: RosterFacts;
  readonly #timer: Timer;
  #timerAt = 0;
  /** True from the moment the timer fires until its tick is queued. */
  #waking = false;
  #tickDue = false;

  /** Computes the initial state. The effects of that first step wait until {@link start}. */
  constructor(hard: HardState, deps: ActorDeps) {
    const { context, facts, perform, onCrash } = deps;
    const first = beginElection(hard, context(facts()));
    const step = (state: ElectionState, input: ElectionInput): ElectionStep =>
      stepElection(state, input, context(facts()));
    super(first.state, { step, perform, onCrash }, true);
    this.#deps = deps;
    this.#timer = new Timer(deps.clock);
    this.#first = first;
    this.#facts = facts();
  }

  /** Starts the machine. Call it once. */
  start(): void {
    this.begin(this.#first);
  }

  /** Handles an input, synchronously if the machine is idle. Returns false if the queue is full. */
  override feed(input: ElectionInput): boolean {
    return super.feed(input, input.type === 'message' ? MAX_QUEUED_MESSAGES : MAX_QUEUED_INPUTS);
  }

  /** Call this whenever the roster may have changed. */
  checkRoster(): void {
    this.drain();
  }

  override close(): Promise<void> {
    this.#timer.clear();
    return super.close();
  }

  protected override next(): ElectionInput | undefined {
    return this.#rosterChange() ?? super.next() ?? this.#tick();
  }

  /**
   * Arms the timer. If the pending timer is due slightly earlier, it is kept, and is set again after
   * it fires. This avoids a reset on every heartbeat.
   */
  protected override paused(): void {
    const at = wakeAt(this.state);
    if (this.#waking || this.#tickDue || at === Number.POSITIVE_INFINITY) return;
    const earlyMs = at - this.#timerAt;
    if (this.#timer.isPending && earlyMs >= 0 && earlyMs < TOO_EARLY_MS) return;

    this.#timerAt = at;
    const ms = Math.max(0, Math.ceil(at - this.#deps.clock.now()));
    this.#timer.set(ms, () => this.#fired());
  }

  #rosterChange(): ElectionInput | undefined {
    const facts = this.#deps.facts();
    if (facts === this.#facts) return undefined;
    this.#facts = facts;
    return { type: 'roster' };
  }

  #tick(): ElectionInput | undefined {
    if (!this.#tickDue) return undefined;
    this.#tickDue = false;
    return this.#isDue() ? { type: 'tick' } : undefined;
  }

  #isDue(): boolean {
    return this.#deps.clock.now() >= wakeAt(this.state);
  }

  #fired(): void {
    if (!this.#isDue()) {
      this.paused();
      return;
    }
    const late = this.#deps.clock.now() - this.#timerAt > LATE_MS;
    this.#waking = true;
    this.#wake(late ? LATE_ITERATIONS : 1).catch((error: unknown) => this.crash(error));
  }

  async #wake(iterations: number): Promise<void> {
    for (let i = 0; i < iterations; i++) await this.#deps.nextTurn();
    this.#waking = false;
    this.#tickDue = true;
    this.drain();
  }
}
