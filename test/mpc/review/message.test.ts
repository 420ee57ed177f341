/**
 * Tests that an approving operator sees every decoded field of a message, and that no value can
 * hide or forge another.
 */
import { createHash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { SshWriter } from '../../../src/base/ssh-wire.ts';
import { context, der, derOid, TAG } from '../../../src/formats/der.ts';
import { encodeJws } from '../../../src/formats/jws.ts';
import { encodeOpenPgpPreimage } from '../../../src/formats/openpgp.ts';
import { parseMessage } from '../../../src/formats/parse-message.ts';
import type { MessageInput } from '../../../src/formats/types.ts';
import { EXTENSION, ed25519PublicKey, encodeCertificate } from '../../../src/formats/x509-cert.ts';
import { SHORT_TEXT_BYTES } from '../../../src/mpc/review/detail.ts';
import { messageDetails } from '../../../src/mpc/review/message.ts';
import { SIGNED, signed } from '../../formats/vectors/vectors.ts';
import { userCertificate } from '../../support/ssh-bytes.ts';
import { encodeName } from '../../support/x509-bytes.ts';

const groupKey = new Uint8Array(32).fill(1);

const rowsOf = (input: MessageInput): Record<string, readonly string[]> =>
  Object.fromEntries(
    messageDetails(input, parseMessage(input)).map(({ name, values }) => [name, values]),
  );
const rows = (message: Uint8Array | string, preimage?: Uint8Array) =>
  rowsOf({ message: Buffer.from(message), preimage, groupKey });
const hash = (algorithm: string, bytes: Uint8Array = new Uint8Array()): Buffer =>
  createHash(algorithm).update(bytes).digest();

describe('a token', () => {
  it('shows every header parameter and claim', () => {
    const claims = '{ "sub": "admin", "groups": ["a", "b"], "exp": 1800000000 }';
    expect(rows(encodeJws('{"alg":"EdDSA","kid":"k1"}', claims))).toEqual({
      header: ['alg: "EdDSA"', 'kid: "k1"'],
      claims: ['sub: "admin"', 'groups: ["a","b"]', 'exp: 1800000000 = 2027-01-15 08:00:00 UTC'],
    });
  });

  it('resolves escapes, and keeps what JSON.parse would lose', () => {
    const claims = String.raw`{"role":"\u0061dmin\n","id":9007199254740993,"x y":{"a":1,"a":2}}`;
    expect(rows(encodeJws('{"alg":"EdDSA"}', claims)).claims).toEqual([
      'role: "admin\\n"',
      'id: 9007199254740993',
      '"x y": {"a":1,"a":2}',
    ]);
  });

  it('shows a payload that is not a set of claims as text', () => {
    expect(rows(encodeJws('{"alg":"EdDSA"}', 'pay 5')).text).toEqual(['| pay 5']);
  });
});

describe('an SSH certificate', () => {
  it('shows its options and the fingerprint of the certified key', () => {
    expect(rowsOf(signed('certificate with a command'))).toMatchObject({
      principals: ['deploy', 'backup'],
      'critical options': ['force-command "ls -l"', 'source-address "10.0.0.0/8"'],
      extensions: ['(none)'],
      'valid until': ['(forever)'],
    });
    const key = new SshWriter().string('ssh-ed25519').string(Buffer.alloc(32, 6)).bytes();
    expect(
      rows(userCertificate({ ca: groupKey, principals: [], from: 0, until: 1 })),
    ).toMatchObject({
      'certified key': [`SHA256:${hash('sha256', key).toString('base64').slice(0, -1)}`],
      principals: ['(none: valid for ANY user)'],
      'critical options': ['(none)'],
      extensions: ['permit-pty'],
    });
  });

  it('shows all principals in full, and quotes unusual ones', () => {
    const plain = [...Array.from({ length: 200 }, (_, i) => `user${i}`), 'x'.repeat(500), 'root'];
    const principals = [...plain, 'a, b', 'ro\u200bot', '(none)'];
    const message = userCertificate({ ca: groupKey, principals, from: 0, until: 1 });
    expect(rows(message).principals).toEqual([...plain, '"a, b"', '"ro\\u200bot"', '"(none)"']);
  });
});

describe('X.509', () => {
  it('shows the names, key, purposes and extensions of a certificate', () => {
    const publicKey = ed25519PublicKey(new Uint8Array(32).fill(2));
    const extension = (id: string, value: Uint8Array) => ({ id, critical: false, value });
    const message = encodeCertificate({
      serial: Uint8Array.of(7),
      issuer: encodeName([['CN', 'Lab CA']]),
      subject: encodeName([['CN', `a, O=${'b'.repeat(300)}`]]),
      from: 0,
      until: 1_000,
      publicKey,
      extensions: [
        extension(
          EXTENSION.subjectAltName,
          der(TAG.sequence, der(context(2), Buffer.from('a\0b'))),
        ),
        extension(EXTENSION.extendedKeyUsage, der(TAG.sequence, derOid('1.3.6.1.5.5.7.3.3'))),
        extension(EXTENSION.keyUsage, der(TAG.bitString, Uint8Array.of(1, 0x82))),
        extension('1.2.3', der(TAG.sequence, der(TAG.utf8String, Buffer.from('admin')))),
        extension('1.2.4', Uint8Array.of(0xff)),
      ],
    });
    expect(rows(message)).toMatchObject({
      subject: [`CN="a, O=${'b'.repeat(300)}"`],
      'alternative names': ['DNS "a\\u0000b"'],
      'certified key': [`SHA256:${hash('sha256', publicKey).toString('hex')}`],
      purposes: ['code'],
      extensions: [
        'subjectAltName: see alternative names',
        'extendedKeyUsage: {1.3.6.1.5.5.7.3.3}',
        'keyUsage: digitalSignature, cRLSign',
        '1.2.3: {"admin"}',
        '1.2.4: (hex ff)',
      ],
    });
  });

  it('shows the entries of a revocation list', () => {
    expect(rowsOf(signed('revocation list')).revoked).toEqual([
      expect.stringMatching(/^serial [0-9a-f]+ since 20\d\d-/),
    ]);
  });
});

describe('a text', () => {
  it('is shown in full if it is short', () => {
    const lines = ['a', 'b'].map((name) => `${'0'.repeat(64)}  ${name}.deb`);
    expect(rows(`${lines.join('\n')}\n`).text).toEqual(lines.map((line) => `| ${line}`));
    const longest = 'word '.repeat(SHORT_TEXT_BYTES).slice(0, SHORT_TEXT_BYTES);
    expect(rows(longest)).toEqual({ size: [expect.any(String)], text: [`| ${longest}`] });
    expect(rows(`${longest}!`).warning).toEqual([expect.stringContaining('only the first 1024')]);
  });

  it('cannot erase or reorder what is on the screen', () => {
    expect(rows('pay 9\r\u001b[2Kpay \u202e01').text).toEqual([
      '| pay 9\\r\\u001b[2Kpay \\u202e01',
    ]);
  });

  it('is shown as hex if it is binary', () => {
    expect(rows(Uint8Array.of(0xff, 0))['bytes (hex)']).toEqual(['ff00']);
  });

  it.each(['git commit', 'file signed by minisign'])(
    'is checked against the signed hash before it is shown: %s',
    (name) => {
      const input = signed(name);
      const lines = Buffer.from(input.preimage ?? [])
        .toString()
        .replace(/\n$/, '')
        .split('\n');
      expect(rowsOf(input).text).toEqual(lines.map((line) => `| ${line}`));
      const forged = rowsOf({ ...input, preimage: Buffer.from('harmless') });
      expect(forged.text).toBeUndefined();
      expect(forged.warning).toEqual([expect.stringContaining('does NOT match this hash')]);
      expect(rowsOf({ ...input, preimage: undefined }).warning).toEqual([
        expect.stringContaining('only the hash'),
      ]);
    },
  );
});

it("minisign's second approval shows the comment and the file that it belongs to", () => {
  const input = signed('comment of minisign');
  const digest = hash('blake2b512', input.preimage);
  const known = {
    'trusted comment': ['| file:file.txt'],
    'BLAKE2b-512': [digest.toString('hex')],
  };
  expect(rowsOf(input)).toMatchObject({
    ...known,
    text: expect.arrayContaining(['| Origin: lab']),
  });
  expect(rowsOf({ ...input, preimage: digest })).toMatchObject(known);
  expect(rowsOf({ ...input, preimage: digest }).text).toBeUndefined();
});

it('an OpenPGP signature shows its user ID and all subpackets', () => {
  expect(rowsOf(signed('own user id'))).toMatchObject({
    'user ID': ['"Lab <lab@lab>"'],
    'certified key': ['this key'],
  });
  const subpackets = Uint8Array.of(5, 9, 0, 0, 0, 1, 2, 0x80 | 99, 7, 9, 1);
  const preimage = encodeOpenPgpPreimage(Buffer.from('a\r\nb'), { type: 1, subpackets });
  expect(rows(hash('sha512', preimage), preimage)).toMatchObject({
    subpackets: [
      'key expires after: 1 second',
      'type 99 (critical): (hex 07)',
      'malformed (hex 0901)',
    ],
    text: ['| a', '| b'],
  });
});

describe.each(SIGNED)('a mutated message: $name', (vector) => {
  it('is decoded without an exception, and the rows contain no control characters', () => {
    for (let at = 0; at < vector.message.length; at++) {
      const message = Uint8Array.from(vector.message).with(at, at % 2 === 0 ? 0x1b : 0xff);
      expect(Object.values(rowsOf({ ...vector, message })).join()).not.toMatch(/\p{C}/u);
    }
  });
});
