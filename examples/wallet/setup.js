// Usage: node setup.js
import { writeFileSync } from 'node:fs';
import { connect, readTokens } from 'bzzz-client';
import { createKeys } from './wallet.js';

const bzzz = connect({ tokens: await readTokens('shop.login') });
try {
  const keys = await createKeys(bzzz);
  // `wx` fails if the file exists. Customers may have funds at the addresses of its keys.
  writeFileSync('keys.json', JSON.stringify(keys, undefined, 2), { flag: 'wx' });
} finally {
  await bzzz.close();
}
