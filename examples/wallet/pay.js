import { readFileSync } from 'node:fs';
import { connect, readTokens } from 'bzzz-client';
import { parseUnits } from 'viem';
import { signBitcoinPayment } from './bitcoin.js';
import { signEthereumPayment } from './ethereum.js';
import { signSolanaPayment } from './solana.js';

const USAGE = `Usage: node pay.js ethereum CUSTOMER RECIPIENT ETHER NONCE
       node pay.js solana CUSTOMER RECIPIENT SOL BLOCKHASH
       node pay.js solana CUSTOMER RECIPIENT SOL NONCE NONCE_ACCOUNT
       node pay.js bitcoin CUSTOMER RECIPIENT BTC TXID:VOUT:SATOSHIS...`;

function parseLifetime([hash, nonceAccountAddress]) {
  if (nonceAccountAddress) return { nonce: hash, nonceAccountAddress };
  // The block height is not part of the transaction. Only waiting for a confirmation needs it.
  return { blockhash: hash, lastValidBlockHeight: 0n };
}

function parseCoin(text) {
  const [txid, vout, value] = text.split(':');
  return { txid, vout: Number(vout), value: BigInt(value) };
}

const [chain, customer, to, amount, ...rest] = process.argv.slice(2);
const CHAINS = new Map([
  ['ethereum', [signEthereumPayment, 18, () => ({ nonce: Number(BigInt(rest[0])) })]],
  ['solana', [signSolanaPayment, 9, () => ({ lifetime: parseLifetime(rest) })]],
  ['bitcoin', [signBitcoinPayment, 8, () => ({ coins: rest.map(parseCoin) })]],
]);
const [signPayment, decimals, chainState] = CHAINS.get(chain) ?? [];
// `parseUnits` would round an amount with too many decimals.
if (!signPayment || !new RegExp(`^\\d+(\\.\\d{1,${decimals}})?$`).test(amount) || !rest[0]) {
  console.error(USAGE);
  process.exit(2);
}

let bzzz;
try {
  const payment = { customer, to, amount: parseUnits(amount, decimals), ...chainState() };
  const keys = JSON.parse(readFileSync('keys.json', 'utf8'));
  bzzz = connect({ tokens: await readTokens('shop.login') });
  console.log(await signPayment(bzzz, keys[chain], payment));
} catch (error) {
  // viem adds several lines to `message`.
  const message = error.shortMessage ?? error.message;
  if (error.code === 'REFUSED_BY_POLICY') console.error(`refused: ${message}`);
  else console.error(`error: ${message}${error.code ? ` (${error.code})` : ''}`);
  process.exitCode = 1;
} finally {
  await bzzz?.close();
}
