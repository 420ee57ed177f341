/**
 * Builds the response to a PSBT, for the daemon and the mock backend.
 * @module
 */
import { toHex } from '../../base/bytes.ts';
import { assert } from '../../base/errors.ts';
import type { Spend } from '../policy/psbt-request.ts';
import type { PsbtResponse } from './responses.ts';

/** @param signatures one for each of the spend's inputs, in their order. */
export const psbtResponse = (
  { parsed, hash, inputs }: Spend,
  signatures: readonly Uint8Array[],
): PsbtResponse => ({
  txid: String(parsed.fields.txid),
  messageHash: toHex(hash),
  signatures: [...inputs.values()].map(({ index, sighashType }, i) => {
    const signature = signatures[i];
    assert(signature !== undefined, 'each input must have a signature');
    // BIP 341 appends every type but the default.
    const suffix = sighashType ? [sighashType] : [];
    return { input: index, signature: toHex(Uint8Array.of(...signature, ...suffix)) };
  }),
});
