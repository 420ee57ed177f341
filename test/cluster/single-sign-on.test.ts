/** Follows docs/how-to/single-sign-on.md with a real provider, Chromium and a guarded key. */
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { lacksBrowser, startBrowser } from '../support/browser.ts';
import { bzzzPath, Cluster, run, until } from '../support/cluster.ts';
import { freePort } from '../support/free-port.ts';
import { signIn, startProvider } from '../support/identity-provider.ts';
import { steps } from '../support/pages.ts';
import { lacks } from '../support/programs.ts';
import { Users } from '../support/users.ts';
import { openUi } from '../support/web-ui.ts';

const dir = mkdtempSync(join(tmpdir(), 'bzzz-sso-'));
const trust = { NODE_EXTRA_CA_CERTS: join(dir, 'ca.pem') };
const OK = { code: 0 };

let provider: Awaited<ReturnType<typeof startProvider>>;
let cluster: Cluster;
let users: Users;
let fixedUri: string;

/** Runs lines on a user's machine. Only the administrator has a login file. */
function sh(name: string, lines: string, more: NodeJS.ProcessEnv = {}) {
  const { env, home } = users.get(name);
  const PATH = `${dir}/bin:${dirname(bzzzPath)}:${process.env.PATH}`;
  const own = { ...env, ...(name !== 'admin' && { BZZZ_TOKEN_FILE: undefined }) };
  return run('sh', ['-ec', lines], { env: { ...own, ...trust, PATH, ...more }, cwd: home });
}

async function must(...args: Parameters<typeof sh>): Promise<string> {
  const { code, stdout, stderr } = await sh(...args);
  expect(code, stderr).toBe(0);
  return stdout;
}

beforeAll(async () => {
  fixedUri = `http://127.0.0.1:${await freePort()}/fixed`;
  provider = await startProvider({
    client_id: 'fixed',
    client_secret: 'shared',
    redirect_uris: [fixedUri],
  });
  writeFileSync(trust.NODE_EXTRA_CA_CERTS, provider.ca);
  mkdirSync(join(dir, 'bin'));
  writeFileSync(join(dir, 'bin/xdg-open'), `#!/bin/sh\nprintf %s "$1" > ${dir}/opened\n`, {
    mode: 0o755,
  });
  cluster = await Cluster.start(2, trust);
  users = await Users.init(cluster);
  await cluster.founder.post('/v1/keys', {
    name: 'release',
    suite: 'ed25519',
    threshold: 2,
    parties: 2,
    guard: { approvals: 0 },
  });
});
afterAll(async () => {
  await cluster?.stop();
  provider?.close();
  rmSync(dir, { recursive: true });
});

it.skipIf(lacks('curl') || lacks('jq'))(
  'a CI job signs, and renews its token when that is old',
  async () => {
    let [issued, ageSeconds, ref] = [0, 55 * 60, 'refs/heads/main'];
    // Imitates the token service of GitHub's runners.
    const runner = createServer(async ({ url = '', headers }, response) => {
      if (headers.authorization !== 'bearer job') return response.writeHead(401).end();
      const aud = new URLSearchParams(url).get('audience') ?? '';
      const iat = Math.floor(Date.now() / 1_000) - ageSeconds;
      issued++;
      const value = await provider.issue({
        aud,
        iat,
        exp: iat + 300,
        repository_id: '42',
        ref,
        event_name: 'push',
      });
      return response.end(JSON.stringify({ value }));
    });
    await once(runner.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => void runner.close());
    const env = {
      ACTIONS_ID_TOKEN_REQUEST_URL: `http://127.0.0.1:${(runner.address() as AddressInfo).port}/?v=2`,
      ACTIONS_ID_TOKEN_REQUEST_TOKEN: 'job',
      no_proxy: '*',
    };
    await must(
      'admin',
      steps('sso:job', { 'https://token.actions.githubusercontent.com': provider.url }),
    );
    const step = `echo 1 > app.tar.gz\n${steps('sso:step', { LINK: users.link })}`;
    await must('ci', `${step}bzzz verify release --file app.tar.gz --signature-file app.sig`, env);

    [issued, ageSeconds] = [0, 0];
    await must('ci', 'bzzz sign release --message 2; bzzz sign release --message 3', env);
    expect(issued).toBe(1);

    ref = 'refs/heads/other';
    expect(await sh('branch', step, env)).toMatchObject({
      code: 7,
      stderr: expect.stringContaining('no user'),
    });
  },
);

describe.skipIf(lacksBrowser('single sign-on'))('a person', () => {
  let browser: Browser;
  let link: string;

  beforeAll(async () => {
    browser = await startBrowser();
    const printed = await must(
      'admin',
      steps('sso:person', { 'https://sso.example.org': provider.url }),
    );
    link = /bzzz-link1\.\S+/.exec(printed)?.[0] ?? '';
  });
  afterAll(() => browser?.close());

  /** Runs a login, and completes or cancels it at the URL that it opens. */
  async function logIn(name: string, lines: string, cancels = false) {
    writeFileSync(join(dir, 'opened'), '');
    const running = sh(name, lines);
    const file = await until(
      'a browser is opened',
      () => readFileSync(join(dir, 'opened'), 'utf8') || undefined,
      60_000,
    );
    expect(await signIn(browser, `file://${file}`, cancels ? undefined : name)).toContain(
      'close this tab',
    );
    expect((await running).stderr).toContain(`\n${provider.url}/`);
    return running;
  }

  it('signs in with the browser, and signs with a guarded key', async () => {
    expect(await logIn('ada', steps('sso:login', { LINK: link }))).toMatchObject({
      ...OK,
      stdout: expect.stringMatching(/^ *user +ada$/m),
    });
    await must('ada', 'bzzz sign release --message hello');
  });

  it('uses the web UI with that login', async () => {
    const { env } = users.get('ada');
    const page = await openUi(browser, { ...env, ...trust, BZZZ_TOKEN_FILE: undefined });
    await page.getByText('Signed in as ada').waitFor();
    await page.getByRole('region', { name: 'Keys' }).getByRole('link', { name: 'release' }).click();
    await page.getByRole('region', { name: 'Holders' }).getByRole('link', { name: 'n2' }).waitFor();
  });

  it('is told of a canceled sign-in, and of an account that is no user', async () => {
    expect((await logIn('eve', `bzzz login ${link}`, true)).stderr).toContain('access_denied');
    expect((await logIn('eve', `bzzz login ${link}`)).stderr).toContain('no user');
    expect(readdirSync(users.get('eve').home)).not.toContain('.local');
  });

  it('chooses a client that needs a fixed port and a secret', async () => {
    await must(
      'admin',
      `bzzz user add bob --issuer ${provider.url} --client fixed --claim sub=bob --may read`,
    );
    const login = `bzzz login ${(await must('admin', 'bzzz access link -q')).trim()}`;
    expect((await sh('bob', login)).stderr).toContain('several identity providers');
    const fixed = `${login} --client fixed --redirect-uri ${fixedUri}`;
    expect((await logIn('bob', fixed)).stderr).toContain('--client-secret-file');
    expect(
      await logIn('bob', `echo shared > secret; ${fixed} --client-secret-file secret`),
    ).toMatchObject(OK);
  });

  it('keeps the login while the provider is down, also after the hosts restart', async () => {
    provider.close();
    expect(await sh('ada', `bzzz login ${link}`)).toMatchObject({
      code: 6,
      stderr: expect.stringMatching(/cannot use the identity provider.*connection refused/s),
    });
    await Promise.all(cluster.nodes.map((node) => node.kill('SIGTERM').then(() => node.start())));
    await cluster.meshed();
    await must('ada', 'bzzz sign release --message again');
  });
});
