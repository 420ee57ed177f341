/**
 * A user's program, which service-account.test.ts runs against the bundle. It performs the steps
 * named on its command line, and prints the result or the error of each as one JSON object.
 */
import { createRequire } from 'node:module';
import { connect, fromSettings, readTokens } from './client/node.js';

const { STORE_URL, NOBODY_URL, OUTBOX } = process.env;
const address = `ucxl://shared:notes@lab:page/${process.pid}.md`;

async function withConnector(options, use) {
  const bzzz = connect({ outbox: OUTBOX, ...options });
  try {
    return await use(bzzz);
  } finally {
    await bzzz.close();
  }
}

async function readAndWrite(bzzz) {
  await bzzz.put(address, 'hello');
  const text = (await bzzz.get(address)).text();
  const kinds = [];
  for await (const { kind } of bzzz.watch(address, { after: '0.0' })) {
    if (kinds.push(kind) === 2) break;
    await bzzz.rm(address);
  }
  const { signature } = await bzzz.sign('release', 'hello');
  return [text, ...kinds, signature.length, await bzzz.pending(), await bzzz.settled()];
}

const steps = {
  settings: async () =>
    withConnector(await fromSettings(), async (bzzz) => {
      const calls = Array.from({ length: 20 }, () => bzzz.call('GET /v1/status'));
      const [{ cluster }] = await Promise.all(calls);
      const { retryAttempts } = await fromSettings();
      return [cluster, bzzz.health().status, bzzz.metrics().component, retryAttempts];
    }),
  tokens: async () => (await readTokens(process.env.RUSTLE_TOKEN_FILE)).length,
  records: () => withConnector({ endpoints: [STORE_URL] }, readAndWrite),
  mock: () => withConnector({ backend: 'mock' }, readAndWrite),
  require: () =>
    !process.features.require_module ||
    createRequire(import.meta.url)('./client/node.js').connect === connect,
  queue: () =>
    withConnector({ backend: 'hybrid', endpoints: [NOBODY_URL] }, async (bzzz) => {
      const { queued } = await bzzz.put(address, 'later');
      return queued;
    }),
  optimistic: () =>
    withConnector({ endpoints: [STORE_URL] }, async (bzzz) => {
      await bzzz.put(address, 'soon', { optimistic: true });
      await bzzz.settled();
      return (await bzzz.get(address)).text();
    }),
  settle: () => withConnector({ endpoints: [NOBODY_URL] }, (bzzz) => bzzz.settled()),
  drop: () =>
    withConnector({ endpoints: [NOBODY_URL] }, async (bzzz) => {
      for (const { id } of await bzzz.pending()) await bzzz.drop(id);
      return bzzz.pending();
    }),
};

const results = {};
for (const name of process.argv.slice(2)) {
  try {
    results[name] = await steps[name]();
  } catch ({ code, message, hint }) {
    results[name] = { code, message, hint };
  }
}
process.stdout.write(JSON.stringify(results));
