/**
 * The base OTs: the batched endemic OT of McQuoid, Rosulek and Roy
 * (https://eprint.iacr.org/2021/682) on ristretto255. Each host sends one offer, which does not
 * depend on the peer's offer. The two offers yield an {@link OtSetup} on each host.
 *
 * The hash tags call a setup a `link`.
 * @module
 */
import sodium from 'libsodium-wrappers-sumo';
import { compareBytes } from '../../base/bytes.ts';
import type { Random } from '../../base/ports.ts';
import { Abort } from './abort.ts';
import { bit, type Fields, lengthOf, pack, unpack } from './bytes.ts';
import { digest, expand } from './hash.ts';
import { BASE_OTS, type OtSecrets, OtSetup, SEED_BYTES, wipeSecrets } from './ot-setup.ts';
import type { Work } from './work.ts';

await sodium.ready;

const ELEMENT_BYTES = 32;
const OTS_PER_SLICE = 8;

/** `key` is A = aG, for the OTs that the host sends. `pairs` has (S₀, S₁) for each that it receives. */
export const OFFER = { salt: 32, key: ELEMENT_BYTES, pairs: BASE_OTS * 2 * ELEMENT_BYTES } as const;
export const OFFER_BYTES = lengthOf(OFFER);
type Offer = Fields<typeof OFFER>;

/** Returns a point whose discrete logarithm nobody knows. */
const hashToGroup = (
  [receiver, sender]: readonly [string, string],
  salt: Uint8Array,
  i: number,
  choice: number,
  other: Uint8Array,
): Uint8Array =>
  sodium.crypto_core_ristretto255_from_hash(
    expand(64, 'link/point', receiver, sender, salt, i, Uint8Array.of(choice), other),
  );

const pairAt = (pairs: Uint8Array, i: number): Uint8Array =>
  pairs.subarray(2 * ELEMENT_BYTES * i, 2 * ELEMENT_BYTES * (i + 1));

const elementAt = (pair: Uint8Array, side: number): Uint8Array =>
  pair.subarray(side * ELEMENT_BYTES, (side + 1) * ELEMENT_BYTES);

/** Writes `chosen` at position `choice` of the pair and `other` beside it, without branching. */
function arrange(pair: Uint8Array, choice: number, chosen: Uint8Array, other: Uint8Array): void {
  for (let k = 0; k < ELEMENT_BYTES; k++) {
    const a = chosen[k] ?? 0;
    const b = other[k] ?? 0;
    const swap = (a ^ b) & -choice;
    pair[k] = a ^ swap;
    pair[ELEMENT_BYTES + k] = b ^ swap;
  }
}

const hashOffer = (author: string, { salt, key, pairs }: Offer): Uint8Array =>
  digest('link/offer', author, salt, key, pairs);

/** One run of the base OTs with one peer: first {@link offer}, then {@link accept}, once each. */
export class BaseOt {
  readonly #self: string;
  readonly #peer: string;
  readonly #random: Random;
  /** The scalar a. */
  readonly #sending: Uint8Array;
  /** The scalars bᵢ. */
  readonly #receiving: readonly Uint8Array[];
  /** Undefined once the secrets were wiped or handed to a setup. */
  #secrets: OtSecrets | undefined;
  /** Set between `offer` and `accept`. */
  #offer: Offer | undefined;

  /** `self` and `peer` are names that the transport authenticates. */
  constructor(self: string, peer: string, random: Random) {
    const scalar = () => sodium.crypto_core_ristretto255_scalar_reduce(random.bytes(64));
    const seeds = () => new Uint8Array(BASE_OTS * SEED_BYTES);
    this.#self = self;
    this.#peer = peer;
    this.#random = random;
    this.#secrets = {
      delta: random.bytes(BASE_OTS / 8),
      chosen: seeds(),
      seeds: [seeds(), seeds()],
    };
    this.#sending = scalar();
    this.#receiving = Array.from({ length: BASE_OTS }, scalar);
  }

  /** @throws Abort after {@link wipe}. */
  *offer(): Work<Uint8Array> {
    const salt = this.#random.bytes(OFFER.salt);
    const pairs = new Uint8Array(OFFER.pairs);
    for (const [i, b] of this.#receiving.entries()) {
      if (i % OTS_PER_SLICE === 0) yield;
      const choice = bit(this.#unwiped().delta, i);
      const other = sodium.crypto_core_ristretto255_from_hash(this.#random.bytes(64));
      const programmed = sodium.crypto_core_ristretto255_sub(
        sodium.crypto_scalarmult_ristretto255_base(b),
        hashToGroup([this.#self, this.#peer], salt, i, choice, other),
      );
      arrange(pairAt(pairs, i), choice, programmed, other);
    }
    this.#offer = { salt, key: sodium.crypto_scalarmult_ristretto255_base(this.#sending), pairs };
    return pack(OFFER, this.#offer);
  }

  /**
   * Derives the setup from the peer's offer, and wipes everything else.
   * @throws Abort if the offer is invalid, on a second call, and after {@link wipe}.
   */
  *accept(message: Uint8Array): Work<OtSetup> {
    const own = this.#offer;
    if (own === undefined) throw new Abort('order');
    this.#offer = undefined;
    try {
      const theirs = unpack(OFFER, message);
      const offers = [hashOffer(this.#self, own), hashOffer(this.#peer, theirs)];
      const id = digest('link/id', ...offers.sort(compareBytes));
      for (const [i, b] of this.#receiving.entries()) {
        if (i % OTS_PER_SLICE === 0) yield;
        this.#deriveSeeds(this.#unwiped(), id, theirs, i, b);
      }
      const setup = new OtSetup(id, this.#unwiped());
      this.#secrets = undefined;
      return setup;
    } finally {
      this.wipe();
    }
  }

  /** Abandons the run. A setup that it has returned stays usable. */
  wipe(): void {
    if (this.#secrets !== undefined) wipeSecrets(this.#secrets);
    this.#secrets = undefined;
    for (const scalar of [this.#sending, ...this.#receiving]) scalar.fill(0);
  }

  #unwiped(): OtSecrets {
    if (this.#secrets === undefined) throw new Abort('setup');
    return this.#secrets;
  }

  /** Completes OT `i` in both directions. */
  #deriveSeeds(into: OtSecrets, id: Uint8Array, theirs: Offer, i: number, b: Uint8Array): void {
    const seed = (sender: string, side: number, scalar: Uint8Array, point: Uint8Array) => {
      const shared = sodium.crypto_scalarmult_ristretto255(scalar, point);
      return digest('link/seed', id, sender, i, Uint8Array.of(side), shared);
    };
    const pair = pairAt(theirs.pairs, i);
    try {
      into.chosen.set(seed(this.#peer, bit(into.delta, i), b, theirs.key), i * SEED_BYTES);
      for (const [side, seeds] of into.seeds.entries()) {
        const point = sodium.crypto_core_ristretto255_add(
          elementAt(pair, side),
          hashToGroup([this.#peer, this.#self], theirs.salt, i, side, elementAt(pair, 1 - side)),
        );
        seeds.set(seed(this.#self, side, this.#sending, point), i * SEED_BYTES);
      }
    } catch {
      // libsodium rejects invalid encodings, and products that are the identity.
      throw new Abort('encoding');
    }
  }
}
