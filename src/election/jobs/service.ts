/**
 * The background job service, which runs on every node. Any member can submit and execute jobs. The
 * leader assigns them, and the voters replicate the job table so that it survives a failover.
 * @module
 */
import { backoff } from '../../base/backoff.ts';
import type { PeerId, Term } from '../../base/brands.ts';
import { toHex } from '../../base/bytes.ts';
import { check } from '../../base/codec.ts';
import { BzzzError, type ErrorCode, toBzzzError } from '../../base/errors.ts';
import { pause } from '../../base/pause.ts';
import type { Service } from '../../base/ports.ts';
import {
  type LeaderTaskHealth,
  LeaderTaskRunner,
  type Progress,
  WATCHDOG_LIMITS,
  type WatchdogLimits,
} from '../leader-task.ts';
import { type Requester, toLeader, withLoopback } from './calls.ts';
import { JobLeader } from './leader.ts';
import { JOB_DEFAULTS, type JobDeps, type JobOptions } from './ports.ts';
import { Replica } from './replica.ts';
import { type JobKind, type JobView, jobField, jobView } from './types.ts';
import { jobRpc } from './wire.ts';
import { JobWorker } from './worker.ts';

/** Errors after which a submission is retried, possibly with another leader. */
const RETRYABLE: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'NO_LEADER',
  'NOT_LEADER',
  'LEADERSHIP_LOST',
  'STALE_TERM',
  'PEER_UNREACHABLE',
  'TIMEOUT',
  'NO_QUORUM',
  'DRAINING',
]);

/** Delay before the first retry of a submission. It doubles up to `retryMs`. */
const FIRST_RETRY_MS = 5;

export class JobService implements Service {
  readonly name = 'jobs';
  readonly #options: JobOptions;
  readonly #deps: JobDeps;
  readonly #toLeader: Requester;

  readonly #runner: LeaderTaskRunner;
  readonly #stop = new AbortController();
  #replica: Replica | undefined;
  #worker: JobWorker | undefined;
  #leader: JobLeader | undefined;
  #promoted: Term | undefined;

  constructor(
    deps: JobDeps,
    options: Partial<JobOptions> = {},
    limits: WatchdogLimits = WATCHDOG_LIMITS,
  ) {
    this.#deps = { ...deps, direct: withLoopback(deps.self, deps.direct) };
    this.#toLeader = toLeader(this.#deps.direct, deps);
    this.#options = { ...JOB_DEFAULTS, ...options };

    const run = (term: Term, signal: AbortSignal, progress: Progress): Promise<void> =>
      this.#lead(term, signal, progress);
    this.#runner = new LeaderTaskRunner({ name: 'jobs', run }, deps, limits);
  }

  /**
   * Loads the stored state and registers the request handlers.
   * @throws DISK_FAILED.
   */
  async start(): Promise<void> {
    const replica = await Replica.open(this.#deps);
    const worker = await JobWorker.open(this.#options, this.#deps);
    this.#replica = replica;
    this.#worker = worker;
    replica.serve(this.#deps.direct);
    worker.serve(this.#deps.direct);
    this.#serveLeaderRequests();
    worker.start();
  }

  /** Stops assigning jobs and aborts the running ones. */
  async stop(): Promise<void> {
    this.#stop.abort();
    const term = this.#promoted;
    await Promise.all([
      term === undefined ? undefined : this.#runner.demote(term),
      this.#worker?.stop(),
    ]);
  }

  /** Call these when this node gains and loses leadership. */
  readonly leadershipHooks = {
    start: (term: Term): void => {
      this.#promoted = term;
      this.#runner.promote(term);
    },
    /** Resolves once the scheduler of that term has stopped. */
    stop: (term: Term): Promise<void> => this.#runner.demote(term),
  } as const;

  /** Call this when the voters may have changed, so that new voters get the job table. */
  votersChanged(): void {
    this.#leader?.votersChanged();
  }

  /** Returns the health of the scheduler, which runs only on the leader. */
  health(): LeaderTaskHealth {
    return this.#runner.health();
  }

  /**
   * False while this node leads and a majority of the current voters lacks the latest job table.
   * The leader should not add or remove another voter until this is true.
   */
  get isReplicated(): boolean {
    return this.#runner.health().term === null || this.#leader?.isReplicated === true;
  }

  /** Returns all jobs, newest first. The list may be stale on nodes other than the leader. */
  list(): readonly JobView[] {
    const table = this.#leader?.table ?? this.#replica?.table;
    return [...(table?.jobs.values() ?? [])].sort((a, b) => b.submitted - a.submitted).map(jobView);
  }

  /**
   * Submits a job for any member to run. Resolves once a majority of the voters has stored it.
   * @param id an idempotency key: resubmitting it creates no new job. @default 16 random bytes
   * @throws BAD_REQUEST; BUSY; CONFLICT if the id exists with another kind or subject; any error of
   * `admit` on the leader. After `submitMs`, the last retryable error, in which case the job may
   * have been accepted.
   */
  async submit(kind: JobKind, subject: string, id?: string): Promise<JobView> {
    const { clock, random } = this.#deps;
    const submission = { kind, subject, id: id ?? toHex(random.bytes(16)) };
    try {
      check('kind', jobField.kind, submission.kind);
      check('subject', jobField.subject, submission.subject);
      check('id', jobField.id, submission.id);
    } catch (cause) {
      throw new BzzzError('BAD_REQUEST', `invalid job ${toBzzzError(cause).message}`, { cause });
    }
    const deadline = clock.now() + this.#options.submitMs;
    for (let attempt = 0; ; attempt++) {
      try {
        const { peerId, term } = this.#currentLeader();
        const request = { v: 1, term, ...submission } as const;
        return (await jobRpc.submit.call(this.#toLeader, peerId, request)).job;
      } catch (thrown) {
        const error = toBzzzError(thrown);
        const waitMs = backoff(attempt, FIRST_RETRY_MS, this.#options.retryMs);
        const expired = clock.now() + waitMs >= deadline;
        if (!RETRYABLE.has(error.code) || expired || this.#stop.signal.aborted) throw error;
        await pause(clock, waitMs, this.#stop.signal);
      }
    }
  }

  /**
   * Asks the leader whether `owner` is currently running a job with this kind and subject.
   * @throws NO_LEADER, NOT_LEADER, LEADERSHIP_LOST, PEER_UNREACHABLE or TIMEOUT.
   */
  async isOwner(owner: PeerId, kind: JobKind, subject: string): Promise<boolean> {
    const { peerId, term } = this.#currentLeader();
    const request = { v: 1, term, kind, subject, owner } as const;
    return (await jobRpc.owner.call(this.#toLeader, peerId, request)).owned;
  }

  /** @throws NO_LEADER. */
  #currentLeader(): { readonly peerId: PeerId; readonly term: Term } {
    this.#deps.wakeElection();
    const leader = this.#deps.leader();
    if (leader === undefined)
      throw new BzzzError('NO_LEADER', 'cannot schedule jobs: the cluster has no leader');
    return leader;
  }

  async #lead(term: Term, signal: AbortSignal, progress: Progress): Promise<void> {
    const leader = new JobLeader(this.#options, this.#deps, term, signal);
    this.#leader = leader;
    try {
      await leader.run(progress);
    } finally {
      this.#leader = undefined;
    }
  }

  /** @throws NOT_LEADER if this node is not the leader, or the sender knows a newer term. */
  #requireLeading(term: Term): JobLeader {
    const leader = this.#leader;
    if (leader === undefined || leader.term < term) {
      throw new BzzzError('NOT_LEADER', `this host is not the leader of term ${term}`);
    }
    return leader;
  }

  /**
   * Starts the scheduler early if this node leads. A new leader delays its tasks, but a waiting
   * submission should not be delayed too. The submitter's retry then finds the scheduler.
   */
  #startIfLeading(): void {
    const known = this.#deps.leader();
    if (known?.peerId !== this.#deps.self || this.#stop.signal.aborted) return;
    if (known.term !== this.#promoted) this.leadershipHooks.start(known.term);
  }

  #serveLeaderRequests(): void {
    const { self, direct } = this.#deps;
    jobRpc.submit.handle(direct, async (from, { term, id, kind, subject }) => {
      this.#startIfLeading();
      const leader = this.#requireLeading(term);
      // The leader's own jobs need no authorization.
      if (from !== self) this.#deps.admit(from, { id, kind, subject });
      return { v: 1 as const, job: jobView(await leader.submit(from, { id, kind, subject })) };
    });
    jobRpc.begin.handle(direct, async (from, { term, jobs }) => {
      return { v: 1 as const, granted: await this.#requireLeading(term).begin(from, jobs) };
    });
    jobRpc.ended.handle(direct, async (from, { term, reports }) => {
      return { v: 1 as const, settled: await this.#requireLeading(term).ended(from, reports) };
    });
    jobRpc.owner.handle(direct, (_from, { term, owner, kind, subject }) => {
      const jobs = [...(this.#requireLeading(term).table?.jobs.values() ?? [])];
      const owned = jobs.some(
        (job) => job.owner === owner && job.began && job.kind === kind && job.subject === subject,
      );
      return { v: 1 as const, owned };
    });
  }
}
