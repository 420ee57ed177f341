// Usage: node results.mjs
import { connect, readTokens } from 'bzzz-client';

const bzzz = connect({ tokens: await readTokens('fleet.login'), timeoutMs: 30_000 });
for (const file of (await bzzz.list('fleet/jobs/*/result')).files) {
  const { message, signature } = JSON.parse(file.text());
  const isValid = await bzzz.verify('fleet-results', message, signature);
  console.log(isValid ? 'valid' : 'INVALID', message);
}
await bzzz.close();
