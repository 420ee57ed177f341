/** Checks Taproot spends with the script interpreter of bitcore-lib, which shares no code with the signers. */
import { createRequire } from 'node:module';
import { verifySchnorr } from 'tiny-secp256k1';

// The library has no type declarations.
const bitcore = createRequire(import.meta.url)('bitcore-lib');
// The library's own check rejects valid signatures if the public key starts with a zero byte.
bitcore.crypto.Schnorr.verify = (
  publicKey: Uint8Array,
  sighash: Uint8Array,
  signature: { toBuffer(): Buffer },
): boolean => verifySchnorr(sighash, publicKey, signature.toBuffer().subarray(0, 64));
const { Interpreter } = bitcore.Script;
const FLAGS = ['P2SH', 'WITNESS', 'TAPROOT'].reduce(
  (all, name) => all | Interpreter[`SCRIPT_VERIFY_${name}`],
  0,
);

export interface Output {
  readonly address: string;
  readonly satoshis: number;
}

/** Returns whether each input may spend its coin, and the transaction's outputs on the test network. */
export function checkSpend(hex: string, coins: readonly Output[]) {
  const tx = new bitcore.Transaction(hex);
  const scripts = coins.map(({ address }) => bitcore.Script.fromAddress(address));
  // The signature covers the scripts and amounts of all coins (BIP 341).
  for (const [i, { satoshis }] of coins.entries())
    tx.inputs[i].output = new bitcore.Transaction.Output({ script: scripts[i], satoshis });
  const valid = coins.map(({ satoshis }, i): boolean => {
    const witness = tx.inputs[i].getWitnesses();
    return new Interpreter().verify(
      new bitcore.Script(),
      scripts[i],
      tx,
      i,
      FLAGS,
      witness,
      satoshis,
    );
  });
  const outputs = tx.outputs.map(
    (one: { script: { toAddress(network: string): unknown }; satoshis: number }): Output => ({
      address: String(one.script.toAddress('testnet')),
      satoshis: one.satoshis,
    }),
  );
  return { valid, outputs };
}
