/**
 * Chooses serial numbers by rejection sampling, so that a certificate does not resemble a JWS.
 *
 * A key with rules refuses a message if the bytes after its first dot could decode to JSON claims.
 * That happens by chance within a public key, and always for a name such as `a.e30.lab` (`e30` is
 * `{}` in base64). The serial number precedes those fields, so it is chosen to contain the first
 * dot, followed by bytes that cannot start claims. This costs less than five bits of entropy.
 * @module
 */
import { derInteger } from '../../formats/der.ts';
import { rulesOutClaims } from '../../formats/lenient-jws.ts';
import { VERSION_3 } from '../../formats/x509-cert.ts';
import { serialFrom } from './fields.ts';

/** About one candidate in 20 is suitable, so only a broken generator reaches this limit. */
const MAX_DRAWS = 1_000;

const isSuitable = (serial: Uint8Array): boolean =>
  rulesOutClaims(serial) &&
  // The last byte of the certificate's length can be a dot too.
  rulesOutClaims(Buffer.concat([Buffer.from('.'), VERSION_3, derInteger(serial)]));

/** Calls `draw` until its result has a suitable serial number. */
export function drawForSerial<T>(draw: () => T, serialOf: (candidate: T) => Uint8Array): T {
  let candidate = draw();
  for (let i = 1; i < MAX_DRAWS && !isSuitable(serialOf(candidate)); i++) candidate = draw();
  return candidate;
}

/** Returns a serial number for a certificate that a threshold key will sign. */
export const newSerial = (random: { bytes(length: number): Uint8Array }): Uint8Array =>
  serialFrom(drawForSerial(() => random.bytes(16), serialFrom));
