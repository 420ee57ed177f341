import { readFileSync } from 'node:fs';
import { connect, readTokens } from 'bzzz-client';
import { signBitcoinPayment } from './bitcoin.js';
import { signEthereumPayment } from './ethereum.js';
import { signSolanaPayment } from './solana.js';

const USAGE = `Usage: node pay.js ethereum CUSTOMER RECIPIENT WEI NONCE
       node pay.js solana CUSTOMER RECIPIENT LAMPORTS BLOCKHASH
       node pay.js bitcoin CUSTOMER RECIPIENT SATOSHIS TXID:VOUT:SATOSHIS...`;

function parseCoin(text) {
  const [txid, vout, value] = text.split(':');
  return { txid, vout: Number(vout), value: BigInt(value) };
}

const [chain, customer, to, amount, ...rest] = process.argv.slice(2);
const CHAINS = {
  ethereum: [signEthereumPayment, () => ({ nonce: Number(BigInt(rest[0])) })],
  // The block height is not part of the transaction. Only waiting for a confirmation needs it.
  solana: [
    signSolanaPayment,
    () => ({ lifetime: { blockhash: rest[0], lastValidBlockHeight: 0n } }),
  ],
  bitcoin: [signBitcoinPayment, () => ({ coins: rest.map(parseCoin) })],
};
if (!Object.hasOwn(CHAINS, chain) || !/^\d+$/.test(amount) || !rest[0]) {
  console.error(USAGE);
  process.exit(2);
}
const [signPayment, chainState] = CHAINS[chain];
const payment = { customer, to, amount: BigInt(amount), ...chainState() };

const keys = JSON.parse(readFileSync('keys.json', 'utf8'));
const bzzz = connect({ tokens: await readTokens('shop.login') });
try {
  console.log(await signPayment(bzzz, keys[chain], payment));
} finally {
  await bzzz.close();
}
