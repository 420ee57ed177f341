/**
 * The daemon's side of `bzzz leader run`. It announces this host's programs, and claims leadership
 * by the rules in placement.ts.
 *
 * A claim is the request of `bzzz leader transfer`, and the leader checks it in the same way. No
 * host hands leadership to a peer because of that peer's announcement, so a false one gains nothing.
 * @module
 */
import { isDeepStrictEqual } from 'node:util';
import type { PeerId } from '../base/brands.ts';
import { toBzzzError } from '../base/errors.ts';
import type { Env } from '../base/ports.ts';
import { Timer } from '../base/task.ts';
import type { Warning } from '../base/warning.ts';
import {
  ClaimPacer,
  canReplace,
  isBetter,
  NO_PROGRAMS,
  type ProgramReport,
  type Programs,
  ProgramTable,
  programWarnings,
  UNNAMED,
} from './placement.ts';
import type { ElectionService } from './service.ts';

export interface ProgramFailoverDeps extends Pick<Env, 'clock' | 'log'> {
  readonly self: PeerId;
  readonly election: Pick<ElectionService, 'leader' | 'term' | 'leaseMs' | 'transfer'>;
  /** Whether this host is a voter that is ready for work. */
  readonly canLead: () => boolean;
  readonly connected: () => readonly PeerId[];
  /** Returns undefined for a host that has not announced its programs, and so may be running any. */
  readonly announced: (peer: PeerId) => Programs | undefined;
  readonly announce: (programs: Programs) => void;
  readonly nameOf: (peer: PeerId) => string;
}

/** A command reports several times per lease, and its program stops after one lease without. */
const PRESENCE_LEASES = 2;

export class ProgramFailover {
  readonly #deps: ProgramFailoverDeps;
  readonly #table: ProgramTable;
  readonly #pacer = new ClaimPacer();
  readonly #timer: Timer;
  #own = NO_PROGRAMS;
  #isStopped = false;

  constructor(deps: ProgramFailoverDeps) {
    this.#deps = deps;
    this.#table = new ProgramTable(PRESENCE_LEASES * deps.election.leaseMs);
    this.#timer = new Timer(deps.clock);
  }

  /** The programs that this host announces. */
  get own(): Programs {
    return this.#own;
  }

  /** Records a command's report, and claims leadership if that is due. */
  report(report: ProgramReport): void {
    const { self, election, clock, announced, canLead } = this.#deps;
    this.#record(report);
    const leader = election.leader();
    const theirs = leader && leader.peerId !== self ? announced(leader.peerId) : undefined;
    const isWanted = theirs !== undefined && canLead() && isBetter(this.#own, theirs);
    if (this.#pacer.observe(isWanted ? leader?.term : undefined, clock.now())) void this.#claim();
  }

  /** Records a request for the lease from a client that may not move leadership. */
  reportUnnamed(): void {
    this.#record({ id: '', name: UNNAMED, state: 'waiting' });
  }

  /** Whether a voter would run all programs that work on this host. */
  isSuccessor(voter: PeerId): boolean {
    const theirs = this.#deps.announced(voter);
    return canReplace(theirs ?? NO_PROGRAMS, this.#own);
  }

  /** Returns the warnings about programs that the leader does not run, by the program's name. */
  warnings(): ReadonlyMap<string, Warning> {
    const { self, election, connected, announced, nameOf } = this.#deps;
    const hostOf = (peer: PeerId) => {
      const programs = peer === self ? this.#own : announced(peer);
      return programs && { name: nameOf(peer), programs };
    };
    const leader = election.leader()?.peerId;
    const leading = leader && hostOf(leader);
    if (leading === undefined) return new Map();
    const others = [self, ...connected()].filter((peer) => peer !== leader);
    return programWarnings(
      leading,
      others.flatMap((peer) => hostOf(peer) ?? []),
    );
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer.clear();
  }

  #record(report: ProgramReport): void {
    const { election, clock } = this.#deps;
    this.#table.report(report, election.term, clock.now());
    this.#refresh();
  }

  #refresh(): void {
    if (this.#isStopped) return;
    const now = this.#deps.clock.now();
    const programs = this.#table.programs(now);
    if (!isDeepStrictEqual(programs, this.#own)) this.#deps.announce(programs);
    this.#own = programs;
    const waitMs = Math.ceil(this.#table.nextChangeAt(now) - now);
    if (Number.isFinite(waitMs)) this.#timer.set(waitMs, () => this.#refresh());
  }

  async #claim(): Promise<void> {
    const { self, election, clock, log } = this.#deps;
    let wasPostponed = false;
    try {
      const { peerId, term } = await election.transfer(self);
      log.info({ leader: peerId, term }, 'moved leadership for `bzzz leader run`');
    } catch (thrown) {
      const { code, message } = toBzzzError(thrown);
      wasPostponed = code === 'CONFLICT';
      const level = wasPostponed ? 'debug' : 'info';
      log[level]({ code, message }, 'failed to take over leadership for `bzzz leader run`');
    }
    this.#pacer.ended(wasPostponed, clock.now());
  }
}
