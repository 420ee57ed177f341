/** What holders are shown of messages that common tools sign, and of messages made to mislead. */
import { createHash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { der, derInteger, TAG } from '../../../src/mpc/formats/der.ts';
import { describeRaw } from '../../../src/mpc/formats/raw.ts';
import { readMessage } from '../../../src/mpc/formats/reading.ts';
import { HEAD_BYTES, resemblance } from '../../../src/mpc/formats/resemblance.ts';
import { encodeSshSig } from '../../../src/mpc/formats/ssh-sig.ts';
import { SshReader, SshWriter } from '../../../src/mpc/formats/ssh-wire.ts';
import { ed25519Suite } from '../../../src/mpc/suites/ed25519.ts';
import { SIGNED, signed } from './vectors/vectors.ts';

const groupKey = signed('ssh login').groupKey;
const read = (message: Uint8Array | string, shown?: Uint8Array) =>
  readMessage({ message: Buffer.from(message), groupKey, shown });
const without = (text: string): string =>
  text.replaceAll(/SHA256:[\w+/]{43}/g, 'SHA256:…').replaceAll(/until [\d: -]+UTC/g, 'until …');

const TEXTS: Readonly<Record<string, string>> = {
  'ssh login': 'ssh login as root at host SHA256:…',
  'ssh login without a host': 'ssh login as root',
  'certificate for 8 h': 'SSH user certificate "alice" for root, 8 h, until …',
  'certificate with a command': 'SSH user certificate "backup" for deploy, backup, valid for ever',
  'host certificate': 'SSH host certificate "shelf" for shelf.lab, 30 days, until …',
  'certificate of a P-521 key': 'SSH user certificate "p521" for ops, 24 h, until …',
  'certificate of a token': 'SSH user certificate "token" for ops, 24 h, until …',
  'certificate of a P-256 token': 'SSH user certificate "token" for any user, 24 h, until …',
  'file signed by ssh': 'SSH signature for file: Origin: lab',
  'git commit': 'git commit by Ada: Fix the lock',
  'git tag': 'git tag v1.0 by Bob: First release',
  'own CA certificate': `this key's own CA certificate for "Lab CA", 10 years, until …`,
  'server certificate': 'certificate for shelf.lab, 10.0.0.7, fd00::7, 30 days, until …',
  'revocation list': 'revocation list of "Lab CA", 1 certificate, 7 days, until …',
  token: 'token for ci from https://lab, 10 min, until …',
  'file signed by minisign': 'minisign, BLAKE2b a6aa97e3b1810998…, "Origin: lab"',
  'comment of minisign': 'minisign, comment "file:file.txt"',
  'file signed by gpg': 'OpenPGP signature of file: "Origin: lab"',
  'text signed by gpg': 'OpenPGP signature of text: "Origin: lab"',
  'own user id': 'OpenPGP signature of user id "Lab <lab@lab>" for this key',
};

describe('a message that a common tool signed', () => {
  it.each(SIGNED)('is described: $name', (vector) => {
    expect(ed25519Suite.verify(vector.groupKey, vector.message, vector.signature)).toBe(true);
    expect(without(readMessage(vector).text)).toBe(TEXTS[vector.name]);
  });

  it('has in its fields what widens or narrows rights', () => {
    const { fields } = readMessage(signed('certificate with a command'));
    const critical = ['force-command=ls -l', 'source-address=10.0.0.0/8'];
    expect(fields).toMatchObject({ critical, extensions: [], until: null });
    const usual = readMessage(signed('certificate for 8 h'));
    expect(usual.fields.extensions).toContain('permit-pty');
  });

  it('says so if it names another key than the one that signs', () => {
    const other = new Uint8Array(32).fill(5);
    const text = (name: string) => readMessage({ ...signed(name), groupKey: other }).text;
    expect(text('ssh login')).toMatch(/, with another key$/);
    expect(text('certificate for 8 h')).toMatch(/, of another authority$/);
    expect(text('own CA certificate')).toMatch(/^CA certificate for "Lab CA"/);
    expect(text('own user id')).toMatch(/ for another key$/);
  });
});

const jwt = (header: string, payload: string): string =>
  [header, payload].map((part) => Buffer.from(part).toString('base64url')).join('.');

describe('a message that could be taken for another', () => {
  it('is a token, though as long as the hash that minisign signs', () => {
    const token = jwt('{"alg":"EdDSA"}', '{"sub":"admin","exp":1999999999}');
    expect(token).toHaveLength(64);
    expect(read(token).text).toBe('token as admin, until 2033-05-18 03:33 UTC');
  });

  it('is no hash either if it only resembles a token', () => {
    const token = jwt('{"alg":"none"}', '{"sub":"admins","exp":1999999999}');
    expect(token).toHaveLength(64);
    expect(read(token)).toMatchObject({ form: 'raw', fields: { resembles: ['jws'] } });
  });

  it('is an SSH signature, though as long as the hash that minisign signs', () => {
    const digest = new Uint8Array(32);
    const message = encodeSshSig({ namespace: 'file', hash: 'sha256', digest });
    expect(message).toHaveLength(64);
    expect(read(message).form).toBe('ssh-sig');
  });

  it('is a login whose session id is the type of a certificate', () => {
    const login = new SshReader(signed('ssh login').message);
    login.string();
    const writer = new SshWriter().string('ssh-ed25519-cert-v01@openssh.com');
    const message = writer.raw(login.raw(login.left)).bytes();
    expect(read(message).form).toBe('ssh-login');
  });

  it('is neither a certificate nor a login if its 37th byte is that of a login', () => {
    const message = Buffer.from(signed('certificate for 8 h').message);
    message[36] = 50;
    expect(read(message)).toMatchObject({ form: 'raw', fields: { resembles: ['ssh-cert'] } });
  });

  it('is a hash of minisign while the text of an OpenPGP signature is not shown', () => {
    const { message, shown } = signed('file signed by gpg');
    expect(read(message).text).toBe(
      `minisign or OpenPGP, file with the hash ${Buffer.from(message).toString('hex')}`,
    );
    expect(read(message, shown).form).toBe('openpgp');
  });

  it('counts as unread if two readers accept it', () => {
    const { message } = signed('ssh login');
    const as = (form: 'ssh-cert' | 'jws') => () => ({ form, text: '', fields: {} });
    const { form, text, fields } = readMessage({ message, groupKey }, [as('ssh-cert'), as('jws')]);
    expect([form, fields.resembles]).toEqual(['raw', ['ssh-cert', 'jws']]);
    expect(text).toMatch(/^unclear, could be ssh-cert or jws; /);
  });

  it.each([
    ['a token with a claim twice', jwt('{"alg":"EdDSA"}', '{"aud":"ci","aud":"root"}'), 'jws'],
    [
      'a token with a claim twice, once in escapes',
      jwt('{"alg":"EdDSA"}', '{"a":1,"\\u0061":2}'),
      'jws',
    ],
    [
      'a token with a second end in capitals',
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
    ['a certificate type of the future', '\0\0\0\u000fssh-new-cert-v2\0\0', 'ssh-cert'],
  ])('warns of %s', (_, message, form) => {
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
  ])('is unread if encoding what was read gives other bytes: %s with %j', (name, part, other) => {
    const text = Buffer.from(signed(name).message).toString('latin1');
    expect(text).toContain(part);
    const altered = Buffer.from(text.replace(part, other), 'latin1');
    expect(read(altered).form).toBe('raw');
  });

  it('warns of a certificate in a looser encoding, which other programs read', () => {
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

  it('is not, if it is another file in the encoding of certificates', () => {
    const content = der(TAG.sequence, new Uint8Array(6_000));
    const store = der(TAG.sequence, derInteger(Uint8Array.of(3)), content, content);
    expect(read(store)).toMatchObject({ form: 'raw', fields: { resembles: [] } });
  });

  it('is a token whose header is longer than what is known of a large message', () => {
    const token = Buffer.from(jwt(`${' '.repeat(3_200)}{"alg":"EdDSA"}`, '{"aud":"a","aud":"b"}'));
    expect(resemblance(token, token.length).resembles).toEqual(['jws']);
    expect(resemblance(token.subarray(0, HEAD_BYTES), 2_000_000).undecided).toEqual(['jws']);
    expect(resemblance(new Uint8Array(HEAD_BYTES), 2_000_000).resembles).toEqual([]);
  });
});

describe('a text that is shown with a hash', () => {
  it('is believed only if it has that hash', () => {
    const lie = Buffer.from('tree 0\n');
    const shown = (name: string) => readMessage({ ...signed(name), shown: lie });
    expect(shown('git commit').text).toMatch(/; the text shown with it is another one$/);
    expect(shown('git commit').fields.shown).toBe(false);
    expect(shown('file signed by minisign').text).toMatch(
      /; the file shown with it is another one$/,
    );
    const other = signed('text signed by gpg').shown;
    expect(readMessage({ ...signed('file signed by gpg'), shown: other }).form).toBe('minisign');
    expect(shown('comment of minisign').form).toBe('raw');
  });

  it('can be the hash alone where a comment of minisign is signed', () => {
    const { shown = new Uint8Array(0), ...comment } = signed('comment of minisign');
    const hash = createHash('blake2b512').update(shown).digest();
    expect(readMessage({ ...comment, shown: hash }).form).toBe('minisign');
    expect(readMessage(comment).form).toBe('raw');
  });
});

describe('a message of no known form', () => {
  it('is described by size, hash and first line', () => {
    const hash = createHash('sha256').update('\nHello\nworld').digest('hex');
    expect(read('\nHello\nworld').text).toBe(`"Hello", 12 bytes, SHA-256 ${hash}`);
    expect(read('').text).toMatch(/^0 bytes, SHA-256 [0-9a-f]{64}$/);
    expect(read(new Uint8Array(40).fill(0xfe)).text).toMatch(/^(?:fe){32}, /);
  });

  it('is described by a hash and a head that are known already', () => {
    const size = 128 * 1024 * 1024;
    const { text } = describeRaw({ head: Buffer.from('PK\x03'), size, sha256: new Uint8Array(32) });
    expect(text).toBe(`504b03, 134217728 bytes, SHA-256 ${'00'.repeat(32)}`);
  });
});

describe('text from outside', () => {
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

  it('cannot turn, break or fill the line', () => {
    const { text, fields } = read(
      certificate('a\u202e\n\u001b[31mb'.padEnd(900, 'c'), ['ro\u200bot']),
    );
    expect(text).toMatch(/^SSH user certificate "a \[31mbc+…" for "ro�ot", valid for ever/);
    expect(fields.principals).toEqual(['ro�ot']);
    expect(text.length).toBeLessThanOrEqual(200);
  });

  it('leaves room for what matters, however many names there are', () => {
    const names = Array.from({ length: 200 }, (_, i) => `user${i}`);
    const { text, fields } = read(certificate('x', names));
    expect(text).toMatch(/for 200 principals, valid for ever/);
    expect([text.length <= 200, fields.principals]).toEqual([true, names]);
  });
});
