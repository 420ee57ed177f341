/**
 * A laptop wakes on another network: its old connections get no answer, while new ones work. A
 * firewall in a private network namespace drops the packets, and the timeouts are the real ones.
 */
import { execFile, spawnSync } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';

const source = (path: string): string => new URL(`../../src/${path}`, import.meta.url).href;
const canFilter = spawnSync('unshare', ['-n', 'nft', 'add table inet sleep']).status === 0;

/**
 * The server goes silent on the first connection for each route, and answers on the second. The
 * outage ends after TCP keepalive has given up, and `/v1/keys` then answers on its first connection.
 */
const PROGRAM = `
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { ControlClient } from '${source('cli/terminal/client.ts')}';
import { readEndpoints } from '${source('client/node/endpoints.ts')}';
execFileSync('ip', ['link', 'set', 'lo', 'up']);
execFileSync('nft', ['add table inet sleep; add chain inet sleep in { type filter hook input priority 0; }']);
const seen = new Set();
let waiting;
const server = createServer(({ url, method, headers, socket }, response) => {
  const isWatch = method === 'GET';
  if (url === '/v1/keys') waiting = response;
  if (seen.has(url)) {
    return response.end(isWatch ? 'data: {"cursor":"' + headers['last-event-id'] + '"}\\n\\n' : '"signed"');
  }
  seen.add(url);
  if (isWatch) response.write('id: f.1\\n\\n');
  const drop = (side) => 'add rule inet sleep in tcp ' + side + ' ' + socket.remotePort + ' drop';
  setTimeout(() => execFileSync('nft', [drop('sport') + '; ' + drop('dport')]), 1000);
});
await once(server.listen(8750, '127.0.0.1'), 'listening');
const [endpoint] = readEndpoints(['http://127.0.0.1:8750'], [], []);
const client = new ControlClient({ socketPath: '', endpoint, timeoutMs: 100000 });
const post = (path) => client.call('POST', path, { json: {} }).catch(({ code }) => code);
const watched = client.watch('*').next().then(({ value }) => value.cursor);
const created = post('/v1/keys');
const resumed = await Promise.all([watched, post('/v1/sign')]);
await sleep(5000);
execFileSync('nft', ['flush chain inet sleep in']);
waiting.end('"created"');
console.log(JSON.stringify([...resumed, await created]));
process.exit();`;

it.skipIf(!canFilter)(
  'resumes a watch and a signing request, and keeps a request that is unsafe to repeat open',
  async () => {
    const command = ['-n', process.execPath, '--input-type=module', '-e', PROGRAM];
    const { stdout } = await promisify(execFile)('unshare', command, { timeout: 110_000 });
    expect(JSON.parse(stdout)).toEqual(['f.1', 'signed', 'created']);
  },
  120_000,
);
