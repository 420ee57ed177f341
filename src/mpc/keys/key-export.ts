/**
 * Exports a key for other tools: the public key in their files, and key packages of the Zcash
 * Foundation's FROST library (key-package.ts).
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { minisignKeyText } from '../formats/files/minisign.ts';
import type { KeyFormat, Suite } from '../suites/types.ts';
import type { KeyInfo, KeyShare } from '../types.ts';
import { type KeyPackage, type PublicKeyPackage, publicToJson } from './key-package.ts';

/** This node's key package. @param share wiped by the caller. */
export const keyPackageOf = (key: KeyInfo, { index, signingShare }: KeyShare): KeyPackage => ({
  suite: key.suite,
  index,
  signingShare,
  verifyingShare: key.verifyingShares[index - 1] ?? new Uint8Array(),
  verifyingKey: key.groupKey,
  minSigners: key.threshold,
});

export type KeyExportFormat = KeyFormat | 'zf-json' | 'minisign' | 'signify';

/** The forms of messages that tools with such a key verify, by how their names begin. */
const SIGNS: Readonly<Partial<Record<KeyExportFormat, string>>> = {
  ssh: 'ssh',
  minisign: 'minisign',
  signify: 'raw',
};

/**
 * Exports the public key.
 * @throws NOT_SUPPORTED when no standard tool reads such a key, or its rules allow no signature for
 *   the tool.
 */
export function exportKey(key: KeyInfo, format: KeyExportFormat, suite: Suite): string {
  const form = SIGNS[format];
  if (form !== undefined && key.allow?.every((rule) => !rule.form.startsWith(form))) {
    throw new BzzzError('NOT_SUPPORTED', `key ${key.name} signs nothing for ${format}`, {
      why: `its rules allow only ${key.allow.map((rule) => rule.form).join(', ')}`,
      hint: 'use a key with other rules; `bzzz key rules NAME --allow F` changes them',
    });
  }
  if (format === 'zf-json') return publicToJson(publicPackageOf(key));
  if (format === 'pem' || format === 'ssh') {
    return suite.exportKey(key.groupKey, format, key.name);
  }
  if (key.suite === 'ed25519') return minisignKeyText(key.groupKey);
  throw new BzzzError('NOT_SUPPORTED', `a ${key.suite} key has no ${format} form`, {
    why: `${format} knows Ed25519 keys only`,
    hint: 'make a key of the suite ed25519 for it',
  });
}

/** The public key package of a key. */
const publicPackageOf = (key: KeyInfo): PublicKeyPackage => ({
  suite: key.suite,
  verifyingShares: new Map(
    key.parties.map(({ index }) => [index, key.verifyingShares[index - 1] ?? new Uint8Array()]),
  ),
  verifyingKey: key.groupKey,
  minSigners: key.threshold,
});
