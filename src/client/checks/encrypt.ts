/**
 * Encrypts to a `tdh2` key on the client, so that no host sees the plaintext, and finds out whether a
 * ciphertext belongs to a key.
 * @module
 */
import { validate } from '../../base/api-input.ts';
import { equalBytes } from '../../base/bytes.ts';
import { parseAgeIdentity } from '../../formats/age-key.ts';
import { encryptRequest, messageOf } from '../../mpc/api/encryption.ts';
import { encryptTo, keyHintOf, parseCiphertext } from '../../threshold/decrypt/tdh2.ts';
import { checkEncryptable, confirmedKey } from '../confirmed-key.ts';
import type { HostClient } from '../host-client.ts';
import { hostRandom } from '../host-clock.ts';
import { wrongKey } from '../key-selection.ts';
import type { PinnedKey } from '../known-names.ts';
import type { RouteInput, Routes } from '../types.ts';

type Route = 'POST /v1/keys/{name}/encrypt';

/**
 * Compares a decryption with the confirmed key, so that no host sees a ciphertext for another one.
 * The host explains a malformed request.
 * @param body the unvalidated body of a request to decrypt.
 * @throws NOT_DECRYPTABLE if it selects another key.
 */
export function checkEncryptedTo({ name, publicKey }: PinnedKey, body: unknown): void {
  const { ciphertext, identity } = Object(body);
  const groupKey = Buffer.from(publicKey, 'hex');
  const recipient = typeof identity === 'string' && parseAgeIdentity(identity);
  if (recipient && !equalBytes(recipient, groupKey)) throw wrongKey(name);
  if (typeof ciphertext !== 'string') return;
  const hint = parseCiphertext(Buffer.from(ciphertext, 'base64'), new Uint8Array())?.keyHint;
  if (hint && !equalBytes(hint, keyHintOf(groupKey))) throw wrongKey(name);
}

export async function encrypt(
  client: HostClient,
  { body, ...lookup }: RouteInput<Route>,
): Promise<Routes[Route]['result']> {
  const message = messageOf(validate('body', encryptRequest, body));
  const key = await confirmedKey(client, lookup);
  checkEncryptable(key);
  const { name, keyId, transitVersion } = key;
  const groupKey = Buffer.from(key.publicKey, 'hex');
  const ciphertext = encryptTo({ ...key, groupKey }, message, { bytes: hostRandom }).toBase64();
  return { ciphertext, key: name, keyId, ...(transitVersion !== undefined && { transitVersion }) };
}
