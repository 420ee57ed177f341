/**
 * Tracks what the adversary knows about the private key.
 *
 * Dealing and repair are linear. Each random scalar is a variable, and each share, subshare, delta
 * and sigma is a linear combination of the variables. The adversary can compute the key exactly if
 * the key lies in the span of the combinations that it has seen. The coefficients are rational, so
 * the toy field serves for every suite. Public commitments and signatures count as hiding.
 */
import { toHex } from '../../../src/base/bytes.ts';
import { reveal, type Secret } from '../../../src/threshold/secret.ts';
import type { DkgRound1, DkgSecret, KeyShare, Suite } from '../../../src/threshold/types.ts';
import { mod, weight } from '../../support/toy-dkg.ts';
import { inverse } from '../../support/toy-suite.ts';

/** A linear combination: the nonzero coefficient of each variable. */
type Form = ReadonlyMap<number, bigint>;
type Polynomial = readonly [constant: Form, ...Form[]];

const ZERO: Form = new Map();

/** Returns `a + factor * b`. */
function add(a: Form, b: Form, factor = 1n): Form {
  const result = new Map(a);
  for (const [variable, coefficient] of b) {
    const value = mod((a.get(variable) ?? 0n) + factor * coefficient);
    if (value === 0n) result.delete(variable);
    else result.set(variable, value);
  }
  return result;
}

const sum = (forms: readonly Form[]): Form => forms.reduce((a, b) => add(a, b), ZERO);

const evaluate = (polynomial: Polynomial, x: number): Form =>
  polynomial.reduceRight((higher, term) => add(term, higher, BigInt(x)), ZERO);

/** The CBOR header of a string of 32 bytes. */
const SCALAR_HEADER = Buffer.of(0x58, 32);

export class Knowledge {
  #variables = 0;
  /** The private key of each key generation or import, by public key. */
  readonly #keys = new Map<string, Form>();
  /** By value. They are kept apart from `#parts`, because a toy share equals its public value. */
  readonly #shares = new Map<string, Form>();
  /** Subshares, deltas and sigmas, by value. */
  readonly #parts = new Map<string, Form>();
  /** The polynomials of key generations, by their secret handle and by their proof. */
  readonly #dealt = new Map<DkgSecret | string, Polynomial>();
  /** The adversary's knowledge in row echelon form, by pivot variable. */
  readonly #basis = new Map<number, Form>();

  get isKeyExposed(): boolean {
    return [...this.#keys.values()].some((key) => this.#reduce(key).size === 0);
  }

  /** Gives the adversary every subshare, delta and sigma in a message. */
  overhear(message: Uint8Array): void {
    const bytes = Buffer.from(message.buffer, message.byteOffset, message.length);
    for (
      let at = bytes.indexOf(SCALAR_HEADER);
      at >= 0;
      at = bytes.indexOf(SCALAR_HEADER, at + 1)
    ) {
      const form = this.#parts.get(bytes.toString('hex', at + 2, at + 34));
      if (form !== undefined) this.#learn(form);
    }
  }

  knows(share: KeyShare): boolean {
    return this.#reduce(this.#formOf(share)).size === 0;
  }

  /** Gives the adversary a share. */
  expose(share: KeyShare): void {
    this.#learn(this.#formOf(share));
  }

  /** Registers a key that was dealt outside the cluster. */
  addKey(groupKey: Uint8Array, threshold: number, shares: readonly KeyShare[]): void {
    const polynomial = this.#polynomial(this.#variable(false), threshold, false);
    this.#keys.set(toHex(groupKey), polynomial[0]);
    for (const share of shares) this.#setShare(share, evaluate(polynomial, share.index));
  }

  /** Wraps one host's suite. The adversary knows a faulty host's random scalars and inputs. */
  track(suite: Suite, isFaulty: boolean): Suite {
    const dealt = (id: DkgSecret | DkgRound1): Polynomial =>
      this.#dealt.get('proof' in id ? toHex(id.proof) : id) as Polynomial;
    // For a protected key, parts are encrypted in transit, so `overhear` misses them.
    const receive = (parts: Iterable<Secret>): void => {
      for (const part of isFaulty ? parts : [])
        this.#learn(this.#parts.get(toHex(reveal(part))) ?? ZERO);
    };
    return {
      ...suite,
      verifySubshare: (commitments, receiver, subshare) => {
        receive([subshare]);
        return suite.verifySubshare(commitments, receiver, subshare);
      },
      repairFinish: (key, lost, sigmas) => {
        receive(sigmas.values());
        return suite.repairFinish(key, lost, sigmas);
      },
      dkgRound1: (index, threshold, ...rest) => {
        const made = suite.dkgRound1(index, threshold, ...rest);
        const polynomial = this.#polynomial(this.#variable(isFaulty), threshold, isFaulty);
        this.#dealt.set(made.secret, polynomial).set(toHex(made.round1.proof), polynomial);
        return made;
      },
      dkgRound2: (secret, others) => {
        const subshares = suite.dkgRound2(secret, others);
        for (const [x, part] of subshares) this.#setPart(part, evaluate(dealt(secret), x));
        return subshares;
      },
      dkgFinish: (secret, others, subshares) => {
        receive(subshares.values());
        const made = suite.dkgFinish(secret, others, subshares);
        const all = [secret, ...others.values()].map(dealt);
        this.#keys.set(toHex(made.public.groupKey), sum(all.map(([constant]) => constant)));
        this.#setShare(made.share, sum(all.map((one) => evaluate(one, made.share.index))));
        return made;
      },
      deal: (share, dealers, threshold, ...rest) => {
        const constant = add(ZERO, this.#formOf(share), weight(share.index, dealers, 0));
        const polynomial = this.#polynomial(constant, threshold, isFaulty);
        const made = suite.deal(share, dealers, threshold, ...rest);
        for (const [x, part] of made.subshares) this.#setPart(part, evaluate(polynomial, x));
        return made;
      },
      reshareFinish: (index, subshares) => {
        receive(subshares.values());
        const form = this.#sumOf(subshares);
        const share = suite.reshareFinish(index, subshares);
        this.#setShare(share, form);
        return share;
      },
      repairDeltas: (share, helpers, lost, random) => {
        const whole = add(ZERO, this.#formOf(share), weight(share.index, helpers, lost));
        const masks = helpers.slice(1).map(() => this.#variable(isFaulty));
        const rest = add(whole, sum(masks), -1n);
        const deltas = suite.repairDeltas(share, helpers, lost, random);
        for (const part of deltas.values()) this.#setPart(part, masks.pop() ?? rest);
        return deltas;
      },
      repairSigma: (deltas) => {
        receive(deltas.values());
        const form = this.#sumOf(deltas);
        const sigma = suite.repairSigma(deltas);
        this.#setPart(sigma, form);
        return sigma;
      },
    };
  }

  #variable(isKnown: boolean): Form {
    return isKnown ? ZERO : new Map([[this.#variables++, 1n]]);
  }

  #polynomial(constant: Form, threshold: number, isKnown: boolean): Polynomial {
    return [constant, ...Array.from({ length: threshold - 1 }, () => this.#variable(isKnown))];
  }

  #formOf({ signingShare }: KeyShare): Form {
    const form = this.#shares.get(toHex(reveal(signingShare)));
    if (form === undefined) throw new Error('a host uses a share that was never dealt');
    return form;
  }

  /** A part that no suite produced is a constant that the adversary chose. */
  #sumOf(parts: ReadonlyMap<number, Secret>): Form {
    return sum([...parts.values()].map((part) => this.#parts.get(toHex(reveal(part))) ?? ZERO));
  }

  #setShare({ signingShare }: KeyShare, form: Form): void {
    this.#shares.set(toHex(reveal(signingShare)), form);
  }

  #setPart(part: Secret, form: Form): void {
    this.#parts.set(toHex(reveal(part)), form);
  }

  /** Gaussian elimination. Returns the part of a form that the adversary does not know. */
  #reduce(form: Form): Form {
    let rest = form;
    for (const [pivot, row] of this.#basis) {
      const coefficient = rest.get(pivot);
      if (coefficient !== undefined) rest = add(rest, row, -coefficient);
    }
    return rest;
  }

  #learn(form: Form): void {
    const rest = this.#reduce(form);
    if (rest.size === 0) return;
    const pivot = Math.max(...rest.keys());
    this.#basis.set(pivot, add(ZERO, rest, inverse(rest.get(pivot) as bigint)));
  }
}
