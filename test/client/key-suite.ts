/** The contract of the library's key and leader methods, for the mock and for real daemons. */
import { ed25519 } from '@noble/curves/ed25519.js';
import { schnorr, secp256k1 } from '@noble/curves/secp256k1.js';
import { keccak_256 } from '@noble/hashes/sha3.js';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { Connector, CreateKeyOptions, ListKeysOptions } from '../../src/client/types.ts';
import { deriveAddress, derivePublicKey } from '../../src/client/wallets/addresses.ts';

const fails = (call: Promise<unknown>, code: string) =>
  expect(call).rejects.toMatchObject({ code });

export function keySuite(title: string, begin: () => Connector): void {
  describe(`the client's keys, ${title}`, () => {
    let bzzz: Connector;
    beforeAll(() => {
      bzzz = begin();
    });
    afterAll(() => bzzz.close());

    it('creates a key once, and refuses other options', async () => {
      const options: CreateKeyOptions = {
        allow: ['ssh-cert:principal=deploy,max=60m'],
        limits: { perMinute: 9 },
      };
      const create = (more = {}) => bzzz.createKey('lib-once', { ...options, ...more });
      const [{ keyId, suite, threshold, parties }, twin] = await Promise.all([create(), create()]);
      expect([suite, threshold]).toEqual(['ed25519', Math.floor(parties.length / 2) + 1]);
      const participants = parties.map(({ peerId }) => peerId);
      for (const key of [twin, await create({ participants }), await bzzz.key('lib-once')])
        expect(key.keyId).toBe(keyId);
      for (const other of [
        { suite: 'p256' },
        { threshold: parties.length },
        { guard: true },
        { allow: undefined },
        { limits: {} },
      ])
        await fails(create(other), 'CONFLICT');
    });

    it('refuses bad input', async () => {
      await fails(bzzz.createKey('Lib Key'), 'BAD_REQUEST');
      await fails(bzzz.createKey('lib-bad', { treshold: 2 } as never), 'BAD_REQUEST');
      await fails(bzzz.createKey('lib-bad', { suite: 'rsa' as never }), 'UNSUPPORTED_SUITE');
      await fails(bzzz.createKey('lib-bad', { threshold: 1 }), 'INVALID_THRESHOLD');
      await fails(bzzz.key('lib-bad'), 'NOT_FOUND');
      await fails(bzzz.key(''), 'BAD_REQUEST');
      await fails(bzzz.verify('lib-bad', 'm', 'junk'), 'NOT_FOUND');
      await fails(bzzz.keys({ pageSize: 0 }).next(), 'BAD_REQUEST');
    });

    it('neither signs nor stores a value that is not text or bytes', async () => {
      for (const value of [undefined, null, 42, { a: 1 }] as never[]) {
        await fails(bzzz.sign('lib-once', value), 'BAD_REQUEST');
        await fails(bzzz.put('ucxl://shared:files@bzzz:root/lib-bad', value), 'BAD_REQUEST');
      }
    });

    it('lists keys in pages', async () => {
      const all = ['lib-page-1', 'lib-page-10', 'lib-page-2'];
      for (const name of all.toReversed()) await bzzz.createKey(name);
      const prefix = 'lib-page-';
      const names = (options: ListKeysOptions) =>
        Array.fromAsync(bzzz.keys({ prefix, ...options }), ({ name }) => name);
      for (const pageSize of [1, 2, 3, undefined]) expect(await names({ pageSize })).toEqual(all);
      expect(await names({ after: all[0] })).toEqual(all.slice(1));
      expect(await names({ prefix: 'lib-none' })).toEqual([]);
      const query = { prefix, after: all[0], limit: 1 };
      expect(await bzzz.call('GET /v1/keys', { query })).toMatchObject([{ name: all[1] }]);
    });

    it('signs for a derived Ethereum address, and verifies', async () => {
      const { name } = await bzzz.createKey('lib-wallet', { suite: 'ecdsa-secp256k1' });
      const options = { hash: 'keccak256', path: 'm/0/7' } as const;
      const { signature, publicKey } = await bzzz.sign(name, 'pay', options);
      const bytes = Buffer.from(signature, 'hex');
      const signer = secp256k1.Signature.fromBytes(bytes.subarray(0, 64))
        .addRecoveryBit(bytes[64]!)
        .recoverPublicKey(keccak_256(Buffer.from('pay')));
      expect(signer.toHex()).toBe(publicKey);
      const account = Buffer.from(keccak_256(signer.toBytes(false).subarray(1))).toString(
        'hex',
        12,
      );
      const address = await bzzz.exportKey(name, 'ethereum', { path: options.path });
      expect(address.toLowerCase()).toBe(`0x${account}`);
      expect(await bzzz.exportKey(name, 'xpub')).toMatch(/^xpub\w{107}$/);
      for (const one of [signature, `0x${signature}`, bytes])
        expect(await bzzz.verify(name, 'pay', one, options)).toBe(true);
      for (const one of ['', 'junk', signature.slice(2), `${'00'.repeat(64)}`])
        expect(await bzzz.verify(name, 'pay', one, options)).toBe(false);
      expect(await bzzz.verify(name, 'pay', signature, { hash: 'keccak256' })).toBe(false);
      for (const size of [0, 2 ** 20])
        expect(await bzzz.verify(name, new Uint8Array(size), signature, options)).toBe(false);
    });

    it.each([
      ['ed25519', 'solana', ed25519],
      ['secp256k1-tr', 'taproot', schnorr],
    ] as const)('signs and verifies with derived %s keys', async (suite, chain, curve) => {
      const key = await bzzz.createKey(`lib-paths-${chain}`, { suite });
      for (const path of ['m/0/1', 'm/0/2', 'm/0/3', 'm/1']) {
        const signed = await bzzz.sign(key.name, 'pay', { path });
        const publicKey = Buffer.from(derivePublicKey(chain, key, path).publicKey);
        const expected = { path, publicKey: publicKey.toString('hex') };
        expect(signed).toMatchObject(expected);
        const signature = Buffer.from(signed.signature, 'hex');
        expect(curve.verify(signature, Buffer.from('pay'), publicKey)).toBe(true);
        expect(await bzzz.verify(key.name, 'pay', signature, { path })).toBe(true);
        expect(await bzzz.verify(key.name, 'pay', signature)).toBe(false);
        expect(await bzzz.result(signed.address!, { message: 'pay' })).toMatchObject(expected);
      }
    });

    it('exports the addresses that a client derives by itself', async () => {
      const path = 'm/0/7';
      const solana = await bzzz.createKey('lib-solana');
      expect(await bzzz.exportKey(solana.name, 'solana', { path })).toBe(
        deriveAddress('solana', solana, path),
      );
      const key = await bzzz.createKey('lib-taproot', { suite: 'secp256k1-tr' });
      const address = await bzzz.exportKey(key.name, 'taproot', { path, network: 'regtest' });
      expect(address).toMatch(/^bcrt1p/);
      for (const one of [key, await bzzz.exportKey(key.name, 'xpub')])
        expect(deriveAddress('taproot', one, path, { network: 'regtest' })).toBe(address);
      await fails(
        bzzz.exportKey(key.name, 'taproot', { network: 'main' as 'mainnet' }),
        'BAD_REQUEST',
      );
    });

    it('decrypts only with the same key, label and associated data', async () => {
      const { name, keyId } = await bzzz.createKey('lib-vault', { suite: 'tdh2' });
      const context = { label: 'cards', associatedData: 'row 7' };
      const sealed = await bzzz.encrypt(name, 'sécret', context);
      const plaintext = new TextEncoder().encode('sécret');
      expect(await bzzz.decrypt(name, sealed, context)).toEqual(plaintext);
      expect(await bzzz.decrypt(name, `${sealed}\n`, context)).toEqual(plaintext);
      expect(await bzzz.decrypt(keyId, Buffer.from(sealed, 'base64'), context)).toEqual(plaintext);
      for (const other of [{ label: 'other' }, { associatedData: 'row 8' }])
        await fails(bzzz.decrypt(name, sealed, { ...context, ...other }), 'NOT_DECRYPTABLE');
      await fails(bzzz.decrypt('lib-once', sealed, context), 'NOT_DECRYPTABLE');
      await fails(bzzz.sign(name, 'm'), 'NOT_SUPPORTED');
    });

    it('yields the current leader, and waits until it is aborted', async () => {
      const stop = new AbortController();
      const leaders = bzzz.leaders({ signal: stop.signal });
      const { value } = await leaders.next();
      expect(value).toMatchObject({ peerId: (await bzzz.leader()).peerId });
      const next = leaders.next();
      stop.abort();
      await fails(next, 'INTERRUPTED');
    });
  });
}
