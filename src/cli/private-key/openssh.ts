/**
 * Reads OpenSSH's private key format (PROTOCOL.key in the OpenSSH sources). The public key is not
 * encrypted, so an unsupported type is reported before the passphrase is requested.
 * @module
 */
import { createDecipheriv } from 'node:crypto';
import bcrypt from 'bcrypt-pbkdf';
import { equalBytes, utf8Bytes } from '../../base/bytes.ts';
import { SshReader } from '../../base/ssh-wire.ts';
import { SSH_ED25519, SSH_P256 } from '../../formats/ssh-key.ts';
import { reveal, Secret } from '../../threshold/secret.ts';
import {
  checkedKey,
  damaged,
  KEY_BYTES,
  type PrivateKey,
  type Source,
  severalKeys,
  stub,
  unsupportedType,
  unusable,
  withPassphrase,
} from './types.ts';

const MAGIC = utf8Bytes('openssh-key-v1\0');
/** ssh-keygen uses 16 or 24 rounds by default. This many take about a minute. */
const MAX_ROUNDS = 2_000;

const OTHER_TYPES: ReadonlyMap<string, string> = new Map([
  ['ssh-rsa', 'an RSA'],
  ['ssh-dss', 'a DSA'],
  ['ssh-ed448', 'an Ed448'],
  ['ecdsa-sha2-nistp384', 'a P-384'],
  ['ecdsa-sha2-nistp521', 'a P-521'],
]);

interface Cipher {
  /** The name in OpenSSL. */
  readonly name: string;
  readonly keyBytes: number;
  readonly ivBytes: number;
  /** The tag follows the ciphertext. It is not needed, because the key is checked instead. */
  readonly tagBytes?: number;
}

const aes = (bits: number, mode: string): Cipher => ({
  name: `aes-${bits}-${mode}`,
  keyBytes: bits / 8,
  ...(mode === 'gcm' ? { ivBytes: 12, tagBytes: 16 } : { ivBytes: 16 }),
});

const CHACHA: Cipher = { name: 'chacha20', keyBytes: 64, ivBytes: 0, tagBytes: 16 };
/** Block counter 1 and sequence number 0 (PROTOCOL.chacha20poly1305). */
const CHACHA_IV = Uint8Array.of(1, ...new Uint8Array(15));

/** The ciphers of `ssh-keygen -Z`. */
const CIPHERS: ReadonlyMap<string, Cipher> = new Map([
  ...[128, 192, 256].flatMap((bits): [string, Cipher][] => [
    [`aes${bits}-ctr`, aes(bits, 'ctr')],
    [`aes${bits}-cbc`, aes(bits, 'cbc')],
  ]),
  ['aes128-gcm@openssh.com', aes(128, 'gcm')],
  ['aes256-gcm@openssh.com', aes(256, 'gcm')],
  ['chacha20-poly1305@openssh.com', CHACHA],
  ['3des-cbc', { name: 'des-ede3-cbc', keyBytes: 24, ivBytes: 8 }],
]);

const INCOMPLETE = 'the OpenSSH key in it is incomplete';

/** @param bytes the content of the block `OPENSSH PRIVATE KEY`. */
export async function readOpenSshKey(bytes: Uint8Array, source: Source): Promise<PrivateKey> {
  const file = new SshReader(bytes);
  if (!equalBytes(file.raw(MAGIC.length), MAGIC)) throw damaged(source, INCOMPLETE);
  const [cipherName, kdf, kdfOptions, count] = [
    file.text(),
    file.text(),
    file.string(),
    file.u32(),
  ];
  if (count > 1) throw severalKeys(source, count);
  const [blob, body] = [file.string(), file.string()];
  const cipher = CIPHERS.get(cipherName);
  if (cipherName !== 'none' && (cipher === undefined || kdf !== 'bcrypt') && body.length > 0)
    throw cannotDecrypt(source, 'its cipher or key derivation function is not supported');
  file.raw(cipher?.tagBytes ?? 0);
  if (!file.complete || count === 0) throw damaged(source, INCOMPLETE);
  checkType(new SshReader(blob).text(), source);
  if (cipher === undefined) return readBody(body, blob, source);
  const options = new SshReader(kdfOptions);
  const [salt, rounds] = [options.string(), options.u32()];
  if (!options.complete || salt.length === 0 || rounds === 0) throw damaged(source, INCOMPLETE);
  if (rounds > MAX_ROUNDS)
    throw cannotDecrypt(source, `it has ${rounds} KDF rounds, and the limit is ${MAX_ROUNDS}`);
  using plain = await withPassphrase(source, (passphrase) => {
    using derived = new Secret(new Uint8Array(cipher.keyBytes + cipher.ivBytes));
    const key = reveal(derived);
    bcrypt.pbkdf(passphrase, passphrase.length, salt, salt.length, key, key.length, rounds);
    return decrypt(cipher, key, body);
  });
  return await readBody(reveal(plain), blob, source);
}

const cannotDecrypt = (source: Source, why: string): Error =>
  unusable(
    source,
    'cannot be decrypted',
    why,
    'encrypt it again with `ssh-keygen -p -a 24 -Z aes256-ctr -f FILE`',
  );

function checkType(type: string, source: Source): void {
  if (type === SSH_ED25519 || type === SSH_P256) return;
  if (type.startsWith('sk-')) throw stub(source, 'a stub for a FIDO security key');
  throw unsupportedType(source, OTHER_TYPES.get(type) ?? 'an unknown type of SSH');
}

/** Returns undefined for a wrong passphrase, which makes the two check numbers differ. */
function decrypt(cipher: Cipher, derived: Uint8Array, body: Uint8Array): Secret | undefined {
  const [key, iv] =
    cipher === CHACHA
      ? [derived.subarray(0, 32), CHACHA_IV]
      : [derived.subarray(0, cipher.keyBytes), derived.subarray(cipher.keyBytes)];
  const decipher = createDecipheriv(cipher.name, key, iv).setAutoPadding(false);
  using plain = new Secret(decipher.update(body));
  const reader = new SshReader(reveal(plain));
  const [first, second] = [reader.u32(), reader.u32()];
  return first === second ? plain.copy() : undefined;
}

/** The body has two check numbers, the fields of the public key, and then the private key. */
function readBody(body: Uint8Array, blob: Uint8Array, source: Source): PrivateKey {
  const reader = new SshReader(body);
  reader.raw(8);
  if (!equalBytes(reader.raw(blob.length), blob)) throw damaged(source, INCOMPLETE);
  const value = reader.string();
  const fields = new SshReader(blob);
  // An Ed25519 private key is the seed followed by the public key.
  if (fields.text() === SSH_ED25519)
    return checkedKey(source, 'Ed25519', value.subarray(0, KEY_BYTES), fields.string());
  fields.text(); // the name of the curve
  // An mpint drops leading zeros, and adds one if the top bit is set.
  const digits = value.subarray(-KEY_BYTES);
  const scalar = new Uint8Array(KEY_BYTES);
  using _owned = new Secret(scalar);
  scalar.set(digits, KEY_BYTES - digits.length);
  return checkedKey(source, 'P-256', scalar, fields.string());
}
