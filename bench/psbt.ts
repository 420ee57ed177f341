/** Builds Bitcoin payments for benchmarks. */
import { randomBytes } from 'node:crypto';
import { Psbt } from 'bitcoinjs-lib';
import type { TaprootSigner } from '../src/client/wallets/bitcoin.ts';

/** Returns a PSBT that pays one new coin of each signer to a random address. */
export function unsignedPsbt(signers: readonly TaprootSigner[]): Psbt {
  const psbt = new Psbt();
  for (const { output: script, tapInternalKey } of signers) {
    const witnessUtxo = { script, value: 2_000n };
    psbt.addInput({ hash: randomBytes(32), index: 0, witnessUtxo, tapInternalKey });
  }
  const script = Uint8Array.of(0, 20, ...randomBytes(20));
  return psbt.addOutput({ script, value: BigInt(signers.length) * 2_000n - 500n });
}
