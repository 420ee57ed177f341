/**
 * Two-party multiplication: the random vector oblivious linear evaluation (VOLE) of DKLs23, with
 * one masking column and a challenge that covers the OTs (https://eprint.iacr.org/2026/976).
 *
 * The sender has two inputs a, and the receiver gets a random factor χ. They end with additive
 * shares c and d such that c + d = χa for both inputs. A row has three scalars: one for each input
 * and one for the mask.
 * @module
 */
import { timingSafeEqual } from 'node:crypto';
import type { Random } from '../../base/ports.ts';
import { Accumulator, LIMBS, limbsOf, writeLimbs } from '../groups/accumulator.ts';
import { type Scalar, ScalarArena, type ScalarField, ZERO } from '../groups/scalar-field.ts';
import { asBytes, asLimbs, bit, type Fields, toBigInt, WIDE_BYTES } from './bytes.ts';
import type { Curve, CurveName } from './curves.ts';
import { OTS, type ReceiverOts, ROW_BYTES, type SenderOts } from './extension.ts';
import { digest, expand, expandEach } from './hash.ts';

/** The number of limbs in a row. */
const ROW = 3 * LIMBS;

/** The sender's message: ã, η and μ. Its scalars are little-endian. */
export const VOLE = { corrections: OTS * ROW * 2, maskSum: LIMBS * 2, checkHash: 32 } as const;
export type VoleMessage = Fields<typeof VOLE>;

/** One scalar for each of the sender's two inputs. */
export type ScalarPair = readonly [Scalar, Scalar];

/** The caller must erase the scalars that the methods return. */
export class Vole {
  readonly #scalars: ScalarField;
  readonly #orderLimbs: Float64Array;
  readonly #sum: Accumulator;
  /** The gadget vector g. It is constant, because a party could grind one that it influences. */
  readonly #gadget = new Float64Array(OTS * LIMBS);

  constructor(curveName: string, order: bigint, scalars: ScalarField) {
    this.#scalars = scalars;
    this.#orderLimbs = limbsOf(order);
    this.#sum = new Accumulator(order);
    for (let j = 0; j < OTS; j++) {
      writeLimbs(this.#hashToScalar('vole/gadget', curveName, j), this.#gadget, j * LIMBS);
    }
  }

  /** Returns the receiver's factor χ = ⟨g, β⟩. */
  factorOf({ choices }: ReceiverOts): Scalar {
    for (let j = 0; j < OTS; j++) this.#sum.add(this.#gadget, j * LIMBS, bit(choices, j));
    return this.#sum.takeScalar();
  }

  /**
   * Returns the sender's shares c and its message.
   * @param context must cover the receiver's extension message and fresh randomness of the sender.
   */
  send(
    context: Uint8Array,
    ots: SenderOts,
    inputs: ScalarPair,
    random: Random,
  ): { readonly shares: ScalarPair; readonly message: VoleMessage } {
    const sum = this.#sum;
    using arena = new ScalarArena(this.#scalars);
    const zero = this.pads(context, ots[0]);
    const one = this.pads(context, ots[1]);
    const values = new Float64Array(ROW);
    const mask = arena.reduce(arena.own(random.bytes(WIDE_BYTES)));
    for (const [k, value] of [...inputs, mask].entries()) writeLimbs(value, values, k * LIMBS);
    const corrections = new Uint16Array(OTS * ROW);
    for (let at = 0; at < corrections.length; at += LIMBS) {
      sum.add(this.#orderLimbs, 0, 1);
      sum.add(zero, at, 1);
      sum.add(one, at, -1);
      sum.add(values, at % ROW, 1);
      sum.store(corrections, at);
    }
    const addChallenged = this.#challenge(context, asBytes(corrections));
    const maskSum = new Uint16Array(LIMBS);
    addChallenged(values, 0);
    sum.store(maskSum, 0);
    const checks = new Uint16Array(OTS * LIMBS);
    for (let j = 0; j < OTS; j++) {
      addChallenged(zero, j * ROW);
      sum.store(checks, j * LIMBS);
    }
    const checkHash = digest('vole/check', context, asBytes(checks));
    const [u, v] = this.#shares(zero);
    for (const secret of [zero, one, values, checks]) secret.fill(0);
    return {
      shares: [this.#scalars.sub(ZERO, arena.own(u)), this.#scalars.sub(ZERO, arena.own(v))],
      message: { corrections: asBytes(corrections), maskSum: asBytes(maskSum), checkHash },
    };
  }

  /** Returns the receiver's shares d, or undefined if the sender's rows had different inputs. */
  receive(
    context: Uint8Array,
    { choices, rows }: ReceiverOts,
    message: VoleMessage,
  ): ScalarPair | undefined {
    const sum = this.#sum;
    const corrections = asLimbs(message.corrections);
    const maskSum = new Float64Array(asLimbs(message.maskSum));
    const values = this.pads(context, rows);
    const addChallenged = this.#challenge(context, message.corrections);
    const checks = new Uint16Array(OTS * LIMBS);
    for (let j = 0; j < OTS; j++) {
      const choice = bit(choices, j);
      // Limbs of 17 bits need no carry before they are multiplied.
      for (let k = j * ROW; k < (j + 1) * ROW; k++) {
        values[k] = (values[k] ?? 0) + ((corrections[k] ?? 0) & -choice);
      }
      addChallenged(values, j * ROW);
      // Add the order twice, because the sender's η may be unreduced.
      sum.add(this.#orderLimbs, 0, 2);
      sum.add(maskSum, 0, 0 - choice);
      sum.store(checks, j * LIMBS);
    }
    const checkHash = digest('vole/check', context, asBytes(checks));
    const shares = timingSafeEqual(checkHash, message.checkHash) ? this.#shares(values) : undefined;
    for (const secret of [values, checks]) secret.fill(0);
    return shares;
  }

  /**
   * Hashes each OT row to three uniform scalars. On P-256, one value in 2^32 exceeds the order and
   * is hashed again.
   */
  pads(context: Uint8Array, rows: Uint8Array): Float64Array {
    const hashed = asLimbs(expandEach(digest('vole/pads', context), rows, ROW_BYTES, ROW * 2));
    const pads = new Float64Array(hashed);
    for (let at = 0; at < pads.length; at += LIMBS) {
      if (this.#sum.isReduced(pads, at)) continue;
      const large = asBytes(hashed.subarray(at, at + LIMBS));
      const pad = this.#hashToScalar('vole/again', context, large);
      writeLimbs(pad, pads, at);
      pad.fill(0);
    }
    hashed.fill(0);
    return pads;
  }

  #hashToScalar(...input: Parameters<typeof digest>): Scalar {
    return this.#scalars.reduce(expand(WIDE_BYTES, ...input));
  }

  /** Derives θ = (θ₀, θ₁, 1). Returns a function that adds ⟨θ, row⟩ to the accumulator. */
  #challenge(
    context: Uint8Array,
    corrections: Uint8Array,
  ): (rows: Float64Array, at: number) => void {
    const sum = this.#sum;
    const seed = digest('vole/corrections', context, corrections);
    const first = sum.factor(toBigInt(this.#hashToScalar('vole/theta', seed, 0)));
    const second = sum.factor(toBigInt(this.#hashToScalar('vole/theta', seed, 1)));
    return (rows, at) => {
      sum.addProduct(first, rows, at);
      sum.addProduct(second, rows, at + LIMBS);
      sum.add(rows, at + 2 * LIMBS, 1);
    };
  }

  /** Returns the inner products of the gadget vector with the first two columns. */
  #shares(rows: Float64Array): ScalarPair {
    const column = (at: number): Scalar => {
      this.#sum.addInnerProduct(this.#gadget, rows, at, ROW);
      return this.#sum.takeScalar();
    };
    return [column(0), column(LIMBS)];
  }
}

const instances = new Map<CurveName, Vole>();

/** Returns the instance for a curve. Its gadget vector is computed on first use. */
export function voleOf(curve: Curve): Vole {
  const vole = instances.get(curve.name) ?? new Vole(curve.name, curve.Fn.ORDER, curve.scalars);
  instances.set(curve.name, vole);
  return vole;
}
