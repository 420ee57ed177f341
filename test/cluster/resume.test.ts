/** A restore as an API client sees it: its token and certificate work again after `bzzz resume`. */

import { rmSync, writeFileSync } from 'node:fs';
import { request } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { backUp } from '../support/backups.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { freePort } from '../support/free-port.ts';
import { hostKeyFinder } from '../support/host-keys.ts';

const RESTORE = 'bzzz restore host.backup --passphrase-file pass';

let cluster: Cluster;
let node: TestNode;
let port: number;
let ca: string;
let findKeys: () => string[];
const tokens = new Map<string, string>();

beforeAll(async () => {
  port = await freePort();
  // Without elections, a lone restored voter is ready at once.
  const env = { BZZZ_HTTP_LISTEN: `127.0.0.1:${port}`, BZZZ_ELECTION_ENABLED: 'false' };
  cluster = await Cluster.start(1, env);
  node = cluster.founder;
  for (const name of ['ci', 'vault', 'stolen']) {
    tokens.set(
      name,
      (await node.post<{ token: string }>('/v1/tokens', { name, may: ['read'] })).token,
    );
  }
  ca = (await node.get<{ certificate: string }>('/v1/certificate')).certificate;
  findKeys = hostKeyFinder(node.dataDir);
  writeFileSync(join(node.home, 'pass'), 'five random words', { mode: 0o600 });
  await backUp(node, join(node.home, 'host.backup'), join(node.home, 'pass'));
});
afterAll(() => cluster?.stop());

const headersOf = (name: string) => ({ authorization: `Bearer ${tokens.get(name)}` });

/** Calls the API with the certificate from before the restore, and returns the status and body. */
const call = (name: string): Promise<string> =>
  new Promise((done, fail) => {
    const options = { ca, headers: headersOf(name), agent: false };
    request(`https://127.0.0.1:${port}/v1/keys`, options, (response) =>
      text(response).then((body) => done(`${response.statusCode} ${body}`), fail),
    )
      .on('error', fail)
      .end();
  });

async function loseDisk(): Promise<void> {
  await node.kill();
  rmSync(node.dataDir, { recursive: true });
}

it('a waiting daemon serves the restored TLS key, and reports the suspended tokens', async () => {
  await loseDisk();
  node.setEnv({ BZZZ_KEY_PASSPHRASE_FILE: join(node.home, 'pass') });
  node.options = ['--wait'];
  node.spawn();
  await until('the daemon waits', () => node.get('/v1/status'));
  expect(await type(node, RESTORE)).toContain('3 API tokens are suspended');
  await node.ready();
  expect(await call('ci')).toMatch(/^401 .*ci is suspended.*bzzz resume/);
  expect((await node.cli(['token', 'ls'])).stdout).toMatch(/^ci .* suspended /m);
  for (const path of ['/v1/status', '/v1/doctor']) {
    expect(JSON.stringify(await node.get(path))).toContain('3 tokens suspended');
  }
});

it('resumes nothing without a confirmation, or if an item is unknown', async () => {
  expect(await type(node, 'bzzz resume --list')).toContain('suspended token:ci (read; expires');
  await expect(type(node, 'bzzz resume')).rejects.toThrow('requires confirmation');
  await expect(type(node, 'bzzz resume', 'n\n')).rejects.toThrow('Resume 3 items?');
  await expect(type(node, 'bzzz resume token:ci typo')).rejects.toThrow('is named typo');
  const items = [tokens.get('ci')?.split('.')[1], 'typo'].map((id) => ({ kind: 'token', id }));
  await expect(node.post('/v1/resume', { items })).rejects.toThrow('with ID typo');
  expect(await call('ci')).toMatch(/^401/);
});

it('resumes the named tokens, or all after a prompt, and audits each', async () => {
  await type(node, 'bzzz token revoke stolen; bzzz resume token:ci');
  expect(await call('ci')).toMatch(/^200/);
  expect(await call('vault')).toMatch(/^401/);
  expect(await type(node, 'bzzz resume', 'y\n')).toContain('resumed token:vault');
  await node.kill('SIGTERM');
  expect(findKeys()).toEqual([]);
  await node.start();
  expect(await call('vault')).toMatch(/^200/);
  expect(await call('stolen')).toMatch(/^401 .*not valid/);
  expect(JSON.stringify(await node.get('/v1/doctor'))).not.toMatch(/suspended|plain-identity/);
  expect(await node.get('/v1/audit?action=token.resume')).toMatchObject({
    rows: ['ci', 'vault'].map((name) => ({ actor: 'owner', details: { name } })),
  });
});
