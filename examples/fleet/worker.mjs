// Usage: node worker.mjs NAME
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, readTokens } from 'bzzz-client';

const [worker] = process.argv.slice(2);
const bzzz = connect({ tokens: await readTokens('fleet.login'), timeoutMs: 30_000 });
const parse = async (file) => JSON.parse(file.text());
let config = (await parse(await bzzz.get('fleet/config')).catch(report)) ?? { workMs: 0 };

const announce = () => bzzz.put(`fleet/workers/${worker}`, 'JavaScript', { ttl: '10s' });
setInterval(() => announce().catch(console.error), 3_000);
await Promise.all([announce(), followConfig(), followJobs()]);

async function followConfig() {
  for await (const { value } of bzzz.watch('fleet/config', { after: '0.0', values: true }))
    if (value) config = (await parse(value).catch(report)) ?? config;
}

// A job is worth a try when it arrives, and when its claim is released or expires.
async function followJobs() {
  for await (const { kind, path } of bzzz.watch('fleet/jobs', { after: '0.0' }))
    if (kind === 'rm' || path.endsWith('/input')) await run(path.split('/')[2]).catch(report);
}

async function run(job) {
  const { files } = await bzzz.list(`fleet/jobs/${job}`);
  if (files.length !== 1 || !files[0].path.endsWith('/input')) return; // It is claimed or done.
  await using claim = await bzzz.lock(`fleet/jobs/${job}/claim`, { ttl: '10s', wait: 0 });
  await sleep(config.workMs, undefined, { signal: claim.signal });
  const message = JSON.stringify({ job, worker, output: files[0].text().toUpperCase() });
  const { signature } = await bzzz.sign('fleet-results', message);
  const result = JSON.stringify({ message, signature });
  const { address } = await bzzz.put(`fleet/jobs/${job}/result`, result, { ifVersion: 0 });
  console.log(job, address);
}

function report(error) {
  if (error.code !== 'CONFLICT') console.error(error);
}
