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
import type { SigningNonces } from '../../../../threshold/types.ts';
import type { TakenPair } from '../nonces/types.ts';

/**
 * Identifies one signing attempt: the coordinator, the number of its daemon's starts (`boot`), and
 * a counter since that start. Each commitment is bound to one slot.
 */
export interface Slot {
  readonly coordinator: PeerId;
  readonly boot: number;
  readonly counter: number;
}

/** Nonce pairs, by item. */
export type Pairs = ReadonlyMap<number, TakenPair>;

/** Nonce pairs and the slot that they were committed to. */
export interface CommittedNonces {
  readonly slot: Slot;
  readonly pairs: Pairs;
  /** The signed commitment that was sent to the coordinator. */
  readonly envelope: Uint8Array;
}

/**
 * The number of pairs that a holder generates for one coordinator in one session. A short message
 * requests a pair for every item. An honest coordinator needs fewer within the longest deadline.
 */
const PAIRS_PER_COORDINATOR = 32_768;

/** Orders one coordinator's slots by boot counter, then by attempt counter. */
export const compareSlots = (a: Slot, b: Slot): number => a.boot - b.boot || a.counter - b.counter;

/**
 * Holds at most one nonce pair per coordinator and item, and commits to each slot at most once. A
 * slot closes permanently when its nonces are taken or a later slot replaces it.
 */
export class SessionNonces {
  readonly #wipe: (nonces: SigningNonces) => void;
  readonly #held = new Map<PeerId, CommittedNonces>();
  readonly #latest = new Map<PeerId, Slot>();
  readonly #generated = new Map<PeerId, number>();
  /** For each coordinator, the pairs that its latest package assigns to pending items. */
  readonly #reserved = new Map<PeerId, { attempt: string; pairs: Map<number, TakenPair> }>();

  /** @param wipe erases a nonce pair (`FrostSuite.wipeNonces`). */
  constructor(wipe: (nonces: SigningNonces) => void) {
    this.#wipe = wipe;
  }

  /**
   * True if `slot` can get a commitment. It must be later than all of its coordinator's previous
   * slots.
   */
  isOpen(slot: Slot): boolean {
    const latest = this.#latest.get(slot.coordinator);
    if ((this.#generated.get(slot.coordinator) ?? 0) >= PAIRS_PER_COORDINATOR) return false;
    return latest === undefined || compareSlots(slot, latest) > 0;
  }

  /** Stores pairs, and wipes the same coordinator's previous pairs. */
  put(entry: CommittedNonces): void {
    const { coordinator } = entry.slot;
    this.discard(this.#held.get(coordinator)?.pairs);
    this.#held.set(coordinator, entry);
    this.#latest.set(coordinator, entry.slot);
    this.#generated.set(coordinator, (this.#generated.get(coordinator) ?? 0) + entry.pairs.size);
  }

  /** Returns the signed commitment for a slot if its nonces are still unused. */
  commitmentFor(slot: Slot): Uint8Array | undefined {
    return this.#find(slot)?.envelope;
  }

  /** Removes and returns a slot's pairs. They cannot be retrieved again. */
  take(slot: Slot): Pairs | undefined {
    const entry = this.#find(slot);
    if (entry !== undefined) this.#held.delete(slot.coordinator);
    return entry?.pairs;
  }

  /**
   * Keeps pairs for one attempt until their items are admitted, and wipes those that were reserved
   * for the coordinator's previous attempt.
   */
  reserve({ coordinator }: Slot, attempt: string, pairs: Pairs): void {
    this.discard(this.#reserved.get(coordinator)?.pairs);
    this.#reserved.set(coordinator, { attempt, pairs: new Map(pairs) });
  }

  /** Removes and returns the pairs that were reserved for these items in this attempt. */
  takeReserved({ coordinator }: Slot, attempt: string, items: readonly number[]): Pairs {
    const reserved = this.#reserved.get(coordinator);
    if (reserved?.attempt !== attempt) return new Map();
    const taken = new Map([...reserved.pairs].filter(([item]) => items.includes(item)));
    for (const item of taken.keys()) reserved.pairs.delete(item);
    return taken;
  }

  /** Wipes pairs that were taken. It does nothing to those that have been used. */
  discard(pairs: Pairs | undefined): void {
    for (const { nonces } of pairs?.values() ?? []) this.#wipe(nonces);
  }

  /** Wipes all pairs. Their slots remain closed. */
  wipe(): void {
    for (const { pairs } of [...this.#held.values(), ...this.#reserved.values()])
      this.discard(pairs);
    this.#held.clear();
    this.#reserved.clear();
  }

  #find(slot: Slot): CommittedNonces | undefined {
    const entry = this.#held.get(slot.coordinator);
    return entry !== undefined && compareSlots(entry.slot, slot) === 0 ? entry : undefined;
  }
}
