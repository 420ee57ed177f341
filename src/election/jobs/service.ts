/**
 * The background job service, which runs on every node. Any member can submit and execute jobs. The
 * leader assigns them, and the voters replicate the job table so that it survives a failover.
 * @module
 */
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
import { JobCalls } from './calls.ts';
import { JobLeader } from './leader.ts';
import { JOB_DEFAULTS, type JobDeps, type JobOptions } from './ports.ts';
import { Replica } from './replica.ts';
import { type JobKind, type JobView, jobField, jobView } from './types.ts';
import { TOPICS, wire } from './wire.ts';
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

export class JobService implements Service {
  readonly name = 'jobs';
  readonly #options: JobOptions;
  readonly #deps: JobDeps;
  readonly #calls: JobCalls;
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
    this.#deps = deps;
    this.#options = { ...JOB_DEFAULTS, ...options };
    this.#calls = new JobCalls(deps);
    const run = (term: Term, signal: AbortSignal, progress: Progress): Promise<void> =>
      this.#lead(term, signal, progress);
    this.#runner = new LeaderTaskRunner({ name: 'jobs', run }, deps, limits);
  }

  /**
   * Loads the stored state and registers the request handlers.
   * @throws DISK_FAILED.
   */
  async start(): Promise<void> {
    const { call } = this.#calls;
    const replica = await Replica.open(this.#deps);
    const worker = await JobWorker.open(this.#options, { ...this.#deps, call });
    this.#replica = replica;
    this.#worker = worker;
    const on = this.#calls.handle.bind(this.#calls);
    on(TOPICS.state, (from, body) => replica.onState(from, body));
    on(TOPICS.chunk, (from, body) => replica.onChunk(from, body));
    on(TOPICS.store, (from, body) => replica.onStore(from, body));
    on(TOPICS.assign, (from, body) => worker.onAssign(from, body));
    on(TOPICS.ask, (from, body) => worker.onAsk(from, body));
    on(TOPICS.submit, (from, body) => this.#onSubmit(from, body));
    on(TOPICS.begin, (from, body) => this.#onBegin(from, body));
    on(TOPICS.ended, (from, body) => this.#onEnded(from, body));
    on(TOPICS.owner, async (_from, body) => this.#onOwner(body));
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

  /** Returns the health of the scheduler, which runs only on the leader. */
  health(): LeaderTaskHealth {
    return this.#runner.health();
  }

  /**
   * False while this node leads and a majority of the current voters lacks the latest table. The
   * next voter change should wait until it is true.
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
      throw new BzzzError('BAD_REQUEST', `job ${toBzzzError(cause).message}`, { cause });
    }
    const deadline = clock.now() + this.#options.submitMs;
    for (;;) {
      try {
        return await this.#submitOnce(submission);
      } catch (thrown) {
        const error = toBzzzError(thrown);
        const expired = clock.now() + this.#options.retryMs >= deadline;
        if (!RETRYABLE.has(error.code) || expired || this.#stop.signal.aborted) throw error;
        await pause(clock, this.#options.retryMs, this.#stop.signal);
      }
    }
  }

  /**
   * Asks the leader whether `owner` is currently running a job with this kind and subject.
   * @throws NO_LEADER, NOT_LEADER, PEER_UNREACHABLE or TIMEOUT.
   */
  async isOwner(owner: PeerId, kind: JobKind, subject: string): Promise<boolean> {
    const { peerId, term } = this.#currentLeader();
    const body = wire.owner.encode({ v: 1, term, kind, subject, owner });
    return wire.owned.decode(await this.#calls.call(peerId, TOPICS.owner, body)).owned;
  }

  async #submitOnce(submission: {
    readonly kind: JobKind;
    readonly subject: string;
    readonly id: string;
  }): Promise<JobView> {
    const { peerId, term } = this.#currentLeader();
    const body = wire.submit.encode({ v: 1, term, ...submission });
    const response = await this.#calls.call(peerId, TOPICS.submit, body);
    return wire.submitted.decode(response).job;
  }

  /** @throws NO_LEADER. */
  #currentLeader(): { readonly peerId: PeerId; readonly term: Term } {
    const leader = this.#deps.leader();
    if (leader === undefined) throw new BzzzError('NO_LEADER', 'nobody gives jobs out now');
    return leader;
  }

  async #lead(term: Term, signal: AbortSignal, progress: Progress): Promise<void> {
    const leader = new JobLeader(
      this.#options,
      { ...this.#deps, call: this.#calls.call },
      term,
      signal,
    );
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
      throw new BzzzError('NOT_LEADER', `this node does not lead in term ${term}`);
    }
    return leader;
  }

  async #onSubmit(from: PeerId, body: Uint8Array): Promise<Uint8Array> {
    const { term, id, kind, subject } = wire.submit.decode(body);
    const leader = this.#requireLeading(term);
    // The leader's own jobs need no authorization.
    if (from !== this.#deps.self) this.#deps.admit(from, { id, kind, subject });
    const job = await leader.submit(from, { id, kind, subject });
    return wire.submitted.encode({ v: 1, job: jobView(job) });
  }

  #onOwner(body: Uint8Array): Uint8Array {
    const { term, owner, kind, subject } = wire.owner.decode(body);
    const jobs = [...(this.#requireLeading(term).table?.jobs.values() ?? [])];
    const owned = jobs.some(
      (job) => job.owner === owner && job.began && job.kind === kind && job.subject === subject,
    );
    return wire.owned.encode({ v: 1, owned });
  }

  async #onBegin(from: PeerId, body: Uint8Array): Promise<Uint8Array> {
    const { term, jobs } = wire.begin.decode(body);
    const granted = await this.#requireLeading(term).begin(from, jobs);
    return wire.granted.encode({ v: 1, granted });
  }

  async #onEnded(from: PeerId, body: Uint8Array): Promise<Uint8Array> {
    const { term, reports } = wire.ended.decode(body);
    const settled = await this.#requireLeading(term).ended(from, reports);
    return wire.settled.encode({ v: 1, settled });
  }
}
