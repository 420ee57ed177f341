/** `bzzz-client/addresses`, compared with the daemon's exports. browser.test.ts runs it in a browser. */
import { generateKeyPairSync } from 'node:crypto';
import { ED25519_TORSION_SUBGROUP, ed25519 } from '@noble/curves/ed25519.js';
import { secp256k1 } from '@noble/curves/secp256k1.js';
import { HDKey } from '@scure/bip32';
import { NETWORK, p2tr, TEST_NETWORK } from '@scure/btc-signer';
import { describe, expect, it } from 'vitest';
import { fromHex, toHex } from '../../src/base/bytes.ts';
import { type Chain, deriveAddress, derivePublicKey } from '../../src/client/wallets/addresses.ts';
import { withChecksum } from '../../src/formats/descriptor.ts';
import { encodeEd25519Xpub, encodeXpub } from '../../src/formats/wallet-addresses.ts';
import { type ExportOptions, exportPublicKey } from '../../src/mpc/keys/public-export.ts';
import type { KeyExportFormat, KeyInfo } from '../../src/mpc/types.ts';
import { deriveKey } from '../../src/threshold/derivation/derive.ts';
import { suiteOf } from '../../src/threshold/suites/index.ts';
import { readPage } from '../support/pages.ts';

const SUITES = { ethereum: 'ecdsa-secp256k1', taproot: 'secp256k1-tr', solana: 'ed25519' } as const;
const CHAINS = Object.keys(SUITES) as Chain[];

/** The default key has an odd y on secp256k1. */
function walletOf(chain: Chain, secret = 6n) {
  const suite = SUITES[chain];
  const groupKey = (chain === 'solana' ? ed25519 : secp256k1).Point.BASE.multiply(secret).toBytes();
  const key = { name: 'wallet', suite, keyId: '11'.repeat(32), groupKey } as KeyInfo;
  const exported = (format: KeyExportFormat, options: ExportOptions = {}): string =>
    exportPublicKey(key, format, suiteOf(suite), options, () => 'package');
  const view = { ...key, publicKey: toHex(suiteOf(suite).publicKeyBytes(groupKey)) };
  return { key, view, exported, text: exported('xpub') };
}

describe.each(CHAINS)('%s', (chain) => {
  const { key, view, exported, text } = walletOf(chain);

  it.each(['m', 'm/5', 'm/0/7', 'm/0/8', 'm/1/7'])('has the exported address at %s', (path) => {
    const windows = `\ufeff${text.replaceAll('\n', '\r\n')}`;
    const texts = [text, ` ${text.trim()}`, windows, Buffer.from(windows, 'utf16le')];
    const address = exported(chain, { path }).trim();
    for (const one of [view, ...texts]) expect(deriveAddress(chain, one, path)).toBe(address);
  });

  it('refuses an xpub with any wrong or missing character', () => {
    const xpub = text.trim();
    for (const [i, character] of [...xpub].entries()) {
      for (const typo of ['', character === 'a' ? 'c' : 'a']) {
        const mistyped = xpub.slice(0, i) + typo + xpub.slice(i + 1);
        expect(() => deriveAddress(chain, mistyped, 'm/0/7')).toThrow('invalid key');
      }
    }
  });

  it("refuses the xpub of another chain's key", () => {
    for (const other of CHAINS.filter((one) => one !== chain))
      expect(() => deriveAddress(chain, walletOf(other).text, 'm/0/7')).toThrow('invalid key');
  });

  it('has the public key that signs, which the caller may overwrite', () => {
    for (const path of [[], [], [0, 7], [0, 7]]) {
      const { publicKey, internalKey } = deriveKey(key, path);
      const derived = derivePublicKey(chain, view, ['m', ...path].join('/'));
      expect(derived).toEqual({
        publicKey: suiteOf(key.suite).publicKeyBytes(publicKey),
        internalKey,
      });
      derived.publicKey.fill(0);
    }
  });

  it('has the test vector of the manual', () => {
    const root = walletOf(chain, 1n);
    const { chainCode } = deriveKey(root.key, []);
    const row = [chain, toHex(chainCode), deriveAddress(chain, root.view, 'm/0/7')];
    expect(readPage('src/threshold/derivation/README.md')).toContain(
      `| \`${row.join('` | `')}\` |`,
    );
  });

  it('rejects a key of another suite', () => {
    for (const other of CHAINS.filter((one) => one !== chain).map((one) => walletOf(one))) {
      expect(() => deriveAddress(chain, other.view, 'm/0')).toThrow(`needs the suite ${key.suite}`);
      expect(() => deriveAddress(chain, other.text, 'm/0')).toThrow('invalid key');
    }
  });

  it.each([
    ["m/44'/0", 'hardened'],
    ['m/2147483648', 'hardened'],
    [7, 'decimal indices'],
    [undefined, 'decimal indices'],
  ])('rejects the path %j', (path, problem) => {
    expect(() => deriveAddress(chain, view, path as string)).toThrow(problem);
  });

  it('rejects anything else as a key', () => {
    const pending = Promise.resolve(view);
    const cut = { ...view, publicKey: view.publicKey.slice(1) };
    const objects = [pending, cut, { ...view, path: 'm/0/7' }];
    for (const one of ['', text.slice(0, 60), '1'.repeat(1e6), undefined, null, 7, ...objects]) {
      expect(() => deriveAddress(chain, one as string, 'm/0')).toThrow(
        expect.objectContaining({ code: 'BAD_REQUEST' }),
      );
    }
  });
});

it.each([
  [
    '0.3',
    'a8a6997d29854fbadbd247433df14a4dd0f25cf6e1348914814e84ec9158a56b',
    '037e74660b9f4b81acae7a28be069fb68daeb3e1ec2d4db8c75c5776b3681794b2',
    '0xd4693D786c1426f2d1a79B5908D70C9aC5aa3DDd',
  ],
  [
    '0.4',
    '1265047d776321f213358d54256fcbbe06a543c038c4599a1e38bdf3c8786f41',
    '0328c13d7ed969550cadc1a363cf87d98bb5d79da03b9d90819447864ea0c95f45',
    '0xFa633aD4b26f0042b2d3006B7e261e554b66C751',
  ],
  [
    '0.5',
    '6b14134f7fbfdf0a919bd10e0f8a84fe28809ed5d9f62671fdc4a49c8cdae21e',
    '03b99b7f6e92d6e16081c9dea2b3c760f341731f6d8ec57b593a5c88f56acedc99',
    '0x4A6A25349289F2b4F65f52EE719c35d8F6Ef5591',
  ],
  [
    '0.6',
    '69fc4292cd5ebfe6689642a6bea8e4d41884a52fb2ed3bae03256ebebe0293f7',
    '02e440fccdafc2d02fdcf287d551b107c29ae8d4aae1fc74da31d460d83874aada',
    '0x756aFD74B201F59D39ED567535FA2196D2E93207',
  ],
])('the ECDSA key in the data archive of %s keeps its address', (_, keyId, publicKey, address) => {
  const suite = 'ecdsa-secp256k1';
  expect(deriveAddress('ethereum', { suite, keyId, publicKey }, 'm/0/7')).toBe(address);
  const key = { suite, keyId, groupKey: fromHex(publicKey) } as KeyInfo;
  const exported = exportPublicKey(key, 'ethereum', suiteOf(suite), { path: 'm/0/7' }, () => '');
  expect(exported).toBe(`${address}\n`);
});

describe('Taproot', () => {
  const { exported, text } = walletOf('taproot');
  const TPUB = { public: 0x043587cf, private: 0x04358394 };

  it.each([
    ['mainnet', NETWORK, undefined],
    ['testnet', TEST_NETWORK, TPUB],
    ['signet', TEST_NETWORK, TPUB],
    ['regtest', { ...TEST_NETWORK, bech32: 'bcrt' }, TPUB],
  ] as const)('a watch-only wallet derives the same address on %s', (network, params, versions) => {
    const options = { path: 'm/0/7', network };
    const xpub = exported('xpub', { network }).trim();
    const child = HDKey.fromExtendedKey(xpub, versions).derive(options.path);
    const internalKey = child.publicKey!.slice(1);
    const { address } = p2tr(internalKey, undefined, params);
    expect(exported('taproot', options)).toBe(`${address}\n`);
    expect(exported('xpub', options)).toBe(`${child.publicExtendedKey}\n`);
    expect(exported('taproot-internal', { path: options.path })).toBe(`${toHex(internalKey)}\n`);
    for (const key of [text, xpub])
      expect(deriveAddress('taproot', key, options.path, { network })).toBe(address);
    expect(deriveAddress('taproot', xpub, options.path)).toMatch(versions ? /^tb1p/ : /^bc1p/);
  });

  it('has a descriptor for the children of a path', () => {
    // The test vector of BIP 380
    expect(withChecksum('raw(deadbeef)')).toBe('raw(deadbeef)#89f8spxm');
    const [xpub, tpub] = [text.trim(), exported('xpub', { network: 'signet' }).trim()];
    for (const [options, descriptor] of [
      [{}, `tr(${xpub}/0/*)`],
      [{ path: 'm' }, `tr(${xpub}/*)`],
      [{ path: 'm/5/1', network: 'signet' }, `tr(${tpub}/5/1/*)`],
    ] as const)
      expect(exported('descriptor', options)).toBe(`${withChecksum(descriptor)}\n`);
  });

  it.each([[{ network: 'test' }], [{ net: 'signet' }], ['signet']])(
    'does not fall back to mainnet for the options %j',
    (options) => {
      expect(() => deriveAddress('taproot', text, 'm/0', options as object)).toThrow('option');
    },
  );
});

it.each(['ethereum', 'taproot'] as const)('rejects a wrong xpub for %s', (chain) => {
  const { exported, text } = walletOf(chain);
  const derive = (key: string) => () => deriveAddress(chain, key, 'm/7');
  expect(derive(exported('xpub', { path: 'm/0' }))).toThrow('not of the root');
  expect(derive(text.replace(/.\n/, ''))).toThrow('mistyped or incomplete');
});

it.each(['pem', 'solana'] as const)('rejects a %s export, which may be a derived key', (format) => {
  const text = walletOf('solana').exported(format, { path: 'm/0' });
  for (const key of [text, Buffer.from(text)]) {
    for (const derive of [deriveAddress, derivePublicKey])
      expect(() => derive('solana', key, 'm/7')).toThrow('expected an xpub');
  }
});

it("has an Ed25519 xpub only for the root of bzzz's own tree", () => {
  const { key, exported } = walletOf('solana');
  expect(() => exported('xpub', { path: 'm/0' })).toThrow('cannot export a derived key');
  expect(() => exported('xpub', { network: 'testnet' })).toThrow('does not depend on the network');
  const foreign = encodeEd25519Xpub({ publicKey: key.groupKey, chainCode: new Uint8Array(32) });
  expect(() => deriveAddress('solana', foreign, 'm/7')).toThrow('another wallet');
});

it('rejects points outside the group', () => {
  const { BASE } = ed25519.Point;
  const mixed = BASE.add(ed25519.Point.fromHex(ED25519_TORSION_SUBGROUP[1]!)).toHex();
  for (const point of [...ED25519_TORSION_SUBGROUP, mixed, `02${'00'.repeat(31)}`, 'ff'.repeat(32)])
    expect(() =>
      deriveAddress('solana', { ...walletOf('solana').view, publicKey: point }, 'm'),
    ).toThrow('not a point');
  const publicKey = Uint8Array.of(2, ...new Uint8Array(32));
  const xpub = encodeXpub({ publicKey, chainCode: new Uint8Array(32) }, []);
  expect(() => deriveAddress('ethereum', xpub, 'm')).toThrow('not a point');
  const taproot = { ...walletOf('taproot').view, publicKey: '00'.repeat(32) };
  expect(() => deriveAddress('taproot', taproot, 'm')).toThrow('not a point');
});

it('rejects a private key without quoting it', () => {
  const pem = generateKeyPairSync('ed25519').privateKey.export({ format: 'pem', type: 'pkcs8' });
  const xprv = HDKey.fromMasterSeed(new Uint8Array(32)).privateExtendedKey;
  expect(() => deriveAddress('solana', pem, 'm')).toThrow(/^invalid key: it is a private key$/);
  expect(() => deriveAddress('taproot', xprv, 'm')).toThrow(/^invalid key: it is a private key$/);
});

it('rejects an unknown chain, and a network for a chain without one', () => {
  const { view } = walletOf('solana');
  expect(() => deriveAddress('bitcoin' as Chain, view, 'm')).toThrow('invalid chain');
  expect(() => deriveAddress('solana', view, 'm', { network: 'testnet' })).toThrow('every network');
});
