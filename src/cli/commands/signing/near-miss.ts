/**
 * Refuses a signature that is probably not the one that the user wants. A key without rules signs any
 * bytes, so nothing else would reveal that a transaction was signed as text or with the wrong hash.
 * @module
 */
import { BzzzError } from '../../../base/errors.ts';
import type { MessageInput } from '../../../formats/types.ts';
import type { FileOptions } from './sign-options.ts';

/**
 * @param suiteOf returns the key's suite, if the user may read it. It is called only for a near miss.
 * @throws BAD_USAGE.
 */
export async function refuseNearMiss(
  input: Pick<MessageInput, 'message' | 'preimage'>,
  { hash = 'sha256', verbatim }: FileOptions,
  suiteOf: () => Promise<string | undefined>,
): Promise<void> {
  if (verbatim) return;
  // Import lazily, so that other commands start faster.
  const { findNearMiss } = await import('../../../formats/ethereum/near-miss.ts');
  const miss = findNearMiss(input, hash);
  if (miss === undefined || miss.isUnchecked) return;
  if (![undefined, 'ecdsa-secp256k1'].includes(await suiteOf())) return;
  throw new BzzzError('BAD_USAGE', miss.problem, {
    hint: `${miss.hint}; to sign it as it is, add --verbatim`,
  });
}
