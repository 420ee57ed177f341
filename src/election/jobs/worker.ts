/**
 * Runs the background jobs that the leader assigns to this node, and reports their outcomes. Each
 * assignment of a job is a new attempt, and each kind of job is run by its own executor function.
 *
 * The worker asks the leader for permission before it begins an attempt. Before the leader agrees,
 * it records on a majority of the voters that the attempt may have run. Late, duplicate and stale
 * assignments are therefore harmless, and so is a leader change between assignment and start.
 * @module
 */

import type { PeerId, Term } from '../../base/brands.ts';
import { coarseClock } from '../../base/coarse-clock.ts';
import { toBzzzError } from '../../base/errors.ts';
import { CHECK_DISK } from '../../base/hints.ts';
import { LIMITS } from '../../base/limits.ts';
import { pause } from '../../base/pause.ts';
import type { Direct } from '../../base/ports.ts';
import { Task, type TaskContext } from '../../base/task.ts';
import { abortable, admitLeader, type Requester, toLeader } from './calls.ts';
import type { Executor, JobDeps, JobOptions } from './ports.ts';
import { JobRecords } from './records.ts';
import { type AssignedJob, type AttemptRef, type AttemptStatus, jobRpc } from './wire.ts';

export type WorkerDeps = Pick<
  JobDeps,
  | 'voters'
  | 'leader'
  | 'wakeElection'
  | 'unlessReplaced'
  | 'fence'
  | 'store'
  | 'clock'
  | 'log'
  | 'executors'
> & { readonly direct: Requester };

interface Run {
  /** Updated if the job is reassigned to this node while it is running. */
  attempt: number;
  /**
   * Set after a timeout. The run is no longer reported as running, but still blocks a second run.
   */
  overdue: boolean;
  readonly finished: Promise<void>;
}

/** How long `stop` waits for executors that ignore their signal, in ms. */
const STOP_MS = 2_000;

export class JobWorker {
  readonly #options: JobOptions;
  readonly #deps: WorkerDeps;
  readonly #records: JobRecords;

  readonly #waiting = new Map<string, AssignedJob>();
  readonly #running = new Map<string, Run>();
  readonly #stop = new AbortController();
  readonly #direct: Requester;
  readonly #beginTask: Task;
  readonly #reportTask: Task;

  private constructor(options: JobOptions, deps: WorkerDeps, records: JobRecords) {
    this.#options = options;
    this.#deps = deps;
    this.#records = records;

    this.#direct = abortable(toLeader(deps.direct, deps), this.#stop.signal, 'DRAINING');
    this.#beginTask = new Task(coarseClock(deps.clock), (task) => this.#beginLoop(task));
    this.#reportTask = new Task(coarseClock(deps.clock), (task) => this.#reportLoop(task));
  }

  /** Loads the stored results. Attempts that were running when the process ended count as lost. */
  static async open(options: JobOptions, deps: WorkerDeps): Promise<JobWorker> {
    const { store, clock, log } = deps;
    const records = await JobRecords.open({ kv: store.sub('done'), clock, log });
    return new JobWorker(options, deps, records);
  }

  start(): void {
    this.#beginTask.start();
    this.#reportTask.start();
  }

  /** Aborts running jobs. Any that do not end in time count as lost at the next start. */
  async stop(): Promise<void> {
    this.#stop.abort();
    await Promise.all([this.#beginTask.stop(), this.#reportTask.stop()]);
    const grace = new AbortController();
    const finished = Promise.all([...this.#running.values()].map((run) => run.finished));
    await Promise.race([finished, pause(this.#deps.clock, STOP_MS, grace.signal)]);
    grace.abort();
  }

  /** The number of running and of waiting jobs. */
  get load(): { readonly running: number; readonly waiting: number } {
    return { running: this.#running.size, waiting: this.#waiting.size };
  }

  /**
   * Registers the handlers for the leader's requests. Each handler rejects requests from earlier
   * terms.
   */
  serve(direct: Pick<Direct, 'handle'>): void {
    jobRpc.assign.handle(direct, async (from, { term, jobs }) => {
      await admitLeader(this.#deps, from, term);
      const unsupported: string[] = [];
      for (const job of jobs) {
        if (this.#deps.executors[job.kind] === undefined) unsupported.push(job.id);
        else await this.#enqueue(job);
      }
      this.#beginTask.wake();
      return { v: 1 as const, unfit: unsupported };
    });
    jobRpc.ask.handle(direct, async (from, { term, jobs }) => {
      await admitLeader(this.#deps, from, term);
      return { v: 1 as const, jobs: jobs.map((ref) => this.#statusOf(ref)) };
    });
  }

  async #enqueue(job: AssignedJob): Promise<void> {
    const { id, attempt } = job;
    if (this.#records.resultOf(id) !== undefined) {
      // A job that has succeeded here is not run again. Report its stored result instead.
      await this.#records.reuseResult(id, attempt);
      this.#reportTask.wake();
      return;
    }
    const last = this.#running.get(id)?.attempt ?? this.#records.ended(id)?.attempt ?? 0;
    const waiting = this.#waiting.get(id)?.attempt ?? 0;
    if (attempt > last && attempt > waiting) this.#waiting.set(id, job);
  }

  #statusOf({ id, attempt }: AttemptRef): AttemptStatus {
    const run = this.#running.get(id);
    if (this.#waiting.get(id)?.attempt === attempt) return { id, state: 'waiting', report: null };
    if (run?.attempt === attempt && !run.overdue) return { id, state: 'running', report: null };
    const report = run === undefined ? this.#records.ended(id) : undefined;
    if (report?.attempt === attempt) return { id, state: 'ended', report };
    return { id, state: 'none', report: null };
  }

  async #beginLoop({ signal, sleep, wait }: TaskContext): Promise<void> {
    while (!signal.aborted) {
      const next = this.#next();
      if (next.length === 0) {
        await wait(this.#options.leaseMs);
        continue;
      }
      try {
        await this.#requestBegin(next);
      } catch (thrown) {
        this.#deps.log.debug(
          { err: toBzzzError(thrown) },
          'failed to get permission from the leader to start a job',
        );
        await sleep(this.#options.retryMs);
      }
    }
  }

  /**
   * Returns the jobs that can begin now: as many as the concurrency limit allows, plus new attempts
   * of jobs that are already running.
   */
  #next(): readonly AssignedJob[] {
    let freeSlots = this.#options.concurrency - this.#running.size;
    const next: AssignedJob[] = [];
    for (const job of this.#waiting.values()) {
      if (next.length >= LIMITS.jobsPerOwner) break;
      if (!this.#running.has(job.id) && freeSlots-- <= 0) continue;
      next.push(job);
    }
    return next;
  }

  async #requestBegin(next: readonly AssignedJob[]): Promise<void> {
    const { peerId, term } = this.#leader();
    const jobs = next.map(({ id, attempt }) => ({ id, attempt }));
    const response = await jobRpc.begin.call(this.#direct, peerId, { v: 1, term, jobs });
    const granted = new Set(response.granted);
    for (const job of next) {
      // If the job was reassigned in the meantime, the permission is for an outdated attempt.
      if (this.#waiting.get(job.id) !== job) continue;
      this.#waiting.delete(job.id);
      if (granted.has(job.id) && !this.#stop.signal.aborted) this.#begin(job);
    }
  }

  #leader(): { readonly peerId: PeerId; readonly term: Term } {
    this.#deps.wakeElection();
    const leader = this.#deps.leader();
    if (leader === undefined) throw toBzzzError('no leader', 'NO_LEADER');
    return leader;
  }

  #begin(job: AssignedJob): void {
    const run = this.#running.get(job.id);
    if (run !== undefined) {
      run.attempt = job.attempt;
      return;
    }
    const executor = this.#deps.executors[job.kind];
    if (executor === undefined) return;
    const started: Run = {
      attempt: job.attempt,
      overdue: false,
      // Start in a microtask, after the run has been added to `#running`.
      finished: Promise.resolve().then(() => this.#run(job, executor, started)),
    };
    this.#running.set(job.id, started);
  }

  async #run(job: AssignedJob, executor: Executor, run: Run): Promise<void> {
    const { id } = job;
    let outcome: { readonly state: 'done' | 'failed'; readonly text: string } | undefined;
    try {
      await this.#records.begin(id, job.attempt);
      outcome = { state: 'done', text: await this.#execute(job, executor, run) };
    } catch (thrown) {
      const error = toBzzzError(thrown);
      this.#deps.log.warn(
        {
          id,
          kind: job.kind,
          err: error,
          hint: 'run `bzzz job ls` to check the status of the job',
        },
        'job failed',
      );
      outcome = { state: 'failed', text: `${error.code}: ${error.message}` };
    }
    // A job that was aborted by a shutdown does not count as failed.
    if (outcome.state === 'done' || !this.#stop.signal.aborted) {
      await this.#record(id, run, outcome.state, outcome.text);
    }
    this.#running.delete(id);
    this.#beginTask.wake();
    this.#reportTask.wake();
  }

  async #record(id: string, run: Run, state: 'done' | 'failed', text: string): Promise<void> {
    // The success also counts for a later attempt that was assigned in the meantime.
    const later = state === 'done' ? this.#waiting.get(id)?.attempt : undefined;
    if (later !== undefined) this.#waiting.delete(id);
    try {
      await this.#records.end(id, state, later ?? run.attempt, text);
    } catch (thrown) {
      // The outcome is still reported from memory, and the leader then commits it.
      this.#deps.log.error(
        { id, err: toBzzzError(thrown), hint: CHECK_DISK },
        'failed to store the job result; the job may run again',
      );
    }
  }

  async #execute(job: AssignedJob, executor: Executor, run: Run): Promise<string> {
    const controller = new AbortController();
    const abort = (): void => controller.abort();
    const cancel = this.#deps.clock.after(this.#options.runMs, () => {
      run.overdue = true;
      abort();
    });
    this.#stop.signal.addEventListener('abort', abort, { once: true });
    if (this.#stop.signal.aborted) abort();
    try {
      const { id, attempt } = job;
      return await executor(job.subject, controller.signal, { id, attempt });
    } finally {
      cancel();
      this.#stop.signal.removeEventListener('abort', abort);
    }
  }

  /** Reports finished jobs to the current leader, and retries until they are acknowledged. */
  async #reportLoop({ signal, sleep, wait }: TaskContext): Promise<void> {
    while (!signal.aborted) {
      const reports = this.#records.unsettled(LIMITS.jobsPerOwner);
      if (reports.length === 0) {
        await wait(this.#options.leaseMs);
        continue;
      }
      try {
        const { peerId, term } = this.#leader();
        const response = await jobRpc.ended.call(this.#direct, peerId, { v: 1, term, reports });
        const settled = new Set(response.settled);
        for (const { id, attempt } of reports) {
          if (settled.has(id)) await this.#records.settle(id, attempt);
        }
        if (settled.size > 0) continue;
      } catch (thrown) {
        this.#deps.log.debug(
          { err: toBzzzError(thrown) },
          'failed to report finished jobs to the leader',
        );
      }
      await sleep(this.#options.retryMs);
    }
  }
}
