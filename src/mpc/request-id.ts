/**
 * The request id: a hash that is equal for equal signing requests. It is the idempotency key
 * under which a signature is stored and found again.
 * @module
 */

import type { ClusterId, KeyId, RequestId } from '../base/brands.ts';
import { taggedHashHex } from '../base/bytes.ts';
import type { EcdsaOptions } from './types.ts';

/** The values that identify a signing request. */
export interface RequestParts {
  readonly clusterId: ClusterId;
  readonly keyId: KeyId;
  readonly purpose: string;
  /** SHA-256 of the message. */
  readonly messageHash: Uint8Array;
  /** Only for ECDSA keys. */
  readonly ecdsa?: EcdsaOptions | undefined;
}

/** Returns the tagged SHA-256 of the parts, in hex. */
export function requestIdOf(request: RequestParts): RequestId {
  const { clusterId, keyId, purpose, messageHash, ecdsa } = request;
  const parts = [clusterId, keyId, purpose, messageHash];
  if (ecdsa === undefined) return taggedHashHex('bzzz/request/1', ...parts) as RequestId;
  return taggedHashHex('bzzz/request/2', ...parts, ecdsa.hash, ecdsa.path.join('/')) as RequestId;
}
