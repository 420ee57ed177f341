/**
 * Publishes the outcomes of the election state machine to the rest of the node. It updates the
 * current leader and the history of past leaders, writes logs and events, and fetches the leader's
 * certificate (the signed votes that elected the leader). It also calls the hooks that start and
 * stop leader tasks, the background work that only the leader does.
 * @module
 */

import type { PeerId, Term } from '../base/brands.ts';
import { toHex } from '../base/bytes.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { REPORT_IT } from '../base/hints.ts';
import type { Cancel, Direct, Env } from '../base/ports.ts';
import type { Chain } from '../roster/chain.ts';
import type { EvidenceStore } from './evidence.ts';
import { knownTrigger, type TermHistory } from './history.ts';
import type { LeaderWatch } from './leader-watch.ts';
import type { ElectionEffect, Leadership } from './machine/types.ts';
import {
  certifyElection,
  type VerifiedCertificate,
  verifyLeaderCertificate,
} from './record/certificate.ts';
import type { Election } from './record/publisher.ts';
import { fetchCertificate } from './term-proofs.ts';

/** Callbacks for the start and end of this node's leadership. They must not throw or block. */
export interface LeadershipHooks {
  start(term: Term, election: Election): void;
  stop(term: Term): void;
}

/** Writes to the event log of the node. */
export type Emit = (kind: string, data: Readonly<Record<string, unknown>>) => void;

export interface ReporterDeps extends Pick<Env, 'clock' | 'log'> {
  readonly self: PeerId;
  readonly chain: () => Chain;
  readonly direct: Pick<Direct, 'request'>;
  readonly watch: LeaderWatch;
  readonly history: TermHistory;
  readonly evidence: EvidenceStore;
  readonly emit: Emit;
  /** Called with the votes in another leader's certificate. */
  readonly onVotes: (votes: readonly Uint8Array[]) => void;
  /** Returns the most likely cause of a failed election. */
  readonly failureCause: () => string;
}

interface Proof {
  readonly term: Term;
  readonly bytes: Uint8Array;
  readonly voters: readonly PeerId[];
}

type Effect<T extends ElectionEffect['type']> = Extract<ElectionEffect, { type: T }>;

/**
 * Fetching the certificate is retried, because the leader may not have built it yet, or this node's
 * membership log may be too old to verify it.
 */
const FETCH_ATTEMPTS = 10;
const FETCH_RETRY_MS = 500;
/**
 * Rate limit for reports. Failed elections are reported once per interval. Rejected messages are
 * reported once per interval for each peer and message type.
 */
const REPORT_INTERVAL_MS = 10_000;
/** Maximum number of rejections tracked for that rate limit. */
const MAX_REPORTED = 1_024;

/** The methods from `elected` to `messageRefused` each handle one effect of the machine. */
export class ElectionReporter {
  readonly #deps: ReporterDeps;
  readonly #hooks = new Set<LeadershipHooks>();
  readonly #reported = new Map<string, number>();
  #election: Election | undefined;
  #proof: Proof | undefined;
  #retry: Cancel | undefined;
  #failedElections = 0;
  #failureLoggedAt = Number.NEGATIVE_INFINITY;
  #stopped = false;

  constructor(deps: ReporterDeps) {
    this.#deps = deps;
  }

  /** The election that this node won, or undefined if it is not the leader. */
  get election(): Election | undefined {
    return this.#election;
  }

  /** Number of consecutive campaigns by this node that produced no leader. */
  get failedElections(): number {
    return this.#failedElections;
  }

  /**
   * Returns the leader certificate of `term` and the voters in it, if this node has that
   * certificate.
   */
  proofOf(term: Term): Proof | undefined {
    return this.#proof?.term === term ? this.#proof : undefined;
  }

  /** Registers the hooks, and calls `start` immediately if this node is already the leader. */
  addHooks(hooks: LeadershipHooks): void {
    this.#hooks.add(hooks);
    if (this.#election !== undefined) this.#start(hooks, this.#election);
  }

  /** Stops all leader tasks and any certificate fetch. */
  stop(): void {
    this.#endElection();
    this.#stopped = true;
    this.#retry?.();
  }

  /** Reports that the machine has failed, so that this node neither leads nor knows a leader. */
  withdrawn(): void {
    this.#endElection();
    this.leader({ type: 'leader', leadership: null, trigger: 'manual' });
  }

  elected({ term, epoch, votes, trigger }: Effect<'elected'>): void {
    const { self, log, emit } = this.#deps;
    this.#election = { term, epoch, votes };
    this.#proof = this.#prove(this.#election);
    const from = this.#proof?.voters ?? [];
    log.info({ term, epoch, trigger, votes: from }, 'elected as leader');
    emit('leader.elected', { leader: self, term, epoch, trigger, votes: from });
  }

  deposed({ term, trigger }: Effect<'deposed'>): void {
    this.#deps.log.info({ term, trigger }, 'stepped down as leader');
    this.#deps.emit('leader.deposed', { term, trigger });
    this.#endElection();
  }

  leader({ leadership, trigger }: Effect<'leader'>): void {
    const { self, watch, history, log, emit } = this.#deps;
    const before = watch.current;
    this.#retry?.();
    if (leadership === null) {
      history.end();
      log.info({ ...before, trigger }, 'lost the leader');
      emit('leader.lost', { ...before, trigger });
    } else {
      history.begin(leadership, trigger);
      const failed = this.#failedElections === 0 ? {} : { failed: this.#failedElections };
      this.#failedElections = 0;
      this.#failureLoggedAt = Number.NEGATIVE_INFINITY;
      log.info({ ...leadership, trigger, ...failed }, 'leader changed');
      emit('leader.changed', { ...leadership, trigger });
      if (leadership.leader !== self) this.#fetchWithRetry(leadership, FETCH_ATTEMPTS);
    }
    watch.set(leadership ?? undefined);
    // Leader tasks start last, because they may ask who the leader is.
    const election = leadership?.leader === self ? this.#election : undefined;
    if (election !== undefined) for (const hooks of this.#hooks) this.#start(hooks, election);
  }

  evidence({ voter, votes }: Effect<'evidence'>): void {
    if (!this.#deps.evidence.add({ voter, votes })) return;
    this.#deps.log.error(
      {
        voter,
        hint: "check whether the voter's data directory was copied, and keep only one instance running",
      },
      'a voter voted twice in the same term',
    );
    this.#deps.emit('election.equivocation', { voter, votes: votes.map(toHex) });
  }

  /** Counts a failed campaign. Logs at most once per `REPORT_INTERVAL_MS`. */
  failed(): void {
    const { clock, log, failureCause } = this.#deps;
    this.#failedElections++;
    const now = clock.now();
    if (now - this.#failureLoggedAt < REPORT_INTERVAL_MS) return;
    this.#failureLoggedAt = now;
    log.info({ failed: this.#failedElections, why: failureCause() }, 'failed to elect a leader');
  }

  messageRefused({ from, what, reason }: Effect<'ignored'>): void {
    // The rate limit's key omits the reason, whose text contains numbers that vary between
    // messages.
    const now = this.#deps.clock.now();
    const at = this.#reported.get(`${from} ${what}`);
    if (at !== undefined && now - at < REPORT_INTERVAL_MS) return;
    if (this.#reported.size >= MAX_REPORTED) this.#reported.clear();
    this.#reported.set(`${from} ${what}`, now);
    this.#deps.log.debug({ from, what, reason }, 'rejected election message');
    this.#deps.emit('election.refused', { from, what, reason });
  }

  #start(hooks: LeadershipHooks, election: Election): void {
    this.#safely(() => hooks.start(election.term, election));
  }

  #endElection(): void {
    const election = this.#election;
    this.#election = undefined;
    if (election === undefined) return;
    for (const hooks of this.#hooks) this.#safely(() => hooks.stop(election.term));
  }

  #safely(work: () => void): void {
    try {
      work();
    } catch (thrown) {
      this.#deps.log.error(
        { error: toBzzzError(thrown).toShape() },
        'leader task failed; retrying',
      );
    }
  }

  #prove({ term, epoch, votes }: Election): Proof | undefined {
    const { self, chain, log } = this.#deps;
    try {
      const bytes = certifyElection(chain(), { term, epoch, leader: self, votes });
      return { term, bytes, voters: verifyLeaderCertificate(bytes, chain()).voters };
    } catch (thrown) {
      // The votes were already verified, so this is a bug. The leader can work without the
      // certificate.
      log.error(
        { term, error: toBzzzError(thrown).toShape(), hint: REPORT_IT },
        'failed to create the leader certificate',
      );
      return undefined;
    }
  }

  /** Fetches the leader's certificate, with which this node can prove to others who leads. */
  #fetchWithRetry(leadership: Leadership, tries: number): void {
    const { clock, log } = this.#deps;
    if (this.#stopped || this.proofOf(leadership.term) !== undefined) return;
    this.#fetch(leadership).then(
      ({ votes }) => this.#deps.onVotes(votes),
      (error: unknown) => {
        const { code, message } = toBzzzError(error);
        log.debug({ ...leadership, code, message }, 'failed to fetch the leader certificate');
        if (this.#stopped || tries <= 1 || !this.#isCurrent(leadership)) return;
        this.#retry = clock.after(FETCH_RETRY_MS, () =>
          this.#fetchWithRetry(leadership, tries - 1),
        );
      },
    );
  }

  async #fetch({ leader, term }: Leadership): Promise<VerifiedCertificate> {
    const verified = await fetchCertificate(this.#deps, leader, term);
    if (verified.leader !== leader) {
      throw new BzzzError(
        'BAD_MESSAGE',
        `${leader} sent a leader certificate for a different host (${verified.leader})`,
      );
    }
    const reported = knownTrigger(verified.trigger);
    if (reported !== undefined) this.#deps.history.setReportedTrigger({ leader, term }, reported);
    if (this.#isCurrent({ leader, term })) {
      this.#proof = { term, bytes: verified.bytes, voters: verified.voters };
    }
    return verified;
  }

  #isCurrent({ leader, term }: Leadership): boolean {
    const { current } = this.#deps.watch;
    return current?.leader === leader && current.term === term;
  }
}
