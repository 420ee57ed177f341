import { execFileSync, spawnSync } from 'node:child_process';
import { generateKeyPairSync, sign } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { userOf } from '../../src/access/identity.ts';
import { decodeSignedList, encodeSignedList } from '../../src/access/list.ts';
import { paddedSignature, sshSigner } from '../../src/access/ssh-signature.ts';
import { type LoginKey, signStatement } from '../../src/access/statements.ts';
import { decodeStatement, StatementVerifier } from '../../src/access/verifier.ts';
import type { ClusterId, PeerId } from '../../src/base/brands.ts';
import { sha256, sha512, utf8Bytes } from '../../src/base/bytes.ts';
import { encode } from '../../src/base/codec.ts';
import { encodeSshSig, encodeSshSignature, keyFingerprint } from '../../src/base/ssh-signature.ts';
import { SshWriter } from '../../src/base/ssh-wire.ts';
import { admin, CLUSTER, firstList, keyOf, loginKeyOf, user } from './support.ts';

const content = utf8Bytes('a list');
const HOUR = 3_600_000;

describe('an SSH signature', () => {
  it.for([
    ['ed25519', 256, true],
    ['ecdsa', 256, true],
    ['ecdsa', 384, true],
    ['ecdsa', 521, true],
    ['rsa', 2_048, true],
    ['rsa', 1_024, false],
  ] as const)(
    'from ssh-keygen with %s of %i bits is accepted: %s',
    ([type, bits, isAccepted], { skip }) => {
      skip(spawnSync('ssh-keygen', ['-?']).error !== undefined, 'ssh-keygen is not installed');
      const dir = mkdtempSync(join(tmpdir(), 'bzzz-ssh-'));
      onTestFinished(() => rmSync(dir, { recursive: true }));
      const keygen = (args: string[], input?: Uint8Array) =>
        execFileSync('ssh-keygen', ['-q', '-f', join(dir, 'key'), ...args], {
          input,
          encoding: 'utf8',
        });
      keygen(['-t', type, '-b', `${bits}`, '-N', '']);
      const armored = keygen(['-Y', 'sign', '-n', 'list@bzzz'], content);
      const signature = Buffer.from(armored.replaceAll(/-----.*-----/g, ''), 'base64');
      const fingerprint = keygen(['-l']).split(' ')[1];
      expect(sshSigner('list@bzzz', content, signature)).toBe(isAccepted ? fingerprint : undefined);
      expect(sshSigner('list@bzzz', utf8Bytes('another'), signature)).toBeUndefined();
      for (let i = 0; i < signature.length; i += 7) {
        const damaged = signature.with(i, signature[i]! ^ 0x40);
        expect([undefined, fingerprint]).toContain(sshSigner('list@bzzz', content, damaged));
      }
    },
  );

  it('by an RSA key may lack its leading zero, which is restored for clients of 0.4', () => {
    const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2_048 });
    const { e = '', n = '' } = privateKey.export({ format: 'jwk' });
    const key = new SshWriter()
      .string('ssh-rsa')
      .string(Buffer.from(e, 'base64url'))
      .string(Buffer.concat([Uint8Array.of(0), Buffer.from(n, 'base64url')]))
      .bytes();
    const fields = { namespace: 'list@bzzz', hash: 'sha512' } as const;
    let [text, raw] = [content, Buffer.of(1)];
    for (let i = 0; raw[0] !== 0; i++) {
      text = utf8Bytes(`${i}`);
      raw = sign('sha512', encodeSshSig({ ...fields, digest: sha512(text) }), privateKey);
    }
    const encoded = (value: Uint8Array) => {
      const signature = new SshWriter().string('rsa-sha2-512').string(value).bytes();
      return encodeSshSignature({ ...fields, key, signature });
    };
    const short = encoded(raw.subarray(1));
    expect(sshSigner('list@bzzz', text, short)).toBe(keyFingerprint(key));
    expect(paddedSignature(short)).toEqual(encoded(raw));
    for (const wrong of [Buffer.concat([Uint8Array.of(0), raw]), raw.subarray(0, -1)])
      expect(sshSigner('list@bzzz', text, encoded(wrong))).toBeUndefined();
    const relayed = encodeSignedList({ ...firstList([admin('ada')]), signatures: [short] });
    expect(decodeSignedList(relayed, CLUSTER).signatures).toEqual([encoded(raw)]);
  });

  it('from a security key requires a touch', () => {
    const type = 'sk-ssh-ed25519@openssh.com';
    const key = new SshWriter()
      .string(type)
      .string(keyOf('token').publicKey)
      .string('ssh:')
      .bytes();
    const fields = { namespace: 'list@bzzz', hash: 'sha512' } as const;
    const signerWith = (flags: number) => {
      const state = new SshWriter().u8(flags).u32(7).bytes();
      const message = encodeSshSig({ ...fields, digest: sha512(content) });
      const raw = keyOf('token').sign(Buffer.concat([sha256('ssh:'), state, sha256(message)]));
      const signature = new SshWriter().string(type).string(raw).raw(state).bytes();
      return sshSigner('list@bzzz', content, encodeSshSignature({ ...fields, key, signature }));
    };
    expect(signerWith(1)).toBe(keyFingerprint(key));
    expect(signerWith(0)).toBeUndefined();
  });
});

describe('a statement', () => {
  const now = Date.UTC(2026, 0, 1);
  const verifier = new StatementVerifier(CLUSTER, () => Promise.reject(new Error('no provider')));
  const body = { peerId: `12D3KooW${'a'.repeat(44)}` as PeerId, pin: 'pin', expires: now };
  const login = loginKeyOf('dev1', now);
  const verified = (key: LoginKey) => verifier.verify('login', signStatement('login', body, key));
  const listWith = (fields = {}) => firstList([admin('lead1'), user('dev1', fields)]).list;

  it('identifies its user only while the list has the credential', async () => {
    const { identity } = await verified(login);
    expect(userOf(listWith(), identity, now).name).toBe('dev1');
    const { credentials } = user('replacement');
    expect(() => userOf(listWith({ credentials }), identity, now)).toThrow('no user');
    expect(() => userOf(listWith({ expires: now }), identity, now)).toThrow('dev1 expired');
  });

  it('is valid until its delegation expires, and for at most 24 hours before', async () => {
    const { identity } = await verified(login);
    expect(userOf(listWith(), identity, now + 12 * HOUR).name).toBe('dev1');
    expect(() => userOf(listWith(), identity, now + 12.2 * HOUR)).toThrow('has expired');
    expect(() => userOf(listWith(), identity, now - 12.2 * HOUR)).toThrow('in the future');
  });

  it('cannot be altered, or signed with a borrowed delegation', async () => {
    const signed = decodeStatement('login', signStatement('login', body, login));
    const thief = keyOf('thief');
    const attempts = [
      () => verifier.verify('login', encode({ ...signed, body: { ...body, pin: 'other' } })),
      () => verified({ ...login, key: thief }),
      () =>
        verified({ ...login, key: thief, proof: { ...login.proof, loginKey: thief.publicKey } }),
      () =>
        verified({ ...loginKeyOf('dev1', now, 'ff'.repeat(32) as ClusterId), clusterId: CLUSTER }),
    ];
    for (const attempt of attempts) await expect(attempt()).rejects.toThrow('invalid signature');
  });
});
