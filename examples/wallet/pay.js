// Usage: node pay.js CUSTOMER RECIPIENT ETHER NONCE > payment.json
import { connect, readTokens } from 'bzzz-client';
import { parseEther, parseGwei } from 'viem';
import { openAccount, signPayment } from './wallet.js';

const [customer, to, ether, nonce] = process.argv.slice(2);
if (!/^\d+$/.test(nonce)) throw new Error('usage: node pay.js CUSTOMER RECIPIENT ETHER NONCE');
const transaction = {
  chainId: 11155111, // The Sepolia test network
  to,
  value: parseEther(ether),
  nonce: Number(nonce),
  gas: 21_000n,
  maxFeePerGas: parseGwei('30'),
  maxPriorityFeePerGas: parseGwei('1'),
};

const bzzz = connect({ tokens: await readTokens('shop.login') });
try {
  console.error(`Paying from ${await openAccount(bzzz, customer)}`);
  console.log(JSON.stringify(await signPayment(bzzz, customer, transaction)));
} finally {
  await bzzz.close();
}
