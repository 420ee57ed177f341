/** Commands that need no daemon, and how the other commands fail without one. */
import { chmod, mkdir, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { loadInvitation } from '../../src/storage/cluster.ts';
import { dataDirPaths } from '../../src/storage/datadir.ts';
import { loadPendingSetup } from '../../src/storage/pending-setup.ts';
import { bzzz, inProcess, type Ran } from './harness.ts';
import { invitationTo } from './invitation.ts';

let home: string;
beforeAll(async () => {
  home = await mkdtemp(join(tmpdir(), 'bzzz-cli-'));
});
afterAll(() => rm(home, { recursive: true, force: true }));

const run = (args: readonly string[], env: NodeJS.ProcessEnv = {}, input = ''): Promise<Ran> =>
  inProcess(args, { home, env, input });

/** Expects the three error lines on stderr, empty stdout, and the given exit code. */
function expectFailure(ran: Ran, code: number, message: RegExp, name: string): void {
  expect(ran.stderr).toMatch(/^error: .+\nwhy: .+\ntry: .+\n$/);
  expect(ran.stderr).toMatch(message);
  expect(ran.stderr).toContain(`(${name})`);
  expect(ran.stdout).toBe('');
  expect(ran.code).toBe(code);
}

describe('init', () => {
  it('is idempotent, and refuses another cluster (8)', async () => {
    const first = await run(['init', '--cluster', 'lab', '--json']);
    expect(first.code, first.stderr).toBe(0);
    const made = JSON.parse(first.stdout);
    expect(made).toMatchObject({
      peerId: expect.stringMatching(/^12D3KooW/),
      cluster: 'lab',
      clusterId: expect.stringMatching(/^[0-9a-f]{64}$/),
      created: true,
    });
    const again = await run(['init', '--cluster', 'lab']);
    expect(again.code).toBe(0);
    expect(again.stdout).toContain(made.peerId);
    expect(again.stdout).toContain(made.clusterId);
    expectFailure(await run(['init', '--cluster', 'home']), 8, /lab/, 'ALREADY_INITIALISED');
    const dir = join(home, '.local/share/bzzz');
    expect((await stat(dir)).mode & 0o777).toBe(0o700);
    expect((await stat(join(dir, 'identity.key'))).mode & 0o777).toBe(0o600);
  });

  it('reads the name from the environment, and refuses an invalid or missing name', async () => {
    const BZZZ_DATA_DIR = join(home, 'env');
    const ran = await run(['init', '--json'], { BZZZ_DATA_DIR, BZZZ_CLUSTER: 'lab' });
    expect(JSON.parse(ran.stdout)).toMatchObject({ cluster: 'lab', dataDir: BZZZ_DATA_DIR });
    expectFailure(
      await run(['init'], { BZZZ_DATA_DIR: join(home, 'x') }),
      2,
      /cluster/,
      'BAD_USAGE',
    );
    const bad = await run(['init', '--cluster', 'Not Good', '--data-dir', join(home, 'x')]);
    expectFailure(bad, 2, /flag --cluster.*Not Good.*\(a-z, 0-9, - and _\)/, 'BAD_CONFIG');
    expect(bad.stderr).not.toContain('config show');
  });

  it('refuses a directory with loose permissions', async () => {
    const dir = join(home, 'loose');
    await mkdir(dir);
    await chmod(dir, 0o755);
    const ran = await run(['init', '--cluster', 'lab', '--data-dir', dir]);
    expectFailure(ran, 2, /set the mode to 700 if only bzzz uses this path/, 'LOOSE_PERMISSIONS');
  });
});

describe('the choices for a new cluster', () => {
  const FINGERPRINT = `SHA256:${'A'.repeat(43)}`;
  const at = (name: string): string => join(home, 'choices', name);
  const as = (name: string, dir: string, ...args: readonly string[]): Promise<Ran> =>
    run(args, { BZZZ_NODE_NAME: name, BZZZ_DATA_DIR: at(dir) });
  const keygen = (...args: readonly string[]) => run(['recovery', 'keygen', ...args]);
  const pending = (dir: string) => loadPendingSetup(dataDirPaths(at(dir)));
  const INIT = ['init', '--cluster', 'lab'];
  const ADMIN = ['--admin', `ada=${FINGERPRINT}`];
  const list = (name = 'hosts.txt') => ['--recovery', at(name)];

  beforeAll(async () => {
    const { stdout } = await keygen('attic', 'cellar', 'office', '--out-dir', at('keys'));
    await writeFile(at('hosts.txt'), stdout);
    await writeFile(at('two.txt'), stdout.replace(/^office.*\n/m, ''));
    await writeFile(at('cut.txt'), stdout.slice(0, -9));
  });

  it('keygen writes a private file for each host, with the line that it prints', async () => {
    const lines = (await readFile(at('hosts.txt'), 'utf8')).trim().split('\n');
    for (const [i, host] of ['attic', 'cellar', 'office'].entries()) {
      expect(lines[i]).toMatch(new RegExp(`^${host} age1\\w+ bzzzpass1\\w+$`));
      expect(await readFile(at(`keys/${host}.key`), 'utf8')).toContain(lines[i]);
      expect((await stat(at(`keys/${host}.key`))).mode & 0o777).toBe(0o600);
    }
  });

  it('keygen creates no key unless it can create all', async () => {
    const dir = ['--out-dir', at('keys')];
    expectFailure(await keygen('shed', 'office', ...dir), 8, /office.key already/, 'CONFLICT');
    expectFailure(await keygen('shed', 'shed', ...dir), 2, /twice/, 'BAD_USAGE');
    expectFailure(await keygen('shed', '../loft', ...dir), 2, /invalid host/, 'BAD_USAGE');
    const one = ['--out', at('keys/shed.key')];
    expectFailure(await keygen('shed', 'loft', ...one), 2, /own file/, 'BAD_USAGE');
    expectFailure(await keygen('shed'), 2, /own file/, 'BAD_USAGE');
    expect(await readdir(at('keys'))).toHaveLength(3);
  });

  it('a bad key file or list changes nothing', async () => {
    const JOIN = ['join', await invitationTo('lab')];
    const lines = await readFile(at('hosts.txt'), 'utf8');
    await writeFile(at('twice.txt'), lines.replace('office', 'cellar'));
    for (const [name, args, message] of [
      ['attic', [...INIT, ...ADMIN, ...list('twice.txt')], /cellar is listed twice/],
      ['attic', [...INIT, '--admin', 'ada.pub'], /NAME=FILE/],
      ['attic', [...INIT, '--admin', `ada=${at('missing.pub')}`], /missing.pub/],
      ['attic', [...INIT, '--admin', `ada=${at('hosts.txt')}`], /hosts.txt/],
      ['attic', [...INIT, '--admin', `Ada!=${FINGERPRINT}`], /Ada!/],
      ['attic', [...INIT, ...ADMIN, '--admin', `max=${FINGERPRINT}`], /ada|max/],
      ['attic', [...INIT, ...ADMIN, ...list('cut.txt')], /line 3/],
      ['attic', [...INIT, ...ADMIN, ...list('keys/attic.key')], /private key/],
      ['shed', [...INIT, ...ADMIN, ...list()], /no line for this host, shed/],
      ['shed', [...JOIN, ...list()], /no line for this host, shed/],
      ['cellar', [...JOIN, ...list('cut.txt')], /line 3/],
    ] as const) {
      const { code, stderr } = await as(name, 'bad', ...args);
      expect([code === 0, stderr]).toEqual([false, expect.stringMatching(message)]);
      await expect(stat(at('bad'))).rejects.toThrow('ENOENT');
    }
  });

  it('init can be repeated, but not with other choices', async () => {
    const first = await as('attic', 'attic', ...INIT, ...ADMIN, ...list());
    expect(first.stdout).toMatch(/^administrators +ada$.*`bzzz invite` to add another host/ms);
    const stored = await pending('attic');
    expect(stored?.admins).toEqual([{ name: 'ada', sshKeys: [FINGERPRINT] }]);
    expect((await as('attic', 'attic', ...INIT, ...ADMIN, ...list())).code).toBe(0);
    const other = await as('attic', 'attic', ...INIT, ...ADMIN, ...list('two.txt'));
    expectFailure(other, 8, /other options/, 'ALREADY_INITIALISED');
    expect(await pending('attic')).toEqual(stored);
  });

  it('init does not pretend to add an administrator to an existing cluster', async () => {
    await as('attic', 'plain', ...INIT);
    const ran = await as('attic', 'plain', ...INIT, ...ADMIN);
    expectFailure(ran, 8, /bzzz access init/, 'ALREADY_INITIALISED');
  });

  it('the choices of an interrupted init do not apply to the next one', async () => {
    await as('attic', 'crashed', ...INIT, ...ADMIN);
    await rm(at('crashed/identity.key'));
    expect((await as('attic', 'crashed', ...INIT)).code).toBe(0);
    expect(await pending('crashed')).toMatchObject({ admins: [], recovery: [] });
  });

  it('join can correct its list until the host is admitted', async () => {
    const JOIN = ['join', await invitationTo('lab')];
    await as('cellar', 'cellar', ...JOIN, ...list('two.txt'));
    await as('cellar', 'cellar', ...JOIN, ...list());
    await rm(at('cellar/invitation'));
    const late = await as('cellar', 'cellar', ...JOIN, ...list('two.txt'));
    expectFailure(late, 8, /recovery add/, 'ALREADY_INITIALISED');
    expect((await as('cellar', 'cellar', ...JOIN, ...list())).code).toBe(0);
    expect((await pending('cellar'))?.recovery).toHaveLength(3);
  });
});

describe('join', () => {
  it('writes identity, genesis, invitation and configuration, without a daemon', async () => {
    const string = await invitationTo('lab');
    const dir = join(home, 'joined');
    const ran = await run(['join', string, '--data-dir', dir, '--json']);
    expect(ran.code, ran.stderr).toBe(0);
    const document = JSON.parse(ran.stdout);
    expect(document).toMatchObject({ cluster: 'lab', role: 'persistent' });
    expect(ran.stdout + ran.stderr).not.toContain(string);
    const pending = await loadInvitation(dataDirPaths(dir));
    expect(pending?.genesis.clusterId).toBe(document.clusterId);
    expect(await readFile(join(dir, 'config.yaml'), 'utf8')).toContain('cluster: lab');
    for (const name of ['identity.key', 'genesis.cbor', 'invitation', 'config.yaml']) {
      expect((await stat(join(dir, name))).mode & 0o777, name).toBe(0o600);
    }
    const shown = await run(['config', 'show', '--json', '--data-dir', dir]);
    expect(JSON.parse(shown.stdout)).toContainEqual({
      key: 'node.cluster',
      value: 'lab',
      origin: `file ${dir}/config.yaml: node.cluster`,
    });

    // Joining again keeps the identity. This time the invitation comes from stdin, with line
    // breaks.
    const broken = `  ${string.slice(0, 40)}\n${string.slice(40).toUpperCase()}\n`;
    const again = await run(['join', '-', '--data-dir', dir, '--json'], {}, broken);
    expect(JSON.parse(again.stdout)).toEqual(document);
    const foreign = await run(['join', await invitationTo('elsewhere'), '--data-dir', dir]);
    expectFailure(foreign, 8, /lab/, 'ALREADY_INITIALISED');
  });

  it.each([['0042'], ['1e3'], ['0x1f'], ['true'], ['null'], ['1_000']])(
    'writes cluster name %s so that it reads back unchanged, also after a comment',
    async (cluster) => {
      const dir = join(home, `named ${cluster}`);
      await mkdir(dir, { mode: 0o700 });
      await writeFile(join(dir, 'config.yaml'), '# nothing set yet', { mode: 0o600 });
      expect((await run(['join', await invitationTo(cluster), '--data-dir', dir])).code).toBe(0);
      const shown = await run(['config', 'show', '--json', '--data-dir', dir]);
      expect(shown.code, shown.stderr).toBe(0);
      const settings = JSON.parse(shown.stdout);
      expect(settings).toContainEqual(
        expect.objectContaining({ key: 'node.cluster', value: cluster }),
      );
    },
  );

  it('keeps an existing configuration', async () => {
    const dir = join(home, 'kept');
    await mkdir(dir, { mode: 0o700 });
    const text = '# mine\nlog:\n  level: debug\n';
    await writeFile(join(dir, 'config.yaml'), text, { mode: 0o600 });
    expect((await run(['join', await invitationTo('lab'), '--data-dir', dir])).code).toBe(0);
    expect(await readFile(join(dir, 'config.yaml'), 'utf8')).toBe(text);
  });

  it('refuses an invalid invitation (2) and writes nothing', async () => {
    const good = await invitationTo('lab');
    const dir = join(home, 'nothing');
    for (const bad of ['bzzz1', 'hello', good.slice(0, -3), `${good}x`]) {
      const ran = await run(['join', bad, '--data-dir', dir]);
      expectFailure(ran, 2, /error: invalid invitation/, 'INVALID_INVITATION');
      expect(ran.stderr).not.toContain(good.slice(20, 60));
    }
    await expect(stat(dir)).rejects.toMatchObject({ code: 'ENOENT' });
  });
});

describe('key passphrase', () => {
  it('names the relevant setting if there is no data directory', async () => {
    const ran = await run(['key', 'passphrase', '--none'], { BZZZ_DATA_DIR: join(home, 'none') });
    expectFailure(
      ran,
      3,
      /data directory .*none not found\n[\s\S]*BZZZ_DATA_DIR/,
      'NOT_INITIALISED',
    );
  });
});

describe('config', () => {
  it('show --origin prints each value and its source', async () => {
    const ran = await run(['config', 'show', '--origin', '--log-level', 'debug'], {
      BZZZ_CACHE_TTL: '1m',
    });
    expect(ran.code).toBe(0);
    expect(ran.stdout).toMatch(/^log\.level +debug +BZZZ_LOG_LEVEL +flag --log-level$/m);
    expect(ran.stdout).toMatch(/^resolver\.cache_ttl +1m +BZZZ_CACHE_TTL +env BZZZ_CACHE_TTL$/m);
    expect(ran.stdout).toMatch(/^dht\.backend +auto +BZZZ_DHT_BACKEND +default$/m);
    expect(ran.stdout).toMatch(
      /^election\.weights +uptime=0\.3,capabilities=0\.2,.* +BZZZ_ELECTION_WEIGHTS +default$/m,
    );
  });

  it('check reports the invalid setting, its source and the closest valid name', async () => {
    const good = await run(['config', 'check', '--json'], { RUSTLE_TIMEOUT_MS: '700' });
    expect(JSON.parse(good.stdout)).toEqual({ ok: true });
    const bad = await run(['config', 'check'], { BZZZ_LOG_LEVLE: 'info' });
    expectFailure(bad, 2, /env BZZZ_LOG_LEVLE.*BZZZ_LOG_LEVEL/, 'BAD_CONFIG');
  });

  it('check warns of mock backends in production, and refuses them if they are forbidden', async () => {
    const env = { NODE_ENV: 'production', BZZZ_DHT_BACKEND: 'mock' };
    const text = await run(['config', 'check'], env);
    expect(text.code).toBe(0);
    expect(text.stdout).not.toContain('is valid');
    expect(text.stdout).toMatch(/^warning: dht.backend .* \(env BZZZ_DHT_BACKEND\).*production/m);
    const json = await run(['config', 'check', '--json'], env);
    expect(JSON.parse(json.stdout).warnings).toEqual([expect.stringContaining('dht.backend')]);
    const trial = await run(['config', 'check'], { ...env, NODE_ENV: 'development' });
    expect(trial.stdout).toMatch(/^the configuration is valid$/m);
    const forbidden = await run(['config', 'check'], { ...env, BZZZ_FORBID_MOCK: 'true' });
    expectFailure(forbidden, 2, /dht.backend.*node.forbid_mock/, 'BAD_CONFIG');
  });

  it('check reads secret files, and refuses missing ones and loose permissions', async () => {
    const path = join(home, 'pass');
    await writeFile(path, 'correct horse', { mode: 0o600 });
    const env = { BZZZ_KEY_PASSPHRASE_FILE: path };
    const good = await run(['config', 'check'], env);
    expect(good.code).toBe(0);
    expect(good.stdout).not.toContain('correct horse');
    await chmod(path, 0o644);
    expectFailure(await run(['config', 'check'], env), 2, /pass/, 'LOOSE_PERMISSIONS');
    await rm(path);
    expectFailure(await run(['config', 'check'], env), 2, /BZZZ_KEY_PASSPHRASE_FILE/, 'BAD_CONFIG');
  });
});

describe('config check refuses what the daemon would refuse', () => {
  let dir: string;
  beforeAll(async () => {
    dir = await mkdtemp(join(home, 'checked-'));
  });
  const checked = (env: NodeJS.ProcessEnv) => run(['config', 'check', '--data-dir', dir], env);

  it('a policy program that is missing, or cannot be run', async () => {
    const path = join(home, 'policy');
    const env = { BZZZ_POLICY_PROGRAM: path };
    expectFailure(await checked(env), 2, /cannot read policy program /, 'BAD_CONFIG');
    await writeFile(path, '#!/bin/sh\n', { mode: 0o600 });
    expectFailure(await checked(env), 2, /not an executable file/, 'BAD_CONFIG');
    await chmod(path, 0o700);
    expectFailure(await checked(env), 2, /has no commands/, 'BAD_CONFIG');
  });

  it('a security setting without a value', async () => {
    expectFailure(
      await checked({ BZZZ_POLICY_PROGRAM: '' }),
      2,
      /BZZZ_POLICY_PROGRAM is empty/,
      'BAD_CONFIG',
    );
    const file = join(home, 'template.yaml');
    await writeFile(file, 'sessions:\n  key_max_age:\n', { mode: 0o600 });
    const check = ['--config', file, 'config', 'check', '--data-dir', dir];
    expectFailure(await run(check, {}), 2, /key_max_age is empty/, 'BAD_CONFIG');
    expect((await run(check, { BZZZ_KEY_MAX_AGE: '90d' })).stdout).toContain('is valid');
  });

  it('an empty passphrase file, an impossible socket path, and loose directory permissions', async () => {
    const path = join(home, 'empty');
    await writeFile(path, '', { mode: 0o600 });
    const empty = await checked({ BZZZ_KEY_PASSPHRASE_FILE: path });
    expectFailure(empty, 2, /BZZZ_KEY_PASSPHRASE_FILE.* is empty/, 'BAD_CONFIG');
    const long = await checked({ BZZZ_CONTROL_SOCKET: `/tmp/${'x'.repeat(200)}` });
    expectFailure(long, 2, /too long/, 'PATH_TOO_LONG');
    await chmod(dir, 0o755);
    expectFailure(await checked({}), 2, /is accessible (?:by|to) other users/, 'LOOSE_PERMISSIONS');
    await chmod(dir, 0o700);
  });

  it('the name of another cluster', async () => {
    await run(['init', '--cluster', 'lab', '--data-dir', dir]);
    expect((await checked({ BZZZ_CLUSTER: 'lab' })).code).toBe(0);
    expectFailure(
      await checked({ BZZZ_CLUSTER: 'home' }),
      2,
      /does not match the roster/,
      'BAD_CONFIG',
    );
  });

  it.each([
    [
      'is missing',
      () => undefined,
      /^warning: discovery.bootstrap_file \S+peers .*no such file or directory$/m,
    ],
    ['is a directory', mkdir, /^warning: discovery.bootstrap_file \S+peers .*a directory$/m],
    [
      'has a bad line',
      (path: string) => writeFile(path, '127.0.0.1:4750\nwhat is this\n'),
      /^warning: \S+peers:2 .*"what is this"$/m,
    ],
  ])('and starts with a warning if the bootstrap file %s', async (_name, create, warning) => {
    const path = join(await mkdtemp(join(home, 'bootstrap-')), 'peers');
    await create(path);
    const ran = await checked({ BZZZ_BOOTSTRAP_FILE: path });
    expect(ran.code).toBe(0);
    expect(ran.stdout).toMatch(/^the configuration has 1 warning, but/);
    expect(ran.stdout).toMatch(warning);
  });
});

describe('usage', () => {
  it.each([
    [['stauts'], /unknown command 'stauts'[\s\S]*status/],
    [['status', '--wtach'], /unknown option '--wtach'[\s\S]*--watch/],
    [['key', 'create', 'k', '--threshold', 'two'], /--threshold must be an integer, got "two"/],
    [
      ['key', 'create', 'k', '--threshold', '2', '--role', 'king'],
      /invalid value "king" for --role/,
    ],
    [['key', 'create', 'k', '--threshold', '2', '--policy', 'ask'], /try: specify auto or approve/],
    [['verify', 'k', '--message', 'a', '--signature', 'a.sig'], /--signature-file FILE/],
    [['sign', 'k'], /exactly one message is required/],
    [['sign', 'k', '--message', 'a', '--hex', '00'], /exactly one message is required/],
    [['sign', 'k', '--hex', '0g'], /--hex must be an even number of hexadecimal digits/],
    [['sign', 'k', 'text'], /unexpected argument text/],
    [['sign', 'k', 'README.md'], /try: .*--file README\.md/],
    [['key', 'create', 'k', '--treshold', '2'], /unknown option '--treshold'[\s\S]*--threshold/],
    [['key', 'create', 'k', '--treshold=2', '--parties', '3'], /unknown option '--treshold'/],
    [['watch', 'ucxl://a:b@c:d/x', '--exec', 'sh', '-c', 'cat'], /try: .*--exec PROGRAM -- -c/],
    [['watch', 'ucxl://a:b@c:d/x', '--exec', 'cat', '--retyr', '1s'], /did you mean --retry/],
    [['demo', '--nodes', '3'], /must be between 5 and 10/],
    [['verify', 'k', '--message', 'a'], /exactly one signature is required/],
    [['put', 'ucxl://a:b@c:d/x'], /exactly one content source is required/],
    [['invite', '--ttl', 'soon'], /invalid duration "soon" for --ttl/],
    [['peers', '--timeout', 'never'], /invalid duration "never" for --timeout/],
    [['roster', 'frobnicate'], /unknown command 'frobnicate'/],
    [['help', 'stauts'], /unknown command 'stauts'/],
    [['help', 'key', 'crate'], /try: did you mean create\? If not, see `bzzz key --help`/],
    [['status', '\u2013watch'], /try: use --watch/],
    [['roster', 'promote'], /missing required argument 'host'/],
    [['session', 'join'], /missing required argument 'token'/],
    [['roster', 'recover'], /--voters/],
    [['leader', 'transfer', 'a', 'b'], /too many arguments/],
    [['job', 'submit', 'refresh'], /missing required argument 'subject'/],
    [['completion', 'cmd'], /completion is not available for cmd/],
  ])('%o is refused with 2', async (args, message) => {
    expectFailure(await run(args), 2, message, 'BAD_USAGE');
  });

  it.each([
    ['join', 'bzzz1secret', 'secret'],
    ['join', '>bzzz1secret', '>secret'],
    ['session', 'join', '"bzzz-join1secret', 'secret"'],
  ])('does not quote a secret that the shell has split: %s %s', async (...args) => {
    const ran = await run(args);
    expectFailure(ran, 2, /too many arguments/, 'BAD_USAGE');
    expect(ran.stderr).not.toContain('secret');
  });

  it.each([
    ['bzzz key reshare', ['key', 'reshare', 'k']],
    ['bzzz roster remove', ['roster', 'remove']],
    ['bzzz put', ['put', 'ucxl://a:b@c:d/x', '--message', 'hi']],
    ['bzzz', ['frobnicate']],
  ])("a mistake in %s points to that command's help", async (command, args) => {
    expect((await run(args)).stderr).toMatch(new RegExp(`^try: .*see \`${command} --help\`$`, 'm'));
  });

  it.each([['--version'], ['-v'], ['-V'], ['--json', '-V']])(
    '%s %s is the same as `version`',
    async (...args) => {
      const words = args.filter((word) => word !== undefined);
      const { stdout } = await run(['version', ...words.slice(0, -1)]);
      expect(await run(words)).toMatchObject({ code: 0, stdout });
    },
  );

  it("`help COMMAND` shows that command's help and ignores further arguments", async () => {
    const { stdout } = await run(['key', 'retire', '--help']);
    expect(stdout).toContain('bzzz key retire release');
    expect((await run(['help', 'key', 'retire', 'release'])).stdout).toBe(stdout);
    expect((await run(['help'])).stdout).toBe((await run(['--help'])).stdout);
  });

  it("daemon help omits the client library's settings, although commands accept them", async () => {
    const { stdout } = await run(['daemon', '--help']);
    expect(stdout).toContain('--listen');
    expect(stdout).not.toMatch(/--connector/);
    expect((await run(['config', 'check', '--connector-timeout', '5s'])).code).toBe(0);
  });

  it('`help all` lists the commands', async () => {
    const help = await run(['help', 'all']);
    expect(help.code).toBe(0);
    for (const word of ['init', 'daemon', 'leader', 'job', 'sign', 'resolve', 'watch', 'demo']) {
      expect(help.stdout).toMatch(new RegExp(`^  ${word} `, 'm'));
    }
    const nothing = await run([]);
    expect(nothing.code).toBe(2);
    expect(nothing.stdout).toBe('');
  });

  it('with --json, an error is also one document on stdout', async () => {
    const ran = await run(['sign', 'k', '--json']);
    expect(ran.code).toBe(2);
    expect(JSON.parse(ran.stdout)).toEqual({
      error: {
        code: 'BAD_USAGE',
        message: 'exactly one message is required',
        why: 'the syntax is bzzz sign <key> [-] [options]',
        details: {},
        try: expect.any(String),
      },
    });
    expect(ran.stderr).toMatch(/^error: /);
  });

  it('the real executable exits with the code and the three error lines', async () => {
    expectFailure(await bzzz(['stauts'], { home }), 2, /stauts/, 'BAD_USAGE');
    expect((await bzzz(['--help'], { home })).code).toBe(0);
  });

  it('version and completion work', async () => {
    const { version } = JSON.parse((await run(['version', '--json'])).stdout);
    const manifest = JSON.parse(await readFile('package.json', 'utf8'));
    expect(version).toBe(manifest.version);
    const bash = await run(['completion', 'bash']);
    const script = `${bash.stdout}\nCOMP_WORDS=(bzzz key cr); COMP_CWORD=2; _bzzz; echo "\${COMPREPLY[@]}"`;
    const { spawnSync } = await import('node:child_process');
    expect(spawnSync('bash', ['-c', script], { encoding: 'utf8' }).stdout.trim()).toBe('create');
    expect((await run(['completion', 'fish'])).stdout).toContain('complete -c bzzz');
  });

  it('completion works in zsh', async ({ skip }) => {
    const { spawnSync } = await import('node:child_process');
    const script = `compdef() { :; }
${(await run(['completion', 'zsh'])).stdout}
setopt ksharrays; COMP_WORDS=(bzzz key cr) COMP_CWORD=2
_bzzz; print -l $COMPREPLY`;
    const zsh = spawnSync('zsh', ['-fc', script], { encoding: 'utf8' });
    if (zsh.error !== undefined) {
      console.warn('skipped: there is no zsh');
      skip();
    }
    expect([zsh.stdout.trim(), zsh.stderr]).toEqual(['create', '']);
  });
});

describe('without a daemon', () => {
  it.each([
    ['status'],
    ['health'],
    ['peers'],
    ['leader'],
    ['job', 'ls'],
    ['roster', 'recover', '--voters', 'a', '--yes', 'lab'],
    ['key', 'ls'],
    ['events', '-f'],
    ['session', 'watch'],
    ['watch', 'ucxl://any:b@c:d'],
  ])('%s %s exits 3 and names the socket', async (...args) => {
    const ran = await run([...args.filter((a) => a !== undefined), '--timeout', '3s']);
    const socket = join(home, '.local/share/bzzz/control.sock');
    expectFailure(ran, 3, new RegExp(socket), 'DAEMON_UNREACHABLE');
  });

  it('a command reports once that it is waiting for a starting daemon', async () => {
    const ran = await inProcess(['peers', '--timeout', '300ms'], { home, terminal: true });
    expect(ran.stderr.match(/waiting for the daemon to start/g)).toHaveLength(1);
  });

  it('a socket path that is too long has its own error (2)', async () => {
    const ran = await run(['status', '--socket', `/tmp/${'x'.repeat(200)}`]);
    expectFailure(ran, 2, /too long/, 'PATH_TOO_LONG');
  });
});
