/** A round: clients work while faults occur, and then the cluster must recover. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Cluster } from './harness/cluster.ts';
import type { Host } from './harness/host.ts';
import { type Goal, poll } from './harness/poll.ts';
import { Random } from './harness/random.ts';
import { type History, now, type Recorder } from './history.ts';
import type { StoredData } from './stored-data.ts';

/** After the last fault, everything must work again within this time. */
const RECOVERY_MS = 120_000;
/** Goals are polled in turn, so on a busy machine, the checker gets to some after the deadline. */
const MIN_GOAL_MS = 15_000;
/** The most actions of one client that wait for responses at once. */
const MAX_PENDING = 3;
/** The longest time that a fault waits for the bursts to get under way. */
const BURST_START_MS = 1_500;

/** Many requests at once. It calls `underWay` when some have ended, and others have not. */
export type Burst = (underWay: () => void) => Promise<unknown>;

/** Prepares a cluster once, and returns the function that runs the clients of each round. */
export type Workload = (
  cluster: Cluster,
  data: StoredData,
) => Promise<(round: Round) => Promise<Settle>>;

/** Records the final state, once all clients have stopped and the cluster is healthy. */
export type Settle = () => Promise<void>;

interface RoundOptions {
  readonly number: number;
  readonly seed: string;
  readonly rate: number;
  readonly isMixed: boolean;
}

export class Round {
  readonly cluster: Cluster;
  readonly hosts: readonly Host[];
  readonly recorder: Recorder;
  readonly history: History;
  readonly name: string;
  readonly random: Random;
  readonly #rate: number;
  readonly #faultsEnded = Promise.withResolvers<void>();
  readonly #background: Promise<unknown>[] = [];
  readonly #bursts: Burst[] = [];
  #deadline = Infinity;
  #hasMissedGoal = false;
  #counter = 0;
  #areClientsHeld = false;

  constructor(cluster: Cluster, { number, seed, rate, isMixed }: RoundOptions) {
    this.cluster = cluster;
    this.hosts = cluster.hosts;
    this.recorder = cluster.recorder;
    this.name = `r${number}`;
    this.random = new Random(`${seed}/${number}`);
    // Every host takes part in a write, so a larger cluster gets fewer requests.
    this.#rate = (rate * 3) / Math.max(3, this.hosts.length);
    const hosts = this.hosts.map(({ name }) => name);
    this.history = { hosts, isMixed, operations: this.recorder.operations };
  }

  /** Returns a name that is unique in the run. */
  unique(prefix: string): string {
    return `${prefix}-${this.name}-${++this.#counter}`;
  }

  anyHost(except?: Host): Host {
    const candidates = this.hosts.filter((host) => host !== except || this.hosts.length === 1);
    const responsive = candidates.filter((host) => !host.isBacklogged);
    return this.random.pick(responsive.length > 0 ? responsive : candidates);
  }

  get haveFaultsEnded(): boolean {
    return this.#deadline !== Infinity;
  }

  /** Starts an action at random intervals with the given mean, until the faults end. */
  async every(
    meanMs: number,
    action: () => Promise<unknown>,
    maxPending = MAX_PENDING,
  ): Promise<void> {
    const pending = new Set<Promise<unknown>>();
    while (!this.haveFaultsEnded) {
      // Backpressure. Without it, a slow machine would test little but load shedding.
      const hasRoom = pending.size < maxPending && this.hosts.some((host) => !host.isBacklogged);
      if (hasRoom && !this.#areClientsHeld) {
        const task: Promise<unknown> = action().then(() => pending.delete(task));
        pending.add(task);
      }
      const delay = this.random.between(0, (2 * meanMs) / this.#rate);
      await Promise.race([sleep(delay), this.#faultsEnded.promise]);
    }
    await Promise.all(pending);
  }

  /** Starts a burst at random intervals, and before some faults, until the faults end. */
  bursts(meanMs: number, burst: Burst): Promise<void> {
    this.#bursts.push(burst);
    return this.every(meanMs, () => burst(() => {}), 1);
  }

  /** Starts one workload's burst, and returns in its middle, so that a fault can interrupt it. */
  async startBurst(): Promise<void> {
    if (this.#bursts.length === 0) return;
    const underWay = Promise.withResolvers<void>();
    const burst = this.random.pick(this.#bursts)(underWay.resolve);
    await Promise.race([this.waitAtMost(BURST_START_MS, burst), underWay.promise]);
  }

  /** Keeps `every` from starting actions during a task. */
  async withoutClients(task: () => Promise<void>): Promise<void> {
    this.#areClientsHeld = true;
    await task();
    this.#areClientsHeld = false;
  }

  /** Stops waiting for a slow request, but leaves it running, so that its result is recorded. */
  waitAtMost<T>(ms: number, request: Promise<T>): Promise<T | undefined> {
    this.#background.push(request);
    return Promise.race([request, sleep(ms, undefined)]);
  }

  /** Waits for the requests that `waitAtMost` left running. */
  async drain(): Promise<void> {
    while (this.#background.length > 0) await this.#background.pop();
  }

  /** Stops the clients, and starts the time for recovery. */
  endFaults(): void {
    this.#deadline = now() + RECOVERY_MS;
    this.#faultsEnded.resolve();
  }

  /** Records whether a goal is reached before the time for recovery ends. */
  async eventually(goal: string, isReached: Goal, extraMs = 0): Promise<boolean> {
    const earliest = now() + (this.#hasMissedGoal ? 0 : MIN_GOAL_MS);
    const { result } = await this.recorder.record('recovery', 'all', { goal }, () =>
      poll(isReached, () => Math.max(earliest, this.#deadline + extraMs)),
    );
    this.#hasMissedGoal ||= result !== 'ok';
    return result === 'ok';
  }

  /**
   * Keeps a stream or process running for each host.
   * @returns a function that stops them.
   */
  keepRunning(run: (host: Host, signal: AbortSignal) => Promise<unknown>): () => Promise<void> {
    const stop = new AbortController();
    const loops = this.hosts.map(async (host) => {
      while (!stop.signal.aborted) {
        await run(host, stop.signal);
        await sleep(500);
      }
    });
    return async () => {
      stop.abort();
      await Promise.all(loops);
    };
  }
}
