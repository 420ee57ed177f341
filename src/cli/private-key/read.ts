/**
 * Detects the format of a private key file and reads the key. The command line does this, so that
 * the daemon never sees the passphrase and is not blocked by the key derivation.
 * @module
 */

import { readSequence, TAG } from '../../formats/der.ts';
import { armourText, type Block, readArmour } from '../../formats/files/armour.ts';
import { foreignKind } from '../../formats/files/file-kind.ts';
import { ageIdentitiesIn } from '../../mpc/protection/recovery-key.ts';
import { reveal } from '../../threshold/secret.ts';
import { isBinaryAgeFile } from '../ciphertext/age-file.ts';
import { decryptAgeFile, readAgeIdentity } from './age.ts';
import { readOpenSshKey } from './openssh.ts';
import { labelOfDer, readOpenSslKey } from './openssl.ts';
import {
  damaged,
  FORMATS_HINT,
  notPrivate,
  otherFormat,
  type PrivateKey,
  type Source,
  severalKeys,
  stub,
  unusable,
} from './types.ts';

const AGE_LABEL = 'AGE ENCRYPTED FILE';
const READABLE_LABEL = /^(?:(?:(?:OPENSSH|ENCRYPTED|EC|RSA|DSA) )?PRIVATE KEY|AGE ENCRYPTED FILE)$/;

interface Contents {
  readonly text: string;
  /** A binary file is one block, with the label that it would have as text. */
  readonly blocks: readonly Block[];
  readonly keys: readonly Block[];
  readonly identities: readonly string[];
}

function contentsOf(bytes: Uint8Array): Contents {
  const label = isBinaryAgeFile(bytes) ? AGE_LABEL : labelOfDer(bytes);
  const text = label === undefined ? armourText(bytes) : '';
  const blocks = label === undefined ? readArmour(text).blocks : [{ label, bytes }];
  const keys = blocks.filter((one) => one.label.endsWith('PRIVATE KEY') || one.label === AGE_LABEL);
  return { text, blocks, keys, identities: ageIdentitiesIn(text) };
}

/** Whether the file has a private key of any type, which may be damaged. */
export function hasPrivateKey(bytes: Uint8Array): boolean {
  const { keys, identities } = contentsOf(bytes);
  return keys.length + identities.length > 0;
}

/**
 * Reads the only private key in a file. Certificates, parameters and text around it are ignored.
 * @param bytes the caller wipes them.
 * @throws NOT_SUPPORTED for the type of key; WRONG_PASSPHRASE; BAD_USAGE for any other problem.
 */
export async function readPrivateKey(bytes: Uint8Array, source: Source): Promise<PrivateKey> {
  const contents = contentsOf(bytes);
  const { text, keys, identities } = contents;
  try {
    const count = keys.length + identities.length;
    if (count > 1) throw severalKeys(source, count);
    const [[block], [identity]] = [keys, identities];
    if (identity !== undefined) return readAgeIdentity(identity, source);
    if (block === undefined) throw whyNoKey(bytes, contents, source);
    if (!READABLE_LABEL.test(block.label)) throw unknownLabel(block.label, source);
    if (block.bytes === undefined && /-----(?:\\r)?\\n/.test(text)) {
      const hint = 'pipe the output of `printf %b "$(cat FILE)"` into `bzzz key import -`';
      throw otherFormat(source, String.raw`a PEM file with \n in place of its line breaks`, hint);
    }
    if (block.bytes === undefined)
      throw damaged(source, 'the key lacks its BEGIN or END line, or is not valid base64');
    if (block.label === 'OPENSSH PRIVATE KEY') return await readOpenSshKey(block.bytes, source);
    if (block.label === AGE_LABEL) {
      using plain = await decryptAgeFile(block.bytes, source);
      return await readPrivateKey(reveal(plain), source);
    }
    const dekInfo = /^\s*DEK-Info: *([\w-]+,\w+)/m.exec(text)?.[1];
    return await readOpenSslKey(block.label, block.bytes, dekInfo, source);
  } finally {
    for (const key of keys) if (key.bytes !== bytes) key.bytes?.fill(0);
  }
}

function unknownLabel(label: string, source: Source): Error {
  if (/SIGSTORE|COSIGN/.test(label)) return otherFormat(source, 'a cosign key');
  if (label.startsWith('TSS2 ')) return stub(source, 'a TPM key file');
  return otherFormat(source, `a PEM file of the type ${label}`, FORMATS_HINT);
}

/** Patterns for the text or the labels of files that are mistaken for a private key. */
const PUBLIC_FILES: readonly (readonly [RegExp, string])[] = [
  [/CERTIFICATE REQUEST/, 'a certificate request'],
  [/CERTIFICATE|-cert-v01@openssh\.com /, 'a certificate'],
  [/PUBLIC KEY|(?:^|\s)(?:ssh|ecdsa|sk)-\S{1,64} AAAA|^age1\w{58}/m, 'a public key'],
];

/** The same for private keys in other formats, with the way to import them. */
const OTHER_FORMATS: readonly (readonly [RegExp, string, hint?: string])[] = [
  [
    /^PuTTY-User-Key-File/,
    'a PuTTY key',
    'convert it with `puttygen FILE -O private-openssh-new -o NEW`',
  ],
  [
    /^PKCS12$/m,
    'a PKCS#12 archive',
    'pipe the output of `openssl pkcs12 -in FILE -nocerts -nodes` into `bzzz key import -`',
  ],
  [/^PGP PRIVATE KEY BLOCK$/m, 'an OpenPGP key'],
  [
    /^---- BEGIN SSH2 ENCRYPTED PRIVATE KEY/m,
    'an ssh.com key',
    'convert it with `ssh-keygen -i -f FILE`',
  ],
  [/^untrusted comment: .*secret key/m, 'a minisign or signify key'],
  [
    /^\s*LS0tLS1CRUdJTi/,
    'a base64-encoded PEM file',
    'pipe the output of `base64 -d <FILE` into `bzzz key import -`',
  ],
  [/"kty"\s*:/, 'a JSON Web Key', 'convert the private key to PKCS#8'],
  [/"kdfparams"\s*:/, 'an Ethereum keystore', 'convert the private key to PKCS#8 or SEC 1'],
  [/^\s*(?:0x)?[\da-f]{64}\s*$/i, 'a bare hexadecimal value', FORMATS_HINT],
  [
    /"signing_share"/,
    'a FROST key package',
    'to import one share of a key, add --public FILE and --participants HOSTS',
  ],
];

function whyNoKey(bytes: Uint8Array, { text, blocks }: Contents, source: Source): Error {
  const clues = [...blocks.map(({ label }) => label), text].join('\n');
  for (const [pattern, what, hint] of OTHER_FORMATS)
    if (pattern.test(clues)) return otherFormat(source, what, hint);
  for (const [pattern, what] of PUBLIC_FILES)
    if (pattern.test(clues)) return notPrivate(source, what);
  if (clues.trim() === '') return unusable(source, 'is empty', 'it has no content', FORMATS_HINT);
  const kind = foreignKind(text);
  if (kind !== undefined) return otherFormat(source, kind, FORMATS_HINT);
  const label = blocks[0]?.label;
  if (label !== undefined) return unknownLabel(label, source);
  if (readSequence(bytes, Number.POSITIVE_INFINITY) !== undefined)
    return otherFormat(source, 'a DER file of an unknown type', FORMATS_HINT);
  if (bytes[0] === TAG.sequence && (bytes.includes(TAG.oid) || bytes.includes(TAG.integer)))
    return damaged(source, 'it starts like a DER file, but is not a complete key');
  return unusable(
    source,
    'does not contain a private key',
    'its format is not recognized',
    `${FORMATS_HINT}; for a FROST key package, add --public FILE`,
  );
}
