/** How a command chooses between the saved login and a daemon, and the hints for each kind of caller. */

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { userLacks } from '../../src/auth/scope.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { LOG_IN_AGAIN, LOGIN_COMMAND, OR_READ_STALE } from '../../src/base/hints.ts';
import { withCallerHints } from '../../src/cli/terminal/caller-hints.ts';
import { Context, type SharedOptions } from '../../src/cli/terminal/context.ts';
import { defaultSize } from '../../src/client/checks/key-defaults.ts';
import { connect } from '../../src/client/node/connect.ts';
import { dataDirPaths } from '../../src/storage/datadir.ts';
import { user } from '../access/support.ts';
import { Harness } from '../api/harness.ts';
import { fakeCluster, loginText } from '../client/login-hosts.ts';
import { inProcess } from './harness.ts';

/** A user with a saved login to the cluster `lab`, and the data directory `~/own` of another one. */
async function setUp() {
  const cluster = await fakeCluster();
  const { home, link } = cluster;
  const bzzz = (line: string, env: NodeJS.ProcessEnv = {}) =>
    inProcess(line.replaceAll('~', home).split(' '), { home, env });
  const logIn = (clusterId: string = link.clusterId): void => {
    const credential = { type: 'ssh', fingerprint: 'SHA256:none', file: join(home, 'ada') };
    const profile = { id: 'a'.repeat(32), link: { ...link, clusterId }, credential };
    mkdirSync(join(home, '.local/state/bzzz'), { recursive: true });
    writeFileSync(join(home, '.local/state/bzzz/login.json'), JSON.stringify(profile), {
      mode: 0o600,
    });
  };
  logIn();
  const created = await bzzz('init --cluster trial --data-dir ~/own --json');
  const contextOf = (options: SharedOptions, env: NodeJS.ProcessEnv = {}): Context =>
    new Context(options, new Map(), new AbortController().signal, {
      out: process.stdout,
      err: process.stderr,
      stdin: process.stdin,
      env: { HOME: home, BZZZ_GROUP_SOCKET: 'off', ...env },
    });
  const own = { BZZZ_DATA_DIR: join(home, 'own') };
  const ownCluster: string = JSON.parse(created.stdout).clusterId;
  return { ...cluster, bzzz, logIn, contextOf, own, ownCluster };
}

describe('a saved login for another cluster than the named daemon', () => {
  it.each([
    'user add bob --out ~/bob.login --admin',
    'user edit bob --add read',
    'user remove bob',
    'access quorum 2',
    'audit --cluster',
    'agent --listen ~/agent/sock',
    'agent --transit',
  ])('is refused by `%s`', async (line) => {
    const { bzzz, own } = await setUp();
    const { code, stderr } = await bzzz(line, own);
    expect(stderr).toMatch(/logged in to cluster lab .*own belongs to cluster trial /);
    expect(stderr).toMatch(/BZZZ_DATA_DIR selects.*\ntry: .*add --login/);
    expect(code).toBe(new BzzzError('CONFLICT', '').exit);
  });

  it('is refused with BZZZ_LOGIN or a conflicting option, and used with --login', async () => {
    const { contextOf, own, logIn, ownCluster, home } = await setUp();
    const outcome = (options: SharedOptions, env: NodeJS.ProcessEnv) =>
      contextOf(options, env)
        .asUser()
        .login()
        .then(
          (login) => login?.link.clusterName,
          (error: BzzzError) => error.code,
        );
    expect(await outcome({}, { ...own, BZZZ_LOGIN: '1' })).toBe('CONFLICT');
    expect(await outcome({ login: true, dataDir: own.BZZZ_DATA_DIR }, {})).toBe('CONFLICT');
    expect(await outcome({ login: true }, own)).toBe('lab');
    expect(await outcome({}, { BZZZ_DATA_DIR: join(home, 'empty') })).toBe('lab');
    logIn(ownCluster);
    expect(await outcome({}, own)).toBe('lab');
  });

  it('is refused if only a socket names the daemon', async () => {
    const { bzzz, logIn, ownCluster } = await setUp();
    const h = await Harness.withGroup();
    onTestFinished(() => h.stop());
    logIn(ownCluster);
    const { stderr } = await bzzz('user remove bob', { BZZZ_CONTROL_SOCKET: h.groupPath });
    expect(stderr).toContain(`the daemon at ${h.groupPath} belongs to cluster`);
  });

  it('is used with a warning if the data directory is damaged, but not if it is missing', async () => {
    const { bzzz, own, home } = await setUp();
    writeFileSync(dataDirPaths(own.BZZZ_DATA_DIR).genesis, 'damaged');
    expect((await bzzz('user remove bob', own)).stderr).toMatch(
      /^warning: using your login to cluster lab, .* is unknown: .* is corrupt/,
    );
    const missing = await bzzz('user remove bob', { BZZZ_DATA_DIR: join(home, 'empty') });
    expect(missing.stderr).not.toContain('is unknown');
  });
});

describe('a saved login that is not used', () => {
  it('is mentioned when a new data directory hides it', async () => {
    const { bzzz } = await setUp();
    const mention = /add --login .* saved login, over which the data directory .*share\/bzzz takes/;
    for (const line of ['init --cluster oops', 'whoami --timeout 200ms', 'doctor'])
      expect((await bzzz(line)).stderr, line).toMatch(mention);
  });

  it.each([
    ['user remove bob --data-dir ~/own', {}, 'over which --data-dir takes'],
    ['user remove bob', { BZZZ_LOGIN: '0' }, 'over which BZZZ_LOGIN=0 takes'],
  ])('is not reported as missing by `%s` with %j', async (line, env, hint) => {
    expect((await (await setUp()).bzzz(line, env)).stderr).toContain(hint);
  });
});

describe('a temporary cluster', () => {
  it('hides the real login, and says so', async () => {
    const { bzzz, home } = await setUp();
    const { stderr } = await bzzz('user remove bob', { TEMPORARY_BZZZ_CLUSTER: home });
    expect(stderr).toMatch(/you must log in.*a temporary cluster hides your real login/s);
  });

  it('is not advised to run `init` after it was deleted', async () => {
    const { bzzz, home } = await setUp();
    const gone = join(home, 'gone');
    const env = { TEMPORARY_BZZZ_CLUSTER: gone, BZZZ_DATA_DIR: join(gone, 'node1') };
    expect((await bzzz('status --timeout 200ms', env)).stderr).toContain('has been deleted');
  });

  it('is not advised to use sudo, which would reach the real daemon', async () => {
    const { contextOf, home } = await setUp();
    const error = new BzzzError('CONFLICT', 'no', { hint: 'run `sudo bzzz harden`' });
    const context = contextOf({}, { TEMPORARY_BZZZ_CLUSTER: home });
    expect((await withCallerHints(error, context, 'leave', [])).hint).toBe('run `bzzz harden`');
  });
});

it('a command for the owner is advised according to its connection', async () => {
  const { contextOf, own, link, home } = await setUp();
  const hint = async (line: string, options: SharedOptions, env: NodeJS.ProcessEnv = {}) => {
    const context = contextOf(options, env);
    if (options.tokenFile === undefined) await context.login();
    const details = { scope: 'owner', byToken: options.socket === undefined };
    const refusal = new BzzzError('UNAUTHORISED', 'refused', { details });
    return (await withCallerHints(refusal, context, 'leave', line.split(' '))).hint;
  };
  const socket = (socket: string) => hint(`--socket ${socket} leave`, { socket });
  expect([
    await socket('/run/bzzz/control.sock'),
    await hint('--token-file=ci.token leave', { tokenFile: 'ci.token' }),
    await hint('leave', {}, { BZZZ_TOKEN: loginText(link) }),
    await hint('leave', {}),
    await hint('--login leave', { login: true }, own),
    await hint('leave', {}, { ...own, BZZZ_LOGIN: '1' }),
  ]).toEqual([
    'sudo bzzz leave',
    'on the remote host, run: sudo bzzz leave',
    'on the host itself, without BZZZ_TOKEN or BZZZ_TOKEN_FILE, run: sudo bzzz leave',
    'on a host of the cluster, run: sudo bzzz leave',
    'to use your own daemon instead of the login, run: bzzz leave',
    'to use your own daemon instead of the login, run: BZZZ_LOGIN=0 bzzz leave',
  ]);
  // This hides a service on the machine that runs the test.
  vi.stubEnv('TEMPORARY_BZZZ_CLUSTER', home);
  onTestFinished(() => void vi.unstubAllEnvs());
  expect(await socket('/srv/group.sock')).toBe('as the user that runs the daemon, run: bzzz leave');
});

it.each([
  [`run ${LOGIN_COMMAND} again`, 'run `bzzz login LINK --token-file FILE --out FILE` again'],
  [LOG_IN_AGAIN, 'repeat the command'],
])('a login file is not advised to %s, which would save a login', async (hint, adapted) => {
  const { bzzz, hosts, link } = await setUp();
  for (const host of hosts) {
    host.serve = () => {
      throw new BzzzError('UNAUTHORISED', 'refused', { hint });
    };
  }
  expect((await bzzz('key ls', { BZZZ_TOKEN: loginText(link) })).stderr).toContain(adapted);
});

it.each([
  [{ admin: false }, /^ask an administrator to run/],
  [{ admin: true }, /^run `bzzz user edit ada --add sign:ca`/],
  [{ admin: true, expires: 1 }, /^ask another administrator to run/],
])('a user with %j is told who can add a permission', (fields, hint) => {
  const login = { user: user('ada', fields), may: [] };
  expect(userLacks(login, 'this', 'sign:ca').hint).toMatch(hint);
});

it.each(['get b.md --out ~/ada', 'decrypt k --file ~/secret --out ~/ada'])(
  "`%s` does not overwrite the login's SSH key",
  async (line) => {
    const { bzzz, home } = await setUp();
    writeFileSync(join(home, 'ada'), 'private key');
    expect((await bzzz(line)).stderr).toContain('which the command reads');
    expect(readFileSync(join(home, 'ada'), 'utf8')).toBe('private key');
  },
);

it('a read without a quorum is advised an option that the caller has', async () => {
  const { bzzz, hosts, link, home } = await setUp();
  for (const host of hosts) {
    host.serve = () => {
      throw new BzzzError('NO_QUORUM', 'too few', { hint: `try again${OR_READ_STALE}` });
    };
  }
  mkdirSync(join(home, 'dir'));
  writeFileSync(join(home, 'dir/a'), 'a');
  const env = { BZZZ_TOKEN: loginText(link) };
  const dir = 'ucxl://shared:files@lab:files/dir';
  expect((await bzzz(`get ${dir}/a`, env)).stderr).toMatch(/use --stale$/m);
  for (const line of [
    `put ${dir} --file ~/dir`,
    `rm -r ${dir}`,
    `put ${dir}/a --copy ${dir}/a --at 1`,
  ])
    expect((await bzzz(line, env)).stderr, line).toMatch(/use --ack local$/m);
  vi.stubEnv('XDG_STATE_HOME', home);
  onTestFinished(() => void vi.unstubAllEnvs());
  const library = connect({ tokens: [env.BZZZ_TOKEN] });
  onTestFinished(() => library.close());
  await expect(library.get(`${dir}/a`)).rejects.toMatchObject({
    hint: expect.stringMatching(/use `stale: true`$/),
  });
});

it('a forced removal suggests --force for the second host', async () => {
  const context = (await setUp()).contextOf({});
  const error = new BzzzError('APPROVAL_REQUIRED', 'waiting', {
    hint: 'run `sudo bzzz roster remove 12D3KooWd` on b',
  });
  const hint = async (...flags: string[]) =>
    (await withCallerHints(error, context, 'roster remove', ['d', ...flags])).hint;
  expect(await hint('--force')).toBe('run `sudo bzzz roster remove 12D3KooWd --force` on b');
  expect(await hint()).toBe(error.hint);
});

it.each(['--message', '--hex'])('`sign` refuses an empty %s', async (option) => {
  const { code, stderr } = await (await setUp()).bzzz(`sign k ${option} `);
  expect([code, stderr]).toEqual([2, expect.stringContaining(`${option} is empty`)]);
});

it('`user add` in a cluster without users advises `access init`', async () => {
  const h = await Harness.start();
  onTestFinished(() => h.stop());
  const { stderr } = await inProcess(['user', 'add', 'bob', '--out', join(h.dir, 'bob')], {
    home: h.dir,
    env: { BZZZ_CONTROL_SOCKET: h.path },
  });
  expect(stderr).toMatch(/no users yet.*bzzz access init/s);
});

it('a host that waits for approval says so instead of asking for a threshold', async () => {
  const waiting = { id: 'awaiting-approval', text: 'this host is waiting', remedy: 'approve it' };
  const host = {
    unchecked: async () => ({ members: [], warningDetails: [waiting] }),
    witnesses: async () => undefined,
  };
  await expect(defaultSize(host as never, {})).rejects.toMatchObject({
    code: 'NOT_A_MEMBER',
    message: waiting.text,
    hint: waiting.remedy,
  });
});
