/** The base OTs, the extension and the multiplication. Fast code is compared with slow arithmetic. */
import { execFileSync } from 'node:child_process';
import { inspect } from 'node:util';
import { describe, expect, it } from 'vitest';
import { scalarBytes, toHex } from '../../../src/base/bytes.ts';
import { BaseOt, OFFER } from '../../../src/threshold/dkls/base-ot.ts';
import {
  asBytes,
  asWords,
  bit,
  pack,
  toBigInt,
  unpack,
} from '../../../src/threshold/dkls/bytes.ts';
import { CURVES } from '../../../src/threshold/dkls/curves.ts';
import {
  challengeMultiples,
  checkSums,
  extendAsReceiver,
  extendAsSender,
  OTS,
  ROW_BYTES,
  transpose,
} from '../../../src/threshold/dkls/extension.ts';
import { BASE_OTS, SEED_BYTES } from '../../../src/threshold/dkls/ot-setup.ts';
import { Vole, voleOf } from '../../../src/threshold/dkls/vole.ts';
import { Accumulator, LIMBS, limbsOf } from '../../../src/threshold/groups/accumulator.ts';
import { bigintField } from '../../support/bigint-field.ts';
import { complete, dealSetups, must, random, randomScalar, runBaseOts, timesG } from './parties.ts';

const littleEndian = (bytes: Uint8Array): bigint => toBigInt(bytes.toReversed());
const item = (list: Uint8Array, k: number, size: number) => list.subarray(k * size, (k + 1) * size);
const abort = (check: string) => expect.objectContaining({ check });
const context = random.bytes(32);

describe('the base OTs', () => {
  const [alice, bob] = runBaseOts(1, 2, random);
  const offer = unpack(OFFER, complete(new BaseOt('2', '1', random).offer()));
  const offered = (): BaseOt => {
    const ot = new BaseOt('1', '2', random);
    complete(ot.offer());
    return ot;
  };

  it('give each host the seeds that it chose, under its own Δ (rule 6)', () => {
    expect(alice.id).toEqual(bob.id);
    for (const [own, other] of [
      [alice.secrets(), bob.secrets()],
      [bob.secrets(), alice.secrets()],
    ] as const) {
      for (let i = 0; i < BASE_OTS; i++) {
        const seeds = must(other.seeds[bit(own.delta, i)]);
        expect(item(own.chosen, i, SEED_BYTES)).toEqual(item(seeds, i, SEED_BYTES));
      }
    }
    expect(alice.secrets().delta).not.toEqual(bob.secrets().delta);
  });

  it('derive 256 different seeds from an offer of equal points, once (rule 6)', () => {
    const ot = offered();
    const equal = pack(OFFER, { ...offer, pairs: Buffer.alloc(8_192, item(offer.pairs, 0, 32)) });
    const { seeds } = complete(ot.accept(equal)).secrets();
    expect(new Set(toHex(Buffer.concat(seeds)).match(/.{64}/g)).size).toBe(2 * BASE_OTS);
    expect(() => complete(ot.accept(equal))).toThrow(abort('order'));
  });

  it.each([
    ['the identity', { key: new Uint8Array(32) }],
    ['an invalid point', { pairs: Buffer.alloc(8_192, 0xff) }],
    ['a missing pair', { pairs: offer.pairs.subarray(64) }],
  ])('reject an offer with %s (rule 6)', (_, change) => {
    const accepting = offered().accept(pack(OFFER, { ...offer, ...change }));
    expect(() => complete(accepting)).toThrow(abort('encoding'));
  });

  it('pause after every eight OTs, and stop once wiped', () => {
    const ot = new BaseOt('1', '2', random);
    expect([...ot.offer()]).toHaveLength(BASE_OTS / 8);
    const accepting = ot.accept(pack(OFFER, offer));
    accepting.next();
    ot.wipe();
    expect(() => accepting.next()).toThrow(abort('setup'));
  });

  it('keep their secrets out of anything that is printed or encoded (rule 5)', () => {
    expect(Object.keys(alice).sort()).toEqual(['id', 'onFault']);
    expect(inspect(new BaseOt('1', '2', random), { showHidden: true })).toBe('BaseOt {}');
  });
});

describe('the extension', () => {
  it('transposes bit for bit', () => {
    const columns = random.bytes(128 * 80);
    const rows = transpose(asWords(columns));
    const slow = new Uint8Array(rows.length);
    for (let at = 0; at < 128 * OTS; at++) {
      const value = bit(columns, (at % 128) * 640 + Math.floor(at / 128));
      slow[at >> 3] = must(slow[at >> 3]) | (value << (at & 7));
    }
    expect(toHex(rows)).toBe(toHex(slow));
  });

  it('computes its check in GF(2^128)', () => {
    const multiply = (a: bigint, b: bigint): bigint => {
      let product = 0n;
      for (let i = 0n; i < 128n; i++) if ((b >> i) & 1n) product ^= a << i;
      for (let i = 126n; i >= 0n; i--) {
        if ((product >> (128n + i)) & 1n) product ^= (2n ** 128n + 0x87n) << i;
      }
      return product;
    };
    const block = (bytes: Uint8Array, k: number) => littleEndian(item(bytes, k, 16));
    for (let n = 0; n < 50; n++) {
      const [challenge, column] = [random.bytes(64), random.bytes(80)];
      const products = [0, 1, 2, 3].map((k) => multiply(block(challenge, k), block(column, k)));
      const sum = checkSums(challengeMultiples(asWords(challenge)), asWords(column));
      expect(littleEndian(asBytes(sum))).toBe(products.reduce((a, b) => a ^ b, block(column, 4)));
    }
  });

  it('revokes and erases the setup when its check fails, and never uses it again (rules 7, 8)', () => {
    const [sender, receiver] = dealSetups(1, 2, random);
    const { delta, chosen, seeds } = sender.secrets();
    const faults: string[] = [];
    sender.onFault = (fault) => faults.push(fault);
    const { message } = extendAsReceiver(receiver, context, random);
    expect(extendAsSender(sender, random.bytes(32), message)).toBeUndefined();
    expect(faults).toEqual(['revoked']);
    expect(Buffer.concat([delta, chosen, ...seeds]).every((byte) => byte === 0)).toBe(true);
    expect(() => extendAsSender(sender, context, message)).toThrow(abort('setup'));
    expect(() => extendAsReceiver(sender, context, random)).toThrow(abort('setup'));
  });
});

describe.each(Object.values(CURVES))('arithmetic on $name', (curve) => {
  const q = curve.Fn.ORDER;
  const edges = [0n, 1n, 2n, q - 2n, q - 1n];
  const scalars = (length: number) => Array.from({ length }, () => randomScalar(curve));

  it('agrees with BigInt', () => {
    const sum = new Accumulator(q);
    const output = new Uint16Array(LIMBS);
    const values = [...edges, q, q + 1n, 2n ** 256n - q, 2n ** 256n - 1n, ...scalars(8)];
    for (const a of values) {
      expect(sum.isReduced(limbsOf(a), 0)).toBe(a < q);
      const factor = sum.factor(a);
      for (const b of values) {
        const doubled = limbsOf(b).map((limb) => 2 * limb);
        const fast = values.map((c) => {
          sum.addProduct(factor, doubled, 0);
          sum.add(limbsOf(q), 0, 2);
          sum.add(limbsOf(c), 0, -1);
          sum.store(output, 0);
          return littleEndian(asBytes(output));
        });
        expect(fast).toEqual(values.map((c) => (2n * a * b + 2n * q - c) % q));
      }
    }
    const largest = new Float64Array(OTS * LIMBS).fill(0xffff);
    const doubled = largest.map((limb) => 2 * limb);
    sum.addInnerProduct(largest, doubled, 0, LIMBS);
    expect(toBigInt(sum.takeScalar())).toBe((1_024n * (2n ** 256n - 1n) ** 2n) % q);
  });

  it('multiplies the generator as noble-curves does', () => {
    for (const k of [...edges, ...scalars(3)]) {
      expect(timesG(curve, k).equals(timesG(curve, 1n).multiplyUnsafe(k))).toBe(true);
    }
  });

  /** Checks kP = Q + dG, given the logarithms of the points. */
  const isProduct = (k: bigint, logP: bigint, logQ: bigint, d: bigint): boolean => {
    const bytes = (n: bigint) => scalarBytes(curve.Fn.create(n));
    return curve.isProduct(bytes(k), timesG(curve, logP), timesG(curve, logQ), bytes(d));
  };

  it('accepts a product, but no point that passes one comparison of x (rule 14)', () => {
    const log = randomScalar(curve);
    for (const k of [1n, 2n, q - 2n, ...scalars(3)]) {
      for (const d of [0n, q - 1n, randomScalar(curve)]) {
        expect(isProduct(k, log, k * log - d, d)).toBe(true);
        expect(isProduct(k, log, -k * log - d, d)).toBe(false);
        if (d !== 0n) expect(isProduct(k, log, -(k + 2n) * log - d, d)).toBe(false);
      }
    }
  });

  it('accepts no false product in the degenerate cases of point addition', () => {
    const small = [-3n, -2n, -1n, 0n, 1n, 2n, 3n];
    for (const k of small) {
      for (const logQ of small.filter((n) => n !== 0n)) {
        for (const d of small) {
          const isTrue = k === logQ + d;
          const mayFail = k === 0n || k === -1n || logQ === -1n || d === logQ || d === logQ + 1n;
          if (isTrue && mayFail) continue;
          expect(isProduct(k, 1n, logQ, d), `${k} = ${logQ} + ${d}`).toBe(isTrue);
        }
      }
    }
  }, 60_000);

  it('gives shares that add up to the products', () => {
    const [sender, receiver] = dealSetups(1, 2, random);
    const vole = voleOf(curve);
    const inputs = [scalarBytes(randomScalar(curve)), scalarBytes(q - 1n)] as const;
    const { ots, message } = extendAsReceiver(receiver, context, random);
    const sent = vole.send(context, must(extendAsSender(sender, context, message)), inputs, random);
    const received = must(vole.receive(context, ots, sent.message));
    for (const k of [0, 1] as const) {
      const { add, mul } = bigintField(q);
      expect(add(sent.shares[k], received[k])).toEqual(mul(inputs[k], vole.factorOf(ots)));
    }
  });
});

describe('the multiplication', () => {
  it.each([0, 1])(
    'detects a different input in a row unless it has no effect (choice %i)',
    (choice) => {
      const [sender, receiver] = dealSetups(1, 2, random);
      const vole = voleOf(CURVES.secp256k1);
      const { ots, message } = extendAsReceiver(receiver, context, random);
      const rows = must(extendAsSender(sender, context, message));
      const at =
        ROW_BYTES * [...Array(OTS).keys()].findIndex((j) => bit(ots.choices, j) === choice);
      rows[1][at] = must(rows[1][at]) ^ 1;
      const sent = vole.send(context, rows, [scalarBytes(1n), scalarBytes(1n)], random);
      const received = vole.receive(context, ots, sent.message);
      const product = received && CURVES.secp256k1.scalars.add(sent.shares[0], received[0]);
      expect(product).toEqual(choice === 1 ? undefined : vole.factorOf(ots));
    },
  );

  it('hashes a pad again if it exceeds the order (rule 15)', () => {
    // With this order, half of all pads are too large.
    const vole = new Vole('half', 2n ** 255n, bigintField(2n ** 255n));
    const pads = vole.pads(context, random.bytes(OTS * ROW_BYTES));
    expect(pads.every((limb, k) => k % LIMBS !== LIMBS - 1 || limb < 0x8000)).toBe(true);
  });
});

it('never branches on Δ, β or a scalar, and multiplies no point in JavaScript (rule 16)', () => {
  const program = new URL('./branch-counts.ts', import.meta.url).pathname;
  // V8 does not count the calls that its optimizing compilers inline.
  const output = execFileSync(process.execPath, ['--no-opt', '--no-maglev', program], {
    encoding: 'utf8',
  });
  const [zeros, ones, calls] = output.split('\n');
  expect(Number.parseInt(must(zeros), 10)).toBeGreaterThan(50);
  expect(ones).toBe(zeros);
  expect(calls?.split(' ')).toContain('add');
  expect(calls?.split(' ').filter((name) => name.startsWith('multiply'))).toEqual([]);
}, 60_000);
