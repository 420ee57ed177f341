/**
 * The secret FROST nonces of one signing session. They exist only in memory, in private fields, so
 * copying, printing or encoding the session's state cannot expose them (invariant N3 in
 * src/INVARIANTS.md).
 *
 * Successive states of the session's state machine share this object instead of copying it. If each
 * state had a copy, running a step on an old state could use a nonce a second time (invariants N1
 * and N2).
 * @module
 */
import type { PeerId } from '../../../../base/brands.ts';
import type { NonceCommitment, SigningNonces } from '../../../../threshold/types.ts';

/**
 * Identifies one signing attempt: the coordinator, the number of its daemon's starts (`boot`), and
 * a counter since that start. Each commitment is bound to one slot.
 */
export interface Slot {
  readonly coordinator: PeerId;
  readonly boot: number;
  readonly counter: number;
}

/** A nonce pair and the slot that it was committed to. */
export interface CommittedNonces {
  readonly slot: Slot;
  readonly nonces: SigningNonces;
  readonly commitment: NonceCommitment;
  /** The signed commitment that was sent to the coordinator. */
  readonly envelope: Uint8Array;
}

/** Orders one coordinator's slots by boot counter, then by attempt counter. */
export const compareSlots = (a: Slot, b: Slot): number => a.boot - b.boot || a.counter - b.counter;

/**
 * Holds at most one nonce pair per coordinator, and commits to each slot at most once. A slot
 * closes permanently when its nonces are used or a later slot replaces it.
 */
export class SessionNonces {
  readonly #wipe: (nonces: SigningNonces) => void;
  readonly #held = new Map<PeerId, CommittedNonces>();
  readonly #latest = new Map<PeerId, Slot>();

  /** @param wipe erases a nonce pair (`FrostSuite.wipeNonces`). */
  constructor(wipe: (nonces: SigningNonces) => void) {
    this.#wipe = wipe;
  }

  /**
   * True if `slot` is later than all of its coordinator's previous slots, so it can get a
   * commitment.
   */
  isOpen(slot: Slot): boolean {
    const latest = this.#latest.get(slot.coordinator);
    return latest === undefined || compareSlots(slot, latest) > 0;
  }

  /** Stores a pair and wipes the same coordinator's previous pair. */
  put(entry: CommittedNonces): void {
    const { coordinator } = entry.slot;
    const before = this.#held.get(coordinator);
    if (before !== undefined) this.#wipe(before.nonces);
    this.#held.set(coordinator, entry);
    this.#latest.set(coordinator, entry.slot);
  }

  /** Returns the signed commitment for a slot if its nonces are still unused. */
  commitmentFor(slot: Slot): Uint8Array | undefined {
    return this.#find(slot)?.envelope;
  }

  /** Removes and returns a slot's pair. It cannot be retrieved again. */
  take(slot: Slot): CommittedNonces | undefined {
    const entry = this.#find(slot);
    if (entry !== undefined) this.#held.delete(slot.coordinator);
    return entry;
  }

  /** Wipes all pairs. Their slots remain closed. */
  wipe(): void {
    for (const { nonces } of this.#held.values()) this.#wipe(nonces);
    this.#held.clear();
  }

  #find(slot: Slot): CommittedNonces | undefined {
    const entry = this.#held.get(slot.coordinator);
    return entry !== undefined && compareSlots(entry.slot, slot) === 0 ? entry : undefined;
  }
}
