/** `bzzz queue`, on the outbox of a program that uses the client library. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../src/daemon/connector.ts';
import { ServedDaemon } from '../client/served-daemon.ts';
import { freePort } from '../support/free-port.ts';
import { inProcess } from './harness.ts';

const PAGE = 'ucxl://shared:notes@lab:page/a.md';

it('lists, retries and drops the writes that a program queued', async () => {
  const home = mkdtempSync(join(tmpdir(), 'bzzz-queue-'));
  const daemon = new ServedDaemon(await freePort());
  const url = `http://127.0.0.1:${daemon.port}`;
  // The library reads the environment of the process.
  vi.stubEnv('XDG_STATE_HOME', home);
  vi.stubEnv('BZZZ_DATA_DIR', home);
  vi.stubEnv('BZZZ_ENDPOINT', url);
  onTestFinished(() => {
    vi.unstubAllEnvs();
    rmSync(home, { recursive: true });
  });
  const queue = (...args: string[]) => inProcess(['queue', ...args], { home, env: {} });
  expect((await queue('ls')).stdout).toBe('no queued writes\n');

  await daemon.start();
  const program = connect({ endpoints: [url] });
  await program.put(PAGE, 'stale', { ifVersion: 7, optimistic: true });
  await program.settled();
  await program.close();
  await daemon.stop();

  const id = (await queue('ls', '-q')).stdout.trim();
  expect((await queue('ls')).stdout).toMatch(new RegExp(`^${id} +put +5 .* refused: `, 'm'));
  expect(JSON.parse((await queue('ls', '--json')).stdout)).toMatchObject([
    { refused: { code: 'CONFLICT' } },
  ]);
  expect((await queue('retry', id)).stdout).toMatch(/^requeued /);
  expect(JSON.parse((await queue('ls', '--json')).stdout)).toMatchObject([
    { id, address: PAGE, refused: null },
  ]);
  expect((await queue('drop', id)).stdout).toMatch(/^dropped /);
  expect((await queue('ls')).stdout).toBe('no queued writes\n');
  expect(JSON.parse((await queue('drop', id, '--json')).stdout)).toMatchObject({
    error: { code: 'NOT_FOUND' },
  });
});
