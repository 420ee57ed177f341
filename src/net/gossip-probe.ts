/**
 * Checks that this node's gossip reaches other members. The node gossips announcements of its
 * state. A probe is an announcement that names one member, the target, which
 * acknowledges it in a direct message. The target rotates round-robin, so one unreachable member is
 * not mistaken for a broken network.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import type { Clock } from '../base/ports.ts';

export interface GossipProbeDeps {
  readonly clock: Pick<Clock, 'now' | 'wallMs'>;
  /** The connected members that support probes. */
  readonly candidates: () => readonly PeerId[];
}

export interface GossipProbeState {
  /** Round-trip time of the last acknowledged probe in ms; undefined before the first. */
  readonly roundTripMs: number | undefined;
  /** When that acknowledgement arrived, in Unix ms. */
  readonly answeredAt: number | undefined;
  /** The targets of the current streak of failed probes, most recent last. */
  readonly silent: readonly PeerId[];
  /** Total failed probes since the start. */
  readonly missed: number;
}

interface Probe {
  readonly peer: PeerId;
  readonly seq: number;
  readonly sentAt: number;
}

/** A probe fails if it is not acknowledged within this time. */
const TIMEOUT_MS = 5_000;
/** The most entries kept in `silent`. */
const MAX_SILENT = 8;

/** Has at most one probe outstanding. */
export class GossipProbe {
  readonly #deps: GossipProbeDeps;
  #pending: Probe | undefined;
  #last: PeerId | undefined;
  #isAcknowledged = false;
  #state: GossipProbeState = {
    roundTripMs: undefined,
    answeredAt: undefined,
    silent: [],
    missed: 0,
  };

  constructor(deps: GossipProbeDeps) {
    this.#deps = deps;
  }

  /**
   * Starts a probe with the announcement whose sequence number is `seq`.
   * @returns the probe's target; undefined if a probe is outstanding or there is no candidate.
   */
  begin(seq: number): PeerId | undefined {
    this.#expire();
    if (this.#pending !== undefined) return undefined;
    const all = [...this.#deps.candidates()].sort();
    const after = this.#last ?? '';
    const peer = all.find((candidate) => candidate > after) ?? all[0];
    if (peer === undefined) return undefined;
    this.#last = peer;
    this.#isAcknowledged = false;
    this.#pending = { peer, seq, sentAt: this.#deps.clock.now() };
    return peer;
  }

  /** Records an acknowledgement. Late and unsolicited ones are ignored. */
  acknowledge(peer: PeerId, seq: number): void {
    this.#expire();
    const pending = this.#pending;
    if (pending?.peer !== peer || pending.seq !== seq) return;
    const { clock } = this.#deps;
    this.#pending = undefined;
    this.#isAcknowledged = true;
    this.#state = {
      ...this.#state,
      roundTripMs: clock.now() - pending.sentAt,
      answeredAt: clock.wallMs(),
      silent: [],
    };
  }

  /** Whether the last probe was acknowledged, or there is no member to probe. */
  get hasPassed(): boolean {
    return this.#isAcknowledged || this.#deps.candidates().length === 0;
  }

  get state(): GossipProbeState {
    this.#expire();
    // Omit disconnected members, which would otherwise be reported forever.
    const candidates = this.#deps.candidates();
    const silent = this.#state.silent.filter((peer) => candidates.includes(peer));
    return { ...this.#state, silent };
  }

  #expire(): void {
    const pending = this.#pending;
    if (pending === undefined || this.#deps.clock.now() - pending.sentAt < TIMEOUT_MS) return;
    this.#pending = undefined;
    // Do not count a failure if the target has disconnected, because gossip is not to blame.
    if (!this.#deps.candidates().includes(pending.peer)) return;
    const silent = [...this.#state.silent, pending.peer].slice(-MAX_SILENT);
    this.#state = { ...this.#state, silent, missed: this.#state.missed + 1 };
  }
}
