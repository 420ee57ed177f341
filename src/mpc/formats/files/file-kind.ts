/**
 * Guesses the type of a file from its first bytes, so that an error can say what the user passed by
 * mistake.
 * @module
 */

/** The first match wins. */
const KINDS: readonly (readonly [RegExp, string])[] = [
  [/^-----BEGIN [A-Z ]*PRIVATE KEY/, 'a secret key'],
  [/^-----BEGIN PUBLIC KEY/, 'a public key in PEM'],
  [/^-----BEGIN CERTIFICATE/, 'a certificate'],
  [/^-----BEGIN SSH SIGNATURE/, 'a signature of ssh-keygen'],
  [/^-----BEGIN PGP PUBLIC KEY/, 'an OpenPGP public key'],
  [/^-----BEGIN PGP SIGNATURE/, 'an OpenPGP signature'],
  [/^-----BEGIN PGP SIGNED MESSAGE/, 'a text with its OpenPGP signature'],
  [/^(ssh-|ecdsa-|sk-)\S+ AAAA/, 'a public key of SSH'],
  [/^\S+ .*(ssh-|ecdsa-|sk-)\S+ AAAA/, 'a list of signers or authorized keys'],
  // minisign and signify start all files the same way. The line lengths identify the type, and the
  // comment is the fallback for a truncated file.
  [/^untrusted comment: .*\r?\n\S{120}/, 'a secret key of minisign or signify'],
  [/^untrusted comment: .*\r?\n.*\r?\ntrusted comment: /, 'a signature of minisign'],
  [/^untrusted comment: .*\r?\n\S{100}\s*$/, 'a signature of signify'],
  [/^untrusted comment: .*\r?\n\S{56}\s*$/, 'a public key of minisign or signify'],
  [/^untrusted comment: .*public key/, 'a public key of minisign or signify'],
  [/^untrusted comment: /, 'a signature of minisign or signify'],
  [/^\{/, 'a JSON document'],
];

/**
 * Returns a description such as `a signature of minisign`.
 * @param size the file's size in bytes.
 */
export function fileKind(text: string, size: number): string {
  if (size === 0) return 'an empty file';
  // Limit the input, because some patterns take quadratic time.
  const head = text.trimStart().slice(0, 4_096);
  const known = KINDS.find(([pattern]) => pattern.test(head))?.[1];
  return known ?? (size === 64 ? 'a signature of 64 bytes' : 'of no form that bzzz knows');
}
