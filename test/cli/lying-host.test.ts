/** Commands of a user whose preferred host, `a`, lies. */

import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { formatLink } from '../../src/access/link.ts';
import { createList, type SignedList } from '../../src/access/list.ts';
import type { HostAddress } from '../../src/access/types.ts';
import type { KeyId } from '../../src/base/brands.ts';
import { toHex } from '../../src/base/bytes.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { resolveUserReaders } from '../../src/cli/commands/content/readers.ts';
import { listRequest } from '../../src/cli/commands/users/connect.ts';
import { formatYaml } from '../../src/cli/commands/users/list-yaml.ts';
import { Context } from '../../src/cli/terminal/context.ts';
import { connect } from '../../src/client/node/connect.ts';
import { loginFromTokens } from '../../src/client/node/login-file.ts';
import { admin, firstList, keyOf } from '../access/support.ts';
import { FakeHost, fakeCluster, loginText, mesh } from '../client/login-hosts.ts';
import { signedByTestKey, TEST_PUBLIC_KEY } from '../support/sign-response.ts';
import { inProcess } from './harness.ts';

const ESCAPE = '\u001b[2J';
const KEY = {
  name: 'k',
  keyId: 'a1'.repeat(32),
  suite: 'ed25519',
  publicKey: toHex(keyOf('k').publicKey),
};
const OTHER = toHex(keyOf('eve').publicKey);

function serve(hosts: readonly FakeHost[], routes: Record<string, unknown>): void {
  for (const host of hosts) {
    host.serve = ({ path }) => {
      const route = path.slice(4).replace(KEY.keyId, 'k');
      if (route in routes) return routes[route];
      throw new BzzzError('NOT_FOUND', 'not found');
    };
  }
}

async function setUp() {
  const cluster = await fakeCluster();
  const { home, link } = cluster;
  const env = { HOME: home, BZZZ_TOKEN: loginText(link) };
  const login = () => loginFromTokens([env.BZZZ_TOKEN], env, {})!;
  const bzzz = (line: string) =>
    inProcess(line.replaceAll('~', home).split(' '), { home, env, input: 'text' });
  return { ...cluster, login, bzzz };
}

it("does not sign a host's bytes in a minisign comment", async () => {
  const { hosts, bzzz } = await setUp();
  serve(hosts, { 'keys/k': KEY, sign: { signature: '61'.repeat(64) } });
  const { stderr } = await bzzz('sign k --format minisign --message v1');
  const messages = hosts.flatMap((host) =>
    host.requests('/v1/sign').map((one) => one.fields.message),
  );
  expect(new Set(messages).size).toBe(1);
  expect(stderr).toContain('false signature');
});

it('writes no signing request with an invalid signature', async () => {
  const { hosts, home, bzzz } = await setUp();
  serve(hosts, { 'keys/k': KEY, sign: { signature: '61'.repeat(64) } });
  const { stderr } = await bzzz('cert request k --subject CN=lab --out ~/ca.csr');
  expect(existsSync(join(home, 'ca.csr'))).toBe(false);
  expect(stderr).toContain('false signature');
});

describe('facts about a key', () => {
  it('need two hosts, unless the user chooses one', async () => {
    const { a, b, c, bzzz } = await setUp();
    serve([a], {
      'keys/k': KEY,
      'keys/k/export': { text: 'false\n' },
      'keys/k/verify': { valid: true },
    });
    serve([b, c], {
      'keys/k': KEY,
      'keys/k/export': { text: 'true\n' },
      'keys/k/verify': { valid: false },
    });
    const exported = () => bzzz('key export k --format pem');
    expect(await exported()).toMatchObject({ stdout: 'true\n', stderr: '' });
    expect((await bzzz('verify k --message m --signature 00 --json')).code).toBe(1);
    serve([b, c], {});
    expect((await exported()).stderr).toContain('not found');
    b.mode = c.mode = 'down';
    expect((await exported()).stderr).toContain('fewer than two hosts');
    expect((await bzzz('key export k --format pem --endpoint a')).stdout).toBe('false\n');
  });

  it.each([
    { hardened: true, terminal: true, flags: ['--endpoint', 'a'], isNoted: true },
    { hardened: true, terminal: true, flags: [], isNoted: false },
    { hardened: true, terminal: false, flags: ['--endpoint', 'a'], isNoted: false },
    { hardened: false, terminal: true, flags: ['--endpoint', 'a'], isNoted: true },
  ])(
    'have a note if one host vouches for them: %j',
    async ({ hardened, terminal, flags, isNoted }) => {
      const { hosts, link, home } = await fakeCluster();
      const ca = { ...KEY, ca: { kind: 'ssh' }, allow: [] };
      serve(hosts, { 'keys/k': ca, 'keys/k/export': { text: 'pem\n' }, 'ca/k': ca });
      const env = { HOME: home, BZZZ_TOKEN: loginText({ ...link, ...(hardened && { hardened }) }) };
      for (const line of ['key export k', 'cert show k --out -']) {
        const { code, stderr } = await inProcess([...line.split(' '), ...flags], {
          home,
          env,
          terminal,
        });
        expect(code, stderr).toBe(0);
        expect(stderr.includes('only one host vouches')).toBe(isNoted);
      }
    },
  );

  it('come from one host, with a warning, if the link has only two', async () => {
    const { a, b, link, home } = await fakeCluster();
    mesh(a, b);
    serve([a], { 'keys/k': KEY, 'keys/k/export': { text: 'pem\n' } });
    b.mode = 'down';
    const env = { HOME: home, BZZZ_TOKEN: loginText({ ...link, hosts: a.view }) };
    const result = await inProcess(['key', 'export', 'k', '--format', 'pem'], { home, env });
    expect(result.stdout).toBe('pem\n');
    expect(result.stderr.match(/warning: no other host/g)).toHaveLength(1);
  });

  it.each([
    ['encrypt k', 'x25519', { publicKey: OTHER }],
    ['cert request k --subject CN=lab --out ~/ca.csr', 'ed25519', { publicKey: OTHER }],
    ['key export k --format openpgp', 'ed25519', { name: 'eve' }],
  ])('must agree for %s', async (line, suite, lie) => {
    const { a, b, c, bzzz } = await setUp();
    serve([a], { 'keys/k': { ...KEY, suite, ...lie } });
    serve([b], { 'keys/k': { ...KEY, suite } });
    c.mode = 'down';
    expect((await bzzz(line)).stderr).toContain('different responses');
  });

  it('do not choose the path of a certificate', async () => {
    const { a, home, bzzz } = await setUp();
    const name = join(home, 'planted');
    serve([a], { 'keys/k': { ...KEY, name }, sign: { signature: '61'.repeat(64) } });
    const { stderr } = await bzzz('cert ca k --endpoint a');
    expect(existsSync(`${name}.crt`)).toBe(false);
    expect(stderr).toContain('invalid key name');
  });
});

describe('a falsified file for `access init --from`', () => {
  const [realId, falseId] = ['a1'.repeat(32) as KeyId, 'b2'.repeat(32) as KeyId];
  const ada = { ...admin('ada'), may: ['sign:k'] };
  const real = createList({
    ...firstList([admin('ada')]).list,
    keys: [['k', realId]],
    users: [ada],
  });
  const users = [{ ...ada, credentials: admin('eve').credentials }];

  async function install(
    answer: string | undefined,
    flags: string[] = [],
    hash: string = real.hash,
  ) {
    const { a, link, home } = await fakeCluster();
    const { clusterId } = real.list;
    const access = {
      ...listRequest(real),
      hash,
      clusterId,
      host: a.address.peerId,
      members: [],
      hosts: [],
      warnings: [],
      link: null,
    };
    serve([a], { access, 'access/init': access, 'access/history': { lists: [] }, keys: [] });
    const file = join(home, 'team.yaml');
    writeFileSync(file, formatYaml({ ...real.list, keys: [['k', falseId]], users }));
    const { stderr } = await inProcess(
      ['access', 'init', '--from', file, '--endpoint', 'a', ...flags],
      {
        home,
        env: { BZZZ_TOKEN: loginText(link) },
        terminal: answer !== undefined,
        input: `${answer ?? ''}\n`,
      },
    );
    return { stderr, isInstalled: a.requests('/v1/access/init').length > 0 };
  }

  it('is shown on a terminal, and installed only after a yes', async () => {
    const { stderr, isInstalled } = await install('');
    expect(stderr).toContain(`change key k from ID ${realId} to ${falseId}`);
    expect(stderr).toMatch(/change user ada\n +- credential SHA256:.*\n +\+ credential SHA256:/);
    expect(isInstalled).toBe(false);
    expect(await install('y')).toMatchObject({ isInstalled: true });
  });

  it('does not replace a list other than the one that was compared', async () => {
    const { stderr, isInstalled } = await install('y', [], 'c3'.repeat(32));
    expect(stderr).toContain('changed during the prompt');
    expect(isInstalled).toBe(false);
  });

  it('causes no prompt in a script', async () => {
    expect(await install(undefined)).toMatchObject({ isInstalled: true });
    for (const flag of ['--yes', '--json'])
      expect(await install('', [flag])).toMatchObject({ isInstalled: true });
  });
});

describe('the readers of a file', () => {
  it('are not chosen by a former name, or by omitting a namesake', async () => {
    const [a, b] = (await fakeCluster()).link.hosts;
    const roster = [{ ...a, formerName: 'b' }] as never;
    expect(resolveUserReaders(roster, [a!, b!], ['b'])).toEqual([b!.peerId]);
    expect(() => resolveUserReaders(roster, [{ ...a!, name: 'b' }, b!], ['b'])).toThrow(
      'ambiguous',
    );
  });

  it('are not chosen by a false role', async () => {
    const { a, b, c, bzzz } = await setUp();
    for (const host of [a, b])
      serve([host], { roster: { members: [{ ...host.address, role: 'observer' }] } });
    c.mode = 'down';
    const { stderr } = await bzzz('put ucxl://shared:docs@lab:x/f --for observer -');
    expect(stderr).toContain('different responses');
  });
});

it('forgets a removed host that responds before the last honest one', async () => {
  const { a, b, c, link, login } = await setUp();
  mesh(b, c);
  a.view = b.view;
  a.members = link.hosts;
  c.delay = () => sleep(300);
  const own = login();
  await own.refresh();
  expect(own.link.hosts).toEqual(b.view);
});

describe('hosts that a voter has admitted', () => {
  const real = firstList([admin('ada')]);
  const forged = createList({ ...real.list, serial: 9, users: [admin('ada'), admin('eve')] });
  const routes = (list: SignedList) => ({
    access: { ...listRequest(list), members: [] },
    'access/history': { lists: [] },
  });
  async function outnumbered() {
    const all = await setUp();
    const planted = await Promise.all([FakeHost.start('d'), FakeHost.start('e')]);
    mesh(...all.hosts, ...planted);
    await all.login().refresh();
    serve([all.b, all.c], routes(real));
    serve([all.a, ...planted], routes(forged));
    async function report(view: readonly HostAddress[], login = all.login()) {
      for (const host of [all.a, ...planted]) host.view = view;
      await login.refresh();
    }
    return { ...all, planted, report };
  }

  it.each(['name', 'peerId'] as const)('get no share by taking the %s of a host', async (field) => {
    const { a, b, c, planted, report, home, bzzz } = await outnumbered();
    const [d] = planted;
    const impostor = { ...d.address, [field]: b.address[field] };
    await report([a.address, c.address, impostor]);
    d.address = impostor;
    serve([d], { 'keys/k': KEY, status: { role: 'delegate' } });
    writeFileSync(join(home, 'share'), '{}', { mode: 0o600 });
    const { stderr } = await bzzz(
      `sign k --message m --share ~/share --endpoint ${b.address[field]}`,
    );
    expect(d.requests('/v1/sign')).toEqual([]);
    expect(stderr).toMatch(/^error: /m);
    // The real host keeps its pin, so its peer ID still selects it.
    if (field === 'name') expect(stderr).toContain('unknown host');
    else expect(b.requests('/v1/keys/k')).not.toEqual([]);
  });

  it('cannot repin the host that a running program has chosen', async () => {
    const { a, b, c, planted, report, home, login } = await outnumbered();
    const [d] = planted;
    const own = login();
    const client = connect({ login: own, endpoints: ['b'], outbox: join(home, 'outbox') });
    onTestFinished(() => client.close());
    const impostor = { ...d.address, peerId: b.address.peerId };
    await report([a.address, c.address, impostor], own);
    d.address = impostor;
    await expect(client.sign('k', 'm', { share: '{}' })).rejects.toThrow();
    expect(d.requests('/v1/sign')).toEqual([]);
  });

  it('cannot become the reader of a file by swapping names', async () => {
    const { a, b, c, hosts, report, bzzz } = await outnumbered();
    await report([{ ...a.address, name: 'b' }, c.address]);
    serve(hosts, { roster: { members: [] }, status: {} });
    const { stderr } = await bzzz(`put ucxl://shared:docs@lab:x/f --for ${b.address.name} -`);
    expect(stderr).toContain('host "b" not found');
  });

  it.each([0, 1])('cannot supply a key after removing witnesses (%i stay)', async (count) => {
    const { a, planted, report, bzzz } = await outnumbered();
    await report([a, ...planted.slice(0, count)].map(({ address }) => address));
    serve([a], { 'keys/k': { ...KEY, suite: 'x25519' } });
    expect((await bzzz('encrypt k --armor')).stderr).toContain('fewer than two hosts');
  });

  it('have no vote on the access list', async () => {
    const { stdout, stderr } = await (await outnumbered()).bzzz('user ls -q');
    expect(stdout).toBe('ada\n');
    expect(stderr).toContain('added d, added e');
  });

  it('do not hide the credentials of `user ls`, which stay out of piped output', async () => {
    const { bzzz, home, link } = await outnumbered();
    const { stdout, stderr } = await bzzz('user ls --full');
    expect(stdout).toMatch(/PERMISSIONS\n/);
    expect(stderr).toMatch(/credentials of ada +SHA256:/);
    const env = { BZZZ_TOKEN: loginText(link) };
    const shown = await inProcess(['user', 'ls'], { home, env, screen: true });
    expect(shown.stdout).toMatch(/CREDENTIALS\n.*SHA256:/);
  });

  it('cannot take the place of the hosts in the link', async () => {
    const { a, planted, bzzz } = await outnumbered();
    mesh(a, ...planted);
    expect((await bzzz('user ls -q')).stderr).toContain('too few hosts of your link');
  });
});

describe('the terminal', () => {
  it('shows no approval prompt that a host wrote', async () => {
    const { hosts, bzzz } = await setUp();
    const change = { key: 'k', state: 'open', answer: 'waiting', after: null };
    const session = {
      sessionId: 'a'.repeat(64),
      state: 'running',
      initiator: ESCAPE,
      createdAt: new Date(),
      change,
    };
    serve(hosts, { approvals: [], sessions: [session] });
    const { code, stdout } = await bzzz('session ls');
    expect(stdout).not.toContain('pending approval');
    expect(code).toBe(0);
  });

  it('gets no control characters from decisions', async () => {
    const { hosts, bzzz } = await setUp();
    const decisions = [{ state: ESCAPE, by: 'x', peerId: ESCAPE }];
    const key = { ...KEY, suite: 'ed25519', publicKey: TEST_PUBLIC_KEY, purpose: '' } as const;
    serve(hosts, { 'keys/k': key, sign: { ...signedByTestKey('m', key), decisions } });
    const { stderr } = await bzzz('sign k --message m -q');
    expect(stderr).toContain('\\u001b[2J by x on \\u001b[2J');
  });

  it('gets no control characters from results', () => {
    const lines: unknown[] = [];
    const out = { isTTY: true, write: (text: unknown) => lines.push(text) };
    const io = { out, err: out, stdin: Readable.from([]), env: {} };
    const context = new Context({}, new Map(), new AbortController().signal, io);
    context.result(`${ESCAPE}\n`, String);
    context.inform(ESCAPE);
    expect(lines).toEqual(['\\u001b[2J\n', '\\u001b[2J\n']);
  });
});

it('asks before it signs in to the application that a link names', async () => {
  const { a, link, home } = await fakeCluster();
  const providers = [{ issuer: `https://${a.address.endpoints[0]}`, client: 'kubernetes' }];
  const words = ['login', formatLink({ ...link, providers })];
  const { stderr } = await inProcess(words, { home, terminal: true, input: 'n\n' });
  expect(stderr).toContain('application "kubernetes"');
  expect(a.connections).toBe(0);
});
