// Usage: node submit.mjs INPUT...
import { connect, readTokens } from 'bzzz-client';

const bzzz = connect({ tokens: await readTokens('fleet.login'), timeoutMs: 30_000 });
const increment = (last) => String(Number(last?.text() ?? 0) + 1);
for (const input of process.argv.slice(2)) {
  const job = await bzzz.update('fleet/last-job', increment, { keep: 1 });
  await bzzz.put(`fleet/jobs/${job.text()}/input`, input);
}
await bzzz.close();
