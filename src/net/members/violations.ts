/**
 * Counts each member's protocol violations in sliding windows, and disconnects repeat offenders.
 * `bzzz status` then lists the offenders for an hour. A few invalid messages are tolerated, because
 * hosts on another release or with an outdated member list send them in good faith.
 *
 * | Event | Consequence |
 * | --- | --- |
 * | a stream breaks the protocol or stalls | one fault |
 * | 8 malformed, forged or unknown messages in a minute | one fault, and the streams are reset |
 * | 5 faults in a minute | the peer is disconnected |
 * @module
 */

import type { PeerId } from '../../base/brands.ts';
import type { BzzzError } from '../../base/errors.ts';
import type { NetEnv } from '../common/env.ts';

export interface ProtocolViolationsDeps extends NetEnv {
  /** Resets the streams that carry point-to-point messages to a peer. */
  readonly reset: (peer: PeerId, reason: BzzzError) => void;
  /** Closes all connections to a peer. */
  readonly disconnect: (peer: PeerId, reason: string) => void;
}

/** A member that was disconnected for protocol violations. */
export interface Offender {
  readonly peer: PeerId;
  /** How often it was disconnected in the last hour. */
  readonly times: number;
  /** Its last violation. */
  readonly reason: string;
}

type ViolationListener = (peer: PeerId, what: 'messages' | 'streams', reason: string) => void;

const MAX_INVALID = 8;
const MAX_FAULTS = 5;
/** The sliding window for invalid messages and faults. */
const WINDOW_MS = 60_000;
/** How long a disconnect stays in the report. */
const REPORTED_MS = 3_600_000;
/** The most disconnects remembered per peer. */
const MAX_DISCONNECTS = 1_000;

interface PeerRecord {
  invalid: readonly number[];
  faults: readonly number[];
  disconnects: readonly number[];
  reason: string;
}

export class ProtocolViolations {
  readonly #deps: ProtocolViolationsDeps;
  readonly #records = new Map<PeerId, PeerRecord>();
  #watch: ViolationListener = () => {};

  constructor(deps: ProtocolViolationsDeps) {
    this.#deps = deps;
  }

  /** Sets the single listener that is called for every violation. */
  watch(listener: ViolationListener): void {
    this.#watch = listener;
  }

  /** Records a fault: the peer broke the stream protocol. */
  recordFault(peer: PeerId, { message }: BzzzError): void {
    this.#watch(peer, 'streams', message);
    const now = this.#deps.clock.now();
    const record = this.#recordOf(peer);
    record.reason = message.slice(0, 200);
    record.faults = [...within(record.faults, now, WINDOW_MS), now];
    if (record.faults.length < MAX_FAULTS) return;
    record.faults = [];
    record.disconnects = [...within(record.disconnects, now, REPORTED_MS), now].slice(
      -MAX_DISCONNECTS,
    );
    this.#deps.disconnect(peer, record.reason);
  }

  /**
   * Records an invalid message. Do not call it if the message was rejected only because of this
   * node's own state, since the sender is then not at fault.
   */
  recordInvalid(peer: PeerId, reason: BzzzError): void {
    this.#watch(peer, 'messages', reason.message);
    const now = this.#deps.clock.now();
    const record = this.#recordOf(peer);
    record.invalid = [...within(record.invalid, now, WINDOW_MS), now];
    if (record.invalid.length < MAX_INVALID) return;
    record.invalid = [];
    this.#deps.reset(peer, reason);
    this.recordFault(peer, reason);
  }

  /** The members that were disconnected in the last hour. */
  list(): readonly Offender[] {
    const now = this.#deps.clock.now();
    return [...this.#records].flatMap(([peer, { disconnects, reason }]) => {
      const times = within(disconnects, now, REPORTED_MS).length;
      return times === 0 ? [] : [{ peer, times, reason }];
    });
  }

  /** Drops peers that are no longer members. */
  retain(isMember: (peer: PeerId) => boolean): void {
    for (const peer of this.#records.keys()) if (!isMember(peer)) this.#records.delete(peer);
  }

  #recordOf(peer: PeerId): PeerRecord {
    return this.#records.getOrInsertComputed(peer, () => ({
      invalid: [],
      faults: [],
      disconnects: [],
      reason: '',
    }));
  }
}

const within = (times: readonly number[], now: number, ms: number): readonly number[] =>
  times.filter((at) => now - at < ms);
