/** Messages that are made to keep a holder busy: each is read at once, or not at all. */
import { createHash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { readMessage } from '../../../src/mpc/formats/reading.ts';
import { encodeSshSig } from '../../../src/mpc/formats/ssh-sig.ts';
import { ed25519PublicKey, encodeCertificate } from '../../../src/mpc/formats/x509-cert.ts';
import { encodeName } from '../../support/x509-bytes.ts';

const groupKey = new Uint8Array(32).fill(1);

describe('a message that is made to keep a holder busy', () => {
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

  // A double holds no number of more than 146 such bytes.
  it.each([9, 63, 200])('is a certificate with a number of %i bytes in an identifier', (size) => {
    const plain = certificate(encodeName([['CN', 'a']]), `1.2${'.1'.repeat(size)}`);
    const [ones, number] = [`2a${'01'.repeat(size)}`, `${'ff'.repeat(size)}01`];
    const hex = Buffer.from(plain).toString('hex');
    expect(hex).toContain(ones);
    const message = Buffer.from(hex.replace(ones, number), 'hex');
    expect(readMessage({ message, groupKey })).toMatchObject({
      form: 'raw',
      fields: { resembles: ['x509'] },
    });
  });

  it('is a certificate for a name of 50,000 parts', () => {
    const message = certificate(encodeName(Array(50_000).fill(['CN', 'a'])), '1.2.3');
    expect(readMessage({ message, groupKey }).form).toBe('raw');
  });

  it.each(['author', 'tagger'])('is a commit or tag with angle brackets in its %s', (who) => {
    const hash = 'a'.repeat(40);
    const head = who === 'author' ? `tree ${hash}\n` : `object ${hash}\ntype commit\ntag v1\n`;
    const shown = Buffer.from(`${head}${who} ${' <'.repeat(20_000)}`);
    const digest = createHash('sha256').update(shown).digest();
    const message = encodeSshSig({ namespace: 'git', hash: 'sha256', digest });
    const times = [1, 2, 3].map(() => {
      const start = performance.now();
      readMessage({ message, shown, groupKey });
      return performance.now() - start;
    });
    expect(Math.min(...times)).toBeLessThan(100);
  });
});
