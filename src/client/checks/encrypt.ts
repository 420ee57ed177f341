/**
 * Encrypts to a `tdh2` key on the client, so that no host sees the plaintext.
 * @module
 */
import { validate } from '../../base/api-input.ts';
import { toBase64 } from '../../base/base64.ts';
import { encryptRequest, messageOf } from '../../mpc/api/encryption.ts';
import { encryptTo, keyHintOf } from '../../threshold/decrypt/tdh2.ts';
import { checkEncryptable, confirmedKey } from '../confirmed-key.ts';
import type { HostClient } from '../host-client.ts';
import { hostRandom } from '../host-clock.ts';
import { wrongKey } from '../key-requests.ts';
import type { Key, RouteInput, Routes } from '../types.ts';

type Route = 'POST /v1/keys/{name}/encrypt';

/** @throws NOT_DECRYPTABLE if the key hint, which follows the version byte, is that of another key. */
export function checkEncryptedTo({ name, publicKey }: Key, ciphertext: Uint8Array | string): void {
  const bytes = typeof ciphertext === 'string' ? Buffer.from(ciphertext, 'base64') : ciphertext;
  const hint = keyHintOf(Buffer.from(publicKey, 'hex'));
  if (Buffer.compare(hint, bytes.subarray(1, 1 + hint.length)) !== 0) throw wrongKey(name);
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
  const ciphertext = toBase64(encryptTo({ ...key, groupKey }, message, { bytes: hostRandom }));
  return { ciphertext, key: name, keyId, ...(transitVersion !== undefined && { transitVersion }) };
}
