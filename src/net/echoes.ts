/**
 * Checks that this node's gossip reaches other members. Each announcement that it gossips names one
 * member, which acknowledges receipt directly. The target rotates round-robin, so one unreachable
 * member is not mistaken for a broken network.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import type { Clock } from '../base/ports.ts';

export interface EchoesDeps {
  readonly clock: Pick<Clock, 'now' | 'wallMs'>;
  /** The connected members that support probes. */
  readonly candidates: () => readonly PeerId[];
}

export interface EchoState {
  /** Round-trip time of the last acknowledged probe in ms; undefined before the first. */
  readonly roundTripMs: number | undefined;
  /** When that acknowledgement arrived, in Unix ms. */
  readonly answeredAt: number | undefined;
  /** The targets of the current streak of failed probes, most recent last. */
  readonly silent: readonly PeerId[];
  /** Total failed probes since the start. */
  readonly missed: number;
}

interface Question {
  readonly peer: PeerId;
  readonly seq: number;
  readonly askedAt: number;
}

/** A probe fails if it is not acknowledged within this time. */
const ANSWER_MS = 5_000;
/** The most entries kept in `silent`. */
const SILENT = 8;

/** Has at most one probe outstanding. */
export class Echoes {
  readonly #deps: EchoesDeps;
  #open: Question | undefined;
  #last: PeerId | undefined;
  #state: EchoState = { roundTripMs: undefined, answeredAt: undefined, silent: [], missed: 0 };

  constructor(deps: EchoesDeps) {
    this.#deps = deps;
  }

  /**
   * Starts a probe with announcement `seq`.
   * @returns its target; undefined if a probe is outstanding.
   */
  ask(seq: number): PeerId | undefined {
    this.#settle();
    if (this.#open !== undefined) return undefined;
    const all = [...this.#deps.candidates()].sort();
    const after = this.#last ?? '';
    const peer = all.find((one) => one > after) ?? all[0];
    if (peer === undefined) return undefined;
    this.#last = peer;
    this.#open = { peer, seq, askedAt: this.#deps.clock.now() };
    return peer;
  }

  /** Records an acknowledgement. Late and unsolicited ones are ignored. */
  heard(peer: PeerId, seq: number): void {
    this.#settle();
    const open = this.#open;
    if (open?.peer !== peer || open.seq !== seq) return;
    const { clock } = this.#deps;
    this.#open = undefined;
    this.#state = {
      ...this.#state,
      roundTripMs: clock.now() - open.askedAt,
      answeredAt: clock.wallMs(),
      silent: [],
    };
  }

  get state(): EchoState {
    this.#settle();
    // Omit disconnected members, which would otherwise be reported forever.
    const candidates = this.#deps.candidates();
    const silent = this.#state.silent.filter((peer) => candidates.includes(peer));
    return { ...this.#state, silent };
  }

  #settle(): void {
    const open = this.#open;
    if (open === undefined || this.#deps.clock.now() - open.askedAt < ANSWER_MS) return;
    this.#open = undefined;
    // A target that disconnected says nothing about gossip.
    if (!this.#deps.candidates().includes(open.peer)) return;
    const silent = [...this.#state.silent, open.peer].slice(-SILENT);
    this.#state = { ...this.#state, silent, missed: this.#state.missed + 1 };
  }
}
