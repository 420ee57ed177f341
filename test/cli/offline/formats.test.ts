/** The file formats of `encrypt` and `decrypt`. age files are checked against the typage library. */
import { randomBytes } from 'node:crypto';
import {
  armor,
  Decrypter,
  Encrypter,
  generateX25519Identity,
  identityToRecipient,
  Stanza,
} from 'age-encryption';
import { describe, expect, it } from 'vitest';
import { ChunkReader } from '../../../src/base/chunk-reader.ts';
import {
  armor as armorParts,
  encryptAgeFile,
  readAgeFile,
} from '../../../src/cli/ciphertext/age-file.ts';
import { readSavedCiphertext } from '../../../src/cli/ciphertext/saved-ciphertext.ts';
import { decodeKey } from '../../../src/mpc/protection/recovery-key.ts';
import { systemRandom } from '../../../src/system/system.ts';
import { encrypt, isValidHeader } from '../../../src/threshold/decrypt/tdh2.ts';
import { suiteOf } from '../../../src/threshold/suites/index.ts';
import { all, sourceOf, stream } from '../../backup/contents.ts';
import { makeKey } from '../../threshold/keys.ts';

const SAVED: Readonly<Record<string, (text: string) => Buffer>> = {
  unchanged: (text) => Buffer.from(text),
  'with a BOM and CRLF': (text) => Buffer.from(`\ufeff${text.replaceAll('\n', '\r\n')}\r\n`),
  'in UTF-16': (text) => Buffer.from(`\ufeff${text}`, 'utf16le'),
  indented: (text) => Buffer.from(`\n${text}\n`.replaceAll(/^/gm, '  ')),
};

async function ageFile(size: number) {
  const plain = randomBytes(size);
  let fileKey: Uint8Array = new Uint8Array();
  const encrypter = new Encrypter();
  encrypter.addRecipient({
    wrapFileKey(key) {
      fileKey = key.slice();
      // The library mixes X25519 only with recipients that have a stanza of a classical type.
      const classical = new Stanza(['ssh-rsa', 'tag'], randomBytes(32));
      return [new Stanza(['other', 'X25519'], randomBytes(96)), classical];
    },
  });
  encrypter.addRecipient(await identityToRecipient(await generateX25519Identity()));
  const file = Buffer.from(await encrypter.encrypt(plain));
  const open = async (bytes: Uint8Array): Promise<Buffer> => {
    const age = await readAgeFile(new ChunkReader(sourceOf(bytes, 4_099)()), 'x.age');
    expect(age?.stanzas).toHaveLength(1);
    return Buffer.concat(await all(age?.decrypt(fileKey) ?? stream([])));
  };
  return { plain, file, open };
}

describe('an age file', () => {
  it.each([0, 1, 65_535, 65_536, 65_537, 131_072, 1_200_000])(
    'of %i bytes decrypts',
    async (size) => {
      const { plain, file, open } = await ageFile(size);
      expect((await open(file)).equals(plain)).toBe(true);
      const text = armor.encode(file);
      for (const [name, save] of Object.entries(SAVED)) {
        expect((await open(save(text))).equals(plain), name).toBe(true);
      }
    },
  );

  // With one recipient, the sizes 40 and 48,952 fill the last line and the last block of the armor.
  it.each([0, 40, 48_952, 65_535, 65_536, 65_537, 131_072])(
    'of %i bytes is written so that typage reads it',
    async (size) => {
      const [plain, identity] = [randomBytes(size), await generateX25519Identity()];
      const recipients = [decodeKey('age', await identityToRecipient(identity))!];
      const parts = () => encryptAgeFile(new ChunkReader(sourceOf(plain, 4_099)()), recipients);
      const decrypter = new Decrypter();
      decrypter.addIdentity(identity);
      const text = Buffer.concat(await all(armorParts(parts()))).toString();
      for (const file of [Buffer.concat(await all(parts())), armor.decode(text)]) {
        expect(plain.equals(await decrypter.decrypt(file))).toBe(true);
      }
    },
  );

  it('is rejected with the cause if it is damaged', async () => {
    const { file, open } = await ageFile(131_072);
    const text = armor.encode(file);
    const edit = (from: string, to: string) =>
      Buffer.from(file.toString('latin1').replace(from, to), 'latin1');
    const cases: readonly (readonly [Uint8Array, string])[] = [
      [file.subarray(0, 60), 'header is truncated'],
      [file.subarray(0, -1), 'truncated or was modified after 65536'],
      [file.subarray(0, -65_552), 'truncated'],
      [file.subarray(0, -2 * 65_552), 'truncated'],
      [Buffer.concat([file, Buffer.of(0)]), 'modified'],
      [edit('other', 'otter'), 'header was modified'],
      [edit('\n', '\r\n'), 'line endings'],
      [Buffer.from(text.slice(0, -100)), 'truncated'],
      [Buffer.from(text.replace('\n', '\n!')), 'base64'],
      [Buffer.from(text + text), 'more data follows'],
      [Buffer.from(`${text}x`), 'more data follows'],
    ];
    for (const [bytes, why] of cases) {
      await expect(open(bytes)).rejects.toMatchObject({
        message: 'cannot decrypt x.age',
        why: expect.stringContaining(why),
      });
    }
  });

  it('is rejected if age would reject its header', async () => {
    const { file, open } = await ageFile(1);
    const edits: readonly (readonly [RegExp, string])[] = [
      [/-> other/, '->  other'],
      [/-> other X25519/, '->'],
      [/-> other/, '-> oth\xe9r'],
      [/-> other/, 'text\n-> other'],
      [/\n\n->/, '\n->'],
      [/(-> other.*\n.*)\n/, '$1'],
      [/\n\n->/, '\nAB\n->'],
      [/\n\n->/, '\nAA==\n->'],
      [/(-> X25519 .*)/, '$1 more'],
      [/(-> X25519 .*)./, '$1B'],
      [/(-> X25519 .*\n)..../, '$1'],
      [/(--- .{42})./, '$1B'],
      [/(--- .{43})/, '$1 '],
    ];
    for (const [from, to] of edits) {
      const edited = Buffer.from(file.toString('latin1').replace(from, to), 'latin1');
      await expect(open(edited), `${from}`).rejects.toMatchObject({
        why: expect.stringContaining('header is malformed'),
      });
    }
    const later = Buffer.from(file.toString('latin1').replace('v1', 'v2'), 'latin1');
    await expect(open(later)).rejects.toThrow('x.age is an age file of version v2');
  });

  it('opens after a mail program has rewrapped its armor', async () => {
    const { file, open } = await ageFile(2);
    const text = armor.encode(file);
    for (const edited of [
      `Hello,\n${text}`,
      text.replace('\n', '\n\n'),
      text.replace(/(\n.{64})\n/, '$1'),
      text.replace(/(\n.{60})/, '$1\n'),
      text.replace(/(\n.{64})/, '$1 '),
      text.replaceAll(/^/gm, '    '),
    ]) {
      expect(await open(Buffer.from(edited)), edited).toHaveLength(2);
    }
  });
});

describe('a saved ciphertext', () => {
  const { groupKey } = makeKey(suiteOf('tdh2'), 2, 2).key;
  const message = { label: 'db', plaintext: randomBytes(40), associatedData: Buffer.from('row') };
  const binary = Buffer.from(encrypt(groupKey, message, systemRandom));
  const base64 = binary.toString('base64');
  const ciphertext = `vault:v1:${base64}`;
  const isIntact = (bytes: Uint8Array, data?: string): boolean =>
    isValidHeader(groupKey, readSavedCiphertext(bytes, 'x', data).header);

  it.each([
    ['transit text', ciphertext],
    ['text with a key version', ciphertext.replace('v1', 'v635458')],
    ['wrapped text', ciphertext.replaceAll(/.{64}/g, '$&\n')],
    ['a JSON string', JSON.stringify(ciphertext).replaceAll('/', '\\/')],
    ['a transit response', JSON.stringify({ data: { ciphertext } }, null, 2)],
    ["Vault's table", `Key  Value\n---  -----\nciphertext  ${ciphertext}\nkey_version  1\n`],
    ['a native response', JSON.stringify({ ciphertext: base64, label: 'db' })],
    ['base64', base64.replaceAll(/.{76}/g, '$&\n')],
  ])('is read from %s', (_, text) => {
    for (const [name, save] of Object.entries(SAVED)) {
      expect(isIntact(save(text), 'cm93'), name).toBe(true);
    }
  });

  it('gets its associated data from the option, or else from a saved request', () => {
    const request = Buffer.from(JSON.stringify({ ciphertext, associated_data: 'cm93' }));
    expect([isIntact(binary, 'cm93'), isIntact(binary)]).toEqual([true, false]);
    expect([isIntact(request), isIntact(request, '')]).toEqual([true, false]);
    expect(isIntact(binary, ' cm \r\n93 \n')).toBe(true);
    expect(() => isIntact(binary, 'row 7')).toThrow('not valid base64');
  });

  it.each([
    ['it is empty', ''],
    ['not an age file or a ciphertext', 'hello'],
    ['an OpenPGP message', '-----BEGIN PGP MESSAGE-----\n'],
    ['openssl enc', 'Salted__12345678'],
    ['other text around it', `sops:\n  enc: ${ciphertext}\n  version: 3\n`],
    ['truncated', ciphertext.slice(0, 80)],
    ['2 ciphertexts', `${ciphertext}\nvault:v1:AQID`],
  ])('is rejected with "%s"', (why, text) => {
    expect(() => isIntact(Buffer.from(text))).toThrow(
      expect.objectContaining({ why: expect.stringContaining(why) }),
    );
  });
});
