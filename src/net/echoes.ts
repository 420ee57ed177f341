/**
 * Measures whether announcements arrive. Each one names a member, which answers as soon as it hears
 * the announcement by gossip. The members take turns, so that one deaf member is not taken for a
 * deaf network.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import type { Clock } from '../base/ports.ts';

export interface EchoesDeps {
  readonly clock: Pick<Clock, 'now' | 'wallMs'>;
  /** Connected members that answer. */
  readonly candidates: () => readonly PeerId[];
}

export interface EchoState {
  /** From the announcement to the last answer, ms; undefined before the first one. */
  readonly roundTripMs: number | undefined;
  /** When that came, ms since 1970. */
  readonly answeredAt: number | undefined;
  /** Members in a row that did not answer, the last one at the end. */
  readonly silent: readonly PeerId[];
  /** Announcements without an answer since the start. */
  readonly missed: number;
}

interface Question {
  readonly peer: PeerId;
  readonly seq: number;
  readonly askedAt: number;
}

/** An answer that takes longer is missed. */
const ANSWER_MS = 5_000;
/** Members in a row that are remembered. */
const SILENT = 8;

/** See the head of this file. */
export class Echoes {
  readonly #deps: EchoesDeps;
  #open: Question | undefined;
  #last: PeerId | undefined;
  #state: EchoState = { roundTripMs: undefined, answeredAt: undefined, silent: [], missed: 0 };

  constructor(deps: EchoesDeps) {
    this.#deps = deps;
  }

  /** @returns the member that announcement `seq` names; undefined while another one has time. */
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

  /** An answer of `peer` to announcement `seq`. Any other one is late, or nobody asked for it. */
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
    // A member that has gone will never answer, so its silence would be reported forever.
    const candidates = this.#deps.candidates();
    const silent = this.#state.silent.filter((peer) => candidates.includes(peer));
    return { ...this.#state, silent };
  }

  #settle(): void {
    const open = this.#open;
    if (open === undefined || this.#deps.clock.now() - open.askedAt < ANSWER_MS) return;
    this.#open = undefined;
    // One that is gone was no test of the others.
    if (!this.#deps.candidates().includes(open.peer)) return;
    const silent = [...this.#state.silent, open.peer].slice(-SILENT);
    this.#state = { ...this.#state, silent, missed: this.#state.missed + 1 };
  }
}
