/**
 * The dependencies and options of the job service, and the interface of executors, with which
 * `node` implements each kind of job.
 * @module
 */
import type { ClusterId, PeerId, Term } from '../../base/brands.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Clock, Direct, KeyValue, Logger, Random, Signer } from '../../base/ports.ts';
import type { Submission } from './table.ts';
import type { JobKind } from './types.ts';

/** Identifies the attempt for an executor. */
interface JobContext {
  /** The same in every attempt. Running an executor twice must have the same effect as once. */
  readonly id: string;
  readonly attempt: number;
}

/**
 * Does a job. A node never runs it twice at the same time, and not again after it succeeded there.
 * @param signal aborts after the time-out of one attempt, or when the node stops.
 * @returns the result for display, cut to `LIMITS.jobResultBytes`.
 */
export type Executor = (subject: string, signal: AbortSignal, job: JobContext) => Promise<string>;

/** If a node has no executor for a kind, it refuses such jobs and gets no more of them. */
export type Executors = Readonly<Partial<Record<JobKind, Executor>>>;

/** Must be a plain object, because parts of the service copy it with a spread. */
export interface JobDeps {
  readonly self: PeerId;
  readonly clusterId: ClusterId;
  /** Voters and members of the certified roster. */
  voters(): readonly PeerId[];
  members(): readonly PeerId[];
  /** false for a member, or this node, that says that it cannot do its part now. */
  isReady(peer: PeerId): boolean;
  /** The leader as far as this node knows. */
  leader(): { readonly peerId: PeerId; readonly term: Term } | undefined;
  /**
   * Refuses old leaders, and stores `term`, in which `from` claims to lead; see term-fence.ts.
   * @throws STALE_TERM: this node has seen a higher term; NOT_LEADER: the term is much too high.
   */
  fence(from: PeerId, term: Term): Promise<void>;
  /**
   * Called on the leader before it accepts a job from another member.
   * @throws the refusal.
   */
  admit(from: PeerId, job: Submission): void;
  readonly direct: Direct;
  /** A namespace that nothing else uses. */
  readonly store: KeyValue;
  readonly signer: Signer;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly executors: Executors;
  readonly emit: (kind: string, data: Readonly<Record<string, unknown>>) => void;
}

/** All times are in ms. */
export interface JobOptions {
  /** An owner that does not report for this time loses a job. @default 30,000 */
  readonly leaseMs: number;
  /** An owner that is disconnected for this time loses jobs that it began. @default 5,000 */
  readonly orphanMs: number;
  /** Interval in which the leader plans, if no change triggers it before. @default 250 */
  readonly tickMs: number;
  /** Pause between attempts to reach a peer or the leader. @default 200 */
  readonly retryMs: number;
  /** Time-out for submitting a job. @default 20,000 */
  readonly submitMs: number;
  /** Time-out for one run of an executor. @default 600,000 */
  readonly runMs: number;
  /** Number of executors that run at the same time on a node. @default 4 */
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

/** Longest time that a submission takes by default: its retries, and the last request's timeout. */
export const LONGEST_SUBMIT_MS = JOB_DEFAULTS.submitMs + LIMITS.directRequestMs;
