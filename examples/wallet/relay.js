// Usage: node relay.js < payment.json
import { json } from 'node:stream/consumers';
import { connect, readTokens } from 'bzzz-client';
import { completePayment } from './wallet.js';

const bzzz = connect({ tokens: await readTokens('relay.login') });
try {
  console.log(await completePayment(bzzz, await json(process.stdin)));
} finally {
  await bzzz.close();
}
