/**
 * A laptop wakes on another network: its old connections get no answer, while new ones work. A
 * firewall in a private network namespace drops the packets, and the timeouts are the real ones.
 */
import { execFile, spawnSync } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';

const source = (path: string): string => new URL(`../../src/${path}`, import.meta.url).href;
const canFilter = spawnSync('unshare', ['-n', 'nft', 'add table inet sleep']).status === 0;

/** The server goes silent on the first connection for each route, and answers on the second. */
const PROGRAM = `
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { ControlClient } from '${source('cli/terminal/client.ts')}';
import { readEndpoints } from '${source('client/node/endpoints.ts')}';
execFileSync('ip', ['link', 'set', 'lo', 'up']);
execFileSync('nft', ['add table inet sleep; add chain inet sleep in { type filter hook input priority 0; }']);
const seen = new Set();
const server = createServer(({ url, method, headers, socket }, response) => {
  const isWatch = method === 'GET';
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
console.log(JSON.stringify(await Promise.all([watched, post('/v1/sign'), post('/v1/keys')])));
process.exit();`;

it.skipIf(!canFilter)(
  'resumes a watch and a signing request, and fails a request that is unsafe to repeat',
  async () => {
    const command = ['-n', process.execPath, '--input-type=module', '-e', PROGRAM];
    const { stdout } = await promisify(execFile)('unshare', command, { timeout: 110_000 });
    expect(JSON.parse(stdout)).toEqual(['f.1', 'signed', 'DAEMON_UNREACHABLE']);
  },
  120_000,
);
