/**
 * Refuses a signature that is probably not the one that the user wants. A key without rules signs any
 * bytes, so nothing else would reveal that a transaction was signed as text or with the wrong hash.
 * @module
 */
import { BzzzError } from '../../../base/errors.ts';
import type { MessageInput } from '../../../formats/types.ts';
import type { FileOptions } from './sign-options.ts';

/** The start of printable text that is not hex. No Ethereum message starts like that. */
const PLAIN_TEXT = /^(?![\s"'0-9a-fx]{8})[ -~]/i;

/**
 * @param suiteOf returns the key's suite, if the user may read it. It is called only for a near miss.
 * @throws BAD_USAGE.
 */
export async function refuseNearMiss(
  input: Pick<MessageInput, 'message' | 'preimage'>,
  { hash = 'sha256', verbatim }: FileOptions,
  suiteOf: () => Promise<string | undefined>,
): Promise<void> {
  const start = String.fromCharCode(...input.message.subarray(0, 8));
  if (verbatim || (hash === 'sha256' && PLAIN_TEXT.test(start))) return;
  // Import lazily, so that other messages are signed sooner.
  const { findNearMiss } = await import('../../../formats/ethereum/near-miss.ts');
  const miss = findNearMiss(input, hash);
  if (miss === undefined || miss.isUnchecked) return;
  if (![undefined, 'ecdsa-secp256k1'].includes(await suiteOf())) return;
  throw new BzzzError('BAD_USAGE', miss.problem, {
    hint: `${miss.hint}; to sign it as it is, add --verbatim`,
  });
}
