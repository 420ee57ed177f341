/**
 * {@link Suite}, the synchronous interface between the protocol state machines and the
 * cryptography. Every suite has a {@link Sharing} half and exactly one use: FROST signing (RFC
 * 9591), ECDSA signing or decryption. Key generation is Pedersen's DKG with proofs of knowledge
 * (Komlo and Goldberg, https://eprint.iacr.org/2020/852, figure 1).
 *
 * Parties are identified only by their index (1 to n), so no identifier taken from a message ever
 * becomes a property name or a scalar.
 *
 * Points and scalars from other parties are validated on entry. BAD_MESSAGE is thrown for a scalar
 * that is out of range, and for a point that is the identity, off the curve, non-canonical or
 * outside the prime-order group.
 * @module
 */
import type { Random } from '../base/ports.ts';
import type { Secret } from './secret.ts';
import type {
  DecryptionSuiteName,
  EcdsaSuiteName,
  FrostSuiteName,
  SuiteName,
} from './suite-names.ts';

/** The public key data needed for signing. */
export interface SigningKey {
  readonly threshold: number;
  readonly parties: readonly { readonly index: number }[];
  /** Canonical encoding: 32 bytes for ed25519 and ristretto255, otherwise 33 bytes (SEC 1). */
  readonly groupKey: Uint8Array;
  /** VSS commitments to the coefficients of the group polynomial. The first is the group key. */
  readonly commitments: readonly Uint8Array[];
  /** Indexed by party index - 1. */
  readonly verifyingShares: readonly Uint8Array[];
}

/** A derived key and its relation to the group key. Compute it from the path, with `deriveKey`. */
export interface Derivation {
  /** The point `(negate ? -groupKey : groupKey) + tweak * G`. */
  readonly publicKey: Uint8Array;
  readonly negate: boolean;
  readonly tweak: bigint;
}

/** One party's secret share. The owner of the object must wipe `signingShare` after use. */
export interface KeyShare {
  readonly index: number;
  readonly signingShare: Secret;
}

/**
 * An opaque handle to a party's secret polynomial. The suite keeps the coefficients, so they cannot
 * leak into a log or a message.
 */
export interface DkgSecret {
  readonly secret: 'dkg';
}

/**
 * An opaque handle to a single-use nonce pair. Like {@link DkgSecret}, it contains no secret bytes.
 */
export interface SigningNonces {
  readonly secret: 'nonces';
}

/** A dealer's round 1 message. */
export interface DkgRound1 {
  /** Feldman commitments to the `threshold` coefficients. */
  readonly commitments: readonly Uint8Array[];
  /** Schnorr proof of knowledge of coefficient 0, bound to the dealer's index. */
  readonly proof: Uint8Array;
}

/** The public part of a new key, which is the same for all parties. */
export interface DkgPublic {
  readonly groupKey: Uint8Array;
  readonly commitments: readonly Uint8Array[];
  /** Indexed by party index - 1. */
  readonly verifyingShares: readonly Uint8Array[];
}

/** A dealer's output in a refresh or reshare. */
export interface Deal {
  /** Feldman commitments. Their number is the new threshold. */
  readonly commitments: readonly Uint8Array[];
  /**
   * Secret subshares keyed by receiver index. Each must be sent only to its receiver and then
   * wiped.
   */
  readonly subshares: ReadonlyMap<number, Secret>;
}

/** A signer's public commitment to its nonce pair. */
export interface NonceCommitment {
  readonly index: number;
  readonly hiding: Uint8Array;
  readonly binding: Uint8Array;
}

/**
 * A message that is too large for memory, represented by the hashes that signing needs. This host
 * must have computed the hashes from the message itself.
 */
export interface HashedMessage {
  /** Length of the message in bytes. */
  readonly length: number;
  readonly sha256: Uint8Array;
  /** The first bytes of the message, from which signers detect its format. */
  readonly head: Uint8Array;
  /** H4 of the message, an input of the binding factors (RFC 9591 §4.4). */
  readonly h4: Uint8Array;
  /**
   * Digests from `StreamingHashes.challenge`, keyed by `challengeName`. Suite functions
   * throw INTERNAL if the digest that they need is missing.
   */
  readonly challenges: ReadonlyMap<string, Uint8Array>;
}

export type Message = Uint8Array | HashedMessage;

/** A hash that is fed one chunk at a time. */
export interface IncrementalHash {
  update(part: Uint8Array): unknown;
  digest(): Uint8Array;
}

/** Computes the hashes of a {@link HashedMessage}. */
export interface StreamingHashes {
  /** Starts H4. The caller feeds it the message. */
  h4(): IncrementalHash;
  /**
   * Starts a challenge hash. The group commitment is hashed before the message, so each group
   * commitment needs its own pass over the message.
   */
  challenge(groupCommitment: Uint8Array, groupKey: Uint8Array): IncrementalHash;
  /**
   * Computes the group commitment of a signing package (RFC 9591 §4.5).
   * @throws BAD_MESSAGE.
   */
  groupCommitment(
    key: Pick<SigningKey, 'groupKey'>,
    commitments: readonly NonceCommitment[],
    h4: Uint8Array,
  ): Uint8Array;
}

/** A verified signature, or the indices of the signers whose shares are invalid. */
export type Aggregate =
  | { readonly ok: true; readonly signature: Uint8Array }
  | { readonly ok: false; readonly culprits: readonly number[] };

/** The operations that create and maintain the shares of a key, whatever the key is used for. */
export interface Sharing {
  readonly name: SuiteName;
  /** Length of an encoded group element: 32 or 33. */
  readonly pointBytes: number;

  // Key generation (sharing/dkg.ts)

  /**
   * Samples a secret polynomial of degree `threshold - 1` and commits to it.
   * @throws INTERNAL unless 2 <= threshold <= parties.
   */
  dkgRound1(
    index: number,
    threshold: number,
    parties: number,
    random: Random,
  ): { readonly secret: DkgSecret; readonly round1: DkgRound1 };
  /**
   * Verifies the round 1 message of party `index`.
   * @throws BAD_MESSAGE.
   */
  checkRound1(index: number, threshold: number, round1: DkgRound1): void;
  /**
   * Computes the subshares for the other parties, keyed by receiver index. Call it only once for
   * each polynomial. The caller wipes the subshares.
   * @param others the verified round 1 messages of all other parties, keyed by index.
   */
  dkgRound2(secret: DkgSecret, others: ReadonlyMap<number, DkgRound1>): ReadonlyMap<number, Secret>;
  /**
   * True if `subshare` is the dealer's polynomial evaluated at `receiver`. False for malformed
   * input.
   */
  verifySubshare(
    dealerCommitments: readonly Uint8Array[],
    receiver: number,
    subshare: Secret,
  ): boolean;
  /**
   * Computes this party's share and the public key, and wipes `secret`.
   * @param subshares the verified subshares for this party, keyed by dealer index.
   */
  dkgFinish(
    secret: DkgSecret,
    others: ReadonlyMap<number, DkgRound1>,
    subshares: ReadonlyMap<number, Secret>,
  ): { readonly share: KeyShare; readonly public: DkgPublic };
  /**
   * Computes the public key from public data alone.
   * @param round1 all parties' messages in index order.
   */
  dkgPublic(threshold: number, round1: readonly DkgRound1[]): DkgPublic;
  /** Wipes a polynomial. Idempotent. */
  wipeDkg(secret: DkgSecret): void;
  /** @throws BAD_MESSAGE unless all points are valid and all shares lie on one polynomial. */
  checkPublic(threshold: number, parties: number, outcome: DkgPublic): void;
  /** Returns a share's public point, which should equal `verifyingShares[share.index - 1]`. */
  verifyingShareOf(share: KeyShare): Uint8Array;

  // Share proofs (sharing/share-proof.ts)

  /** Proves knowledge of a share. `message` must identify the key, the link and the purpose. */
  proveShare(share: KeyShare, message: Uint8Array, random: Random): Uint8Array;
  /** Returns false for malformed input. */
  verifyShareProof(verifyingShare: Uint8Array, message: Uint8Array, proof: Uint8Array): boolean;

  // Refresh and reshare (sharing/resharing.ts)

  /**
   * Deals this party's share to the new parties 1 to `parties`.
   * @param dealers the old indices of all dealers, including this one. Their number is the old
   * threshold.
   * @param threshold the new threshold.
   * @throws SHARE_CORRUPT.
   */
  deal(
    share: KeyShare,
    dealers: readonly number[],
    threshold: number,
    parties: number,
    random: Random,
  ): Deal;
  /** @throws BAD_MESSAGE if the commitments are malformed or do not commit to `dealer`'s share. */
  checkDeal(
    key: SigningKey,
    dealers: readonly number[],
    dealer: number,
    threshold: number,
    commitments: readonly Uint8Array[],
  ): void;
  /**
   * Computes the new share of party `index`.
   * @param subshares one verified subshare from each dealer.
   */
  reshareFinish(index: number, subshares: ReadonlyMap<number, Secret>): KeyShare;
  /**
   * Computes the new commitments and verifying shares from public data. The group key is unchanged.
   * @param deals the verified commitments of all dealers.
   * @throws BAD_MESSAGE if they do not add up to the group key.
   */
  resharePublic(
    key: Pick<SigningKey, 'groupKey'>,
    threshold: number,
    parties: number,
    deals: readonly (readonly Uint8Array[])[],
  ): DkgPublic;

  // Share repair (sharing/repairing.ts)

  /**
   * Step 1 of rebuilding a lost share, for each helper (a party that still has its share). Weights
   * the helper's share by its Lagrange coefficient, and splits the product into one random part
   * (delta) per helper. Send each delta only to its receiver.
   * @param helpers the indices of all `threshold` helpers, including this one.
   * @throws SHARE_CORRUPT.
   */
  repairDeltas(
    share: KeyShare,
    helpers: readonly number[],
    lost: number,
    random: Random,
  ): ReadonlyMap<number, Secret>;
  /**
   * Step 2: sums the deltas that a helper received. The sum is called its sigma.
   * @throws BAD_MESSAGE if a delta is not a valid scalar.
   */
  repairSigma(deltas: ReadonlyMap<number, Secret>): Secret;
  /**
   * Step 3: sums the helpers' sigmas into the lost share.
   * @throws BAD_MESSAGE if the sum is not that share.
   */
  repairFinish(key: SigningKey, lost: number, sigmas: ReadonlyMap<number, Secret>): KeyShare;

  // Key import (sharing/interpolating.ts)

  /**
   * Recovers the public part of a key from its verifying shares.
   * @param verifyingShares indexed by party index - 1.
   * @throws BAD_MESSAGE for an invalid point, or shares that are inconsistent with the threshold.
   */
  publicOfShares(threshold: number, verifyingShares: readonly Uint8Array[]): DkgPublic;

  // Public key export

  /**
   * Returns the standard encoding of the public key: RFC 8032, BIP 340 (x-only), RFC 7748 or the
   * group key as is.
   */
  publicKeyBytes(groupKey: Uint8Array): Uint8Array;
}

/** A suite whose keys create Schnorr signatures with FROST (frost/). */
export interface FrostSuite extends Sharing {
  readonly use: 'frost';
  readonly name: FrostSuiteName;
  /**
   * Absent if the suite cannot sign a {@link HashedMessage}, in which case no function accepts one.
   */
  readonly streaming?: StreamingHashes;

  /** Returns this party's share of a derived key. It reveals `share`, so the caller must wipe it. */
  deriveShare(share: KeyShare, derivation: Derivation): KeyShare;
  /** Returns the public data of a derived key, for the functions below. */
  derivePublic(key: SigningKey, derivation: Derivation): SigningKey;
  /** Generates a nonce pair and its commitment (RFC 9591 §5.1). */
  commit(
    share: KeyShare,
    random: Random,
  ): { readonly nonces: SigningNonces; readonly commitment: NonceCommitment };
  /**
   * Validates a commitment's points. The functions below do so too, and throw BAD_MESSAGE for another
   * signer's commitment exactly if this one does. They skip the points that it has accepted, which they
   * recognize by object identity.
   * @throws BAD_MESSAGE.
   */
  checkCommitment(commitment: NonceCommitment): void;
  /** Wipes a nonce pair. Idempotent. */
  wipeNonces(nonces: SigningNonces): void;
  /**
   * Computes a signature share (RFC 9591 §5.2). The nonces are consumed even if the call fails
   * (invariant N2 in src/INVARIANTS.md).
   * @param commitments one for each signer, including this one, in any order.
   * Pass the same array to `aggregate`, which then reuses the group commitment.
   * @throws BAD_MESSAGE for an invalid commitment; INTERNAL if the nonces were already used or do not
   * match this signer's commitment.
   */
  sign(
    key: SigningKey,
    share: KeyShare,
    nonces: SigningNonces,
    commitments: readonly NonceCommitment[],
    message: Message,
  ): Uint8Array;
  /**
   * Verifies one signature share (RFC 9591 §5.3).
   * @throws BAD_MESSAGE for an invalid commitment; INTERNAL if `index` is not a signer.
   */
  verifySignatureShare(
    key: SigningKey,
    commitments: readonly NonceCommitment[],
    message: Message,
    index: number,
    share: Uint8Array,
  ): boolean;
  /**
   * Aggregates the shares and verifies the signature independently of the signing code (RFC 9591
   * §5.3). The shares are verified individually only if that fails.
   * @param shares one per commitment, keyed by signer index.
   * @throws BAD_MESSAGE for an invalid commitment; INTERNAL if shares and commitments do not
   * correspond.
   */
  aggregate(
    key: SigningKey,
    commitments: readonly NonceCommitment[],
    message: Message,
    shares: ReadonlyMap<number, Uint8Array>,
  ): Aggregate;
  /** Verifies a signature with code that signing does not call. Returns false for malformed input. */
  verify(groupKey: Uint8Array, message: Message, signature: Uint8Array): boolean;
}

/** A suite whose keys create ECDSA signatures (dkls/). */
export interface EcdsaSuite extends Sharing {
  readonly use: 'ecdsa';
  readonly name: EcdsaSuiteName;
}

/** A suite whose keys decrypt and never sign (decrypt/). */
export interface DecryptionSuite extends Sharing {
  readonly use: 'decrypt';
  readonly name: DecryptionSuiteName;
}

export type Suite = FrostSuite | EcdsaSuite | DecryptionSuite;

export type Suites = ReadonlyMap<SuiteName, Suite>;
