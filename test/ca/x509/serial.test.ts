/** Certificates that bzzz drafts must not resemble a JWS by chance. */
import { createCipheriv } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import type { KeyId } from '../../../src/base/brands.ts';
import type { Env } from '../../../src/base/ports.ts';
import type { SignedRequest } from '../../../src/ca/acme/jws.ts';
import { newOrder } from '../../../src/ca/acme/order.ts';
import { DAY_MS } from '../../../src/ca/types.ts';
import { EMPTY_NAME } from '../../../src/ca/x509/names.ts';
import { drawForSerial, newSerial } from '../../../src/ca/x509/serial.ts';
import { parseMessage } from '../../../src/formats/parse-message.ts';
import { parseRules } from '../../../src/mpc/policy/formats/rule-text.ts';
import { whyNotAllowed } from '../../../src/mpc/policy/formats/rules.ts';
import { testCa } from '../support.ts';

const keystream = createCipheriv('aes-128-ctr', Buffer.alloc(16), Buffer.alloc(16));
const random = { bytes: (length: number) => keystream.update(Buffer.alloc(length)) };
const keyIdentifier = new Uint8Array(20);
const ca = testCa({ keyIdentifier }, { suite: 'ed25519' });
const validity = { from: 0, until: DAY_MS };
const AMBIGUOUS = /a lenient verifier could accept the message as x509 and jws$/;

/** A random P-256 key. Its bytes `2e 65 ab 33 04 22 …` are a dot and, in base64, `{` and more. */
const publicKey = Buffer.from(
  'MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEeWqSaBaKqzFeYTZ07Ki1guG3gMoJpL2Nh2D6HRDVoZhzQ4iv1iOfly9XFm2Y4gqdegLENOkuZaszBCKbu4TiGg==',
  'base64',
);
const leaf = (name: string, serial: Uint8Array, subject?: Uint8Array) =>
  ca.leaf(name, { ...validity, serial, publicKey, ...(subject && { subject }) });
const why = (message: Uint8Array) =>
  whyNotAllowed(parseRules(['x509']), parseMessage({ message, groupKey: ca.groupKey }), 0);

function acmeSerial(): Uint8Array {
  const request = { account: { thumbprint: 'a'.repeat(43) } } as SignedRequest;
  const env = { clock: { wallMs: () => 0 }, random } as unknown as Env;
  const order = newOrder('0'.repeat(64) as KeyId, request, ['a.lab'], 'ab'.repeat(32), env);
  expect(order.replacedPrefix).toBe('ab'.repeat(8));
  return Buffer.from(order.serial, 'hex');
}

describe.each([
  ['public key', (serial: Uint8Array) => leaf('a.lab', serial, EMPTY_NAME)],
  ['name', (serial: Uint8Array) => leaf('a.e30.lab', serial)],
])('a certificate whose %s resembles claims', (_, draft) => {
  it('is refused with an arbitrary serial number', () => {
    expect(why(draft(Buffer.alloc(16, 0x41)))).toMatch(AMBIGUOUS);
  });

  it.each([
    ['a new serial number', () => newSerial(random)],
    ['the serial number of an ACME order', acmeSerial],
  ])('is allowed with %s', (_, serial) => {
    for (let i = 0; i < 20; i++) expect(why(draft(serial()))).toBeUndefined();
  });
});

it('skips serial numbers that resemble claims, also after a dot in the length of a certificate', () => {
  const candidates = ['ZZZZ', 'ZZZ.', 'ZZ.e', 'Z.e30', 'e30.ZZ', 'ZZZZ.ZZ'];
  expect(
    drawForSerial(
      () => candidates.shift() ?? '',
      (text) => Buffer.from(text),
    ),
  ).toBe('ZZZZ.ZZ');
});
