/** Compares derived keys with independent libraries and with the vectors of BIP 32, 86 and 341. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { ed25519 } from '@noble/curves/ed25519.js';
import { secp256k1 } from '@noble/curves/secp256k1.js';
import { HDKey } from '@scure/bip32';
import { p2tr } from '@scure/btc-signer';
import { describe, expect, it } from 'vitest';
import { fromHex, scalarBytes, taggedHash, toHex } from '../../src/base/bytes.ts';
import { deriveAddress } from '../../src/client/wallets/addresses.ts';
import { decodeXpub, encodeXpub, taprootAddress } from '../../src/formats/wallet-addresses.ts';
import { deriveKey, extendedKey, PRIMITIVES } from '../../src/threshold/derivation/derive.ts';
import { formatPath } from '../../src/threshold/derivation/path.ts';
import { childOf, type ExtendedKey, signingKeyOf } from '../../src/threshold/derivation/schemes.ts';
import { DERIVATION_SUITES, SUITES } from '../../src/threshold/suite-names.ts';
import { lacksVectors, VECTORS } from '../support/vectors.ts';

const require = createRequire(import.meta.url);
const keyId = '11'.repeat(32);
const PATHS = [[0], [0, 7], [1, 256], [2 ** 31 - 1, 1, 2, 3, 4, 5, 6, 7]];
const SECRETS = Array.from({ length: 12 }, (_, i) => BigInt(i + 1));

const curveOf = (suite: string) => (suite === 'ed25519' ? ed25519 : secp256k1).Point;
const keyOf = <S extends string>(suite: S, secret: bigint) => ({
  suite,
  keyId,
  groupKey: curveOf(suite).BASE.multiply(secret).toBytes(),
});

it.each(DERIVATION_SUITES)('the sign and the tweak give the private key for %s', (suite) => {
  const { BASE, Fn } = curveOf(suite);
  for (const secret of SECRETS) {
    for (const path of PATHS) {
      const { publicKey, negate, tweak } = deriveKey(keyOf(suite, secret), path);
      expect(Fn.create(tweak)).toBe(tweak);
      const derived = Fn.create((negate ? -secret : secret) + tweak);
      expect(toHex(BASE.multiply(derived).toBytes())).toBe(toHex(publicKey));
    }
  }
});

it.each(SUITES)('the empty path leaves a %s key unchanged', (suite) => {
  const groupKey = new Uint8Array(33).fill(3);
  const { chainCode: _, ...derived } = deriveKey({ suite, keyId, groupKey }, []);
  expect(derived).toEqual({ publicKey: groupKey, negate: false, tweak: 0n });
});

it('only the addresses of ECDSA depend on the key ID', () => {
  const isSame = DERIVATION_SUITES.filter((suite) => {
    const [one, other] = [keyId, '22'.repeat(32)].map((id) =>
      toHex(deriveKey({ ...keyOf(suite, 5n), keyId: id }, [0, 7]).publicKey),
    );
    return one === other;
  });
  expect(isSame).toEqual(['secp256k1-tr', 'ed25519']);
});

it('Taproot matches @scure and bitcore-lib, for all eight combinations of parities', () => {
  const bitcore = require('bitcore-lib');
  const parities = new Set<string>();
  for (const secret of SECRETS) {
    const key = keyOf('secp256k1-tr', secret);
    const x = key.groupKey.subarray(1);
    const chainCode = taggedHash('bzzz/secp256k1-tr/1/chain-code', x);
    const root = new HDKey({ publicKey: Uint8Array.of(2, ...x), chainCode });
    const negated = keyOf('secp256k1-tr', secp256k1.Point.Fn.neg(secret));
    for (const path of PATHS) {
      const child = root.derive(formatPath(path)).publicKey!;
      const { publicKey, internalKey } = deriveKey(key, path);
      const { tweakedPubkey, address } = p2tr(child.slice(1));
      expect([internalKey, publicKey.slice(1)]).toEqual([child.slice(1), tweakedPubkey]);
      expect(deriveKey(negated, path).publicKey).toEqual(publicKey);
      parities.add([key.groupKey[0], child[0], publicKey[0]].join());
      if (path.length !== 2) continue;
      const other = new bitcore.HDPublicKey(encodeXpub(extendedKey(key, []), []));
      const point = other.deriveChild(formatPath(path)).publicKey;
      expect(bitcore.Address.fromPublicKey(point, 'livenet', 'taproot').toString()).toBe(address);
    }
  }
  expect(parities.size).toBe(8);
});

it('Ed25519 matches @stricahq/bip32ed25519', () => {
  const { Bip32PublicKey } = require('@stricahq/bip32ed25519');
  for (const secret of SECRETS.slice(0, 4)) {
    const key = keyOf('ed25519', secret);
    const rootCode = taggedHash('bzzz/ed25519/1/chain-code', key.groupKey);
    const root = new Bip32PublicKey(Buffer.concat([key.groupKey, rootCode]));
    for (const path of PATHS) {
      const child = path.reduce((parent, index) => parent.derive(index), root);
      const { publicKey, chainCode } = deriveKey(key, path);
      expect(toHex(publicKey) + toHex(chainCode)).toBe(toHex(child.toBytes()));
    }
  }
});

describe.skipIf(lacksVectors('bips'))('the vectors of', () => {
  const read = (file: string): string => readFileSync(join(VECTORS, 'bips', file), 'utf8');
  const nodeOf = (xpub: string): ExtendedKey => ({
    ...decodeXpub(xpub)!,
    negate: false,
    tweak: 0n,
  });
  const indicesOf = (path: string): number[] =>
    path
      .replaceAll('<sub>H</sub>', 'h')
      .split('/')
      .slice(1)
      .map((step) => Number.parseInt(step, 10) + (/\D/.test(step) ? 2 ** 31 : 0));

  it('BIP 32, for each step that is not hardened', () => {
    const chains = [...read('bip-0032.mediawiki').matchAll(/Chain (\S+)\n\*\* ext pub: (\w+)/g)];
    const steps = chains.flatMap(([, path = '', xpub], i) =>
      /\d$/.test(path) ? [{ path: indicesOf(path), xpub, parent: nodeOf(chains[i - 1]![2]!) }] : [],
    );
    expect(steps).toHaveLength(6);
    for (const { path, xpub, parent } of steps) {
      const child = childOf('ecdsa-secp256k1', parent, path.at(-1)!, PRIMITIVES);
      expect(encodeXpub(child, path, parent.publicKey)).toBe(xpub);
    }
  });

  it('BIP 32, for invalid keys', () => {
    const invalid = [...read('bip-0032.mediawiki').matchAll(/^\* (\w{100,}) \(/gm)];
    expect(invalid).toHaveLength(16);
    for (const [, key = ''] of invalid)
      expect(() => deriveAddress('ethereum', key, 'm')).toThrow('invalid key');
  });

  it('BIP 86', () => {
    const text = read('bip-0086.mediawiki');
    const account = nodeOf(/^xpub = (\w+)/m.exec(text)![1]!);
    const cases = [
      ...text.matchAll(/address = m\S+'\/(\d\/\d)\n.*?internal_key = (\w+).*?address += (\w+)/gs),
    ];
    expect(cases).toHaveLength(3);
    for (const [, path, internal, address] of cases) {
      const child = indicesOf(`m/${path}`).reduce(
        (parent, index) => childOf('secp256k1-tr', parent, index, PRIMITIVES),
        account,
      );
      const { internalKey, publicKey } = signingKeyOf('secp256k1-tr', child, PRIMITIVES);
      expect([toHex(internalKey!), taprootAddress(publicKey.slice(1))]).toEqual([
        internal,
        address,
      ]);
    }
  });

  it('BIP 341, for the output without scripts', () => {
    const { scriptPubKey, keyPathSpending } = JSON.parse(read('wallet-test-vectors.json'));
    const { given, intermediary } = keyPathSpending[0].inputSpending[0];
    const secret = BigInt(`0x${given.internalPrivkey}`);
    const publicKey = secp256k1.getPublicKey(fromHex(given.internalPrivkey)!);
    const internal = { publicKey, negate: false, tweak: 0n, chainCode: new Uint8Array() };
    const { negate, tweak, ...output } = signingKeyOf('secp256k1-tr', internal, PRIMITIVES);
    const derived = secp256k1.Point.Fn.create((negate ? -secret : secret) + tweak);
    expect(toHex(scalarBytes(derived))).toBe(intermediary.tweakedPrivkey);
    expect(taprootAddress(output.publicKey.slice(1))).toBe(scriptPubKey[0].expected.bip350Address);
  });
});
