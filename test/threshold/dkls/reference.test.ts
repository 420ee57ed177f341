/** Compares every offer, round message and fragment with reference-model.ts, byte for byte. */
import { p256 } from '@noble/curves/nist.js';
import { secp256k1 } from '@noble/curves/secp256k1.js';
import { expect, it } from 'vitest';
import { scalarBytes, toHex } from '../../../src/base/bytes.ts';
import { BaseOt } from '../../../src/threshold/dkls/base-ot.ts';
import { toBigInt } from '../../../src/threshold/dkls/bytes.ts';
import { CURVES } from '../../../src/threshold/dkls/curves.ts';
import { testRandom } from '../../support/world.ts';
import { complete, Hosts, keyOf, must, random, run, timesG } from './parties.ts';
import { modelBaseOts, modelRounds } from './reference-model.ts';

/** All inputs derive from this. A failure prints it. */
const SEED = toHex(random.bytes(8));
const SIGNERS = [1, 3, 4];

const expectSame = (what: string, actual: Uint8Array, expected: Uint8Array): void =>
  expect(Buffer.compare(actual, expected), `${what}, seed ${SEED}`).toBe(0);

const otRandom = (i: number, j: number) => testRandom(`${SEED} OT ${i} ${j}`);
const model = modelBaseOts(otRandom);

function setupOf(i: number, j: number) {
  const ot = new BaseOt(`${i}`, `${j}`, otRandom(i, j));
  expectSame(`offer from ${i} to ${j}`, complete(ot.offer()), model.offer(i, j));
  return complete(ot.accept(model.offer(j, i)));
}

const hosts = new Hosts((i, j) => [setupOf(i, j), setupOf(j, i)]);

it.each(Object.values(CURVES))(
  'three signers send the messages of the model on $name',
  (curve) => {
    const { name } = curve;
    const { Point, verify } = { secp256k1, p256 }[name];
    const randomOf = (i: number) => testRandom(`${SEED} ${name} ${i}`);
    const { bytes } = randomOf(0);
    const scalar = () => curve.Fn.create(toBigInt(bytes(48)));
    const key = keyOf(curve, SIGNERS.map(scalar));
    const [digest, tweak] = [bytes(32), scalar()];
    const parameters = {
      ...hosts.begin(key, SIGNERS, digest, tweak).parameters,
      attemptId: bytes(32),
    };
    const signers = new Map(
      SIGNERS.map((i) => [i, hosts.signer(parameters, i, key.shareOf(i), randomOf(i))]),
    );
    const rounds = modelRounds({ ...parameters, ...key, name, Point, randomOf }, model.setup);
    let compared = 0;
    const { r, s } = run({ parameters, signers }, (round, sent) => {
      for (const [i, messages] of sent) {
        for (const [j, message] of messages) {
          expectSame(`round ${round} from ${i} to ${j}`, message, must(rounds[round - 1])(i, j));
          compared++;
        }
      }
    });
    expect(compared).toBe(6 + 6 + 3);
    const signature = Buffer.concat([r, s].map(scalarBytes));
    const publicKey = timesG(curve, key.shareOf(0) + tweak).toBytes();
    expect(verify(signature, digest, publicKey, { prehash: false })).toBe(true);
  },
  180_000,
);
