/** An SSH CA with a local private key, and OpenSSH's tools in a temporary folder. */
import { execFileSync } from 'node:child_process';
import { generateKeyPairSync, randomBytes, sign } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { SshReader } from '../../../src/base/ssh-wire.ts';
import { sshFormat } from '../../../src/ca/ssh/format.ts';
import { type SshRequest, sshMessage } from '../../../src/ca/ssh/template.ts';
import { CA_LIMITS, type ListContent } from '../../../src/ca/types.ts';
import { compressedPoint } from '../../../src/formats/ecdsa-public-key.ts';
import { sshKeyBlob } from '../../../src/formats/ssh-key.ts';

export const lineOf = (blob: Uint8Array): string =>
  `${new SshReader(blob).text()} ${Buffer.from(blob).toString('base64')}\n`;

export function listOf(serials: readonly (number | bigint)[], ageMs = 0): ListContent {
  const from = Math.floor((Date.now() - ageMs) / 1_000) * 1_000;
  const entries = new Map(serials.map((serial) => [String(serial), from]));
  const number = BigInt(from / 1_000) << 64n;
  return { number, from, until: from + CA_LIMITS.listValidityMs, entries };
}

export function localCa(suite: 'ed25519' | 'ecdsa-p256' = 'ed25519') {
  const isEdwards = suite === 'ed25519';
  const { publicKey, privateKey: key } = isEdwards
    ? generateKeyPairSync('ed25519')
    : generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const der = publicKey.export({ format: 'der', type: 'spki' });
  const last = der.subarray(-32);
  const groupKey = isEdwards ? last : compressedPoint(der.subarray(-64, -32), last);
  const format = sshFormat({ groupKey });
  const signed = (message: Uint8Array): Uint8Array =>
    sign(isEdwards ? null : 'sha256', message, { key, dsaEncoding: 'ieee-p1363' });
  return {
    suite,
    groupKey,
    format,
    line: lineOf(sshKeyBlob(groupKey)),
    sign: signed,
    message: (fields: Partial<SshRequest> = {}) => sshMessage(groupKey, requestOf(fields)),
    certify: (message: Uint8Array) => format.encodeCertificate(message, signed(message)),
    list: (list: ListContent) => format.encodeList(list, signed(format.listMessage(list))),
  };
}

export const requestOf = (fields: Partial<SshRequest> = {}): SshRequest => ({
  publicKey: sshKeyBlob(localCa().groupKey),
  identity: 'alice',
  kind: 'user',
  wallMs: Date.now(),
  random: randomBytes(40),
  ...fields,
});

/** Returns a function that names files in a folder, which is deleted after the test. */
export function scratch(): (name: string) => string {
  const dir = mkdtempSync(join(tmpdir(), 'bzzz-ssh-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  return (name) => join(dir, name);
}

export const keygen = (args: readonly string[], input = ''): string =>
  execFileSync('ssh-keygen', args, { input, encoding: 'utf8', stdio: 'pipe' });
