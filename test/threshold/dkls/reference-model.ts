/**
 * A slow model of honest DKLs23 signers, written as equations on BigInts. It has the same hash tags,
 * encodings, order of random draws and documented deviations as the real signer, but none of its
 * code. Section and figure numbers refer to the sources in the protocol's README.
 */
import { createHash } from 'node:crypto';
import type { WeierstrassPointCons } from '@noble/curves/abstract/weierstrass.js';
import { ristretto255, ristretto255_hasher } from '@noble/curves/ed25519.js';
import {
  bytesToNumberBE as fromBE,
  bytesToNumberLE as fromLE,
  numberToBytesBE as toBE,
  numberToBytesLE as toLE,
} from '@noble/curves/utils.js';
import type { Random } from '../../../src/base/ports.ts';

type Part = Uint8Array | string | number;
type Element = typeof ristretto255.Point.BASE;

const range = (length: number): number[] => [...Array(length).keys()];
const COLUMNS = range(128);
const ROWS = range(512);

const join = (...parts: Uint8Array[]): Uint8Array => Buffer.concat(parts);
const bitOf = (n: bigint, i: number): bigint => (n >> BigInt(i)) & 1n;
const shake = (outputLength: number, ...parts: Uint8Array[]): Uint8Array =>
  createHash('shake128', { outputLength })
    .update(join(...parts))
    .digest();

function H(tag: string, ...parts: Part[]): Uint8Array {
  const framed = [`bzzz/ecdsa/1/${tag}`, ...parts]
    .map((part) => (part instanceof Uint8Array ? part : Buffer.from(String(part))))
    .flatMap((bytes) => [toBE(bytes.length, 4), bytes]);
  return createHash('sha256')
    .update(join(...framed))
    .digest();
}

/** Computes a value once for each signer or pair of signers. */
function cached<A extends number[], T>(compute: (...indices: A) => T): (...indices: A) => T {
  const values = new Map<string, T>();
  return (...indices) => {
    if (!values.has(indices.join())) values.set(indices.join(), compute(...indices));
    return values.get(indices.join())!;
  };
}

/** The base OTs (MRR21, figure 3). In each function, host i works with host j. */
export function modelBaseOts(randomOf: (i: number, j: number) => Random) {
  const { BASE, Fn } = ristretto255.Point;
  const toGroup = (bytes: Uint8Array): Element => ristretto255_hasher.deriveToCurve!(bytes);
  const host = cached((i: number, j: number) => {
    const { bytes } = randomOf(i, j);
    const scalar = () => Fn.create(fromLE(bytes(64)));
    const [delta, a, b, salt] = [fromLE(bytes(16)), scalar(), COLUMNS.map(scalar), bytes(32)];
    const choices = COLUMNS.map((k) => Number(bitOf(delta, k)));
    const oracle = (k: number, side: number, other: Element) =>
      toGroup(shake(64, H('link/point', i, j, salt, k, Uint8Array.of(side), other.toBytes())));
    // Program and Eval of the programmable-once public function.
    const pairs = choices.map((side, k) => {
      const other = toGroup(bytes(64));
      return [other, other].with(side, BASE.multiply(b[k]!).subtract(oracle(k, side, other)));
    });
    const evaluate = (k: number, side: number) =>
      pairs[k]![side]!.add(oracle(k, side, pairs[k]![1 - side]!));
    const fields = [
      salt,
      BASE.multiply(a).toBytes(),
      join(...pairs.flat().map((S) => S.toBytes())),
    ];
    return { delta, choices, a, b, evaluate, fields };
  });
  const setup = cached((i: number, j: number) => {
    const [own, peer] = [host(i, j), host(j, i)];
    const offers = [H('link/offer', i, ...own.fields), H('link/offer', j, ...peer.fields)];
    const id = H('link/id', ...offers.sort(Buffer.compare));
    const seed = (sender: number, k: number, side: number, shared: Element) =>
      H('link/seed', id, sender, k, Uint8Array.of(side), shared.toBytes());
    const sent = (side: number) =>
      COLUMNS.map((k) => seed(i, k, side, peer.evaluate(k, side).multiplyUnsafe(own.a)));
    const chosen = own.choices.map((side, k) =>
      seed(j, k, side, BASE.multiply(Fn.mul(peer.a, own.b[k]!))),
    );
    return { id, delta: own.delta, chosen, seeds0: sent(0), seeds1: sent(1) };
  });
  return { offer: (i: number, j: number) => join(...host(i, j).fields), setup };
}

type Setups = ReturnType<typeof modelBaseOts>['setup'];
type Setup = ReturnType<Setups>;

/** The product in GF(2^128), modulo x^128 + x^7 + x^2 + x + 1. */
const gfProduct = (a: bigint, b: bigint): bigint =>
  range(128).reduceRight(
    (sum, i) => (sum << 1n) ^ (bitOf(sum, 127) * (2n ** 128n + 0x87n)) ^ (bitOf(b, i) * a),
    0n,
  );

/** The OT extension (revised KOS). A column, like the choices x, is an integer of 640 bits. */
function extend(receiver: Setup, sender: Setup, sid: Uint8Array, salt: Uint8Array, x: bigint) {
  const key = H('extension/columns', sid, salt);
  const prg = (seed: Uint8Array, k: number) => fromLE(shake(80, key, toBE(k, 2), seed));
  const t = receiver.seeds0.map(prg);
  const u = receiver.seeds1.map((seed, k) => t[k]! ^ prg(seed, k) ^ x);
  const q = sender.chosen.map((seed, k) => prg(seed, k) ^ (bitOf(sender.delta, k) * u[k]!));
  const matrix = join(...u.map((column) => toLE(column, 80)));
  const challenge = fromLE(shake(64, H('extension/challenge', sid, salt, matrix)));
  const block = (n: bigint, k: number) => BigInt.asUintN(128, n >> BigInt(128 * k));
  const check = (column: bigint): Uint8Array => {
    const products = range(4).map((k) => gfProduct(block(column, k), block(challenge, k)));
    return toLE(
      products.reduce((a, b) => a ^ b, block(column, 4)),
      16,
    );
  };
  const transpose = (columns: bigint[]) =>
    ROWS.map((k) => columns.reduceRight((row, column) => 2n * row + bitOf(column, k), 0n));
  const rows0 = transpose(q);
  return {
    fields: [salt, matrix, check(x), join(...t.map(check))],
    beta: ROWS.map((k) => bitOf(x, k)),
    rows0,
    rows1: rows0.map((row) => row ^ sender.delta),
    chosenRows: transpose(t),
  };
}

export interface ModelAttempt {
  readonly name: string;
  readonly Point: WeierstrassPointCons<bigint>;
  readonly attemptId: Uint8Array;
  readonly signers: readonly number[];
  readonly digest: Uint8Array;
  readonly tweak: bigint;
  /** The sharing polynomial. Its value at 0 is the private key. */
  shareOf(i: number): bigint;
  randomOf(i: number): Random;
}

/** Returns, for each of the three rounds, the message from signer i to j. */
export function modelRounds(
  attempt: ModelAttempt,
  setup: Setups,
): readonly ((i: number, j: number) => Uint8Array)[] {
  const { name, attemptId, signers, digest, tweak, shareOf } = attempt;
  const { Fn, BASE } = attempt.Point;
  const peersOf = (i: number) => signers.filter((j) => j !== i);
  const timesG = (k: bigint) => BASE.multiply(k).toBytes(false);
  const sum = (...terms: bigint[]) => Fn.create(terms.reduce((a, b) => a + b));
  const dot = (a: bigint[], b: bigint[]) => sum(...a.map((x, k) => x * b[k]!));
  const oracle = (tag: string, ...parts: Part[]) => Fn.create(fromBE(shake(48, H(tag, ...parts))));
  const vector = (values: bigint[]) => join(...values.map((value) => toLE(value, 32)));
  const gadget = ROWS.map((k) => oracle('vole/gadget', name, k));
  const sigid = H(
    'context',
    name,
    timesG(shareOf(0)),
    attemptId,
    signers.join(),
    digest,
    toBE(tweak, 32),
  );

  /** All of a signer's hedged draws, in order. */
  const drawn = cached((i: number) => {
    const source = attempt.randomOf(i);
    let counter = 0;
    const bytes = (length: number) =>
      shake(length, H('hedge', sigid, counter++), toBE(shareOf(i), 32), source.bytes(length));
    const scalar = () => Fn.create(fromBE(bytes(48)));
    const perPeer = <T>(draw: () => T) => new Map(peersOf(i).map((j) => [j, draw()]));
    return {
      r: scalar(),
      phi: scalar(),
      opening: bytes(32),
      asBob: perPeer(() => ({ zeroSeed: bytes(32), salt: bytes(32), x: fromLE(bytes(80)) })),
      aHat: perPeer(scalar),
    };
  });

  // DKLs23, protocol 3.6, steps 5 and 6, and protocol 5.2, step 1. Signer i is Bob.
  const commitment = (i: number) => H('commitment', sigid, i, timesG(drawn(i).r), drawn(i).opening);
  const bob = cached((i: number, j: number) => {
    const { zeroSeed, salt, x } = drawn(i).asBob.get(j)!;
    const pair = H('pair', sigid, setup(i, j).id, j, i);
    return { zeroSeed, pair, ...extend(setup(i, j), setup(j, i), pair, salt, x) };
  });
  const round1 = (i: number, j: number) =>
    join(sigid, setup(i, j).id, commitment(i), bob(i, j).zeroSeed, ...bob(i, j).fields);

  // Protocol 3.6, step 7.
  const view = H('view', sigid, ...signers.map(commitment));
  const zeta = (i: number, j: number): bigint =>
    i < j ? oracle('zero', sigid, bob(i, j).zeroSeed, bob(j, i).zeroSeed) : -zeta(j, i);
  const lagrange = (i: number) =>
    peersOf(i).reduce((n, j) => Fn.div(n * BigInt(j), Fn.create(BigInt(j - i))), 1n);
  const sk = (i: number) =>
    sum(lagrange(i) * (shareOf(i) + tweak), ...peersOf(i).map((j) => zeta(i, j)));
  const psi = (i: number, j: number) => Fn.sub(drawn(i).phi, dot(gadget, bob(i, j).beta));

  // Protocol 5.2, steps 3 and 4. Signer i is Alice.
  const vole = cached((i: number, j: number) => {
    const { pair, fields, beta, rows0, rows1, chosenRows } = bob(j, i);
    const sid = H('vole', pair, view, ...fields);
    const key = H('vole/pads', sid);
    const pads = (row: bigint, k: number): bigint[] => {
      const bytes = shake(96, key, toBE(k, 2), toLE(row, 16));
      return [0, 32, 64]
        .map((at) => bytes.subarray(at, at + 32))
        .map((pad) => (fromLE(pad) < Fn.ORDER ? fromLE(pad) : oracle('vole/again', sid, pad)));
    };
    const [alpha0, alpha1, gamma] = [rows0.map(pads), rows1.map(pads), chosenRows.map(pads)];
    const a = [drawn(i).r, sk(i), drawn(i).aHat.get(j)!];
    const aTilde = ROWS.map((k) =>
      a.map((input, m) => sum(alpha0[k]![m]!, -alpha1[k]![m]!, input)),
    );
    const seed = H('vole/corrections', sid, vector(aTilde.flat()));
    const theta = [oracle('vole/theta', seed, 0), oracle('vole/theta', seed, 1), 1n];
    const mu = H('vole/check', sid, vector(alpha0.map((row) => dot(theta, row))));
    const decode = (entry: (k: number) => bigint) => dot(gadget, ROWS.map(entry));
    return {
      message: join(vector([...aTilde.flat(), dot(theta, a)]), mu),
      c: [0, 1].map((m) => decode((k) => -alpha0[k]![m]!)),
      d: [0, 1].map((m) => decode((k) => gamma[k]![m]! + beta[k]! * aTilde[k]![m]!)),
    };
  });
  const round2 = (i: number, j: number) => {
    const { r, opening } = drawn(i);
    const { c, message } = vole(i, j);
    return join(
      view,
      timesG(r),
      opening,
      ...[sk(i), ...c].map(timesG),
      toBE(psi(i, j), 32),
      message,
    );
  };

  // Protocol 3.6, step 8.
  const round3 = (i: number) => {
    const { r, phi } = drawn(i);
    const R = timesG(sum(...signers.map((j) => drawn(j).r)));
    const mask = sum(phi, ...peersOf(i).map((j) => psi(j, i)));
    const shares = (m: number) => peersOf(i).map((j) => vole(i, j).c[m]! + vole(j, i).d[m]!);
    const u = sum(r * mask, ...shares(0));
    const v = sum(sk(i) * mask, ...shares(1));
    const w = sum(fromBE(digest) * phi, fromBE(R.subarray(1, 33)) * v);
    return join(R, toBE(u, 32), toBE(w, 32));
  };
  return [round1, round2, round3];
}
