/** Tests key files to which an attacker without the private key has added data. */
import { describe, expect, it } from 'vitest';
import { checkFile } from '../../../src/formats/files/check.ts';
import { readKeyFile } from '../../../src/formats/files/read-key.ts';
import { readSignatureFile } from '../../../src/formats/files/read-signature.ts';
import { concat, MESSAGE } from './differential/case.ts';
import { flags, Key, packet } from './differential/packets.ts';
import { TOOL_FILES } from './tool-files.ts';

const keyOf = (tool: string): string => TOOL_FILES[tool]?.key ?? '';
const keysIn = (text: string) => readKeyFile(Buffer.from(text), 'KEY');
const oneLine = (text: string): string => text.trim().replaceAll('\n', ' ');
const armoured = (bytes: Buffer, headers = ''): string =>
  `-----BEGIN PGP PUBLIC KEY BLOCK-----\n${headers}\n${bytes.toString('base64')}\n-----END PGP PUBLIC KEY BLOCK-----\n`;

function verify(key: string | Buffer, signature: Buffer) {
  const check = checkFile(
    readKeyFile(Buffer.from(key), 'KEY'),
    readSignatureFile(signature, 'SIG'),
    { namespace: 'file', now: Date.now() },
  );
  check.update(Buffer.from(MESSAGE));
  return check.finish();
}

const ada = new Key();
const certificate = concat(ada.primary, ada.userId('ada', { hashed: [flags(3)] }));

describe('a comment never adds a key', () => {
  const [, bare = ''] = keyOf('signify').split('\n');
  const ssh = keyOf('ssh-keygen').trim();
  const locations: Readonly<Record<string, (comment: string) => string>> = {
    'an untrusted comment': (comment) => keyOf('minisign').replace(/: .*/, `: ${comment}`),
    'the comment of an SSH key': (comment) => `${ssh} ${comment}\n`,
    'the comment of an allowed signer': (comment) => `ada namespaces="git" ${ssh} ${comment}\n`,
    'a long comment': (comment) => `${ssh} ${'x'.repeat(9_000)} ${comment}\n`,
    'a line that starts with #': (comment) => `> # ${comment}\n${ssh}\n`,
  };
  const comments = {
    'a minisign key': bare,
    'a PEM key': oneLine(keyOf('openssl')),
    'an OpenPGP key': oneLine(armoured(certificate)),
    'a minisign key after an armour line': `-----END X-----${bare}`,
    'an SSH key after an armour line': `-----END X-----${ssh}`,
  };
  describe.each(Object.entries(locations))('in %s', (_place, fileWith) => {
    it.each(Object.entries(comments))('%s', (_name, comment) => {
      expect(keysIn(fileWith(comment))).toEqual(keysIn(fileWith('')));
    });
  });

  it('in the listing above an armoured key', () => {
    expect(keysIn(`uid  Ada ${bare}\n${armoured(certificate)}`).plain).toEqual([]);
    expect(keysIn(`made by ${bare}\n${keyOf('openssl')}`)).toEqual(keysIn(keyOf('openssl')));
  });

  it('in an armour header', () => {
    const other = oneLine(keyOf('gpg, as text'));
    const header = `Comment: -----END PGP PUBLIC KEY BLOCK----- ${other} -----BEGIN PGP PUBLIC KEY BLOCK-----\n`;
    expect(() => keysIn(armoured(certificate, header))).toThrow('KEY is not a valid public key');
  });
});

it('a revocation that lost its line breaks is never skipped', () => {
  const revocation = armoured(ada.overKey(0x20, {}), 'Comment: revocation certificate\n');
  const key = armoured(certificate);
  expect(verify(key, ada.document()).valid).toBe(true);
  expect(verify(key + revocation, ada.document()).valid).toBe(false);
  expect(() => verify(key + oneLine(revocation), ada.document())).toThrow(
    'KEY is not a valid public key',
  );
});

it('armour headers are skipped only before the data', () => {
  const key = armoured(certificate).replace('-----END', 'Note: not a header\n$&');
  expect(() => keysIn(key)).toThrow('KEY is not a valid public key');
});

describe('packets that anyone can append to an OpenPGP key', () => {
  const times = (count: number, make: (index: number) => Buffer): Buffer =>
    Buffer.concat(Array.from({ length: count }, (_, index) => make(index)));

  /** Measures CPU time, which does not depend on the machine's load. */
  function cost(appended: readonly Buffer[], signatures = ada.document()): number {
    const before = process.cpuUsage();
    expect(verify(concat(certificate, ...appended), signatures).valid).toBe(true);
    return process.cpuUsage(before).user;
  }

  it('are verified once, however many signatures the file has', () => {
    const selfSignature = ada.overKey(0x1f, {});
    const copies = [ada.primary, times(100, () => selfSignature)];
    const once = cost(copies);
    const signatures = times(16, () => ada.document());
    expect(cost(copies, signatures)).toBeLessThan(5 * once);
  });

  it('take linear time: third-party revocations and user ids', () => {
    const revocation = new Key().overKey(0x20, {}, ada);
    const userIds = times(20_000, (index) => packet(13, Buffer.from(`${index}`)));
    const revocations = times(20_000, () => revocation);
    const separately = cost([userIds]) + cost([revocations]);
    expect(cost([userIds, revocations])).toBeLessThan(5 * separately);
  });
});
