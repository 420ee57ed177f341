/** How holders parse X.509, JWS and SSH messages for ECDSA keys, and requests for their own key. */
import { createECDH } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { encodeSshSig } from '../../src/base/ssh-signature.ts';
import { context, der, TAG } from '../../src/formats/der.ts';
import { encodeJws, JWS_ALGORITHMS } from '../../src/formats/jws.ts';
import { parseMessage } from '../../src/formats/parse-message.ts';
import {
  readSshKeyBlob,
  readSshSignatureBlob,
  SSH_P256,
  sshKeyBlob,
  sshSignatureBlob,
} from '../../src/formats/ssh-key.ts';
import type { SigningKey } from '../../src/formats/types.ts';
import { EXTENSION, encodeCertificate } from '../../src/formats/x509-cert.ts';
import { publicKeyInfo, signatureAlgorithm } from '../../src/formats/x509-key.ts';
import { encodeRequest } from '../../src/formats/x509-request.ts';
import { checkRules } from '../../src/mpc/changes/rule-checks.ts';
import { parseRules } from '../../src/mpc/policy/formats/rule-text.ts';
import { whyNotAllowed } from '../../src/mpc/policy/formats/rules.ts';
import { messageDetails } from '../../src/mpc/review/message.ts';
import { encodeName } from '../support/x509-bytes.ts';

function point(curve: string): Uint8Array {
  const pair = createECDH(curve);
  pair.generateKeys();
  return new Uint8Array(pair.getPublicKey(null, 'compressed'));
}

const ED25519 = { suite: 'ed25519', groupKey: new Uint8Array(32).fill(7) } as const;
const P256 = { suite: 'ecdsa-p256', groupKey: point('prime256v1') } as const;
const SECP256K1 = { suite: 'ecdsa-secp256k1', groupKey: point('secp256k1') } as const;
const KEYS = [ED25519, P256, SECP256K1];

const issuer = encodeName([['CN', 'Lab CA']]);
const subject = encodeName([['CN', 'wiki.lab']]);
const certificate = (key: SigningKey): Uint8Array =>
  encodeCertificate(
    {
      ...{ serial: Uint8Array.of(1), issuer, subject, from: 0, until: 1_000 },
      ...{ publicKey: publicKeyInfo(ED25519), extensions: [] },
    },
    signatureAlgorithm(key),
  );
const request = (key: SigningKey): Uint8Array =>
  encodeRequest({ subject, publicKey: publicKeyInfo(key), extensions: [] });
const token = (alg: string | undefined): Uint8Array =>
  encodeJws(JSON.stringify({ alg }), '{"aud":"wiki"}');
const sshSig = encodeSshSig({ namespace: 'git', hash: 'sha256', digest: new Uint8Array(32) });

const why = (key: SigningKey, message: Uint8Array, ...rules: string[]): string | undefined =>
  whyNotAllowed(parseRules(rules), parseMessage({ ...key, message }), 0);

describe.each(KEYS)('a key of the suite $suite', (key) => {
  const other = key === ED25519 ? P256 : ED25519;
  const [alg] = JWS_ALGORITHMS[key.suite];

  it('signs certificates and tokens within the limits of its rules', () => {
    expect(why(key, certificate(key), 'x509:dns=*.lab')).toBeUndefined();
    expect(why(key, certificate(key), 'x509:dns=*.test', 'raw')).toContain('name wiki.lab');
    expect(why(key, token(alg), 'jws:aud=wiki')).toBeUndefined();
    expect(why(key, token(alg), 'jws:aud=bank', 'raw')).toContain('audience wiki');
  });

  it('refuses a message that names another algorithm, even as raw', () => {
    expect(why(key, certificate(other), 'x509', 'raw')).toContain('accept the message as x509');
    const foreign = token(JWS_ALGORITHMS[other.suite][0]);
    expect(why(key, foreign, 'jws', 'raw')).toContain('accept the message as jws');
  });

  it('refuses as raw a token that only a lenient verifier can parse', () => {
    const lenient = encodeJws(`/**/{alg:'${alg}'}`, 'compressed claims');
    expect(why(key, lenient, 'raw')).toContain('accept the message as jws');
  });

  it('signs a certificate signing request for itself only, under any x509 rule', () => {
    const rule = 'x509:dns=*.test,max=1h,purpose=server';
    expect(why(key, request(key), rule)).toBeUndefined();
    expect(why(key, request(key), 'raw')).toContain('do not allow format x509');
    expect(why(key, request(other), rule, 'raw')).toContain('accept the message as x509');
  });

  it('refuses a certificate signing request with alternative names', () => {
    const value = der(TAG.sequence, der(context(2), Buffer.from('bank.example')));
    const extensions = [{ id: EXTENSION.subjectAltName, critical: false, value }];
    const message = encodeRequest({ subject, publicKey: publicKeyInfo(key), extensions });
    expect(why(key, message, 'x509:dns=*.lab', 'raw')).toContain('accept the message as x509');
  });

  it('shows the subject of a certificate or request to approvers', () => {
    for (const message of [certificate(key), request(key)]) {
      const input = { ...key, message };
      const [first] = messageDetails(input, parseMessage(input));
      expect(first).toMatchObject({ name: 'subject', values: ['CN=wiki.lab'] });
    }
  });
});

describe('an ECDSA key', () => {
  it('has the SSH formats only on P-256', () => {
    expect(why(P256, sshSig, 'ssh-sig:namespace=git')).toBeUndefined();
    expect(why(SECP256K1, sshSig, 'raw')).toContain('accept the message as ssh-sig');
    expect(checkRules(['ssh', 'x509', 'jws:max=1h,claim=none'], 'ecdsa-p256')).toHaveLength(3);
    expect(() => checkRules(['ssh-login'], 'ecdsa-secp256k1')).toThrow('do not support');
  });

  it('has no minisign or OpenPGP format', () => {
    expect(why(P256, new Uint8Array(64), 'raw')).toBeUndefined();
    expect(() => checkRules(['minisign'], 'ecdsa-p256')).toThrow('do not support');
    expect(() => checkRules(['openpgp'], 'ecdsa-p256')).toThrow('do not support');
  });
});

describe('the SSH encoding for P-256', () => {
  it('writes r and s as minimal positive integers', () => {
    const signature = Buffer.from(`0000${'11'.repeat(30)}${'80'.repeat(32)}`, 'hex');
    const blob = Buffer.from(sshSignatureBlob(SSH_P256, signature));
    const integers = `0000001e${'11'.repeat(30)}0000002100${'80'.repeat(32)}`;
    expect(blob.subarray(4 + SSH_P256.length + 4).toString('hex')).toBe(integers);
    expect(readSshSignatureBlob(SSH_P256, blob)).toEqual(signature);
    expect(readSshSignatureBlob(SSH_P256, blob.subarray(0, -1))).toBeUndefined();
  });

  it('rejects a public key after any change', () => {
    const blob = sshKeyBlob(P256.groupKey);
    expect(readSshKeyBlob(blob)).toEqual(P256.groupKey);
    for (const [i, byte] of blob.entries()) {
      expect(readSshKeyBlob(blob.with(i, byte ^ 1)), `byte ${i}`).toBeUndefined();
    }
  });
});
