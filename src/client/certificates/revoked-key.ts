/**
 * Warns before a revoked certificate's key is certified again. It is only advice, so it trusts one host.
 * @module
 */
import { errorText } from '../../base/errors.ts';
import { keyHashOf } from '../../ca/state/revoked-keys.ts';
import type { ConfirmedCa } from './confirmed-ca.ts';

/** @param message the new certificate, signed or not. */
export async function revokedKeyWarnings(
  { client, key, format }: ConfirmedCa,
  message: Uint8Array,
): Promise<readonly string[]> {
  const subjectKey = format.x509?.subjectKey(message);
  if (subjectKey === undefined) return [];
  try {
    // Hosts of 0.4 omit the field.
    const { revokedKeys = [] } = await client.unchecked('GET /v1/ca/{key}/lists', {
      path: { key: key.keyId },
    });
    if (!revokedKeys.includes(keyHashOf(subjectKey))) return [];
    return [
      'the public key belongs to a revoked certificate; if it was stolen, revoke this certificate too, and create a new private key',
    ];
  } catch (error) {
    return [`cannot check whether the public key was revoked: ${errorText(error)}`];
  }
}
