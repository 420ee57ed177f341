/**
 * Warns before a revoked certificate's key is certified again. It is only advice, so one
 * host's word is enough.
 * @module
 */
import { errorText } from '../../base/errors.ts';
import { keyHashOf } from '../../ca/state/revoked-keys.ts';
import type { ConfirmedCa } from './confirmed-ca.ts';

export const REVOKED_KEY_WARNING =
  'the public key belongs to a revoked certificate; if it was stolen, revoke this certificate too, and create a new private key';

/**
 * @param certificate signed or not.
 * @param revokedKeys the unchecked field of a host's response. Hosts of 0.4 omit it.
 */
export function hasRevokedKey(
  { format }: ConfirmedCa,
  certificate: Uint8Array,
  revokedKeys: unknown,
): boolean {
  const subjectKey = format.x509?.subjectKey(certificate);
  if (subjectKey === undefined || !Array.isArray(revokedKeys)) return false;
  return revokedKeys.includes(keyHashOf(subjectKey));
}

/** Asks the serving host about a new certificate. A renewal gets the answer from `checkLists`. */
export async function revokedKeyWarnings(
  ca: ConfirmedCa,
  message: Uint8Array,
): Promise<readonly string[]> {
  try {
    const path = { key: ca.key.keyId };
    const { revokedKeys } = await ca.client.unchecked('GET /v1/ca/{key}/lists', { path });
    return hasRevokedKey(ca, message, revokedKeys) ? [REVOKED_KEY_WARNING] : [];
  } catch (error) {
    return [`cannot check whether the public key was revoked: ${errorText(error)}`];
  }
}
