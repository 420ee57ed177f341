import { initEccLib, networks, Psbt } from 'bitcoinjs-lib';
import { taprootSigner } from 'bzzz-client/bitcoin';
import * as ecc from 'tiny-secp256k1';
import { pathOf } from './wallet.js';

// bitcoinjs-lib needs a curve library to recognize Taproot outputs.
initEccLib(ecc);

const FEE = 1_000n;
/** Nodes do not relay a smaller Taproot output. */
const MIN_CHANGE = 330n;

/**
 * Signs a transfer of `amount` satoshis. Returns the transaction for `sendrawtransaction`.
 * @param coins unspent outputs at the customer's address, each `{ txid, vout, value }`.
 */
export async function signBitcoinPayment(bzzz, key, { customer, to, amount, coins }) {
  const signer = await taprootSigner(bzzz, key.keyId, {
    path: pathOf(customer),
    network: 'testnet',
  });
  const change = coins.reduce((sum, { value }) => sum + value, 0n) - amount - FEE;
  if (change < 0n) throw new Error(`the payment needs ${-change} more satoshis`);

  const psbt = new Psbt({ network: networks.testnet });
  for (const { txid, vout, value } of coins) {
    const witnessUtxo = { script: signer.output, value };
    psbt.addInput({ hash: txid, index: vout, witnessUtxo, tapInternalKey: signer.tapInternalKey });
  }
  psbt.addOutput({ address: to, value: amount });
  if (change >= MIN_CHANGE) psbt.addOutput({ address: signer.address, value: change });

  // The hosts get the whole transaction, so they can apply the limits and recognize the change.
  await signer.signPsbt(psbt);
  return psbt.finalizeAllInputs().extractTransaction().toHex();
}
