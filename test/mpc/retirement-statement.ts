/** Builds the signed statement with which a single host retired a key in version 0.1. */
import type { ClusterId } from '../../src/base/brands.ts';
import { encode } from '../../src/base/codec.ts';
import type { Signer } from '../../src/base/ports.ts';
import type { RetirableKey } from '../../src/mpc/certificate/retirement.ts';

export function signRetirement(
  { key, linkHash }: RetirableKey,
  timeMs: number,
  clusterId: ClusterId,
  signer: Signer,
): Uint8Array {
  const statement = { v: 1, keyId: key.keyId, keyEpoch: key.epoch, previous: linkHash, timeMs };
  return signer.seal(`bzzz/${clusterId}/key/retire/1`, encode(statement));
}
