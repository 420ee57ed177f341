/** Pins the formats of src/mpc/protection/README.md. The age command created the stored seal. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ed25519 } from '@noble/curves/ed25519.js';
import { hkdf } from '@noble/hashes/hkdf.js';
import { sha256 } from '@noble/hashes/sha2.js';
import { bech32 } from '@scure/base';
import { describe, expect, it, onTestFinished } from 'vitest';
import { fromHex, toHex, utf8Bytes } from '../../../src/base/bytes.ts';
import { errorText } from '../../../src/base/errors.ts';
import {
  issuePass,
  PASS_MS,
  passProof,
  passProofProblem,
} from '../../../src/mpc/protection/pass.ts';
import { RecoveryKey } from '../../../src/mpc/protection/recovery-key.ts';
import {
  formatRecoveryLine,
  parseRecoveryList,
} from '../../../src/mpc/protection/recovery-list.ts';
import { ageSealer, openSeal, SEAL_BYTES, sealShare } from '../../../src/mpc/protection/seal.ts';
import { reveal } from '../../../src/threshold/secret.ts';
import { lacks } from '../../support/programs.ts';
import { testRandom } from '../../support/world.ts';

const vector = JSON.parse(readFileSync(join(import.meta.dirname, 'vectors.json'), 'utf8'));
const bytes = (hex: string): Uint8Array => fromHex(hex)!;
const random = testRandom('recovery formats');
const key = RecoveryKey.parse(vector.identity);
const other = RecoveryKey.generate(random);

function refusalOf(parse: () => unknown): string {
  try {
    parse();
  } catch (error) {
    expect(errorText(error)).not.toContain(vector.identity.slice(20, 40));
    return errorText(error);
  }
  return 'accepted';
}

describe('a recovery key', () => {
  it('has the documented public keys', () => {
    expect({ ...key }).toEqual({ recipient: vector.recipient, passKey: vector.passKey });
    const secret = bech32.decodeToBytes(vector.identity).bytes;
    const seed = hkdf(sha256, secret, undefined, utf8Bytes('bzzz/recovery/pass-key/1'), 32);
    expect(bech32.encodeFromBytes('bzzzpass', ed25519.getPublicKey(seed))).toBe(key.passKey);
  });

  it('is read from a file that was saved on Windows', () => {
    const text = `\uFEFF${key.toFile('attic').replaceAll('\n', '\r\n')}`;
    expect(RecoveryKey.parse(text).identity()).toBe(vector.identity);
  });

  it.each([
    ['no line starts', ''],
    ['no line starts', key.recipient],
    ['invalid checksum', vector.identity.slice(0, -1)],
    ['exactly one key', key.toFile('a') + other.toFile('b')],
  ])('is refused: %s', (reason, text) => {
    expect(refusalOf(() => RecoveryKey.parse(text))).toContain(reason);
  });
});

describe('a recovery list', () => {
  const attic = formatRecoveryLine('attic', key);
  const cellar = (fields = {}): string => formatRecoveryLine('cellar', { ...other, ...fields });
  const recipient = (hex: string) =>
    cellar({ recipient: bech32.encodeFromBytes('age', bytes(hex)) });
  const passKey = (hex: string) =>
    cellar({ passKey: bech32.encodeFromBytes('bzzzpass', bytes(hex)) });
  const alias = bech32.decodeToBytes(key.recipient).bytes.map((b, i) => (i === 31 ? b | 128 : b));

  it('allows a byte order mark, CRLF, tabs, comments and repeated lines', () => {
    const text = `\uFEFF${attic}\r\n\r\n# lab\r\n ${cellar().replace(' ', '\t')} # new\r\n${attic}`;
    expect(parseRecoveryList(text)).toEqual([
      { host: 'attic', ...key },
      { host: 'cellar', ...other },
    ]);
  });

  it.each([
    ['expected 3 fields', `cellar ${other.recipient}`],
    ['this is a private key', vector.identity],
    ['the line has an invisible character', formatRecoveryLine('\u001b[2J', other)],
    ['invalid host name', formatRecoveryLine('x'.repeat(300), other)],
    ['two lines are joined', attic + cellar()],
    ['attic and cellar have the same', cellar({ recipient: key.recipient })],
    ['attic and cellar have the same', cellar({ passKey: key.passKey })],
    ['invalid age recipient', cellar({ recipient: key.recipient.toUpperCase() })],
    ['invalid age recipient', recipient(toHex(alias))],
    ['invalid age recipient', recipient('00'.repeat(32))],
    [
      'invalid age recipient',
      recipient('e0eb7a7c3b41b8ae1656e3faf19fc46ada098deb9c32b1fd866205165f49b800'),
    ],
    ['invalid age recipient', recipient('09'.repeat(31))],
    ['invalid pass key', cellar({ passKey: other.passKey.slice(0, -1) })],
    ['invalid pass key', passKey(`01${'00'.repeat(31)}`)],
    ['invalid pass key', passKey(`02${'00'.repeat(31)}`)],
  ])('is refused: %s (%#)', (reason, line) => {
    const refusal = refusalOf(() => parseRecoveryList(`${attic}\n${line}`, 'hosts.txt'));
    expect(refusal).toContain(`hosts.txt, line 2: ${reason}`);
  });

  it('is limited in size and hosts', () => {
    const lines = Array.from({ length: 257 }, (_, i) =>
      formatRecoveryLine(`h${i}`, RecoveryKey.generate(random)),
    );
    expect(() => parseRecoveryList(lines.join('\n'))).toThrow('line 257: more than 256 hosts');
    expect(() => parseRecoveryList('#'.repeat(131_073))).toThrow('exceeds the limit');
  });
});

describe('a seal', () => {
  const open = (sealed = bytes(vector.seal), by = key) => openSeal(ageSealer, by, sealed);

  it('has the documented plaintext', async () => {
    const { share, ...rest } = await open();
    const fields = { v: 1, ...rest, index: share.index, share: toHex(reveal(share.signingShare)) };
    expect(fields).toEqual(JSON.parse(vector.plaintext));
    const sealed = await sealShare(ageSealer, key.recipient, { ...rest, share });
    expect(sealed.length).toBeLessThan(SEAL_BYTES);
    expect(Buffer.from(await ageSealer.open(key, sealed)).toString()).toBe(vector.plaintext);
  });

  it.skipIf(lacks('age'))('opens with the age command', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'bzzz-seal-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const file = join(folder, 'attic.key');
    writeFileSync(file, other.toFile('attic'));
    const input = await sealShare(ageSealer, other.recipient, await open());
    expect(execFileSync('age', ['-d', '-i', file], { input }).toString()).toBe(vector.plaintext);
  });

  it('is refused with another key, if it is truncated, or if it contains no share', async () => {
    const code = 'NOT_DECRYPTABLE';
    await expect(open(undefined, other)).rejects.toMatchObject({ code });
    for (const end of [0, 30, -1])
      await expect(open(bytes(vector.seal).slice(0, end))).rejects.toMatchObject({ code });
    const garbage = await ageSealer.seal(key.recipient, utf8Bytes('{"v":1}'));
    await expect(open(garbage)).rejects.toMatchObject({ code: 'SHARE_CORRUPT' });
  });
});

describe('a pass', () => {
  function problem(changes: object = {}): string | undefined {
    const all = { ...vector, ...changes };
    return passProofProblem(all.passKey, all, bytes(all.digest), bytes(all.proof));
  }

  it('has the documented encoding', () => {
    const issued = issuePass(key, vector, { bytes: () => bytes(vector.oneTimeSecret) });
    expect(toHex(issued.pass)).toBe(vector.pass);
    expect(toHex(passProof(issued, bytes(vector.digest)))).toBe(vector.proof);
    expect(problem()).toBeUndefined();
  });

  it.each([
    ['was not issued', { passKey: other.passKey }],
    ['was not issued', { host: 'another' }],
    ['was not issued', { clusterId: 'another' }],
    ['has expired', { nowMs: vector.nowMs + PASS_MS }],
    ['in the future', { nowMs: vector.nowMs - PASS_MS - 1 }],
    ['does not match', { digest: '00' }],
    ['malformed', { proof: vector.pass }],
  ])('is refused: %s (%#)', (reason, changes) => {
    expect(problem(changes)).toContain(reason);
  });

  it('is refused if any byte of the proof changes', () => {
    const proof = bytes(vector.proof);
    for (const [i, byte] of proof.entries())
      expect(problem({ proof: toHex(proof.with(i, byte ^ 1)) })).toBeDefined();
  });
});
