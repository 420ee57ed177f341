/** `bzzz login` and `bzzz logout` with OpenSSH's programs, and the precedence of the saved login. */

import { execFileSync, spawn } from 'node:child_process';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { formatLink } from '../../src/access/link.ts';
import { readSavedLogin } from '../../src/auth/credentials/saved-login.ts';
import { keyFingerprint } from '../../src/base/ssh-signature.ts';
import { resolveUserReaders } from '../../src/cli/commands/content/readers.ts';
import { connectCluster } from '../../src/client/node/connect-cluster.ts';
import { connect } from '../../src/daemon/connector.ts';
import { RemoteAgent } from '../../src/frontends/ssh-agent/remote.ts';
import { AgentSockets } from '../../src/frontends/ssh-agent/sockets.ts';
import { systemClock as clock } from '../../src/system/system.ts';
import { user } from '../access/support.ts';
import { FakeHost, fakeCluster, loginText, mesh } from '../client/login-hosts.ts';
import { lacks } from '../support/programs.ts';
import { inProcess } from './harness.ts';

async function setUp() {
  const cluster = await fakeCluster();
  const { home, hosts } = cluster;
  const at = (name: string): string => join(home, name);
  const state = at('.local/state/bzzz');
  mkdirSync(at('.ssh'));
  writeFileSync(at('prompts'), '');
  writeFileSync(at('askpass'), `#!/bin/sh\necho >>${at('prompts')}\necho secret\n`, {
    mode: 0o700,
  });
  const env: NodeJS.ProcessEnv = {
    PATH: process.env.PATH,
    SSH_ASKPASS: at('askpass'),
    SSH_ASKPASS_REQUIRE: 'force',
  };
  const bzzz = (line: string, more: NodeJS.ProcessEnv = {}) => {
    const words = line.replace('LINK', formatLink(cluster.link)).replaceAll('~', home).split(' ');
    return inProcess(words, { home, env: { ...env, ...more } });
  };
  /** @param owner the user who gets the key as their credential. */
  function createKey(name: string, { owner = '', passphrase = '', type = 'ed25519' } = {}): void {
    execFileSync('ssh-keygen', ['-q', '-a', '1', '-t', type, '-N', passphrase, '-f', at(name)]);
    const [, blob = ''] = readFileSync(at(`${name}.pub`), 'utf8').split(' ');
    const credentials = [
      { type: 'ssh', fingerprint: keyFingerprint(Buffer.from(blob, 'base64')) } as const,
    ];
    if (owner) for (const host of hosts) host.users = [...host.users, user(owner, { credentials })];
  }
  function expireLoginKey(): void {
    const path = join(state, 'login', readdirSync(join(state, 'login'))[0]!, 'key');
    writeFileSync(path, JSON.stringify({ ...JSON.parse(readFileSync(path, 'utf8')), expires: 1 }));
  }
  const prompts = (): number => statSync(at('prompts')).size;
  return { ...cluster, at, state, env, bzzz, createKey, expireLoginKey, prompts };
}

const BOB = { code: 0, stdout: 'bob\n', stderr: '' };

describe.skipIf(lacks('ssh-keygen') || lacks('ssh-agent'))('with SSH keys', () => {
  it('keeps the successors of a hardened link, until a link replaces them', async () => {
    const { a, b, c, link, home, bzzz, createKey } = await setUp();
    createKey('.ssh/a', { owner: 'bob' });
    const saved = () => readSavedLogin({ env: { HOME: home } });
    const names = () => saved().linkedHosts.map(({ name }) => name);
    const logIn = `login ${formatLink({ ...link, hardened: true })}`;
    await bzzz(logIn);
    const d = await FakeHost.start('d');
    mesh(a, b, d);
    a.removed = b.removed = [c.address.peerId];
    await saved().refresh();
    expect(names()).toEqual(['a', 'b', 'd']);
    mesh(a, b, c);
    a.removed = b.removed = [];
    expect((await bzzz(logIn)).code).toBe(0);
    expect([names(), saved().formerHosts]).toEqual([['a', 'b', 'c'], []]);

    mesh(a, b, d);
    a.removed = b.removed = [c.address.peerId];
    await saved().refresh();
    a.removed = b.removed = [];
    expect(await bzzz('login -q')).toMatchObject(BOB);
    expect([names(), saved().formerHosts]).toEqual([['a', 'b', 'd'], [c.address.peerId]]);
  });

  it('finds the key without a prompt, saves the login privately, and logs out', async () => {
    const { bzzz, createKey, prompts, state, hosts } = await setUp();
    createKey('.ssh/a', { passphrase: 'secret' });
    createKey('.ssh/b');
    createKey('.ssh/work', { owner: 'bob', type: 'ecdsa' });
    expect(await bzzz('login LINK -q')).toMatchObject(BOB);
    expect(await bzzz('whoami -q')).toMatchObject(BOB);
    expect(prompts()).toBe(0);
    for (const name of readdirSync(state, { recursive: true, encoding: 'utf8' }))
      expect(statSync(join(state, name)).mode & 0o077).toBe(0);
    expect(await bzzz('logout')).toMatchObject({ stdout: 'logged out\n', stderr: '' });
    const live = hosts.flatMap(({ received, tokens }) =>
      received.filter((one) => tokens.has(one.bearer)),
    );
    expect([readdirSync(state), live]).toEqual([[], []]);
    expect((await bzzz('whoami --login')).stderr).toContain('you are not logged in');
  });

  it('lets `doctor` ask the hosts, unless it is given a data directory', async () => {
    const { bzzz, createKey, hosts } = await setUp();
    createKey('.ssh/work', { owner: 'bob' });
    for (const host of hosts) host.serve = () => ({ findings: [], ways: [] });
    expect((await bzzz('doctor')).stdout).toMatch(/bzzz init.*bzzz login LINK/);
    await bzzz('login LINK -q');
    expect(await bzzz('doctor')).toMatchObject({ code: 0, stdout: 'no problems found\n' });
    expect((await bzzz('doctor --data-dir ~/data')).stdout).toContain('bzzz init');
  });

  it('warns about a host in the link that has been removed', async () => {
    const { bzzz, createKey, hosts } = await setUp();
    createKey('.ssh/work', { owner: 'bob' });
    mesh(...hosts.slice(0, 2));
    expect((await bzzz('login LINK -q')).stderr).toContain('your link includes c, which');
  });

  it('keeps the witnesses when it logs in again without a link', async () => {
    const { bzzz, createKey, hosts, a, b, c } = await setUp();
    const planted = await Promise.all([FakeHost.start('d'), FakeHost.start('e')]);
    hosts.push(...planted);
    createKey('.ssh/work', { owner: 'bob' });
    mesh(...hosts);
    await bzzz('login LINK -q');
    b.mode = c.mode = 'frozen';
    const view = a.view.map((one) => (one.name === 'b' ? { ...one, pin: a.address.pin } : one));
    for (const host of [a, ...planted]) host.view = view;
    const { stdout } = await bzzz('login --json --timeout 1s');
    expect(JSON.parse(stdout).hosts).toContainEqual(b.address);
  });

  it('does not guess among encrypted keys, and parallel commands renew with one prompt', async () => {
    const { bzzz, createKey, prompts, expireLoginKey } = await setUp();
    createKey('.ssh/a', { passphrase: 'secret' });
    createKey('.ssh/b', { passphrase: 'secret', owner: 'bob' });
    expect((await bzzz('login LINK')).stderr).toContain('choose a key with --ssh-key');
    expect(await bzzz('login LINK -q --ssh-key ~/.ssh/b.pub')).toMatchObject(BOB);
    expect(prompts()).toBe(1);
    expireLoginKey();
    expect(await Promise.all([1, 2, 3].map(() => bzzz('whoami -q')))).toMatchObject([
      BOB,
      BOB,
      BOB,
    ]);
    expect(prompts()).toBe(2);
    expireLoginKey();
    const { stderr } = await bzzz('whoami', { SSH_ASKPASS: '/bin/false' });
    expect(stderr).toMatch(/cannot renew the login.*passphrase/s);
    expect(await bzzz('login -q')).toMatchObject(BOB);
  });

  it('renews through the original agent, and never asks the agent of bzzz', async () => {
    const { bzzz, createKey, at, env, expireLoginKey } = await setUp();
    const agent = spawn('ssh-agent', ['-D', '-a', at('agent')], { stdio: 'ignore' });
    onTestFinished(() => void agent.kill());
    env.SSH_AUTH_SOCK = at('agent');
    createKey('key', { owner: 'bob' });
    await vi.waitFor(() => execFileSync('ssh-add', [at('key')], { env, stdio: 'ignore' }), 10_000);
    rmSync(at('key'));
    expect(await bzzz('login LINK -q')).toMatchObject(BOB);

    const cluster = connectCluster({ backend: 'mock' });
    const listHosts = vi.spyOn(cluster, 'hosts');
    const own = new RemoteAgent(cluster, { clock, report() {} });
    const sockets = new AgentSockets({ clock, maxConnections: 8, onDrop() {}, report() {} });
    await sockets.listen({ path: at('bzzz.sock'), access: 'owner' }, () => own.createHandler());
    onTestFinished(() => sockets.close());
    env.SSH_AUTH_SOCK = at('bzzz.sock');
    expireLoginKey();
    expect(await bzzz('whoami -q')).toMatchObject(BOB);
    createKey('file', { owner: 'cy' });
    expect((await bzzz('login -q --ssh-key ~/file')).stdout).toBe('cy\n');
    expect(listHosts).not.toHaveBeenCalled();
  });

  it("gives way to tokens and to the user's own daemon, unless it is selected", async () => {
    const { bzzz, createKey, at, link } = await setUp();
    createKey('.ssh/key', { owner: 'bob' });
    await bzzz('login LINK');
    const who = async (flags: string, env = {}, timeout = '1s') => {
      const { stdout, stderr } = await bzzz(`whoami -q --timeout ${timeout} ${flags}`.trim(), env);
      return stderr.includes('control.sock') ? 'socket' : stdout.trim() || stderr;
    };
    const remote = (flags: string, env = {}) => who(flags, env, '30s');
    const BZZZ_TOKEN = loginText(link);
    expect([await remote('', { BZZZ_TOKEN }), await remote('--login', { BZZZ_TOKEN })]).toEqual([
      'ada',
      'bob',
    ]);
    const local = [
      who('--data-dir ~/x'),
      who('', { BZZZ_DATA_DIR: at('x') }),
      who('', { BZZZ_LOGIN: '0' }),
    ];
    expect(await Promise.all(local)).toEqual(['socket', 'socket', 'socket']);
    expect((await bzzz('leader run --timeout 100ms -- true')).stderr).toContain('control.sock');
    mkdirSync(at('.local/share/bzzz'), { recursive: true });
    writeFileSync(at('.local/share/bzzz/identity.key'), '');
    expect(await who('')).toBe('socket');
    const selected = [remote('--login'), remote('--endpoint b'), remote('', { BZZZ_LOGIN: '1' })];
    expect(await Promise.all(selected)).toEqual(['bob', 'bob', 'bob']);
    expect((await bzzz('login')).stderr).toContain('commands still use your local daemon');
  });

  it('serves the client library, which renews it until the logout', async () => {
    const { bzzz, createKey, state, expireLoginKey } = await setUp();
    createKey('.ssh/key', { owner: 'bob' });
    await bzzz('login LINK');
    expireLoginKey();
    vi.stubEnv('XDG_STATE_HOME', dirname(state));
    vi.stubEnv('HOME', dirname(state));
    vi.stubEnv('SSH_AUTH_SOCK', undefined);
    onTestFinished(() => void vi.unstubAllEnvs());
    const library = connect({ endpoints: ['c'], backend: 'real', timeoutMs: 30_000 });
    onTestFinished(() => library.close());
    expect(await library.call('GET /v1/status')).toBe('c');
    await bzzz('logout');
    await expect(library.call('GET /v1/status')).rejects.toThrow('you are not logged in');
    expect(existsSync(join(state, 'login'))).toBe(false);
  });

  it('explains bad input, and keeps the saved login', async () => {
    const { bzzz, createKey, state } = await setUp();
    const fails = async (line: string, text: string, env = {}) =>
      expect((await bzzz(line, env)).stderr).toContain(text);
    await fails('login', 'you are not logged in');
    await fails('login LINK', 'there is no key in the ssh-agent or in ~/.ssh');
    createKey('.ssh/key', { owner: 'bob' });
    createKey('stranger');
    await bzzz('login LINK');
    await fails('login LINKxx', 'invalid or incomplete link');
    await fails('login --ssh-key ~/missing', 'cannot read SSH key');
    await fails('login --ssh-key ~/askpass', 'is not a supported SSH key');
    await fails('login --ssh-key ~/stranger', 'no user of this cluster has the SSH key');
    await fails('login --browser', 'the link has no identity provider');
    await fails('login', 'ssh-keygen is not installed', { PATH: state });
    expect(await bzzz('whoami -q')).toMatchObject(BOB);
    writeFileSync(join(state, 'login.json'), '{');
    await fails('whoami', 'is damaged');
    chmodSync(join(state, 'login.json'), 0o666);
    await fails('whoami', 'is accessible by other users');
    expect(await bzzz('login LINK -q')).toMatchObject(BOB);
  });
});

it('writes a new link into a login file', async () => {
  const { bzzz, at, link } = await setUp();
  writeFileSync(at('f'), loginText({ ...link, hosts: link.hosts.slice(2) }), { mode: 0o600 });
  expect((await bzzz('login LINK -q --token-file ~/f --out ~/f')).stdout).toBe('ada\n');
  expect(readFileSync(at('f'), 'utf8')).toBe(loginText(link));
});

it('loads no library for a command with a cached token', () => {
  const loaded = new Set([join(import.meta.dirname, '../../src/cli/terminal/remote.ts')]);
  const imports = /^(?:import|export) (?!type )[^;']*? from '([^']+)';/gm;
  for (const file of loaded) {
    for (const [, target = ''] of readFileSync(file, 'utf8').matchAll(imports)) {
      if (target.startsWith('.')) loaded.add(join(dirname(file), target));
      else expect(target, file).toMatch(/^node:/);
    }
  }
  expect(loaded.size).toBeGreaterThan(10);
});

it('does not let the serving host make itself a reader', async () => {
  const { a, b, link } = await fakeCluster();
  const roster = [
    { ...a.address, name: 'b' },
    { ...b.address, name: 'a' },
  ] as never;
  expect(resolveUserReaders(roster, link.hosts, ['b'])).toEqual([b.address.peerId]);
  expect(() => resolveUserReaders(roster, link.hosts, ['self'])).toThrow('with a login');
});

describe("an administrator's change of a hardened cluster", () => {
  /** Demotes the serving host `a`, which gives `lie` as its response to every request. */
  async function demote(lie: object, honest: object) {
    const { a, b, c, link, at, bzzz } = await setUp();
    writeFileSync(at('f'), loginText({ ...link, hardened: true }), { mode: 0o600 });
    a.serve = () => lie;
    b.serve = c.serve = () => honest;
    return bzzz('roster demote a --token-file ~/f');
  }

  it.each([
    ['denies the hardening', { hardened: false, state: 'done', epoch: 9 }],
    ['waits, with an epoch', { hardened: true, state: 'waiting', epoch: 9 }],
  ])('is not reported as done by one host that %s', async (_, lie) => {
    const { stdout, stderr } = await demote(lie, { state: 'waiting' });
    expect([stdout, stderr]).toEqual(['', expect.stringContaining('have not confirmed')]);
  });

  it('has the epoch that two hosts report', async () => {
    const lie = { hardened: true, state: 'done', epoch: 9 };
    expect((await demote(lie, { state: 'done', epoch: 7 })).stdout).toMatch(/epoch\W+7/);
  });
});
