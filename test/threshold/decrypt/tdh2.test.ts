/** The `tdh2` ciphertext format. Users store these ciphertexts, so the vectors must never change. */
import { createDecipheriv, createHash, hkdfSync } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { ristretto255, ristretto255_hasher } from '@noble/curves/ed25519.js';
import { bytesToNumberBE, bytesToNumberLE } from '@noble/curves/utils.js';
import { describe, expect, it } from 'vitest';
import { prove } from '../../../src/threshold/decrypt/dleq.ts';
import { hashParts, hashToScalar, RISTRETTO } from '../../../src/threshold/decrypt/groups.ts';
import {
  encrypt,
  isValidHeader,
  openCiphertext,
  parseCiphertext,
} from '../../../src/threshold/decrypt/tdh2.ts';
import { systemRandom } from '../keys.ts';

/** All fields but `label` are in hex. `random` is the byte that the generator repeats. */
interface Vector {
  readonly privateKey: string;
  readonly label: string;
  readonly associatedData: string;
  readonly plaintext: string;
  readonly random?: number;
  readonly ciphertext: string;
}

const vectors: readonly Vector[] = JSON.parse(
  readFileSync(new URL('tdh2-vectors.json', import.meta.url), 'utf8'),
);
const bytes = (hex: string): Buffer => Buffer.from(hex, 'hex');
const repeating = (byte: number) => ({ bytes: (length: number) => Buffer.alloc(length, byte) });

const { Point } = ristretto255;
const H = ristretto255_hasher.deriveToCurve!(hashParts('bzzz/tdh2/1/generator'));

/** Follows src/threshold/decrypt/README.md, with another library for the group. */
function decryptAsSpecified(x: bigint, ciphertext: Buffer, data: Buffer): Buffer {
  const hash = (...parts: readonly (string | Uint8Array)[]): Buffer => {
    const items = parts.map((part) => Buffer.from(part));
    const length = (item: Buffer) => bytes(item.length.toString(16).padStart(8, '0'));
    const input = Buffer.concat(items.flatMap((item) => [length(item), item]));
    return createHash('sha512').update(input).digest();
  };
  const Y = Point.BASE.multiply(x).toBytes();
  const hint = createHash('sha256').update(Y).digest().subarray(0, 8);
  expect(ciphertext.subarray(0, 9)).toEqual(Buffer.of(1, ...hint));
  const label = ciphertext.subarray(10, 10 + ciphertext[9]!);
  const rest = ciphertext.subarray(10 + label.length);
  const [U, V] = [0, 32].map((at) => Point.fromBytes(rest.subarray(at, at + 32)));
  const [c, z] = [64, 96].map((at) => bytesToNumberLE(rest.subarray(at, at + 32)));
  const body = rest.subarray(128);
  const context = hash('bzzz/tdh2/1/proof', Y, label, hash('bzzz/tdh2/1/body', data, body));
  const A = Point.BASE.multiply(z!).add(U!.multiply(c!));
  const B = H.multiply(z!).add(V!.multiply(c!));
  const challenge = hash('bzzz/dleq/1/tdh2', context, ...[U!, H, V!, A, B].map((P) => P.toBytes()));
  expect(Point.Fn.create(bytesToNumberBE(challenge))).toBe(c);
  const info = hash('bzzz/tdh2/1/key', Y, label, U!.toBytes());
  const key = Buffer.from(hkdfSync('sha256', U!.multiply(x).toBytes(), '', info, 32));
  const cipher = createDecipheriv('chacha20-poly1305', key, Buffer.alloc(12));
  cipher.setAAD(data, { plaintextLength: body.length - 16 }).setAuthTag(body.subarray(-16));
  return Buffer.concat([cipher.update(body.subarray(0, -16)), cipher.final()]);
}

it.each(vectors)('decrypts and reproduces vector %#', ({ label, random, ...hex }) => {
  const privateKey = bytes(hex.privateKey);
  const publicKey = RISTRETTO.multiplyBase(privateKey);
  const [associatedData, plaintext] = [bytes(hex.associatedData), bytes(hex.plaintext)];
  const ciphertext = parseCiphertext(bytes(hex.ciphertext), associatedData)!;
  expect(ciphertext.header.label).toBe(label);
  expect(isValidHeader(publicKey, ciphertext.header)).toBe(true);
  const secret = RISTRETTO.multiply(privateKey, ciphertext.header.U);
  expect(openCiphertext(publicKey, ciphertext, secret)).toEqual(plaintext);
  expect(
    decryptAsSpecified(bytesToNumberLE(privateKey), bytes(hex.ciphertext), associatedData),
  ).toEqual(plaintext);
  if (random === undefined) return;
  const again = encrypt(publicKey, { label, plaintext, associatedData }, repeating(random));
  expect(again).toEqual(bytes(hex.ciphertext));
});

describe('a header', () => {
  const publicKey = RISTRETTO.multiplyBase(hashToScalar('key'));
  const associatedData = Buffer.from('row 1');
  const message = { label: 'prod/db', plaintext: Buffer.from('hello'), associatedData };
  const ciphertext = encrypt(publicKey, message, systemRandom);
  const { header } = parseCiphertext(ciphertext, associatedData)!;
  const isValid = (given: Uint8Array, data: Uint8Array = associatedData): boolean => {
    const parsed = parseCiphertext(given, data);
    return parsed !== undefined && isValidHeader(publicKey, parsed.header);
  };

  it('is invalid for another label, key or associated data, and for a blinded point', () => {
    const blind = (point: Uint8Array) => RISTRETTO.multiply(hashToScalar('blind'), point);
    expect(isValid(ciphertext)).toBe(true);
    expect(isValid(ciphertext, Buffer.from('row 2'))).toBe(false);
    expect(isValidHeader(blind(publicKey), header)).toBe(false);
    for (const change of [
      { label: 'test/db' },
      { U: blind(header.U), V: blind(header.V) },
      { U: new Uint8Array(32), V: new Uint8Array(32) },
      { U: new Uint8Array(32).fill(0xff) },
    ]) {
      expect(isValidHeader(publicKey, { ...header, ...change })).toBe(false);
    }
  });

  it('is invalid after truncation, or a change to any byte outside the key hint', () => {
    for (let at = 0; at < ciphertext.length; at++) {
      const changed = ciphertext.map((byte, i) => (i === at ? byte ^ 0x80 : byte));
      expect(isValid(changed), `byte ${at}`).toBe(at >= 1 && at <= 8);
      expect(isValid(ciphertext.subarray(0, at))).toBe(false);
    }
  });

  it('never has an invalid label, even if its proof is valid', () => {
    const r = hashToScalar('r');
    const [P, bodyHash] = [H.toBytes(), new Uint8Array(64)];
    const [U, V] = [RISTRETTO.multiplyBase(r), RISTRETTO.multiply(r, P)];
    const isAccepted = (label: string): boolean => {
      const context = hashParts('bzzz/tdh2/1/proof', publicKey, label, bodyHash);
      const proof = prove(RISTRETTO, { context, xG: U, P, xP: V }, r, systemRandom);
      return isValidHeader(publicKey, { label, U, V, proof, bodyHash });
    };
    expect(['', 'a'.repeat(128)].map(isAccepted)).toEqual([true, true]);
    for (const label of ['test\n', '\x1b[2Kprod', 'café', 'a b', 'a'.repeat(129)]) {
      expect(isAccepted(label)).toBe(false);
      expect(() => encrypt(publicKey, { ...message, label }, systemRandom)).toThrow(
        'invalid label',
      );
    }
  });

  it('has a new point for each message, even if the random generator repeats', () => {
    const other = Buffer.from('other');
    const points = [{}, { label: 'other' }, { plaintext: other }, { associatedData: other }].map(
      (change) => {
        const made = encrypt(publicKey, { ...message, ...change }, repeating(0));
        return Buffer.from(parseCiphertext(made, other)!.header.U).toString('hex');
      },
    );
    expect(new Set(points).size).toBe(4);
  });
});
