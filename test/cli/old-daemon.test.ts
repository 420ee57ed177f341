/** Tests the error of a command whose route or option the daemon does not have. */
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { inProcess } from './harness.ts';

it('a command says that a daemon without its route is too old', async () => {
  const home = mkdtempSync(join(tmpdir(), 'bzzz-old-'));
  const socket = join(home, 'old.sock');
  const old = createServer(({ method, url = '' }, response) => {
    const [unknownRoute] = url.split('?');
    const message = `unknown route ${method} ${unknownRoute}`;
    const error = { code: 'NOT_FOUND', message, details: { unknownRoute } };
    response.writeHead(404).end(JSON.stringify({ error }));
  }).listen(socket);
  const run = async (...args: string[]) =>
    (await inProcess(['--socket', socket, ...args], { home })).stderr;
  try {
    expect(await run('notify', 'test')).toMatch(/too old for `bzzz notify test`/);
    expect(await run('snapshot', 'save', join(home, 'x'))).toMatch(/too old for `bzzz snapshot/);
    expect(await run('token', 'revoke', '')).not.toMatch(/too old/);
  } finally {
    old.close();
    rmSync(home, { recursive: true });
  }
});
