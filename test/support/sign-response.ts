/** Builds a fake host's response to `POST /v1/sign`, which passes the checks of a client. */
import { createPrivateKey, createPublicKey, sign } from 'node:crypto';
import { p256 } from '@noble/curves/nist.js';
import type { KeyId } from '../../src/base/brands.ts';
import { sha256, toHex } from '../../src/base/bytes.ts';
import type { SignResponse } from '../../src/mpc/api/responses.ts';
import { parseOptions } from '../../src/mpc/policy/request-options.ts';
import { requestIdOf } from '../../src/mpc/request-id.ts';
import { optionFields, wireOptions } from '../../src/mpc/signing-options.ts';
import { CLUSTER } from '../access/support.ts';

type Key = Pick<SignResponse, 'suite' | 'publicKey'> & { keyId?: string; purpose?: string };

/** A daemon returns only this form, and OpenSSL either. */
function withLowS(signature: Uint8Array): Uint8Array {
  const parsed = p256.Signature.fromBytes(signature);
  return parsed.hasHighS()
    ? new p256.Signature(parsed.r, p256.Point.Fn.neg(parsed.s)).toBytes()
    : signature;
}

/** The fields that depend on the key and the message. An ECDSA signature must use SHA-256. */
export function signedFields(key: Key, message: Uint8Array, signature: Uint8Array) {
  const { suite, publicKey, keyId = '', purpose = '' } = key;
  const options = parseOptions({ name: '', suite }, {});
  const messageHash = sha256(message);
  const request = { clusterId: CLUSTER, keyId: keyId as KeyId, purpose, messageHash };
  return {
    ...{ suite, publicKey, ...optionFields(options) },
    signature: toHex(suite === 'ecdsa-p256' ? withLowS(signature) : signature),
    messageHash: toHex(messageHash),
    ...(options.hash && { digest: toHex(messageHash) }),
    requestId: requestIdOf({ ...request, ...wireOptions(options) }),
    address: null,
  };
}

/** Any 32 bytes are a seed. They follow the prefix of PKCS #8. */
const privateKey = createPrivateKey({
  key: Buffer.from(`302e020100300506032b657004220420${'07'.repeat(32)}`, 'hex'),
  format: 'der',
  type: 'pkcs8',
});

/** The Ed25519 key of {@link signedByTestKey}. */
export const TEST_PUBLIC_KEY = toHex(
  createPublicKey(privateKey).export({ format: 'der', type: 'spki' }).subarray(-32),
);

export function signedByTestKey(message: Uint8Array | string, key: Partial<Key> = {}) {
  const bytes = Buffer.from(message);
  const signature = sign(null, bytes, privateKey);
  return signedFields({ ...key, suite: 'ed25519', publicKey: TEST_PUBLIC_KEY }, bytes, signature);
}
