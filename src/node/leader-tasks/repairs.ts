/**
 * Coordinates the repair of DHT replicas after hosts leave or return. The leader submits one
 * background job of kind `repair`, whose subject (its argument) lists those hosts. The job is
 * assigned to one member, its owner. The owner sends a repair order on the topic `records/repair`
 * to every member, which checks its affected records and responds with a report.
 *
 * A member obeys an order only after the leader confirms that the sender owns the job. Without a
 * leader, each member starts the repair on its own.
 * @module
 */

import { z } from 'zod';
import type { PeerId } from '../../base/brands.ts';
import { check, field, wireObject } from '../../base/codec.ts';
import { counted } from '../../base/counted.ts';
import { BzzzError, type ErrorCode, errorText, toBzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Cancel, Direct, Env } from '../../base/ports.ts';
import { messageCodec, rpc } from '../../base/rpc.ts';
import { REPAIR_TOPIC, type Repairer, type RepairReport } from '../../dht/anti-entropy/repair.ts';

/** Prefix of a job subject that lists hosts. Other `repair` jobs name the address of one record. */
const SUBJECT = 'holders:';
/** Maximum number of peer ids in one subject. Each takes 52 bytes plus a comma. */
const MAX_CHANGED = Math.floor((LIMITS.jobSubjectBytes - SUBJECT.length) / 53);
/** Timeout for one member's pass over its records. */
const PASS_MS = 300_000;
/** Stop waiting for the report of a member that has been disconnected for this long. */
const DISCONNECTED_MS = 10_000;
const FRAME_BYTES = 4_096;
/** Errors that a submission gets during an ordinary leader change. */
const LEADER_CHANGED: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'LEADERSHIP_LOST',
  'NOT_LEADER',
]);

const changedSchema = z.array(field.peerId).min(1).max(MAX_CHANGED).readonly();
export const orderSchema = wireObject({ v: z.literal(1), changed: changedSchema }).readonly();
export const reportSchema = wireObject({
  v: z.literal(1),
  checked: field.uint,
  /** The number of fully replicated records. `whole` is the wire name. */
  whole: field.uint,
}).readonly();

const repairRpc = rpc(
  REPAIR_TOPIC,
  messageCodec('repair request', orderSchema, FRAME_BYTES),
  messageCodec('repair report', reportSchema, FRAME_BYTES),
);

export interface RepairsDeps extends Pick<Env, 'clock' | 'log'> {
  readonly self: PeerId;
  readonly direct: Direct;
  readonly repairer: Pick<Repairer, 'ordered' | 'useOrders'>;
  /** Returns the current leader, if one is known. */
  readonly leader: () => PeerId | undefined;
  /** Submits a `repair` job. */
  readonly submit: (subject: string) => Promise<unknown>;
  /**
   * Asks the leader whether `from` owns this job.
   * @throws if the leader cannot be reached.
   */
  readonly ownsJob: (from: PeerId, subject: string) => Promise<boolean>;
}

/** Submits repair jobs while this node leads, executes them, and obeys other members' orders. */
export class Repairs {
  readonly #deps: RepairsDeps;

  constructor(deps: RepairsDeps) {
    this.#deps = deps;
    const { self, direct, repairer, leader } = deps;
    repairRpc.handle(direct, async (from, { changed }) => {
      if (!(await deps.ownsJob(from, subjectOf(changed)))) {
        throw new BzzzError('REFUSED_BY_POLICY', `rejected a replica repair request from ${from}`, {
          why: 'the leader did not assign this repair to that host',
          hint: 'no action is needed: the leader schedules repairs automatically',
        });
      }
      return { v: 1 as const, ...(await repairer.ordered(changed)) };
    });
    repairer.useOrders({
      leader() {
        const leading = leader();
        if (leading === undefined) return 'none';
        return leading === self ? 'self' : 'other';
      },
      order: (changed) => this.#order(changed),
    });
  }

  /** Whether a `repair` job's subject lists hosts rather than naming an address. */
  static listsHosts(subject: string): boolean {
    return subject.startsWith(SUBJECT);
  }

  /**
   * Runs the job: makes this node and every connected member check their records.
   * @throws BAD_MESSAGE if the subject is not a list of peer ids.
   */
  async run(subject: string): Promise<string> {
    const { direct, repairer } = this.#deps;
    const named = subject.slice(SUBJECT.length).split(',');
    const changed = check('repair subject', changedSchema, named);

    const requests = direct.connected().map((peer) => this.#sendOrder(peer, changed));
    const done = await Promise.allSettled<RepairReport>([repairer.ordered(changed), ...requests]);
    const reports = done.flatMap((d) => (d.status === 'fulfilled' ? [d.value] : []));
    const sum = (of: (report: RepairReport) => number): number =>
      reports.reduce((total, report) => total + of(report), 0);
    const [checked, whole] = [sum((r) => r.checked), sum((r) => r.whole)];
    return `${whole} of ${counted(checked, 'record')} fully replicated (${reports.length} of ${counted(done.length, 'host')} responded)`;
  }

  /** @throws PEER_UNREACHABLE if the peer stays disconnected; TIMEOUT; or the peer's own error. */
  async #sendOrder(peer: PeerId, changed: readonly PeerId[]): Promise<RepairReport> {
    const { direct, clock } = this.#deps;
    let cancelTimeout: Cancel | undefined;
    let stop: Cancel | undefined;
    const disconnected = new Promise<never>((_resolve, reject) => {
      stop = direct.onPeer((who, live) => {
        if (who !== peer) return;
        cancelTimeout?.();
        cancelTimeout = live
          ? undefined
          : clock.after(DISCONNECTED_MS, () => reject(disconnectedError(peer)));
      });
    });
    try {
      const report = repairRpc.call(direct, peer, { v: 1, changed }, PASS_MS);
      return await Promise.race([report, disconnected]);
    } finally {
      stop?.();
      cancelTimeout?.();
    }
  }

  /**
   * Submits the repair jobs. If that fails, each member starts the repair on its own a little
   * later.
   */
  #order(changed: readonly PeerId[]): void {
    for (let i = 0; i < changed.length; i += MAX_CHANGED) {
      const subject = subjectOf(changed.slice(i, i + MAX_CHANGED));
      this.#deps.submit(subject).catch((error: unknown) => {
        if (LEADER_CHANGED.has(toBzzzError(error).code)) {
          this.#deps.log.debug(
            { error: errorText(error) },
            'skipped scheduling a replica repair because the leader changed',
          );
          return;
        }
        this.#deps.log.warn(
          { error: errorText(error) },
          'failed to schedule a replica repair; the replicas will be repaired later',
        );
      });
    }
  }
}

const subjectOf = (changed: readonly PeerId[]): string => SUBJECT + changed.join(',');

const disconnectedError = (peer: PeerId): BzzzError =>
  new BzzzError('PEER_UNREACHABLE', `${peer} disconnected during a replica repair`);
