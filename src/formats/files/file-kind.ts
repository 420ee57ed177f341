/**
 * Guesses the type of a file from its first bytes, so that an error can say what the user passed by
 * mistake.
 * @module
 */
import { jsonProblem } from '../../base/json-text.ts';

/** The first match wins. */
const KINDS: readonly (readonly [RegExp, string])[] = [
  [/^-----BEGIN [A-Z ]*PRIVATE KEY/, 'a private key'],
  [/^-----BEGIN PUBLIC KEY/, 'a PEM public key'],
  [/^-----BEGIN CERTIFICATE/, 'a certificate'],
  [/^-----BEGIN SSH SIGNATURE/, 'an SSH signature'],
  [/^-----BEGIN PGP PUBLIC KEY/, 'an OpenPGP public key'],
  [/^-----BEGIN PGP SIGNATURE/, 'an OpenPGP signature'],
  [/^-----BEGIN PGP SIGNED MESSAGE/, 'an OpenPGP message with a cleartext signature'],
  [/^(ssh-|ecdsa-|sk-)\S+ AAAA/, 'an SSH public key'],
  [/^\S+ .*(ssh-|ecdsa-|sk-)\S+ AAAA/, 'an allowed signers or authorized keys file'],
  // minisign and signify start all files the same way. The line lengths identify the type, and the
  // comment is the fallback for a truncated file.
  [/^untrusted comment: .*\r?\n\S{120}/, 'a minisign or signify secret key'],
  [/^untrusted comment: .*\r?\n.*\r?\ntrusted comment: /, 'a minisign signature'],
  [/^untrusted comment: .*\r?\n\S{100}\s*$/, 'a signify signature'],
  [/^untrusted comment: .*\r?\n\S{56}\s*$/, 'a minisign or signify public key'],
  [/^untrusted comment: .*public key/, 'a minisign or signify public key'],
  [/^untrusted comment: /, 'a minisign or signify signature'],
  [/^(?:age-encryption\.org\/|-----BEGIN AGE ENCRYPTED FILE)/, 'an age file'],
  [/^\{/, 'a JSON document'],
];

/** Encrypted files and archives. The text has one character for each byte. */
const FOREIGN_KINDS: readonly (readonly [RegExp, string])[] = [
  [/^-----BEGIN PGP MESSAGE/, 'an OpenPGP message'],
  [/^(?:Salted__|U2FsdGVkX1)/, 'the output of `openssl enc`'],
  [/^\$ANSIBLE_VAULT;/, 'an Ansible Vault file'],
  [/^\p{Cc}\x8b\p{Cc}/u, 'a gzip file'],
  [/^PK\p{Cc}{2}/u, 'a ZIP archive'],
  [/^\xfe\xed\xfe\xed/, 'a Java keystore'],
];

/** Names the format of another program's encrypted file or archive, if it is a common one. */
export function foreignKind(text: string): string | undefined {
  const head = text.trimStart().slice(0, 64);
  return FOREIGN_KINDS.find(([pattern]) => pattern.test(head))?.[1];
}

/**
 * Returns a description such as `a minisign signature`.
 * @param size the file's size in bytes.
 */
export function fileKind(text: string, size: number): string {
  if (size === 0) return 'an empty file';
  // Limit the input, because some patterns take quadratic time.
  const head = text.trimStart().slice(0, 4_096);
  try {
    if (head.startsWith('{')) JSON.parse(text);
  } catch (thrown) {
    return `invalid JSON (${jsonProblem(thrown)})`;
  }
  const known = KINDS.find(([pattern]) => pattern.test(head))?.[1] ?? foreignKind(head);
  return known ?? (size === 64 ? 'a raw 64-byte signature' : 'in an unrecognized format');
}
