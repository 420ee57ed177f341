/** Encodes X.509 names and certificate revocation lists as a certificate authority would. */
import { contextConstructed, der, derInteger, derOid, TAG } from '../../src/mpc/formats/der.ts';
import { ED25519, encodeExtensions, encodeTime } from '../../src/mpc/formats/x509-parts.ts';

const IDS: Readonly<Record<string, string>> = { CN: '2.5.4.3', C: '2.5.4.6', O: '2.5.4.10' };

/**
 * Encodes a subject or issuer name.
 * @param attributes such as `['CN', 'Lab CA']`.
 */
export function encodeName(attributes: readonly (readonly [string, string])[]): Uint8Array {
  const sets = attributes.map(([type, value]) => {
    const text = der(type === 'C' ? TAG.printableString : TAG.utf8String, Buffer.from(value));
    return der(TAG.set, der(TAG.sequence, derOid(IDS[type] ?? type), text));
  });
  return der(TAG.sequence, ...sets);
}

/**
 * Encodes an unsigned revocation list with a CRL number.
 * @param serials the revoked serial numbers.
 */
export function encodeRevocationList(
  issuer: Uint8Array,
  from: number,
  until: number,
  serials: readonly Uint8Array[],
): Uint8Array {
  const rows = serials.map((serial) => der(TAG.sequence, derInteger(serial), encodeTime(from)));
  const number = der(TAG.integer, Uint8Array.of(1));
  const extensions = encodeExtensions([{ id: '2.5.29.20', critical: false, value: number }]);
  return der(
    TAG.sequence,
    ...[derInteger(Uint8Array.of(1)), ED25519, issuer, encodeTime(from), encodeTime(until)],
    ...(rows.length === 0 ? [] : [der(TAG.sequence, ...rows)]),
    der(contextConstructed(0), extensions),
  );
}
