/**
 * The dependencies and options of the background job service. The leader assigns each job to one
 * member, its owner, and each assignment is a new attempt. Each kind of job is implemented by an
 * executor, a function that the node supplies.
 * @module
 */
import type { ClusterId, PeerId, Term } from '../../base/brands.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Direct, Env, KeyValue, Signer } from '../../base/ports.ts';
import type { Submission } from './table.ts';
import type { Job, JobKind } from './types.ts';

/** Tells an executor which attempt it is running. */
interface JobContext {
  /** The job id, which is the same for all attempts. Executors must be idempotent per id. */
  readonly id: string;
  readonly attempt: number;
}

/**
 * Runs a job. A node never runs one job twice at the same time, and never reruns a job that has
 * succeeded on that node.
 * @param signal aborts when the attempt times out or the node stops.
 * @returns a result for display, which is truncated to `LIMITS.jobResultBytes`.
 */
export type Executor = (subject: string, signal: AbortSignal, job: JobContext) => Promise<string>;

/**
 * A node refuses jobs of a kind for which it has no executor. The leader then stops sending it jobs
 * of that kind.
 */
export type Executors = Readonly<Partial<Record<JobKind, Executor>>>;

/** Must be a plain object, because parts of the service copy it with a spread. */
export interface JobDeps extends Env {
  readonly self: PeerId;
  readonly clusterId: ClusterId;
  /** The cluster's current voters and members. */
  voters(): readonly PeerId[];
  members(): readonly PeerId[];
  /**
   * Returns false if the member, which may be this node, announces a failed check of its disk,
   * clock or network.
   */
  isReady(peer: PeerId): boolean;
  /** The leader as far as this node knows. */
  leader(): { readonly peerId: PeerId; readonly term: Term } | undefined;
  /** Called before a request to the leader, so that a silent leader is replaced promptly. */
  wakeElection(): void;
  /** Rejects with LEADERSHIP_LOST if another leader is elected before `request` settles. */
  unlessReplaced<T>(request: Promise<T>): Promise<T>;
  /** Returns the previous leader if it has stopped responding. It may still be connected. */
  silentPredecessor(): PeerId | undefined;
  /**
   * Checks `term` as a fencing token and persists it (see term-fence.ts).
   * @throws STALE_TERM if this node has seen a higher term; NOT_LEADER if it is implausibly high.
   */
  fence(from: PeerId, term: Term): Promise<void>;
  /** Authorizes a job that another member submits. Called on the leader, and throws to refuse. */
  admit(from: PeerId, job: Submission): void;
  /** Returns those of `members` that can run a job. By default, all can. */
  readonly suitedOwners?: (job: Job, members: readonly PeerId[]) => readonly PeerId[];
  readonly direct: Pick<Direct, 'request' | 'handle' | 'connected'>;
  /** A namespace dedicated to jobs. */
  readonly store: KeyValue;
  readonly signer: Signer;

  readonly executors: Executors;
  readonly emit: (kind: string, data: Readonly<Record<string, unknown>>) => void;
}

/** All times are in ms. */
export interface JobOptions {
  /**
   * An owner loses a job if it has not confirmed to the leader for this long that it still has the
   * job. @default 30,000
   */
  readonly leaseMs: number;
  /**
   * An owner that is disconnected for this long loses the jobs that it has begun. @default 5,000
   */
  readonly orphanMs: number;
  /** How often the leader schedules while any job is unfinished. @default 250 */
  readonly tickMs: number;
  /** Delay between attempts to reach a peer or the leader. @default 200 */
  readonly retryMs: number;
  /** Timeout for submitting a job. @default 20,000 */
  readonly submitMs: number;
  /** Timeout for one run of an executor. @default 600,000 */
  readonly runMs: number;
  /** Maximum number of executors running at once on a node. @default 4 */
  readonly concurrency: number;
}

export const JOB_DEFAULTS: JobOptions = {
  leaseMs: 30_000,
  orphanMs: 5_000,
  tickMs: 250,
  retryMs: 200,
  submitMs: 20_000,
  runMs: 600_000,
  concurrency: 4,
};

/**
 * The longest that a submission can take by default: all retries plus the last request's timeout.
 */
export const LONGEST_SUBMIT_MS = JOB_DEFAULTS.submitMs + LIMITS.directRequestMs;
