// Usage: node deposit.js CUSTOMER
import { readFileSync } from 'node:fs';
import { depositAddresses } from './wallet.js';

const keys = JSON.parse(readFileSync('keys.json', 'utf8'));
for (const [chain, address] of Object.entries(depositAddresses(keys, process.argv[2]))) {
  console.log(chain, address);
}
