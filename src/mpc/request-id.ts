/**
 * The request id: a hash that is equal for equal signing requests. It is the idempotency key
 * under which a signature is stored and found again.
 * @module
 */

import type { ClusterId, KeyId, RequestId } from '../base/brands.ts';
import { taggedHashHex, toHex } from '../base/bytes.ts';
import { optionsOf } from './signing-options.ts';
import type { SignProposal, WireOptions } from './types.ts';

/** The values that identify a signing request. */
export interface RequestParts extends WireOptions {
  readonly clusterId: ClusterId;
  readonly keyId: KeyId;
  readonly purpose: string;
  /** SHA-256 of the message. */
  readonly messageHash: Uint8Array;
}

/** Returns the tagged SHA-256 of the parts, in hex. */
export function requestIdOf(request: RequestParts): RequestId {
  const { clusterId, keyId, purpose, messageHash } = request;
  const { hash, path, merkleRoot } = optionsOf(request);
  const id = (domain: string, ...options: readonly string[]): RequestId =>
    taggedHashHex(domain, clusterId, keyId, purpose, messageHash, ...options) as RequestId;
  if (merkleRoot !== undefined) return id('bzzz/request/4', path.join('/'), toHex(merkleRoot));
  if (hash !== undefined) return id('bzzz/request/2', hash, path.join('/'));
  return path.length === 0 ? id('bzzz/request/1') : id('bzzz/request/3', path.join('/'));
}

/** Returns the request id of each item. */
export const requestIdsOf = ({
  clusterId,
  keyId,
  purpose,
  items,
}: SignProposal): readonly RequestId[] =>
  items.map((item) => requestIdOf({ clusterId, keyId, purpose, ...item }));
