// A wallet backend with one Ethereum account, and one threshold key, for each customer.
import { hexToBytes, parseSignature, parseTransaction, serializeTransaction } from 'viem';
import { retry } from './retry.js';

const ETHEREUM = { hash: 'keccak256' };
const keyOf = (customer) => `customer-${customer}`;

/** Returns the customer's Ethereum account. The first call creates its key. */
export async function openAccount(bzzz, customer) {
  const key = await retry(() => bzzz.createKey(keyOf(customer), { suite: 'ecdsa-secp256k1' }));
  return retry(() => bzzz.exportKey(key.name, 'ethereum'));
}

/** Signs a transaction. The returned payment has the address of the signature in the cluster. */
export async function signPayment(bzzz, customer, transaction) {
  const unsigned = serializeTransaction(transaction);
  const { address } = await retry(() => bzzz.sign(keyOf(customer), hexToBytes(unsigned), ETHEREUM));
  return { customer, unsigned, address };
}

/** Fetches and verifies a payment's signature, and returns the signed transaction. */
export async function completePayment(bzzz, { customer, unsigned, address }) {
  const { signature } = await retry(() => bzzz.result(address));
  const message = hexToBytes(unsigned);
  const isValid = await retry(() => bzzz.verify(keyOf(customer), message, signature, ETHEREUM));
  if (!isValid) throw new Error(`customer ${customer} did not sign this transaction`);
  return serializeTransaction(parseTransaction(unsigned), parseSignature(`0x${signature}`));
}
