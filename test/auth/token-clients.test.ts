/** How the command line and the client library get their tokens, and warn about their expiry. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest';
import { D } from '../../src/base/setting.ts';
import { formatToken } from '../../src/base/token-text.ts';
import { connect, fromSettings, type TokenWarning } from '../../src/daemon/connector.ts';
import { inProcess } from '../cli/harness.ts';
import { NetworkHarness } from './harness.ts';

let h: NetworkHarness;
let good: string;
let revoked: string;

async function issue(name: string, ttlMs = 90 * D): Promise<string> {
  const created = await h.tokens.create({ name, may: [{ scope: 'read' }], ttlMs });
  const { pin } = h.access.identity();
  return formatToken({ ...created, pin, endpoints: [`127.0.0.1:${h.port}`] });
}

const file = (name: string): string => join(h.dir, name);
const run = (line: string, env: Record<string, string>) =>
  inProcess(line.split(' '), { home: h.dir, env });

beforeAll(async () => {
  h = await NetworkHarness.start();
  [good, revoked] = [await issue('good'), await issue('revoked')];
  await h.tokens.revoke('revoked');
  writeFileSync(file('good'), good, { mode: 0o600 });
  writeFileSync(file('revoked'), revoked, { mode: 0o600 });
});
afterEach(() => vi.unstubAllEnvs());
afterAll(() => h.stop());

it('selects the token by the documented precedence', async () => {
  const works = async (line: string, env: Record<string, string>): Promise<boolean> => {
    const { code, stderr } = await run(line, env);
    if (code !== 0) expect(stderr).toContain('the API token is not valid');
    return code === 0;
  };
  const local = { BZZZ_DATA_DIR: h.dir };
  expect([
    await works('key ls', { BZZZ_TOKEN: `# attic\r\n${good}\r` }),
    await works('key ls', { BZZZ_TOKEN_FILE: '~/good' }),
    await works('key ls', { BZZZ_TOKEN: good, BZZZ_TOKEN_FILE: file('revoked') }),
    await works('key ls', { BZZZ_TOKEN_FILE: file('good'), RUSTLE_TOKEN_FILE: file('revoked') }),
    await works(`key ls --token-file ${file('good')}`, { BZZZ_TOKEN: revoked }),
    await works(`key ls --data-dir ${h.dir}`, { BZZZ_TOKEN: revoked }),
    await works('key ls', { ...local, RUSTLE_TOKEN_FILE: file('revoked') }),
    await works('key ls', { BZZZ_ENDPOINT: h.url, RUSTLE_TOKEN_FILE: file('good') }),
  ]).not.toContain(false);
  expect(await works('key ls', { ...local, BZZZ_TOKEN: revoked })).toBe(false);
});

it.each(['BZZZ_TOKEN', 'BZZZ_TOKEN_FILE', 'BZZZ_ENDPOINT'])(
  'never prints a damaged token in %s, which does not affect the settings',
  async (name) => {
    const [, , secret = ''] = good.split('.');
    const env = { RUSTLE_TOKEN_FILE: file('good'), [name]: good.slice(0, 80) };
    const [failed, shown] = [await run('key ls', env), await run('config show --json', env)];
    expect([failed.code === 0, shown.code]).toEqual([false, 0]);
    expect(failed.stderr).toContain(name);
    expect(failed.stderr + shown.stdout + shown.stderr).not.toContain(secret);
  },
);

it('says where to run a command that a token from the environment cannot run', async () => {
  const { stderr } = await run('token ls', { BZZZ_TOKEN: good });
  expect(stderr).toMatch(/why: API tokens .*try: on the host itself, without BZZZ_TOKEN/s);
});

it("`key import` does not send its secret to the token's host", async () => {
  const line = 'key import SECRET --public SECRET --name old --participants attic,cellar';
  writeFileSync(file('secret'), 'five quite random words here', { mode: 0o600 });
  const events = h.auditEvents.length;
  const { stderr } = await run(line.replaceAll('SECRET', file('secret')), { BZZZ_TOKEN: good });
  expect(stderr).toMatch(/is restricted to .*was not sent .*without BZZZ_TOKEN/s);
  // The host audits every such request that it refuses.
  expect(h.auditEvents).toHaveLength(events);
});

it('fromSettings prefers the BZZZ_ variables', async () => {
  const env = {
    BZZZ_DATA_DIR: h.dir,
    BZZZ_TOKEN: `${good} ${revoked}`,
    BZZZ_ENDPOINT: h.url,
    RUSTLE_TOKEN_FILE: file('missing'),
    RUSTLE_BZZZ_ENDPOINTS: file('missing'),
  };
  for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value);
  expect(await fromSettings()).toMatchObject({ tokens: [good, revoked], endpoints: [h.url] });
});

it('a command warns once about a token that expires soon', async () => {
  const { code, stderr } = await run('status', { BZZZ_TOKEN: await issue('soon', 2 * D) });
  expect([code, stderr.match(/the API token soon for \S+ expires at/g)?.length]).toEqual([0, 1]);
  expect((await run('key ls', { BZZZ_TOKEN: good })).stderr).toBe('');
});

it('the library calls its hook once when its token has been rotated', async () => {
  const warnings: TokenWarning[] = [];
  const client = connect({
    tokens: [await issue('program')],
    outbox: file('outbox'),
    onTokenWarning(warning) {
      warnings.push(warning);
      throw new Error('a faulty hook');
    },
  });
  await client.call('GET /v1/keys');
  await h.tokens.rotate('program', { overlapMs: D });
  for (let i = 0; i < 3; i++) await client.call('GET /v1/keys');
  await client.close();
  expect(warnings).toMatchObject([{ status: 'rotated', name: 'program' }]);
});
