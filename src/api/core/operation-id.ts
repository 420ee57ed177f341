/**
 * The *operation ID*, a correlation ID that ties together the audit entries of one signature or
 * decryption on all hosts. A client can choose it, so it must never decide anything.
 * @module
 */
import { randomUUID } from 'node:crypto';
import { decodeStatement } from '../../access/verifier.ts';
import { toHex } from '../../base/bytes.ts';

/** @param input a request's body or query. */
function nonceIn(input: unknown): string | undefined {
  const { evidence } = (input ?? {}) as { readonly evidence?: unknown };
  if (typeof evidence !== 'string') return undefined;
  try {
    return toHex(decodeStatement('request', Buffer.from(evidence, 'base64')).body.nonce);
  } catch {
    return undefined; // the operation reports malformed evidence
  }
}

/**
 * Returns 32 hex digits. A user's signed request keeps its nonce when it is retried on another
 * host, so that nonce is the ID.
 * @param claimed the ID in the request's header, which does the same for a token.
 */
export const operationIdOf = (body: unknown, query: unknown, claimed: string | undefined): string =>
  nonceIn(body) ?? nonceIn(query) ?? claimed ?? randomUUID().replaceAll('-', '');
