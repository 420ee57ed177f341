/**
 * Tells a requester's mistake from a refusal by policy, for keys with Ethereum rules. Only the
 * requester's own host makes this distinction. Other holders refuse whatever they cannot decode.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { findNearMiss } from '../../formats/ethereum/near-miss.ts';
import type { SigningRequest } from './request.ts';

/**
 * @param thrown the error of `checkMessage`.
 * @returns BAD_REQUEST for a syntax error, the refusal with a specific hint for another mistake, or
 * else `thrown`.
 */
export function explainRefusal(
  thrown: unknown,
  { key, message, shown: preimage, ecdsa }: SigningRequest,
): unknown {
  const isRefusal = thrown instanceof BzzzError && thrown.details.rule === 'form';
  const isEthereum = key.allow?.some(({ form }) => form.startsWith('eth-'));
  if (!isRefusal || !isEthereum || ecdsa === undefined || !(message instanceof Uint8Array))
    return thrown;
  const miss = findNearMiss({ message, preimage }, ecdsa.hash);
  if (miss === undefined) return thrown;
  const { problem, hint } = miss;
  return miss.isSyntaxError
    ? new BzzzError('BAD_REQUEST', problem, { hint })
    : new BzzzError(thrown.code, thrown.message, { why: problem, hint, details: thrown.details });
}
