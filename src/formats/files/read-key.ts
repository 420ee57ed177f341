/**
 * Parses all public keys in a file, detecting the format: OpenPGP, PEM, minisign, signify, SSH, or
 * a bare key in hex or base64.
 * @module
 */
import { createPublicKey } from 'node:crypto';
import { BzzzError } from '../../base/errors.ts';
import { oidText, readSequence, TAG } from '../der.ts';
import { countSigners, readSshKeys, withoutSshComment } from './allowed-signers.ts';
import { armourText, readArmour, unindented } from './armour.ts';
import { readBareValue } from './bare-value.ts';
import { fileKind } from './file-kind.ts';
import { readMinisignKeys } from './minisign.ts';
import { readOpenPgpKeys } from './openpgp-read.ts';
import type { KeyFile, PlainKey } from './types.ts';

const DAMAGED = 'the file is corrupt or truncated';

/**
 * @param path used only in error messages.
 * @throws NOT_SUPPORTED if no key has a supported type; BAD_USAGE if the file has no key.
 */
export function readKeyFile(bytes: Uint8Array, path: string): KeyFile {
  const noKey = (why: string): BzzzError =>
    new BzzzError('BAD_USAGE', `${path} is not a valid public key`, {
      why,
      hint: 'export the public key with `bzzz key export NAME --format F --out FILE`',
    });
  const text = armourText(bytes);
  if (Buffer.from(bytes.subarray(8, 12)).toString() === 'KBXf') {
    throw new BzzzError('NOT_SUPPORTED', `${path} is a GnuPG keybox, which bzzz cannot read`, {
      why: "a keybox is GnuPG's internal database, not an OpenPGP key file",
      hint: 'export the keys to a file with `gpg --export`',
    });
  }
  // A file with a NUL is treated as binary. Every binary OpenPGP signature contains a NUL, so a
  // binary revocation appended to a text file is never skipped as stray text.
  const isBinary = text.includes('\0');
  const { blocks, outside } = readArmour(isBinary ? '' : withoutComments(text));
  const openPgp = readOpenPgpKeys(isBinary ? bytes : blocks);
  if (openPgp === undefined && text.includes('-----BEGIN PGP')) {
    throw noKey(
      isBinary
        ? 'the file mixes ASCII armor with binary data, or uses two text encodings'
        : DAMAGED,
    );
  }
  const found = [
    ...blocks.flatMap(({ label, bytes }) => (label === 'PUBLIC KEY' && readPem(bytes)) || []),
    ...readMinisignKeys(outside),
    ...readSshKeys(outside),
  ];
  if (found.length === 0 && blocks.length === 0) found.push(...readBare(outside));
  const plain = found.filter((key) => typeof key === 'object');
  const keys = openPgp?.keys ?? [];
  if (plain.length > 0 || (keys.length > 0 && !openPgp?.otherType))
    return { plain, openPgp: keys, signers: countSigners(outside) };
  const type = openPgp?.otherType ?? found.find((key) => typeof key === 'string');
  if (type !== undefined) {
    throw new BzzzError('NOT_SUPPORTED', `${path} has an unsupported key type: ${type}`, {
      why: 'supported keys are Ed25519, P-256 in SSH format, and P-256 or secp256k1 in PEM format',
      hint: 'verify the signature with the tool that created the key',
    });
  }
  if (openPgp?.hasRevocation)
    throw noKey('the file is a revocation certificate; append it to the key file');
  const kind = fileKind(text, bytes.length);
  throw noKey(/public key|allowed signers/.test(kind) ? DAMAGED : `the file is ${kind}`);
}

/**
 * Removes comments before any format is parsed. People verify the key in a file but not its
 * comment, so a key or armour line hidden in a comment must have no effect.
 */
function withoutComments(text: string): string {
  const isComment = (line: string): boolean => /^\W*(?:#|untrusted comment: )/.test(line);
  const lines = text.split('\n').map(unindented);
  return lines.map((line) => (isComment(line) ? '' : withoutSshComment(line))).join('\n');
}

/** @returns an Ed25519 key, the type name of another key, or an empty list. */
function readBare(text: string): readonly (PlainKey | string)[] {
  const { bytes, suite } = readBareValue(text, 'publicKey') ?? {};
  if (suite !== undefined && suite !== 'ed25519') return [suite];
  if (bytes?.length === 33 && [2, 3].includes(bytes[0] ?? 0)) return ['secp256k1 or p256'];
  return bytes?.length === 32 ? [{ publicKey: bytes, isBare: suite === undefined }] : [];
}

/** Ed25519, and elliptic curve keys. */
const SUPPORTED_OIDS = ['1.3.101.112', '1.2.840.10045.2.1'];

/** @returns an Ed25519 key, the type name of another key, or undefined if the key is damaged. */
function readPem(bytes: Uint8Array = new Uint8Array()): PlainKey | string | undefined {
  try {
    const der = Buffer.from(bytes);
    const key = createPublicKey({ key: der, format: 'der', type: 'spki' });
    if (key.asymmetricKeyType !== 'ed25519') return key.asymmetricKeyType;
    // OpenSSL ignores trailing bytes, so check by re-encoding.
    if (!key.export({ format: 'der', type: 'spki' }).equals(der)) return undefined;
    const { x = '' } = key.export({ format: 'jwk' });
    return { publicKey: new Uint8Array(Buffer.from(x, 'base64url')) };
  } catch {
    // OpenSSL also fails for an intact key of an algorithm that it does not know.
    const [algorithm] = readSequence(bytes, 2) ?? [];
    const [id] = (algorithm && readSequence(algorithm.encoded, 2)) ?? [];
    const oid = id?.tag === TAG.oid ? oidText(id.content) : undefined;
    return oid === undefined || SUPPORTED_OIDS.includes(oid) ? undefined : oid;
  }
}
