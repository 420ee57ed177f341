/**
 * Builds the response to a PSBT, for the daemon and the mock backend.
 * @module
 */
import { toHex } from '../../base/bytes.ts';
import type { Spend } from '../policy/psbt-request.ts';
import type { PsbtResponse } from './responses.ts';

/** @param signatures one for each of the spend's inputs, in their order. */
export const psbtResponse = (
  { parsed, hash, inputs }: Spend,
  signatures: readonly Uint8Array[],
): PsbtResponse => ({
  txid: String(parsed.fields.txid),
  messageHash: toHex(hash),
  signatures: [...inputs.values()].map(({ index, sighashType }, i) => ({
    input: index,
    // BIP 341 appends every type but the default.
    signature: toHex(
      Uint8Array.of(...(signatures[i] ?? []), ...(sighashType ? [sighashType] : [])),
    ),
  })),
});
