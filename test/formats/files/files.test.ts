/**
 * Tests parsing and verifying the key and signature files that other tools wrote (tool-files.ts).
 */
import { createHash, generateKeyPairSync, randomBytes, sign, verify } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { BzzzError } from '../../../src/base/errors.ts';
import { CanonicalText } from '../../../src/formats/files/canonical-text.ts';
import { checkFile } from '../../../src/formats/files/check.ts';
import { openPgpKey, userIdOf } from '../../../src/formats/files/openpgp-write.ts';
import { plainCheck } from '../../../src/formats/files/plain-check.ts';
import { readKeyFile } from '../../../src/formats/files/read-key.ts';
import { readSignatureFile } from '../../../src/formats/files/read-signature.ts';
import type { VerifyResult } from '../../../src/formats/files/types.ts';
import { EXPIRED_PRIMARY, TOOL_FILES } from './tool-files.ts';

const HELLO = Buffer.from('hello\n');

interface Files {
  readonly key: string | Uint8Array;
  readonly signature: string | Uint8Array;
}

function check({ key, signature }: Files, file = HELLO, namespace = 'file'): VerifyResult {
  const one = checkFile(
    readKeyFile(Buffer.from(key), 'key'),
    readSignatureFile(Buffer.from(signature), 'signature'),
    { namespace, now: Date.now() },
  );
  for (const byte of file) one.update(Uint8Array.of(byte));
  return one.finish();
}

describe.each(Object.entries(TOOL_FILES))('files written by %s', (_, files) => {
  it('verify regardless of line endings and byte order marks', () => {
    const edited = (text: string): string => `\ufeff${text.replaceAll('\n', '\r\n')}`;
    const windows = { key: edited(files.key), signature: edited(files.signature) };
    const short = { key: files.key.trimEnd(), signature: files.signature.trimEnd() };
    for (const pair of [files, windows, short]) expect(check(pair).valid).toBe(true);
    expect(check(files, Buffer.from('hello')).valid).toBe(false);
  });
});

const PLAIN_FILES = Object.entries(TOOL_FILES).filter(([tool]) => !tool.startsWith('gpg'));

describe.each(PLAIN_FILES)('files written by %s', (_, files) => {
  it('are rejected after any change to the key or the signed data', () => {
    for (const part of ['key', 'signature'] as const) {
      const text = files[part];
      // The first line of a minisign or signify file and the comment of an SSH key are not signed.
      const first = text.startsWith('untrusted') ? text.indexOf('\n') : 0;
      const last = text.trimEnd().replace(/ me$/, '').length;
      for (let at = first; at < last; at++) {
        if (/\s/.test(text[at] ?? '')) continue;
        const letter = text[at] === '0' ? '1' : '0';
        const changed = { ...files, [part]: text.slice(0, at) + letter + text.slice(at + 1) };
        expect(isValid(changed), `${part} at ${at}: ${text.slice(at, at + 10)}`).toBe(false);
      }
    }
  });
});

it('an OpenPGP signature is rejected after any change outside its unhashed area', () => {
  const { key, signature } = TOOL_FILES['gpg, by a subkey'] ?? { key: '', signature: '' };
  const lines = signature.split('\n').filter((line) => !/^[-=]|^$/.test(line));
  const packet = Buffer.from(lines.join(''), 'base64');
  // Skip two bytes of packet header and six bytes before the hashed subpackets.
  const unsigned = 8 + packet.readUInt16BE(6) + 2;
  const rest = unsigned + packet.readUInt16BE(unsigned - 2);
  for (let at = 0; at < packet.length; at++) {
    if (at >= unsigned && at < rest) continue;
    const changed = Buffer.from(packet);
    changed[at] = (changed[at] ?? 0) ^ 0x80;
    expect(isValid({ key, signature: changed }), `byte ${at}`).toBe(false);
  }
  expect(isValid({ key, signature: packet })).toBe(true);
});

it('an OpenPGP key is valid only with a self-signature on its user id', () => {
  const { publicKey, privateKey } = generateKeyPairSync('ed25519');
  const point = Buffer.from(publicKey.export({ format: 'jwk' }).x ?? '', 'base64url');
  const { preimage, text } = openPgpKey(point, userIdOf('a..b.', 'my_lab-'));
  const digest = createHash('sha512').update(preimage).digest();
  const signature = sign(null, digest, privateKey);
  const now = Date.now() / 1_000;
  const status = () => readKeyFile(Buffer.from(text(signature)), 'F').openPgp[0]?.status(now, now);
  expect(status()).toEqual({ valid: true });
  signature[40] = (signature[40] ?? 0) ^ 1;
  expect(status()).toEqual({ valid: false, why: 'no valid self-signature of the key was found' });
  expect(Buffer.from(preimage).toString('latin1')).toContain('a..b. <a-.b-@my-lab>');
});

it('an OpenPGP subkey expires with its primary key', () => {
  const { key, signedInJanuary, signedInMarch } = EXPIRED_PRIMARY;
  expect(check({ key, signature: signedInJanuary }).valid).toBe(true);
  expect(check({ key, signature: signedInMarch })).toEqual({
    valid: false,
    why: 'the key was not valid when the signature was created',
  });
});

it('text is canonicalized as in RFC 9580, regardless of chunk size', () => {
  const canonical = (text: string, isInline: boolean, size: number): string => {
    const one = new CanonicalText(isInline);
    let found = '';
    for (let at = 0; at < text.length; at += size) {
      found += Buffer.from(one.push(Buffer.from(text.slice(at, at + size)))).toString();
    }
    return found + Buffer.from(one.end()).toString();
  };
  for (const size of [1, 2, 3, 100]) {
    expect(canonical('a \r\n\nb\t', true, size)).toBe('a\r\n\r\nb');
    expect(canonical('a \r\n\nb\t', false, size)).toBe('a \r\n\r\nb\t');
    expect(canonical('a\n', true, size)).toBe('a');
    expect(canonical('a\n', false, size)).toBe('a\r\n');
    expect(canonical('a\n\n', true, size)).toBe('a\r\n');
    expect(canonical('', false, size)).toBe('');
  }
});

/** Whether a key and signature verify. A file that fails to parse counts as invalid. */
function isValid(files: Files): boolean {
  try {
    return check(files).valid;
  } catch (thrown) {
    expect(thrown).toBeInstanceOf(BzzzError);
    return false;
  }
}

it('an SSH signature is valid only in its namespace', () => {
  const files = TOOL_FILES['ssh-keygen'] ?? { key: '', signature: '' };
  expect(check(files, HELLO, 'git')).toEqual({
    valid: false,
    why: 'the signature is for namespace "file", not "git"',
  });
});

it("streaming verification agrees with OpenSSL's one-shot verification", () => {
  for (let i = 0; i < 40; i++) {
    const { publicKey, privateKey } = generateKeyPairSync('ed25519');
    const message = randomBytes(i * 7);
    const signature = sign(null, message, privateKey);
    if (i % 2 === 1) signature[i] = (signature[i] ?? 0) ^ 1;
    const point = Buffer.from(publicKey.export({ format: 'jwk' }).x ?? '', 'base64url');
    const checked = plainCheck(point, signature);
    checked.update(message.subarray(0, i));
    checked.update(message.subarray(i));
    expect(checked.isValid()).toBe(verify(null, message, publicKey, signature));
  }
});

describe('the error for a wrong file says what the file is', () => {
  const { key = '', signature = '' } = TOOL_FILES.minisign ?? {};
  const ssh = TOOL_FILES['ssh-keygen'];
  it.each([
    [signature, 'the file is a minisign signature'],
    [ssh?.signature, 'the file is an SSH signature'],
    ['-----BEGIN OPENSSH PRIVATE KEY-----\nb3', 'the file is a private key'],
    [key.slice(0, -9), 'the file is corrupt or truncated'],
    ['', 'the file is an empty file'],
    ['hello', 'the file is in an unrecognized format'],
  ])('when a key is expected: %j', (text = '', why) => {
    expect(() => readKeyFile(Buffer.from(text), 'F')).toThrow(
      expect.objectContaining({ code: 'BAD_USAGE', message: 'F is not a valid public key', why }),
    );
  });
  it.each([
    [key, 'the file is a minisign or signify public key'],
    [ssh?.key, 'the file is an SSH public key'],
    [signature.slice(0, -9), 'the file is corrupt or truncated'],
    ['{"signature":"00"}', 'the file is a JSON document'],
  ])('when a signature is expected: %j', (text = '', why) => {
    expect(() => readSignatureFile(Buffer.from(text), 'F')).toThrow(
      expect.objectContaining({
        code: 'BAD_USAGE',
        message: 'F is not a valid signature file',
        why,
      }),
    );
  });
  it('when the key is not Ed25519', () => {
    const rsa = generateKeyPairSync('rsa', { modulusLength: 1_024 });
    const pem = rsa.publicKey.export({ type: 'spki', format: 'pem' });
    for (const text of [pem.toString(), 'ssh-rsa AAAAB3NzaC1yc2E= me']) {
      expect(() => readKeyFile(Buffer.from(text), 'F')).toThrow(
        /^F has an unsupported key type: .*rsa$/,
      );
    }
  });
});
