/**
 * Tests format detection and summaries, both for messages from common tools and for messages
 * crafted to mislead.
 */
import { createHash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { encodeSshSig } from '../../src/base/ssh-signature.ts';
import { SshReader, SshWriter } from '../../src/base/ssh-wire.ts';
import { der, derInteger, TAG } from '../../src/formats/der.ts';
import { parseMessage } from '../../src/formats/parse-message.ts';
import { describeRaw } from '../../src/formats/raw.ts';
import { HEAD_BYTES, sniffFormats } from '../../src/formats/sniffing.ts';
import { EXTENSION, ed25519PublicKey, encodeCertificate } from '../../src/formats/x509-cert.ts';
import { ed25519Suite } from '../../src/threshold/suites/ed25519.ts';
import { encodeName, encodeRevocationList } from '../support/x509-bytes.ts';
import { SIGNED, signed } from './vectors/vectors.ts';

const groupKey = signed('ssh login').groupKey;
const read = (message: Uint8Array | string, preimage?: Uint8Array) =>
  parseMessage({ message: Buffer.from(message), groupKey, preimage });
const without = (text: string): string =>
  text.replaceAll(/SHA256:[\w+/]{43}/g, 'SHA256:…').replaceAll(/until [\d: -]+UTC/g, 'until …');

const TEXTS: Readonly<Record<string, string>> = {
  'ssh login': 'SSH login as root at host SHA256:…',
  'ssh login without a host': 'SSH login as root',
  'certificate for 8 h': 'SSH user certificate "alice" for root, 8 h, until …',
  'certificate with a command': 'SSH user certificate "backup" for deploy, backup, valid forever',
  'host certificate': 'SSH host certificate "shelf" for shelf.lab, 30 days, until …',
  'certificate of a P-521 key': 'SSH user certificate "p521" for ops, 24 h, until …',
  'certificate of a token': 'SSH user certificate "token" for ops, 24 h, until …',
  'certificate of a P-256 token': 'SSH user certificate "token" for any user, 24 h, until …',
  'file signed by ssh': 'SSH signature for file: Origin: lab',
  'git commit': 'git commit by Ada: Fix the lock',
  'git tag': 'git tag v1.0 by Bob: First release',
  'own CA certificate': `this key's own CA certificate for "Lab CA", 10 years, until …`,
  'server certificate': 'certificate for shelf.lab, 10.0.0.7, fd00::7, 30 days, until …',
  'revocation list': 'revocation list from "Lab CA", 1 certificate, 7 days, until …',
  token: 'token for ci from https://lab, 10 min, until …',
  'file signed by minisign': 'minisign, BLAKE2b a6aa97e3b1810998…, "Origin: lab"',
  'comment of minisign': 'minisign, comment "file:file.txt"',
  'file signed by gpg': 'OpenPGP signature of file: "Origin: lab"',
  'text signed by gpg': 'OpenPGP signature of text: "Origin: lab"',
  'own user id': 'OpenPGP signature of user ID "Lab <lab@lab>" for this key',
};

describe('a message signed by a common tool', () => {
  it.each(SIGNED)('gets the expected summary: $name', (vector) => {
    expect(ed25519Suite.verify(vector.groupKey, vector.message, vector.signature)).toBe(true);
    expect(without(parseMessage(vector).text)).toBe(TEXTS[vector.name]);
  });

  it('has fields for everything that grants or restricts rights', () => {
    const { fields } = parseMessage(signed('certificate with a command'));
    const critical = ['force-command=ls -l', 'source-address=10.0.0.0/8'];
    expect(fields).toMatchObject({ critical, extensions: [], until: null });
    const usual = parseMessage(signed('certificate for 8 h'));
    expect(usual.fields.extensions).toContain('permit-pty');
  });

  it('has the fields that identify a certificate or a revocation list', () => {
    expect(parseMessage(signed('server certificate')).fields).toMatchObject({
      serial: expect.stringMatching(/^(?:[\da-f]{2})+$/),
      key: expect.stringMatching(/^SHA-256 [\da-f]{64}$/),
    });
    expect(parseMessage(signed('certificate for 8 h')).fields).toMatchObject({
      id: 'alice',
      serial: expect.stringMatching(/^\d+$/),
      key: expect.stringMatching(/^SHA256:/),
    });
    const list = encodeRevocationList(encodeName([['CN', 'Lab CA']]), 0, 1_000, []);
    expect(read(list).fields.number).toBe('1');
  });

  it('is flagged if it names a key other than the signing key', () => {
    const other = new Uint8Array(32).fill(5);
    const text = (name: string) => parseMessage({ ...signed(name), groupKey: other }).text;
    expect(text('ssh login')).toMatch(/, with a different key$/);
    expect(text('certificate for 8 h')).toMatch(/, issued by a different CA$/);
    expect(text('own CA certificate')).toMatch(/^CA certificate for "Lab CA"/);
    expect(text('own user id')).toMatch(/ for another key$/);
  });
});

const jwt = (header: string, payload: string): string =>
  [header, payload].map((part) => Buffer.from(part).toString('base64url')).join('.');

describe('an ambiguous message', () => {
  it('is a token even if it has the length of a minisign hash', () => {
    const token = jwt('{"alg":"EdDSA"}', '{"sub":"admin","exp":1999999999}');
    expect(token).toHaveLength(64);
    expect(read(token).text).toBe('token as admin, until 2033-05-18 03:33 UTC');
  });

  it('is raw, not a minisign hash, if it resembles a token', () => {
    const token = jwt('{"alg":"none"}', '{"sub":"admins","exp":1999999999}');
    expect(token).toHaveLength(64);
    expect(read(token)).toMatchObject({ form: 'raw', fields: { resembles: ['jws'] } });
  });

  it('is an SSH signature even if it has the length of a minisign hash', () => {
    const digest = new Uint8Array(32);
    const message = encodeSshSig({ namespace: 'file', hash: 'sha256', digest });
    expect(message).toHaveLength(64);
    expect(read(message).form).toBe('ssh-sig');
  });

  it('is a login even if its session id is the name of a certificate type', () => {
    const login = new SshReader(signed('ssh login').message);
    login.string();
    const writer = new SshWriter().string('ssh-ed25519-cert-v01@openssh.com');
    const message = writer.raw(login.raw(login.remaining)).bytes();
    expect(read(message).form).toBe('ssh-login');
  });

  it("is neither a certificate nor a login if its 37th byte is a login's message number", () => {
    const message = Buffer.from(signed('certificate for 8 h').message);
    message[36] = 50;
    expect(read(message)).toMatchObject({ form: 'raw', fields: { resembles: ['ssh-cert'] } });
  });

  it('is a minisign hash if the preimage of an OpenPGP digest is missing', () => {
    const { message, preimage } = signed('file signed by gpg');
    expect(read(message).text).toBe(
      `minisign or OpenPGP, file with hash ${Buffer.from(message).toString('hex')}`,
    );
    expect(read(message, preimage).form).toBe('openpgp');
  });

  it('is raw if two parsers accept it', () => {
    const { message } = signed('ssh login');
    const as = (form: 'ssh-cert' | 'jws') => () => ({ form, text: '', fields: {} });
    const { form, text, fields } = parseMessage({ message, groupKey }, [as('ssh-cert'), as('jws')]);
    expect([form, fields.resembles]).toEqual(['raw', ['ssh-cert', 'jws']]);
    expect(text).toMatch(/^ambiguous, could be ssh-cert or jws; /);
  });

  it.each([
    ['a token with a duplicate claim', jwt('{"alg":"EdDSA"}', '{"aud":"ci","aud":"root"}'), 'jws'],
    [
      'a token with a duplicate claim, once in escapes',
      jwt('{"alg":"EdDSA"}', '{"a":1,"\\u0061":2}'),
      'jws',
    ],
    [
      'a token with a second expiry in capitals',
      jwt('{"alg":"EdDSA"}', '{"exp":1,"EXP":1999999999}'),
      'jws',
    ],
    ['a token with a long s in a claim', jwt('{"alg":"EdDSA"}', '{"i\u017fs":"lab"}'), 'jws'],
    [
      'a token whose header changes its payload',
      jwt('{"alg":"EdDSA","crit":["b64"]}', '{}'),
      'jws',
    ],
    ['a token of another algorithm', jwt('{"alg":"none"}', '{}'), 'jws'],
    ['an SSH signature with a new hash', 'SSHSIG\0\0\0\u0004file', 'ssh-sig'],
    ['an unknown certificate type', '\0\0\0\u000fssh-new-cert-v2\0\0', 'ssh-cert'],
  ])('is raw with a warning: %s', (_, message, form) => {
    expect(read(message)).toMatchObject({ form: 'raw', fields: { resembles: [form] } });
  });

  it.each([
    ['ssh login', 'ssh-connection', 'ssh-connectioN'],
    ['ssh login', '\x01\0\0\0\x0bssh-ed25519', '\x02\0\0\0\x0bssh-ed25519'],
    ['file signed by ssh', '\x04file\0\0\0\0', '\x01f\0\0\0\x03abc'],
    ['server certificate', '\x06\x03+ep', '\x06\x03+eq'],
    ['server certificate', '\xa0\x03\x02\x01\x02', '\xa0\x03\x02\x01\x01'],
    ['revocation list', '\x06\x03+ep', '\x06\x03+eq'],
    ['token', '.', '=.'],
  ])('is raw if re-encoding gives different bytes: %s with %j', (name, part, other) => {
    const text = Buffer.from(signed(name).message).toString('latin1');
    expect(text).toContain(part);
    const altered = Buffer.from(text.replace(part, other), 'latin1');
    expect(read(altered).form).toBe('raw');
  });

  it('is raw with a warning if it is a certificate in a non-canonical encoding that other tools accept', () => {
    const message = Buffer.from(signed('server certificate').message);
    const length = message.readUInt16BE(2);
    const loose = Buffer.concat([
      Buffer.from([0x30, 0x83, 0, length >> 8, length & 255]),
      message.subarray(4),
    ]);
    expect(read(loose)).toMatchObject({ form: 'raw', fields: { resembles: ['x509'] } });
    const endless = Buffer.concat([
      Buffer.from([0x30, 0x80]),
      message.subarray(4),
      Buffer.alloc(2),
    ]);
    expect(read(endless)).toMatchObject({ form: 'raw', fields: { resembles: ['x509'] } });
    const version = Buffer.from('a0800201020000', 'hex');
    const parts = [version, message.subarray(9)];
    const begin = Buffer.from([0x30, 0x82, 0, 0]);
    begin.writeUInt16BE(Buffer.concat(parts).length, 2);
    expect(read(Buffer.concat([begin, ...parts]))).toMatchObject({
      form: 'raw',
      fields: { resembles: ['x509'] },
    });
  });

  it('gets no warning if it is another kind of DER file', () => {
    const content = der(TAG.sequence, new Uint8Array(6_000));
    const store = der(TAG.sequence, derInteger(Uint8Array.of(3)), content, content);
    expect(read(store)).toMatchObject({ form: 'raw', fields: { resembles: [] } });
  });

  it("is undecided if a token's header extends past the sniffed prefix of a large message", () => {
    const token = Buffer.from(jwt(`${' '.repeat(3_200)}{"alg":"EdDSA"}`, '{"aud":"a","aud":"b"}'));
    expect(sniffFormats(token, token.length).resembles).toEqual(['jws']);
    expect(sniffFormats(token.subarray(0, HEAD_BYTES), 2_000_000).undecided).toEqual(['jws']);
    expect(sniffFormats(new Uint8Array(HEAD_BYTES), 2_000_000).resembles).toEqual([]);
  });
});

describe('the preimage of a hash', () => {
  it('is used only if it matches the hash', () => {
    const lie = Buffer.from('tree 0\n');
    const withLie = (name: string) => parseMessage({ ...signed(name), preimage: lie });
    expect(withLie('git commit').text).toMatch(/; the attached content does not match this hash$/);
    expect(withLie('git commit').fields.shown).toBe(false);
    expect(withLie('file signed by minisign').text).toMatch(
      /; the attached file does not match this hash$/,
    );
    const other = signed('text signed by gpg').preimage;
    expect(parseMessage({ ...signed('file signed by gpg'), preimage: other }).form).toBe(
      'minisign',
    );
    expect(withLie('comment of minisign').form).toBe('raw');
  });

  it("can be just the file's hash when a minisign comment is signed", () => {
    const { preimage = new Uint8Array(0), ...comment } = signed('comment of minisign');
    const hash = createHash('blake2b512').update(preimage).digest();
    expect(parseMessage({ ...comment, preimage: hash }).form).toBe('minisign');
    expect(parseMessage(comment).form).toBe('raw');
  });
});

describe('a message of unknown format', () => {
  it('is described by size, hash and first line', () => {
    const hash = createHash('sha256').update('\nHello\nworld').digest('hex');
    expect(read('\nHello\nworld').text).toBe(`"Hello", 12 bytes, SHA-256 ${hash}`);
    expect(read('').text).toMatch(/^0 bytes, SHA-256 [0-9a-f]{64}$/);
    expect(read(new Uint8Array(40).fill(0xfe)).text).toMatch(/^(?:fe){32}, /);
  });

  it('can be described from a precomputed hash and its first bytes', () => {
    const size = 128 * 1024 * 1024;
    const { text } = describeRaw({ head: Buffer.from('PK\x03'), size, sha256: new Uint8Array(32) });
    expect(text).toBe(`504b03, 134217728 bytes, SHA-256 ${'00'.repeat(32)}`);
  });
});

describe('untrusted text', () => {
  const certificate = (id: string, principals: readonly string[]): Uint8Array =>
    new SshWriter()
      .string('ssh-ed25519-cert-v01@openssh.com')
      .string(new Uint8Array(32))
      .string(new Uint8Array(32))
      .u64(0n)
      .u32(1)
      .string(id)
      .strings(principals)
      .u64(0n)
      .u64(2n ** 64n - 1n)
      .string('')
      .string('')
      .string('')
      .string('')
      .bytes();

  it('cannot reverse, break or overflow the summary line', () => {
    const { text, fields } = read(
      certificate('a\u202e\n\u001b[31mb'.padEnd(900, 'c'), ['ro\u200bot']),
    );
    expect(text).toMatch(/^SSH user certificate "a \[31mbc+…" for "ro�ot", valid forever/);
    expect(fields.principals).toEqual(['ro�ot']);
    expect(text.length).toBeLessThanOrEqual(200);
  });

  it('is complete in the fields if it is a name in a certificate', () => {
    const name = 'a'.repeat(250);
    const x509 = encodeCertificate({
      serial: Uint8Array.of(1),
      issuer: encodeName([['CN', 'Lab CA']]),
      subject: encodeName([['O', name]]),
      from: 0,
      until: 1_000,
      publicKey: ed25519PublicKey(groupKey),
      extensions: [
        {
          id: EXTENSION.subjectAltName,
          critical: false,
          value: der(TAG.sequence, der(0x86, Buffer.from(`urn:${name}`))),
        },
      ],
    });
    expect(read(x509).fields.names).toEqual([`uri:urn:${name}`, `O=${name}`]);
    expect(read(certificate('x', [name])).fields.principals).toEqual([name]);
  });

  it('cannot push the validity out of the summary with many names', () => {
    const names = Array.from({ length: 200 }, (_, i) => `user${i}`);
    const { text, fields } = read(certificate('x', names));
    expect(text).toMatch(/for 200 principals, valid forever/);
    expect([text.length <= 200, fields.principals]).toEqual([true, names]);
  });
});
