/** Tests that messages crafted to exhaust a holder's CPU are parsed or rejected quickly. */
import { createHash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { encodeSshSig } from '../../src/base/ssh-signature.ts';
import { parseMessage } from '../../src/formats/parse-message.ts';
import { ed25519PublicKey, encodeCertificate } from '../../src/formats/x509-cert.ts';
import { encodeName } from '../support/x509-bytes.ts';

const groupKey = new Uint8Array(32).fill(1);

describe('parsing is fast for', () => {
  const certificate = (name: Uint8Array, id: string): Uint8Array =>
    encodeCertificate({
      serial: Uint8Array.of(1),
      issuer: name,
      subject: name,
      from: 0,
      until: 1_000,
      publicKey: ed25519PublicKey(groupKey),
      extensions: [{ id, critical: false, value: new Uint8Array(1) }],
    });

  // A double overflows above 146 of these bytes.
  it.each([9, 63, 200])('a certificate with a %i-byte arc in an object identifier', (size) => {
    const plain = certificate(encodeName([['CN', 'a']]), `1.2${'.1'.repeat(size)}`);
    const [ones, number] = [`2a${'01'.repeat(size)}`, `${'ff'.repeat(size)}01`];
    const hex = Buffer.from(plain).toString('hex');
    expect(hex).toContain(ones);
    const message = Buffer.from(hex.replace(ones, number), 'hex');
    expect(parseMessage({ message, groupKey })).toMatchObject({
      form: 'raw',
      fields: { resembles: ['x509'] },
    });
  });

  it('a certificate whose name has 50,000 attributes', () => {
    const message = certificate(encodeName(Array(50_000).fill(['CN', 'a'])), '1.2.3');
    expect(parseMessage({ message, groupKey }).form).toBe('raw');
  });

  it.each(['author', 'tagger'])('a commit or tag with many angle brackets in its %s', (who) => {
    const hash = 'a'.repeat(40);
    const head = who === 'author' ? `tree ${hash}\n` : `object ${hash}\ntype commit\ntag v1\n`;
    const preimage = Buffer.from(`${head}${who} ${' <'.repeat(20_000)}`);
    const digest = createHash('sha256').update(preimage).digest();
    const message = encodeSshSig({ namespace: 'git', hash: 'sha256', digest });
    const times = [1, 2, 3].map(() => {
      const start = performance.now();
      parseMessage({ message, preimage, groupKey });
      return performance.now() - start;
    });
    expect(Math.min(...times)).toBeLessThan(100);
  });
});
