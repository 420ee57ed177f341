import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { getPublicKeyFromAddress, getTransactionDecoder, verifySignature } from '@solana/kit';
import { address, networks, Transaction } from 'bitcoinjs-lib';
import { connect } from 'bzzz-client';
import { verifySchnorr } from 'tiny-secp256k1';
import { recoverTransactionAddress } from 'viem';
import { signBitcoinPayment } from './bitcoin.js';
import { signEthereumPayment } from './ethereum.js';
import { signSolanaPayment } from './solana.js';
import { createKeys, depositAddresses } from './wallet.js';

const bzzz = connect({ backend: 'mock' });
after(() => bzzz.close());
const keys = await createKeys(bzzz);
const [from, to] = [depositAddresses(keys, 42), depositAddresses(keys, 43)];
const payment = (chain) => ({ customer: 42, to: to[chain], amount: 5_000n });

test("the customer's Ethereum address signs", async () => {
  const options = { ...payment('ethereum'), nonce: 0 };
  const serializedTransaction = await signEthereumPayment(bzzz, keys.ethereum, options);
  assert.equal(await recoverTransactionAddress({ serializedTransaction }), from.ethereum);
});

test("the customer's Solana address signs", async () => {
  const lifetime = { blockhash: '1'.repeat(32), lastValidBlockHeight: 0n };
  const signed = await signSolanaPayment(bzzz, keys.solana, { ...payment('solana'), lifetime });
  const { signatures, messageBytes } = getTransactionDecoder().decode(
    Buffer.from(signed, 'base64'),
  );
  const publicKey = await getPublicKeyFromAddress(from.solana);
  assert.ok(await verifySignature(publicKey, signatures[from.solana], messageBytes));
});

test("the customer's Bitcoin address signs", async () => {
  const coins = [{ txid: 'ab'.repeat(32), vout: 0, value: 10_000n }];
  const signed = await signBitcoinPayment(bzzz, keys.bitcoin, { ...payment('bitcoin'), coins });
  const transaction = Transaction.fromHex(signed);
  const script = address.toOutputScript(from.bitcoin, networks.testnet);
  const hash = transaction.hashForWitnessV1(0, [script], [10_000n], Transaction.SIGHASH_DEFAULT);
  assert.ok(verifySchnorr(hash, script.subarray(2), transaction.ins[0].witness[0]));
});
