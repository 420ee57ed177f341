/**
 * Reads age identity files (https://c2sp.org/age), and decrypts those that `age -p` has encrypted.
 * @module
 */
import { Decrypter } from 'age-encryption';
import { errorText } from '../../base/errors.ts';
import { decodeKey } from '../../mpc/protection/recovery-key.ts';
import { Secret } from '../../threshold/secret.ts';
import { parseAgeHeader } from '../ciphertext/age-header.ts';
import {
  damaged,
  otherFormat,
  type PrivateKey,
  type Source,
  stub,
  unsupportedType,
  unusable,
  withPassphrase,
} from './types.ts';

export function readAgeIdentity(line: string, source: Source): PrivateKey {
  if (/^AGE-PLUGIN-/i.test(line)) throw stub(source, 'the identity of an age plugin');
  if (/^AGE-SECRET-KEY-PQ-/i.test(line)) throw unsupportedType(source, 'a post-quantum age');
  const bytes = decodeKey('age-secret-key-', line);
  if (bytes === undefined) throw damaged(source, 'the age identity has an invalid checksum');
  return { curve: 'X25519', secret: new Secret(bytes) };
}

/** The limit of `age-encryption`, as a power of two. `age -p` uses 18. */
const MAX_WORK_FACTOR = 20;

/** Decrypts an age file that is not armored. The caller wipes the result. */
export async function decryptAgeFile(bytes: Uint8Array, source: Source): Promise<Secret> {
  const header = parseAgeHeader(bytes);
  if ('version' in header) throw otherFormat(source, `an age file of version ${header.version}`);
  if ('defect' in header) throw damaged(source, header.defect);
  const [type, , workFactor] = header.stanzas[0]?.args ?? [];
  if (type !== 'scrypt') {
    throw unusable(
      source,
      'is encrypted to an age recipient',
      'only files that are encrypted with a passphrase can be decrypted here',
      'pipe the output of `age -d -i IDENTITY FILE` into `bzzz key import -`',
    );
  }
  if (Number(workFactor) > MAX_WORK_FACTOR) {
    throw unusable(
      source,
      'cannot be decrypted',
      `its scrypt work factor exceeds the limit of ${MAX_WORK_FACTOR}`,
      'pipe the output of `age -d FILE` into `bzzz key import -`',
    );
  }
  return withPassphrase(source, async (passphrase) => {
    const decrypter = new Decrypter();
    decrypter.addPassphrase(new TextDecoder().decode(passphrase));
    try {
      return new Secret(await decrypter.decrypt(bytes));
    } catch (thrown) {
      if (errorText(thrown).includes('no identity matched')) return undefined;
      throw damaged(source, 'its age header or ciphertext is invalid');
    }
  });
}
