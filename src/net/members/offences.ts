/**
 * Counts invalid messages and broken streams of each member, and disconnects members that send too
 * many. `bzzz status` names them for an hour. A few invalid messages must have no consequence:
 * hosts of other versions, or with an older roster, send them in good faith.
 *
 * | event                                             | consequence                             |
 * | ------------------------------------------------- | --------------------------------------- |
 * | a stream breaks the protocol or stalls            | one fault                               |
 * | 8 invalid messages (wrong form, forged, unknown   | the peer's direct streams are reset,    |
 * | topic) within a minute                            | one fault                               |
 * | 5 faults within a minute                          | the peer is disconnected                |
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import type { BzzzError } from '../../base/errors.ts';
import type { Clock } from '../../base/ports.ts';

export interface OffencesDeps {
  readonly clock: Clock;
  /** Resets the direct streams to a peer. */
  readonly reset: (peer: PeerId, reason: BzzzError) => void;
  /** Closes all connections to a peer. */
  readonly cut: (peer: PeerId, reason: string) => void;
}

/** A member that was disconnected. */
export interface Offender {
  readonly peer: PeerId;
  /** Number of disconnections within the last hour. */
  readonly times: number;
  /** The last offence. */
  readonly reason: string;
}

type Watch = (peer: PeerId, what: 'messages' | 'streams', reason: string) => void;

const REFUSALS = 8;
const FAULTS = 5;
/** Time within which refusals and faults add up. */
const WINDOW_MS = 60_000;
/** Time for which a disconnection is reported. */
const REPORTED_MS = 3_600_000;
/** Remembered disconnections of one peer. */
const CUTS = 1_000;

interface Record {
  refusals: readonly number[];
  faults: readonly number[];
  cuts: readonly number[];
  reason: string;
}

/** Keeps one record for each member that misbehaved. */
export class Offences {
  readonly #deps: OffencesDeps;
  readonly #records = new Map<PeerId, Record>();
  #watch: Watch = () => {};

  constructor(deps: OffencesDeps) {
    this.#deps = deps;
  }

  /** Sets what hears of every offence. */
  watch(listener: Watch): void {
    this.#watch = listener;
  }

  /** Counts a fault: the peer broke the protocol of a stream. */
  broke(peer: PeerId, { message }: BzzzError): void {
    this.#watch(peer, 'streams', message);
    const now = this.#deps.clock.now();
    const record = this.#of(peer);
    record.reason = message.slice(0, 200);
    record.faults = [...within(record.faults, now, WINDOW_MS), now];
    if (record.faults.length < FAULTS) return;
    record.faults = [];
    record.cuts = [...within(record.cuts, now, REPORTED_MS), now].slice(-CUTS);
    this.#deps.cut(peer, record.reason);
  }

  /** Counts an invalid message. Do not call it for refusals that depend on this node's state. */
  refused(peer: PeerId, reason: BzzzError): void {
    this.#watch(peer, 'messages', reason.message);
    const now = this.#deps.clock.now();
    const record = this.#of(peer);
    record.refusals = [...within(record.refusals, now, WINDOW_MS), now];
    if (record.refusals.length < REFUSALS) return;
    record.refusals = [];
    this.#deps.reset(peer, reason);
    this.broke(peer, reason);
  }

  /** Members that were disconnected within the last hour. */
  list(): readonly Offender[] {
    const now = this.#deps.clock.now();
    return [...this.#records].flatMap(([peer, { cuts, reason }]) => {
      const times = within(cuts, now, REPORTED_MS).length;
      return times === 0 ? [] : [{ peer, times, reason }];
    });
  }

  /** Forgets peers that are no longer members. */
  keep(isMember: (peer: PeerId) => boolean): void {
    for (const peer of this.#records.keys()) if (!isMember(peer)) this.#records.delete(peer);
  }

  #of(peer: PeerId): Record {
    const record = this.#records.get(peer) ?? { refusals: [], faults: [], cuts: [], reason: '' };
    this.#records.set(peer, record);
    return record;
  }
}

const within = (times: readonly number[], now: number, ms: number): readonly number[] =>
  times.filter((at) => now - at < ms);
