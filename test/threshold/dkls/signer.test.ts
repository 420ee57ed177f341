/** The DKLs23 signing rounds. Where a signer cheats, it is signer 1. */

import { createHash, hash } from 'node:crypto';
import { inspect } from 'node:util';
import { p256 } from '@noble/curves/nist.js';
import { secp256k1 } from '@noble/curves/secp256k1.js';
import { describe, expect, it, vi } from 'vitest';
import { scalarBytes } from '../../../src/base/bytes.ts';
import {
  asBytes,
  bit,
  type Layout,
  pack,
  toBigInt,
  unpack,
} from '../../../src/threshold/dkls/bytes.ts';
import { CURVES, type Curve, type Point, pointBytes } from '../../../src/threshold/dkls/curves.ts';
import { extendAsSender } from '../../../src/threshold/dkls/extension.ts';
import { digest, expand } from '../../../src/threshold/dkls/hash.ts';
import { SEED_BYTES } from '../../../src/threshold/dkls/ot-setup.ts';
import { FRAGMENT, ROUND_1, ROUND_2 } from '../../../src/threshold/dkls/signer.ts';
import { voleOf } from '../../../src/threshold/dkls/vole.ts';
import { LIMBS } from '../../../src/threshold/groups/accumulator.ts';
import {
  COORDINATOR,
  complete,
  dealSetups,
  flip,
  Hosts,
  inbox,
  keyOf,
  must,
  type Round,
  random,
  randomKey,
  randomScalar,
  run,
  runBaseOts,
  runRound,
  type TestAttempt,
  timesG,
} from './parties.ts';

const DIGEST = random.bytes(32);
const NOBLE = { secp256k1, p256 };
const LAYOUTS: Readonly<Record<number, Layout>> = { 1: ROUND_1, 2: ROUND_2, 3: FRAGMENT };
const abort = (check: string, peer?: number) => expect.objectContaining({ check, peer });
const sentBy = (round: Round, from: number, to: number) => must(round.get(from)?.get(to));

it('reproduces the frozen transcript of three OT setups and a signature on each curve', () => {
  let counter = 0;
  const bytes = (outputLength: number) =>
    hash('shake128', `vector ${counter++}`, { outputLength, outputEncoding: 'buffer' });
  const hosts = new Hosts(runBaseOts, { bytes });
  const transcript = createHash('sha256');
  for (const curve of [CURVES.secp256k1, CURVES.p256]) {
    const attempt = hosts.begin(keyOf(curve, [7n, 11n, 13n]), [1, 2, 4], Buffer.alloc(32, 1));
    const { r, s } = run(attempt, (_, sent) => {
      for (const out of sent.values())
        for (const message of out.values()) transcript.update(message);
    });
    transcript.update(scalarBytes(r)).update(scalarBytes(s));
  }
  expect(transcript.digest('hex')).toBe(
    'f472391a59a66b67ece127a25efedef7fb0f98fbe2a584f0cd6c8061d023d357',
  );
}, 60_000);

/** For each field: the check that a changed value fails, and whether that check names the sender. */
const DETECTED: Readonly<Record<string, readonly [check: string, isNamed: boolean]>> = {
  context: ['view', false],
  setupId: ['setup', false],
  commitment: ['view', false],
  zeroSeed: ['key', false],
  salt: ['extension', true],
  matrix: ['extension', true],
  choiceSum: ['extension', true],
  columnSums: ['extension', true],
  view: ['view', false],
  noncePoint: ['commitment', true],
  opening: ['commitment', true],
  keyPoint: ['inputs', true],
  nonceCheck: ['inputs', true],
  keyCheck: ['inputs', true],
  maskShift: ['signature', false],
  corrections: ['vole', true],
  maskSum: ['vole', true],
  checkHash: ['vole', true],
  nonce: ['nonce', false],
  u: ['signature', false],
  w: ['signature', false],
};

/** Changes one field of a message to signer 3 or to the coordinator. */
const changing =
  (round: number, name: string, change: (bytes: Uint8Array) => Uint8Array, from = 1) =>
  (number: number, sent: Round): void => {
    if (number !== round) return;
    const to = round === 3 ? COORDINATOR : 3;
    const layout = must(LAYOUTS[round]);
    const fields = unpack(layout, sentBy(sent, from, to));
    sent.get(from)?.set(to, pack(layout, { ...fields, [name]: change(must(fields[name])) }));
  };

describe.each(Object.values(CURVES))('on $name', (curve) => {
  const { Fn } = curve;
  const noble = NOBLE[curve.name];
  const hosts = new Hosts();
  const key = randomKey(curve, 3);
  const begin = () => hosts.begin(key, [1, 2, 3], DIGEST);

  function expectAbort(
    attempt: TestAttempt,
    check: string,
    isNamed: boolean,
    after?: (number: number, sent: Round) => void,
  ): void {
    const withCheater = hosts.setup(3, 1);
    const honest = [hosts.setup(2, 3), hosts.setup(3, 2)];
    expect(() => run(attempt, after)).toThrow(abort(check, isNamed ? 1 : undefined));
    expect(withCheater.isUsable).toBe(!isNamed);
    expect(honest.map(({ isUsable }) => isUsable)).toEqual([true, true]);
  }

  /** Returns an attempt in which signer 1 replaces its nonce point, the first point it computes. */
  function withNoncePoint(replace: (point: Point) => Point): TestAttempt {
    const attempt = begin();
    let calls = 0;
    const base: Curve['base'] = (k) => (calls++ === 0 ? replace(curve.base(k)) : curve.base(k));
    const parameters = { ...attempt.parameters, curve: { ...curve, base } };
    attempt.signers.set(1, hosts.signer(parameters, 1, key.shareOf(1)));
    return attempt;
  }

  it.each([
    [[1, 2], DIGEST, 0n],
    [[1, 3], new Uint8Array(32), 0n],
    [[2, 16], new Uint8Array(32).fill(0xff), 0n],
    [[2, 3, 5], DIGEST, randomScalar(curve)],
    [[1, 2, 3, 4, 5], DIGEST, 0n],
  ])('signers %j sign with a low s and the right recovery id (rule 17)', (signers, h, tweak) => {
    const shared = randomKey(curve, signers.length);
    const { r, s, recovery } = run(hosts.begin(shared, signers, h, tweak));
    const signature = Uint8Array.of(...scalarBytes(r), ...scalarBytes(s));
    const publicKey = shared.groupKey.add(timesG(curve, tweak)).toBytes();
    expect(noble.verify(signature, h, publicKey, { prehash: false, lowS: true })).toBe(true);
    const recoverable = Uint8Array.of(recovery, ...signature);
    expect(noble.recoverPublicKey(recoverable, h, { prehash: false })).toEqual(publicKey);
  });

  const fields = [1, 2, 3].flatMap((round) =>
    Object.keys(must(LAYOUTS[round])).map((name) => [name, round] as const),
  );
  it.each(fields)('a changed %s in round %i ends the attempt (rules 7, 10, 12)', (name, round) => {
    const alter = (bytes: Uint8Array): Uint8Array =>
      bytes.length === 65
        ? pointBytes(curve.decode(bytes).add(timesG(curve, 1n)))
        : flip(bytes, -1);
    const [check, isNamed] = must(DETECTED[name]);
    expectAbort(begin(), check, isNamed, changing(round, name, alter));
    // The check must also cover the other peer.
    expect(() => run(begin(), changing(round, name, alter, 2))).toThrow(
      abort(check, isNamed ? 2 : undefined),
    );
  });

  it.each<[string, number, string, (bytes: Uint8Array) => Uint8Array]>([
    ['a short message', 1, 'matrix', (bytes) => bytes.subarray(1)],
    ['a long message', 2, 'checkHash', (bytes) => Uint8Array.of(...bytes, 0)],
    ['the identity', 2, 'keyPoint', (bytes) => bytes.fill(0, 1)],
    ['a point off the curve', 2, 'nonceCheck', (bytes) => bytes.fill(7, 60)],
    ['an unreduced ψ', 2, 'maskShift', () => scalarBytes(Fn.ORDER)],
  ])('rejects %s (rule 13)', (_, round, name, change) => {
    expectAbort(begin(), 'encoding', true, changing(round, name, change));
  });

  it.each(['u', 'w'])('rejects an unreduced %s (rule 13)', (name) => {
    const unreduced = changing(3, name, () => scalarBytes(Fn.ORDER));
    expect(() => run(begin(), unreduced)).toThrow(abort('encoding', 1));
  });

  it('detects a wrong key share with matching points (rule 12)', () => {
    const attempt = begin();
    attempt.signers.set(1, hosts.signer(attempt.parameters, 1, key.shareOf(1) + 1n));
    expectAbort(attempt, 'key', false);
  });

  it('detects a negated nonce, which has the same x (rule 14)', () => {
    const negated = withNoncePoint((point) => point.negate());
    expectAbort(negated, 'inputs', true);
  });

  it('detects a nonce that differs from the committed one, with a matching multiplication', () => {
    const attempt = withNoncePoint((point) => {
      const encodings = [pointBytes(timesG(curve, 5n))];
      return Object.create(point, {
        toBytes: { value: () => encodings.pop() ?? pointBytes(point) },
      });
    });
    expectAbort(attempt, 'commitment', true);
  });

  it('detects a fragment that negates s (rule 14)', () => {
    expectAbort(begin(), 'signature', false, (number, sent) => {
      if (number !== 3) return;
      const fragments = [...inbox(sent, COORDINATOR).values()];
      const sum = fragments.reduce((w, bytes) => w + toBigInt(unpack(FRAGMENT, bytes).w), 0n);
      changing(3, 'w', (w) => scalarBytes(Fn.create(toBigInt(w) - 2n * sum)))(number, sent);
    });
  });

  it('releases no fragment if a signer shows two nonces (rules 10, 12)', () => {
    const attempt = begin();
    const twin = hosts.signer(attempt.parameters, 1, key.shareOf(1));
    const first = runRound(attempt, 1);
    first.get(1)?.set(3, must(complete(twin.round1()).get(3)));
    const second = runRound(attempt, 2, first);
    second.get(1)?.set(3, must(complete(twin.round2(inbox(first, 1))).get(3)));
    for (const index of [2, 3]) {
      const signer = must(attempt.signers.get(index));
      expect(() => complete(signer.round3(inbox(second, index)))).toThrow(abort('view'));
    }
  });

  it.each([{ digest: random.bytes(32) }, { tweak: 1n }, { attemptId: random.bytes(32) }])(
    'blames nobody if one signer has other parameters (rules 3, 10; case %#)',
    (other) => {
      const attempt = begin();
      attempt.signers.set(1, hosts.signer({ ...attempt.parameters, ...other }, 1, key.shareOf(1)));
      expectAbort(attempt, 'view', false);
    },
  );
});

describe('an attempt', () => {
  const curve = CURVES.secp256k1;
  const key = randomKey(curve, 2);
  const scalarAt = (bytes: Uint8Array, at: number) => toBigInt(bytes.slice(at, at + 32).reverse());

  it.each([[[1]], [[1, 2, 3]], [[1, 1]], [[0, 1]], [[2, 3]], [[2, 1]]])(
    'does not start with the signers %j (rule 3)',
    (signers) => {
      const hosts = new Hosts();
      const { parameters } = hosts.begin(key, [1, 2], DIGEST);
      expect(() => hosts.signer({ ...parameters, signers }, 1, 1n)).toThrow(abort('parameters'));
    },
  );

  it('signs a digest of 32 bytes that its caller cannot change later (rule 3)', () => {
    const hosts = new Hosts();
    expect(() => hosts.begin(key, [1, 2], DIGEST.subarray(1))).toThrow(abort('parameters'));
    const attempt = hosts.begin(key, [1, 2], DIGEST);
    const changing = Uint8Array.from(DIGEST);
    const parameters = { ...attempt.parameters, digest: changing };
    attempt.signers.set(1, hosts.signer(parameters, 1, key.shareOf(1)));
    expect(() => run(attempt, () => changing.fill(0))).not.toThrow();
  });

  it('does not resume a paused round after it was wiped (rule 4)', () => {
    const signer = must(new Hosts().begin(randomKey(curve, 3), [1, 2, 3], DIGEST).signers.get(1));
    const round1 = signer.round1();
    expect(round1.next().done).toBe(false);
    signer.wipe();
    expect(() => round1.next()).toThrow(abort('order'));
  });

  it('does not start a round again while it is paused (rule 4)', () => {
    const signer = must(new Hosts().begin(key, [1, 2], DIGEST).signers.get(1));
    signer.round1();
    expect(() => signer.round1()).toThrow(abort('order'));
  });

  it('N4: runs no round twice or after an abort (rule 4)', () => {
    const hosts = new Hosts();
    const done = hosts.begin(key, [1, 2], DIGEST);
    const first = runRound(done, 1);
    expect(() => runRound(done, 1)).toThrow(abort('order'));
    const second = runRound(done, 2, first);
    expect(() => runRound(done, 2, first)).toThrow(abort('order'));
    runRound(done, 3, second);
    expect(() => runRound(done, 3, second)).toThrow(abort('order'));
    const aborted = hosts.begin(key, [1, 2], DIGEST);
    const genuine = runRound(aborted, 1);
    expect(() => runRound(aborted, 2, first)).toThrow(abort('view'));
    expect(() => runRound(aborted, 2, genuine)).toThrow(abort('order'));
  });

  it('keeps its secrets out of anything that is printed or encoded (rule 5)', () => {
    const attempt = new Hosts().begin(key, [1, 2], DIGEST);
    runRound(attempt, 1);
    expect(inspect(attempt.signers.get(1), { showHidden: true })).toBe('EcdsaSigner {}');
  });

  it('answers a replayed round 1 with fresh pads, even under the same attempt id (rule 11)', () => {
    const hosts = new Hosts();
    const attempt = hosts.begin(key, [1, 2], DIGEST);
    const replayed = inbox(runRound(attempt, 1), 2);
    const reply = (): Uint8Array => {
      const signer = hosts.signer(attempt.parameters, 2, key.shareOf(2));
      complete(signer.round1());
      return unpack(ROUND_2, complete(signer.round2(replayed)).get(1)).corrections;
    };
    const [a, b] = [reply(), reply()];
    // With equal pads, every row would show the difference between the two nonces.
    const difference = (row: number) =>
      curve.Fn.create(scalarAt(a, 96 * row) - scalarAt(b, 96 * row));
    expect(difference(0)).not.toBe(difference(1));
  });

  it.each([0, 1])(
    'ends if another attempt guesses a bit of Δ wrongly (rule 7; bit %i)',
    (value) => {
      const hosts = new Hosts();
      const { delta } = hosts.setup(2, 1).secrets();
      const at = SEED_BYTES * [...Array(128).keys()].findIndex((i) => bit(delta, i) === value);
      const running = hosts.begin(key, [1, 2], DIGEST);
      const second = runRound(running, 2, runRound(running, 1));
      // A wrong seed changes the choices in one column. That goes unnoticed only if its bit of Δ is 0.
      const { seeds } = hosts.setup(1, 2).secrets();
      seeds[1][at] = must(seeds[1][at]) ^ 1;
      const probe = () => run(hosts.begin(key, [1, 2], DIGEST));
      if (value === 0) {
        expect(probe).not.toThrow();
        return;
      }
      expect(probe).toThrow(abort('extension', 1));
      expect(() => runRound(running, 3, second)).toThrow(abort('setup'));
    },
  );

  it('pauses between peers, and stops if a setup is revoked meanwhile (rule 8)', () => {
    const hosts = new Hosts();
    const attempt = hosts.begin(randomKey(curve, 3), [1, 2, 3], DIGEST);
    const second = runRound(attempt, 2, runRound(attempt, 1));
    const round3 = must(attempt.signers.get(3)).round3(inbox(second, 3));
    expect(round3.next().done).toBe(false);
    hosts.setup(3, 1).revoke();
    expect(() => round3.next()).toThrow(abort('setup'));
  });

  it('reports a peer that has a different setup, without revoking (rule 10)', () => {
    const hosts = new Hosts();
    const attempt = hosts.begin(key, [1, 2], DIGEST);
    const setup = hosts.setup(2, 1);
    setup.onFault = vi.fn();
    hosts.setupsOf(1).set(2, dealSetups(1, 2, random)[0]);
    attempt.signers.set(1, hosts.signer(attempt.parameters, 1, key.shareOf(1)));
    expect(() => run(attempt)).toThrow(abort('setup'));
    expect(setup.onFault).toHaveBeenCalledExactlyOnceWith('mismatch');
  });

  it('reveals a share to whoever has its messages and the OT setup, hence rule 19', () => {
    const hosts = new Hosts();
    const attempt = hosts.begin(key, [1, 2], DIGEST);
    const first = runRound(attempt, 1);
    const own = unpack(ROUND_1, sentBy(first, 1, 2));
    const theirs = unpack(ROUND_1, sentBy(first, 2, 1));
    const { view, corrections } = unpack(ROUND_2, sentBy(runRound(attempt, 2, first), 2, 1));
    // Signer 1 has recorded these messages, and now steals the setup from signer 2.
    const stolen = hosts.setup(2, 1);
    const pair = digest('pair', own.context, stolen.id, 2, 1);
    const padKey = digest('vole', pair, view, own.salt, own.matrix, own.choiceSum, own.columnSums);
    const keyPad = (rows: Uint8Array): bigint =>
      scalarAt(
        asBytes(
          new Uint16Array(
            voleOf(curve)
              .pads(padKey, rows)
              .slice(0, 2 * LIMBS),
          ),
        ),
        32,
      );
    const [zero, one] = must(extendAsSender(stolen, pair, own));
    const wide = expand(48, 'zero', own.context, own.zeroSeed, theirs.zeroSeed);
    const theirPart = scalarAt(corrections, 32) - keyPad(zero) + keyPad(one);
    const privateKey = 2n * key.shareOf(1) + toBigInt(wide) + theirPart;
    expect(timesG(curve, curve.Fn.create(privateKey)).equals(key.groupKey)).toBe(true);
  });
});
