/**
 * Warns if a signature is probably not the one that the user wanted. A key without rules signs any
 * bytes, so nothing else would reveal that a transaction was signed as text or with the wrong hash.
 * @module
 */
import type { EcdsaHash } from '../../../formats/types.ts';
import type { Context } from '../../terminal/context.ts';

/**
 * Prints the warning even with `--json`, because the caller may read only the signature.
 * @returns the `warnings` field of the result, if there is a warning.
 */
export async function warnOfNearMiss(
  context: Context,
  { suite, hash = 'sha256' }: { readonly suite: string; readonly hash?: EcdsaHash | undefined },
  message: Uint8Array,
  preimage?: Uint8Array,
): Promise<{ readonly warnings?: readonly string[] }> {
  if (suite !== 'ecdsa-secp256k1') return {};
  // Import lazily, so that other commands start faster.
  const { findNearMiss } = await import('../../../formats/ethereum/near-miss.ts');
  const miss = findNearMiss({ message, preimage }, hash);
  if (miss === undefined) return {};
  const warnings = [`signed as given, but ${miss.problem}; ${miss.hint}`];
  context.warnAlways(warnings);
  return { warnings };
}
