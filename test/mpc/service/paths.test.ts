/** Tests signing with derivation paths, on real party services. */
import { ed25519 } from '@noble/curves/ed25519.js';
import { schnorr, secp256k1 } from '@noble/curves/secp256k1.js';
import { describe, expect, it, onTestFinished } from 'vitest';
import { fromHex, utf8Bytes } from '../../../src/base/bytes.ts';
import type { SignResponse } from '../../../src/mpc/api/responses.ts';
import type { SignCall } from '../../../src/mpc/protocols/sign/sign-large.ts';
import { DERIVATION_SUITES } from '../../../src/threshold/suite-names.ts';
import { type ClusterOptions, forever, type TestNode } from './cluster.ts';
import { KeyFixture, key } from './key-fixture.ts';

const message = utf8Bytes('pay one coin');

async function start(suite: string, rules: object = {}, count = 3, setup?: ClusterOptions) {
  const fixture = await KeyFixture.start(count, { suite, ...rules }, setup);
  onTestFinished(() => fixture.cluster.stop());
  return fixture;
}

const sign = ({ party }: TestNode, path?: string, change?: Partial<SignCall>) =>
  party.sign({ key, message, path, fresh: false, ...change }, forever());

/** Verifies with noble, which hosts do not use for that. */
function isValid({ suite, signature, publicKey }: SignResponse, signed = message): boolean {
  const [bytes, point] = [fromHex(signature)!, fromHex(publicKey)!];
  const curve = suite === 'ed25519' ? ed25519 : suite === 'secp256k1-tr' ? schnorr : secp256k1;
  return curve.verify(bytes.subarray(0, 64), signed, point);
}

describe.each(DERIVATION_SUITES)('%s', (suite) => {
  it('has a separate key, signature and result for each path', async () => {
    const { nodes, cluster } = await start(suite);
    const [a, b] = nodes;
    const paths = ['m', 'm/0', 'm/0/7', 'm/7/0', 'm/0/7/0', 'm/70'];
    const all = await Promise.all(paths.map((path) => sign(a, path)));
    for (const field of ['publicKey', 'signature', 'requestId', 'address'] as const)
      expect(new Set(all.map((one) => one[field])).size, field).toBe(paths.length);
    for (const [i, signed] of all.entries()) {
      expect([isValid(signed), signed.cached, signed.path ?? 'm']).toEqual([true, false, paths[i]]);
      const { signature, publicKey } = signed;
      expect(await sign(a, paths[i])).toMatchObject({ signature, publicKey, cached: true });
      expect(await sign(b, paths[i])).toMatchObject({ signature, publicKey });
      const accepted = paths.filter((path) =>
        b.party.verify(key, message, fromHex(signature)!, { path }),
      );
      expect(accepted).toEqual([paths[i]]);
    }
    expect(await sign(a)).toMatchObject({ requestId: all[0]!.requestId, cached: true });
    expect(cluster.nodes.flatMap(({ log }) => log.filter((one) => /^error/.test(one)))).toEqual([]);
  });
});
