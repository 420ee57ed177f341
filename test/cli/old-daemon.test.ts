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
    const message = `unknown route ${method} ${url.split('?')[0]}`;
    response.writeHead(404).end(JSON.stringify({ error: { code: 'NOT_FOUND', message } }));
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

it.each(['present', 'missing'])('get --consistent of a %s file fails with 0.5', async (name) => {
  const home = mkdtempSync(join(tmpdir(), 'bzzz-old-'));
  const socket = join(home, 'old.sock');
  const old = createServer(({ url = '' }, response) => {
    const fail = (status: number, code: string, details = {}) =>
      response.writeHead(status).end(JSON.stringify({ error: { code, message: code, details } }));
    if (!url.includes('/content')) fail(400, 'BAD_REQUEST', { wants: 'no field named consistent' });
    else if (name === 'missing') fail(404, 'NOT_FOUND');
    else response.writeHead(200, { 'content-type': 'application/octet-stream' }).end('old');
  }).listen(socket);
  try {
    const args = ['--socket', socket, 'get', `ucxl://shared:b@c:d/${name}`, '--consistent'];
    expect(await inProcess(args, { home })).toMatchObject({
      stdout: '',
      stderr: expect.stringContaining('does not support consistent reads'),
    });
  } finally {
    old.close();
    rmSync(home, { recursive: true });
  }
});
