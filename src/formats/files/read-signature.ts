/**
 * Parses a signature file, detecting the format: OpenPGP, minisign, signify, SSH or raw Ed25519.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { armourText } from './armour.ts';
import { readBareValue } from './bare-value.ts';
import { fileKind } from './file-kind.ts';
import { readMinisignSignature, UNTRUSTED } from './minisign.ts';
import { readArmouredOpenPgpSignature, readBinaryOpenPgpSignature } from './openpgp-read.ts';
import { cannotVerify } from './results.ts';
import { readSshSignature } from './ssh.ts';
import type { SignatureFile, Unsupported } from './types.ts';

const SIGNATURE_BYTES = 64;

type Found = SignatureFile | Unsupported | undefined;

const READERS: readonly (readonly [marker: string, read: (text: string) => Found])[] = [
  [UNTRUSTED, readMinisignSignature],
  ['-----BEGIN PGP ', readArmouredOpenPgpSignature],
  ['-----BEGIN SSH SIGNATURE', readSshSignature],
];

/**
 * @param path used only in error messages.
 * @throws NOT_SUPPORTED for a signature that bzzz cannot verify; BAD_USAGE for any other file.
 */
export function readSignatureFile(bytes: Uint8Array, path: string): SignatureFile {
  if (bytes.length === SIGNATURE_BYTES) return { form: 'raw', signature: bytes };
  const text = armourText(bytes);
  const found = readBinaryOpenPgpSignature(bytes) ?? readText(text);
  if (found !== undefined && 'unsupported' in found) throw cannotVerify(found);
  if (found !== undefined) return found;
  const kind = fileKind(text, bytes.length);
  throw new BzzzError('BAD_USAGE', `${path} is not a valid signature file`, {
    why: kind.includes('signature') ? 'the file is corrupt or truncated' : `the file is ${kind}`,
    hint: 'specify a signature file written by `bzzz sign NAME --file F --out FILE` or another signing tool',
  });
}

function readText(text: string): Found {
  if (text.startsWith('\x1f\x8b') && text.startsWith(UNTRUSTED, 10)) {
    return { unsupported: 'gzip files signed with `signify -z` are not supported' };
  }
  // A signed text may quote a signature in another format, so the first marker decides.
  const readers = READERS.filter(([marker]) => text.includes(marker));
  readers.sort(([a], [b]) => text.indexOf(a) - text.indexOf(b));
  for (const [, read] of readers) {
    const found = read(text);
    if (found !== undefined) return found;
  }
  const { bytes, suite = 'ed25519' } = readBareValue(text, 'signature') ?? {};
  if (suite !== 'ed25519') {
    return {
      unsupported: `the signature was created by a ${suite} key; specify the key name instead of --key`,
    };
  }
  return bytes?.length === SIGNATURE_BYTES ? { form: 'raw', signature: bytes } : undefined;
}
