/** Searches data for an imported private key. */
import { toHex } from '../../src/base/bytes.ts';

/** Returns the encodings in which `data` has one of the secrets, in either byte order. */
export function leaksIn(data: Buffer, secrets: readonly Uint8Array[]): readonly string[] {
  const orders = secrets.flatMap((secret) => [Buffer.from(secret), Buffer.from(secret).reverse()]);
  return orders.flatMap((bytes) => {
    // Inside a longer value, the base64 text depends on the offset modulo 3.
    const base64 = [0, 1, 2].flatMap((skip) =>
      (['base64', 'base64url'] as const).map((name) =>
        bytes.subarray(skip, skip + 30).toString(name),
      ),
    );
    const forms = [bytes, toHex(bytes), toHex(bytes).toUpperCase(), bytes.join(','), ...base64];
    return forms.filter((form) => data.includes(form)).map(String);
  });
}
