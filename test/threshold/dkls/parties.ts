/** Runs DKLs23 attempts with all signers in one process. */
import { randomBytes } from 'node:crypto';
import { scalarBytes } from '../../../src/base/bytes.ts';
import type { Random } from '../../../src/base/ports.ts';
import { BaseOt } from '../../../src/threshold/dkls/base-ot.ts';
import { bit, toBigInt } from '../../../src/threshold/dkls/bytes.ts';
import type { Curve, Point } from '../../../src/threshold/dkls/curves.ts';
import {
  BASE_OTS,
  type OtSecrets,
  OtSetup,
  SEED_BYTES,
} from '../../../src/threshold/dkls/ot-setup.ts';
import {
  aggregateFragments,
  EcdsaSigner,
  type Messages,
  type SigningParameters,
} from '../../../src/threshold/dkls/signer.ts';
import type { Work } from '../../../src/threshold/dkls/work.ts';
import { Secret } from '../../../src/threshold/secret.ts';

export const random: Random = { bytes: (length) => new Uint8Array(randomBytes(length)) };
export const randomScalar = ({ Fn }: Curve): bigint => Fn.create(toBigInt(random.bytes(48)));
export const timesG = (curve: Curve, k: bigint): Point =>
  curve.base(scalarBytes(curve.Fn.create(k)));

export function must<T>(value: T | undefined): T {
  if (value === undefined) throw new Error('expected a value');
  return value;
}

/** Returns a copy in which one bit of the byte at `at` is flipped. */
export const flip = (bytes: Uint8Array, at: number): Uint8Array =>
  bytes.with(at, must(bytes.at(at)) ^ 1);

export function complete<T>(work: Work<T>): T {
  for (;;) {
    const step = work.next();
    if (step.done) return step.value;
  }
}

export interface TestKey extends Pick<SigningParameters, 'curve' | 'threshold' | 'groupKey'> {
  readonly shareOf: (index: number) => bigint;
}

/** Shares a key with a polynomial. Its first coefficient is the private key. */
export const keyOf = (curve: Curve, coefficients: readonly bigint[]): TestKey => ({
  curve,
  threshold: coefficients.length,
  groupKey: timesG(curve, must(coefficients[0])),
  shareOf: (index) =>
    curve.Fn.create(coefficients.reduceRight((sum, next) => sum * BigInt(index) + next, 0n)),
});

export const randomKey = (curve: Curve, threshold: number): TestKey =>
  keyOf(
    curve,
    Array.from({ length: threshold }, () => randomScalar(curve)),
  );

type Connect = (i: number, j: number, source: Random) => readonly [OtSetup, OtSetup];

export const runBaseOts: Connect = (i, j, source) => {
  const a = new BaseOt(`${i}`, `${j}`, source);
  const fromA = complete(a.offer());
  const b = new BaseOt(`${j}`, `${i}`, source);
  const fromB = complete(b.offer());
  return [complete(a.accept(fromB)), complete(b.accept(fromA))];
};

/** Deals the result of the base OTs, which is a hundred times faster than running them. */
export const dealSetups: Connect = (_i, _j, source) => {
  const id = random.bytes(32);
  const list = () => random.bytes(BASE_OTS * SEED_BYTES);
  const setup = (seeds: OtSecrets['seeds'], theirs: OtSecrets['seeds']): OtSetup => {
    const delta = source.bytes(BASE_OTS / 8);
    const chosen = theirs[0].map((_, at) => theirs[bit(delta, (at / SEED_BYTES) | 0)]?.[at] ?? 0);
    return new OtSetup(id, { delta, chosen, seeds });
  };
  const a = [list(), list()] as const;
  const b = [list(), list()] as const;
  return [setup(a, b), setup(b, a)];
};

export interface TestAttempt {
  readonly parameters: SigningParameters;
  readonly signers: Map<number, EcdsaSigner>;
}

/** Hosts whose setups are created when an attempt needs them, and again after a revocation. */
export class Hosts {
  readonly #setups = new Map<number, Map<number, OtSetup>>();
  readonly #connect: Connect;
  readonly #random: Random;

  constructor(connect = dealSetups, source = random) {
    this.#connect = connect;
    this.#random = source;
  }

  setupsOf(i: number): Map<number, OtSetup> {
    const setups = this.#setups.get(i) ?? new Map<number, OtSetup>();
    this.#setups.set(i, setups);
    return setups;
  }

  /** Returns the setup that host `i` has with host `j`. */
  setup(i: number, j: number): OtSetup {
    if (!this.setupsOf(i).get(j)?.isUsable || !this.setupsOf(j).get(i)?.isUsable) {
      const [own, theirs] = this.#connect(i, j, this.#random);
      this.setupsOf(i).set(j, own);
      this.setupsOf(j).set(i, theirs);
    }
    return must(this.setupsOf(i).get(j));
  }

  signer(
    parameters: SigningParameters,
    index: number,
    share: bigint,
    source = this.#random,
  ): EcdsaSigner {
    using secret = new Secret(scalarBytes(share));
    return new EcdsaSigner(parameters, index, secret, this.setupsOf(index), source);
  }

  begin(key: TestKey, signers: readonly number[], digest: Uint8Array, tweak = 0n): TestAttempt {
    const parameters = { ...key, attemptId: this.#random.bytes(32), signers, digest, tweak };
    for (const i of signers) for (const j of signers) if (i < j) this.setup(i, j);
    return {
      parameters,
      signers: new Map(signers.map((i) => [i, this.signer(parameters, i, key.shareOf(i))])),
    };
  }
}

/** The messages of one round, by sender and receiver. Fragments go to {@link COORDINATOR}. */
export type Round = Map<number, Map<number, Uint8Array>>;
export const COORDINATOR = 0;

export const inbox = (round: Round, to: number): Messages =>
  new Map(
    [...round].filter(([from]) => from !== to).map(([from, out]) => [from, must(out.get(to))]),
  );

/** Runs one round on all signers, highest index first. */
export function runRound({ signers }: TestAttempt, number: 1 | 2 | 3, previous?: Round): Round {
  const outputOf = (index: number, signer: EcdsaSigner): Map<number, Uint8Array> => {
    if (number === 1) return new Map(complete(signer.round1()));
    const received = inbox(must(previous), index);
    if (number === 2) return new Map(complete(signer.round2(received)));
    return new Map([[COORDINATOR, complete(signer.round3(received))]]);
  };
  return new Map([...signers].reverse().map(([index, signer]) => [index, outputOf(index, signer)]));
}

/** @param after is called with the messages of each round, and may change them. */
export function run(attempt: TestAttempt, after: (number: number, sent: Round) => void = () => {}) {
  let sent: Round | undefined;
  for (const number of [1, 2, 3] as const) {
    sent = runRound(attempt, number, sent);
    after(number, sent);
  }
  return aggregateFragments(attempt.parameters, inbox(must(sent), COORDINATOR));
}
