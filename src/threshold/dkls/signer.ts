/**
 * The three signing rounds of DKLs23 (https://eprint.iacr.org/2023/765) for one signer in one
 * attempt, and the aggregation of the signature. README.md lists the steps and the notation.
 *
 * Messages of rounds 1 and 2 must travel on private, authenticated channels. Maps of messages are
 * keyed by the index of the other signer. Every `bigint` in this file is public.
 * @module
 */
import { equalBytes, scalarBytes } from '../../base/bytes.ts';
import type { Random } from '../../base/ports.ts';
import { type Scalar, ScalarArena, ZERO } from '../groups/scalar-field.ts';
import { reveal, type Secret } from '../secret.ts';
import { Abort } from './abort.ts';
import { type Fields, pack, toBigInt, unpack, WIDE_BYTES } from './bytes.ts';
import { type Curve, POINT_BYTES, type Point, pointBytes } from './curves.ts';
import {
  EXTENSION,
  type ExtensionMessage,
  extendAsReceiver,
  extendAsSender,
  type ReceiverOts,
} from './extension.ts';
import { digest, expand } from './hash.ts';
import { hedge } from './hedge.ts';
import type { OtSetup } from './ot-setup.ts';
import { type ScalarPair, VOLE, voleOf } from './vole.ts';
import type { Work } from './work.ts';

/** The public inputs of an attempt. They are fixed before any of its secrets exists. */
export interface SigningParameters {
  readonly curve: Curve;
  readonly threshold: number;
  readonly groupKey: Point;
  /** Identifies the attempt. It must cover the session, the key epoch and the coordinator. */
  readonly attemptId: Uint8Array;
  /** Exactly `threshold` party indices, in ascending order. */
  readonly signers: readonly number[];
  /** h, the 32 bytes to sign. */
  readonly digest: Uint8Array;
  /** τ. The signature is valid for the public key `groupKey` + τG. */
  readonly tweak: bigint;
}

export type Messages = ReadonlyMap<number, Uint8Array>;

export const ROUND_1 = {
  context: 32,
  setupId: 32,
  commitment: 32,
  zeroSeed: 32,
  ...EXTENSION,
} as const;

/** After the view: Rᵢ, the opening of its commitment, Kᵢ, Γᵘ, Γᵛ and ψ. */
export const ROUND_2 = {
  view: 32,
  noncePoint: POINT_BYTES,
  opening: 32,
  keyPoint: POINT_BYTES,
  nonceCheck: POINT_BYTES,
  keyCheck: POINT_BYTES,
  maskShift: 32,
  ...VOLE,
} as const;

/** A signer's fragment of the signature: R, uᵢ and wᵢ. */
export const FRAGMENT = { nonce: POINT_BYTES, u: 32, w: 32 } as const;

/** The state that a signer keeps about another signer. Each round adds to it. */
interface Peer {
  readonly index: number;
  readonly setup: OtSetup;
}

interface PeerAfterRound1 extends Peer {
  readonly zeroSeed: Uint8Array;
  /** This signer's side of the multiplication in which it is the receiver. */
  readonly ots: ReceiverOts;
  readonly extension: ExtensionMessage;
  /** χ. */
  readonly factor: Scalar;
}

interface PeerAfterRound2 extends PeerAfterRound1 {
  readonly commitment: Uint8Array;
  /** cᵘ and cᵛ, from the multiplication in which this signer is the sender. */
  readonly senderShares: ScalarPair;
}

interface Initial {
  readonly share: Scalar;
}

interface AfterRound1 extends Initial {
  /** rᵢ. */
  readonly nonce: Scalar;
  /** φᵢ. */
  readonly mask: Scalar;
  readonly noncePoint: Point;
  readonly opening: Uint8Array;
  readonly commitment: Uint8Array;
  readonly peers: readonly PeerAfterRound1[];
}

interface AfterRound2 extends Pick<AfterRound1, 'nonce' | 'mask' | 'noncePoint'> {
  readonly view: Uint8Array;
  /** kᵢ, the rerandomized additive share of the private key. */
  readonly key: Scalar;
  readonly keyPoint: Point;
  readonly peers: readonly PeerAfterRound2[];
}

/** The input of the round that may run next. Empty while a round runs, and after the last one. */
interface NextRound {
  readonly round1?: Initial;
  readonly round2?: AfterRound1;
  readonly round3?: AfterRound2;
}

const publicKeyOf = ({ curve, groupKey, tweak }: SigningParameters): Point =>
  groupKey.add(curve.base(scalarBytes(tweak)));

function lagrangeCoefficient({ curve: { Fn }, signers }: SigningParameters, index: number): bigint {
  const others = signers.filter((j) => j !== index).map(BigInt);
  const product = (factors: readonly bigint[]) => Fn.create(factors.reduce((a, b) => a * b, 1n));
  return Fn.div(product(others), product(others.map((j) => j - BigInt(index))));
}

function readPoint(curve: Curve, bytes: Uint8Array, sender?: number): Point {
  try {
    return curve.decode(bytes);
  } catch {
    throw new Abort('encoding', sender);
  }
}

function readScalar({ Fn }: Curve, bytes: Uint8Array, sender: number): bigint {
  const scalar = toBigInt(bytes);
  if (scalar >= Fn.ORDER) throw new Abort('encoding', sender);
  return scalar;
}

/** Binds a multiplication to its OTs and, through the view, to fresh randomness of every signer. */
const voleContext = (pair: Uint8Array, view: Uint8Array, message: ExtensionMessage): Uint8Array =>
  digest('vole', pair, view, message.salt, message.matrix, message.choiceSum, message.columnSums);

/**
 * Each round runs once and in order, and pauses between peers. A round that throws {@link Abort}
 * ends the attempt. If the error names a peer, the OT setup with that peer has been revoked.
 */
export class EcdsaSigner {
  readonly #parameters: SigningParameters;
  readonly #index: number;
  readonly #peers: readonly Peer[];
  readonly #random: Random;
  readonly #context: Uint8Array;
  /** Owns the attempt's secrets until it ends. */
  readonly #arena: ScalarArena;
  #next: NextRound;
  #isWiped = false;

  /**
   * @param share the Shamir share of party `index`. The signer makes its own copy.
   * @param setups the OT setup with each other signer.
   * @throws Abort if the parameters are invalid or a setup is missing.
   */
  constructor(
    parameters: SigningParameters,
    index: number,
    share: Secret,
    setups: ReadonlyMap<number, OtSetup>,
    random: Random,
  ) {
    const { curve, groupKey, attemptId, signers, threshold, tweak } = parameters;
    const isAscending = signers.every((j, k) => j > (signers[k - 1] ?? 0));
    const isQuorum = isAscending && signers.length === threshold && signers.includes(index);
    if (!isQuorum || parameters.digest.length !== 32) throw new Abort('parameters');
    this.#parameters = {
      ...parameters,
      signers: [...signers],
      digest: Uint8Array.from(parameters.digest),
    };
    this.#index = index;
    this.#context = digest(
      'context',
      curve.name,
      pointBytes(groupKey),
      attemptId,
      signers.join(),
      parameters.digest,
      scalarBytes(tweak),
    );
    this.#peers = signers
      .filter((j) => j !== index)
      .map((j) => {
        const setup = setups.get(j);
        if (setup === undefined) throw new Abort('setup');
        return { index: j, setup };
      });
    this.#arena = new ScalarArena(curve.scalars);
    const copy = this.#arena.reduce(reveal(share));
    this.#random = hedge(random, copy, this.#context);
    this.#next = { round1: { share: copy } };
  }

  /** Commits to a nonce share, and starts a multiplication with each peer as the receiver. */
  round1(): Work<Messages> {
    return this.#run(this.#next.round1, (state) => this.#round1(state));
  }

  /** Opens the commitment, and sends the nonce and key shares into each peer's multiplication. */
  round2(messages: Messages): Work<Messages> {
    return this.#run(this.#next.round2, (state) => this.#round2(state, messages));
  }

  /** Checks all multiplications, and returns this signer's fragment of the signature. */
  round3(messages: Messages): Work<Uint8Array> {
    return this.#run(this.#next.round3, (state) => this.#round3(state, messages));
  }

  /** Ends the attempt and erases its secrets. Idempotent. */
  wipe(): void {
    this.#isWiped = true;
    this.#next = {};
    this.#arena.wipe();
  }

  #run<S, T>(state: S | undefined, round: (state: S) => Work<T>): Work<T> {
    if (state === undefined) throw new Abort('order');
    this.#next = {};
    return this.#guard(round(state));
  }

  /** Runs a round. During a pause the attempt may be wiped, or another one may revoke a setup. */
  *#guard<T>(round: Work<T>): Work<T> {
    try {
      for (;;) {
        if (this.#isWiped) throw new Abort('order');
        if (this.#peers.some(({ setup }) => !setup.isUsable)) throw new Abort('setup');
        const step = round.next();
        if (step.done) return step.value;
        yield;
      }
    } catch (error) {
      this.wipe();
      const culprit = error instanceof Abort ? error.peer : undefined;
      this.#peers.find(({ index }) => index === culprit)?.setup.revoke();
      throw error;
    }
  }

  *#round1({ share }: Initial): Work<Messages> {
    const { curve } = this.#parameters;
    const arena = this.#arena;
    const random = this.#random;
    const context = this.#context;
    const nonce = arena.reduce(arena.own(random.bytes(WIDE_BYTES)));
    const mask = arena.reduce(arena.own(random.bytes(WIDE_BYTES)));
    const noncePoint = curve.base(nonce);
    const opening = random.bytes(32);
    const commitment = this.#commit(this.#index, pointBytes(noncePoint), opening);
    const peers: PeerAfterRound1[] = [];
    const messages = new Map<number, Uint8Array>();
    for (const peer of this.#peers) {
      if (peers.length > 0) yield;
      const zeroSeed = random.bytes(32);
      const pair = this.#pair(peer, peer.index, this.#index);
      const { ots, message: extension } = extendAsReceiver(peer.setup, pair, random);
      const factor = voleOf(curve).factorOf(ots);
      for (const secret of [zeroSeed, ots.choices, ots.rows, factor]) arena.own(secret);
      peers.push({ ...peer, zeroSeed, ots, extension, factor });
      const fields = { context, setupId: peer.setup.id, commitment, zeroSeed, ...extension };
      messages.set(peer.index, pack(ROUND_1, fields));
    }
    this.#next = { round2: { share, nonce, mask, noncePoint, opening, commitment, peers } };
    return messages;
  }

  *#round2(state: AfterRound1, messages: Messages): Work<Messages> {
    const { curve, signers, tweak } = this.#parameters;
    const arena = this.#arena;
    const { nonce, mask, noncePoint, opening } = state;
    const received = state.peers.map((peer) => ({ peer, first: this.#readRound1(peer, messages) }));
    const commitments = signers.map(
      (j) => received.find(({ peer }) => peer.index === j)?.first.commitment ?? state.commitment,
    );
    const view = digest('view', this.#context, ...commitments);
    const weight = lagrangeCoefficient(this.#parameters, this.#index);
    const masked = received.reduce(
      (sum, { peer, first }) => arena.add(sum, this.#zeroShare(peer, first.zeroSeed)),
      arena.mul(scalarBytes(weight), state.share),
    );
    // The requester influences the tweak, so it is added only after the share has been masked.
    const key = arena.add(masked, scalarBytes(curve.Fn.mul(weight, tweak)));
    const keyPoint = curve.base(key);
    const peers: PeerAfterRound2[] = [];
    const replies = new Map<number, Uint8Array>();
    for (const { peer, first } of received) {
      if (peers.length > 0) yield;
      const pair = this.#pair(peer, this.#index, peer.index);
      const ots = extendAsSender(peer.setup, pair, first);
      if (ots === undefined) throw new Abort('extension', peer.index);
      const context = voleContext(pair, view, first);
      const { shares, message } = voleOf(curve).send(context, ots, [nonce, key], this.#random);
      for (const rows of ots) rows.fill(0);
      for (const share of shares) arena.own(share);
      peers.push({ ...peer, commitment: first.commitment, senderShares: shares });
      const fields = {
        view,
        noncePoint: pointBytes(noncePoint),
        opening,
        keyPoint: pointBytes(keyPoint),
        nonceCheck: pointBytes(curve.base(shares[0])),
        keyCheck: pointBytes(curve.base(shares[1])),
        maskShift: arena.sub(mask, peer.factor),
        ...message,
      };
      replies.set(peer.index, pack(ROUND_2, fields));
    }
    this.#next = { round3: { nonce, mask, noncePoint, view, key, keyPoint, peers } };
    return replies;
  }

  /** Honest signers can disagree on the context and the setup, so a difference names nobody. */
  #readRound1({ index, setup }: Peer, messages: Messages): Fields<typeof ROUND_1> {
    const first = unpack(ROUND_1, messages.get(index), index);
    this.#arena.own(first.zeroSeed);
    if (!equalBytes(first.context, this.#context)) throw new Abort('view');
    if (!equalBytes(first.setupId, setup.id)) {
      setup.onFault('mismatch');
      throw new Abort('setup');
    }
    return first;
  }

  /** Returns a scalar that the lower index of a pair adds and the higher index subtracts. */
  #zeroShare({ index, zeroSeed }: PeerAfterRound1, theirSeed: Uint8Array): Scalar {
    const arena = this.#arena;
    const isLower = this.#index < index;
    const seeds = isLower ? [zeroSeed, theirSeed] : [theirSeed, zeroSeed];
    const wide = expand(WIDE_BYTES, 'zero', this.#context, ...seeds);
    const scalar = arena.reduce(arena.own(wide));
    return isLower ? scalar : arena.sub(ZERO, scalar);
  }

  *#round3(state: AfterRound2, messages: Messages): Work<Uint8Array> {
    const { Fn } = this.#parameters.curve;
    const arena = this.#arena;
    const received = state.peers.map((peer) => ({
      peer,
      second: unpack(ROUND_2, messages.get(peer.index), peer.index),
    }));
    // A third signer may have sent different commitments to different peers, so this names nobody.
    if (received.some(({ second }) => !equalBytes(second.view, state.view)))
      throw new Abort('view');
    let { noncePoint, keyPoint, mask } = state;
    let u = ZERO;
    let v = ZERO;
    for (const [k, { peer, second }] of received.entries()) {
      if (k > 0) yield;
      const checked = this.#checkRound2(peer, second);
      noncePoint = noncePoint.add(checked.noncePoint);
      keyPoint = keyPoint.add(checked.keyPoint);
      mask = arena.add(mask, checked.maskShift);
      u = arena.add(u, arena.add(peer.senderShares[0], checked.shares[0]));
      v = arena.add(v, arena.add(peer.senderShares[1], checked.shares[1]));
    }
    if (!keyPoint.equals(publicKeyOf(this.#parameters))) throw new Abort('key');
    const r = noncePoint.is0() ? 0n : Fn.create(noncePoint.toAffine().x);
    if (r === 0n) throw new Abort('nonce');
    u = arena.add(u, arena.mul(state.nonce, mask));
    v = arena.add(v, arena.mul(state.key, mask));
    const h = arena.reduce(this.#parameters.digest);
    const w = arena.add(arena.mul(h, state.mask), arena.mul(scalarBytes(r), v));
    const fragment = pack(FRAGMENT, { nonce: pointBytes(noncePoint), u, w });
    this.wipe();
    return fragment;
  }

  /** Completes the multiplication in which the peer is the sender, and checks the peer's inputs. */
  #checkRound2(peer: PeerAfterRound2, second: Fields<typeof ROUND_2>) {
    const { curve } = this.#parameters;
    const { index } = peer;
    const noncePoint = readPoint(curve, second.noncePoint, index);
    const keyPoint = readPoint(curve, second.keyPoint, index);
    const nonceCheck = readPoint(curve, second.nonceCheck, index);
    const keyCheck = readPoint(curve, second.keyCheck, index);
    const maskShift = this.#arena.reduce(second.maskShift);
    if (!equalBytes(maskShift, second.maskShift)) throw new Abort('encoding', index);
    if (!equalBytes(this.#commit(index, second.noncePoint, second.opening), peer.commitment)) {
      throw new Abort('commitment', index);
    }
    const context = voleContext(this.#pair(peer, index, this.#index), second.view, peer.extension);
    const shares = voleOf(curve).receive(context, peer.ots, second);
    if (shares === undefined) throw new Abort('vole', index);
    for (const share of shares) this.#arena.own(share);
    // Evaluate both, so that the running time does not show which one failed.
    const isNonceValid = curve.isProduct(peer.factor, noncePoint, nonceCheck, shares[0]);
    const isKeyValid = curve.isProduct(peer.factor, keyPoint, keyCheck, shares[1]);
    if (!isNonceValid || !isKeyValid) throw new Abort('inputs', index);
    return { noncePoint, keyPoint, maskShift, shares };
  }

  /** The context of the multiplication between one ordered pair of signers. */
  #pair({ setup }: Peer, sender: number, receiver: number): Uint8Array {
    return digest('pair', this.#context, setup.id, sender, receiver);
  }

  #commit(index: number, noncePoint: Uint8Array, opening: Uint8Array): Uint8Array {
    return digest('commitment', this.#context, index, noncePoint, opening);
  }
}

export interface EcdsaSignature {
  readonly r: bigint;
  /** At most half of the group order. */
  readonly s: bigint;
  /** The recovery id, 0 to 3. */
  readonly recovery: number;
}

/**
 * Combines the fragments of all signers and verifies the signature. It needs no secret.
 * @throws Abort. A wrong fragment cannot be attributed to its sender unless it is malformed.
 */
export function aggregateFragments(
  parameters: SigningParameters,
  messages: Messages,
): EcdsaSignature {
  const { curve, signers } = parameters;
  const { Fn } = curve;
  let nonceBytes: Uint8Array | undefined;
  let u = 0n;
  let w = 0n;
  for (const index of signers) {
    const fragment = unpack(FRAGMENT, messages.get(index), index);
    nonceBytes ??= fragment.nonce;
    if (!equalBytes(fragment.nonce, nonceBytes)) throw new Abort('nonce');
    u = Fn.add(u, readScalar(curve, fragment.u, index));
    w = Fn.add(w, readScalar(curve, fragment.w, index));
  }
  if (nonceBytes === undefined) throw new Abort('parameters');
  const nonce = readPoint(curve, nonceBytes);
  const { x, y } = nonce.toAffine();
  const r = Fn.create(x);
  if (r === 0n || u === 0n || w === 0n) throw new Abort('signature');
  const s = Fn.div(w, u);
  // Check sR = hG + rY as (r/s)Y = R - (h/s)G. Compare whole points: with -s the signature would
  // verify, but recover a different public key.
  const inverse = Fn.inv(s);
  const overS = (n: bigint): Scalar => scalarBytes(Fn.create(n * inverse));
  const h = toBigInt(parameters.digest);
  if (!curve.isProduct(overS(r), publicKeyOf(parameters), nonce, overS(-h)))
    throw new Abort('signature');
  const isHigh = s > Fn.ORDER / 2n;
  const recovery = (Number(y & 1n) ^ Number(isHigh)) + (x === r ? 0 : 2);
  return { r, s: isHigh ? Fn.neg(s) : s, recovery };
}
