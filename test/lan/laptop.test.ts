/**
 * Follows docs/how-to/laptop.md on a machine that has only the installed `bzzz-client` package, with
 * a login and with host tokens. Three daemons, the laptop and a server (for SSH and webhooks) each
 * have a network namespace.
 */
import {
  copyFileSync,
  existsSync,
  globSync,
  mkdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { AuditRow } from '../../src/audit/row.ts';
import type { KeyView } from '../../src/mpc/api/responses.ts';
import { Cluster, projectRoot, run, type TestNode, until } from '../support/cluster.ts';
import { agree, type } from '../support/doc-shell.ts';
import { Host } from '../support/lan-hosts.ts';
import { Lan, lanMissing } from '../support/netns.ts';
import { steps } from '../support/pages.ts';
import { lacks } from '../support/programs.ts';
import { lacksSsh, Sshd } from '../support/sshd.ts';
import { Users } from '../support/users.ts';

const missing = lanMissing();
if (missing !== undefined) console.warn(`skipped: the laptop: ${missing}`);

const MAX_INSTALLED_BYTES = 11_500_000;
const [LAPTOP, SERVER] = [3, 4];

const WEBHOOK_PORT = 8_000;
/** Prints each body that it receives on one line. */
const WEBHOOK_RECEIVER = `
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
createServer(async (request, response) => {
  console.log(await text(request));
  response.end();
}).listen(${WEBHOOK_PORT}, () => console.log('listening'));
`;

/** The folders in PATH that have neither this checkout's programs nor its pinned Node. */
const SYSTEM_PATH = (process.env.PATH ?? '').split(':').filter((dir) => !/node_modules/.test(dir));

describe.skipIf(missing !== undefined || lacksSsh())('a laptop with bzzz-client', () => {
  let lan: Lan;
  let cluster: Cluster;
  let users: Users;
  let laptop: Host;
  let server: Host;
  let sshd: Sshd;
  let attic: TestNode;
  let cellar: TestNode;

  const file = (name: string): string => join(laptop.home, name);
  const read = (name: string): string => readFileSync(file(name), 'utf8');
  const webhooks = (): string => readFileSync(join(server.home, 'webhooks'), 'utf8');
  const installed = (name = ''): string => file(`.local/lib/node_modules/bzzz-client/${name}`);

  /** Runs lines in the laptop's shell. Returns their output, and the exit code of the last. */
  async function attempt(lines: string): Promise<{ code: number; output: string }> {
    const printed = await laptop.type(`{\n${lines}\n} </dev/null 2>&1`);
    const [, output = '', code] = /^(.*?)(\d+) $/s.exec(printed) ?? [];
    return { code: Number(code), output };
  }

  async function sh(lines: string): Promise<string> {
    const { code, output } = await attempt(lines);
    if (code !== 0) throw new Error(`${lines} -> ${code}\n${output}`);
    return output;
  }

  /** Starts the agent as the guide does, and keeps its process ID in `$AGENT`. */
  async function startAgent(): Promise<void> {
    await sh(`{\n${steps('laptop:agent')}\n} >agent.log 2>&1; AGENT=$!`);
    await until(
      () => `the agent listens: ${read('agent.log')}`,
      () => read('agent.log').includes('export SSH_AUTH_SOCK'),
      60_000,
    );
  }

  async function logInAndCommit(): Promise<void> {
    expect(await sh(steps('laptop:login', { server: '$SERVER' }))).toMatch(
      new RegExp(`^256 SHA256:\\S+ ada \\(ED25519\\)\n${sshd.user}\n$`),
    );
    await sh('echo line >> notes && git add notes');
    await sh(steps('laptop:git'));
    expect(await sh('git verify-commit HEAD')).toContain('Good "git" signature for ada');
  }

  beforeAll(async () => {
    lan = new Lan(5);
    const env = {
      BZZZ_HTTP_LISTEN: ':8750',
      BZZZ_NOTIFY_URL: `http://${lan.address(SERVER)}:${WEBHOOK_PORT}/hook`,
    };
    cluster = await Cluster.start(3, env, (i) => lan.place(i));
    [attic, cellar] = [cluster.node(0), cluster.node(1)];
    laptop = new Host(cluster.home, lan.namespace(LAPTOP), 'laptop');
    server = new Host(cluster.home, lan.namespace(SERVER), 'server');
    writeFileSync(join(server.home, 'receiver.mjs'), WEBHOOK_RECEIVER);
    await server.type('node receiver.mjs >webhooks &');
    await until('the webhook receiver', () => webhooks().includes('listening'));
    const packed = await run('npm', ['run', 'pack:client', '--', '--out', laptop.home]);
    expect(packed.code, packed.stderr).toBe(0);
    mkdirSync(file('.local/bin'), { recursive: true });
    symlinkSync(process.execPath, file('.local/bin/node'));
    await sh(`PATH=$HOME/.local/bin:${SYSTEM_PATH.join(':')}
      export npm_config_prefix=$HOME/.local npm_config_offline=true`);
    await sh(steps('laptop:install'));

    users = await Users.init(cluster);
    const { admin } = users;
    await sh(`unset SSH_AUTH_SOCK XDG_STATE_HOME; mkdir -p -m 700 ~/.ssh &&
      ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519 && cp ~/.ssh/id_ed25519.pub laptop.pub`);
    const added = await sh(admin.shell(steps('laptop:user')));
    await sh(steps('laptop:cluster', { LINK: /bzzz login (\S+)/.exec(added)?.[1] ?? '' }));
    await type(attic, 'bzzz key create ben --no-guard --threshold 2 --parties 3 --allow ssh');
    for (const [name, node] of Object.entries({ attic, cellar })) {
      await type(node, 'bzzz token create --name ada --may read,sign:ada --out ada.token');
      copyFileSync(join(node.home, 'ada.token'), file(`${name}.token`));
    }
    await sh(steps('access:combine'));

    const place = { prefix: lan.place(SERVER).prefix, address: lan.address(SERVER) };
    sshd = await Sshd.start(read('.ssh/ada.pub'), '', place);
    writeFileSync(file('signers'), `ada ${read('.ssh/ada.pub')}`);
    // ssh ignores $HOME, so the options keep it away from the files of the user who runs the test.
    await sh(`ssh() { command ssh ${sshd.options('SSH_AUTH_SOCK').join(' ')} "$@"; }
      SERVER=${sshd.user}@${place.address}
      git init -q . && git config user.name Ada && git config user.email ada@lab.example
      git config gpg.ssh.allowedSignersFile ~/signers`);
    await startAgent();
  });

  afterAll(async () => {
    laptop?.kill();
    server?.kill();
    sshd?.stop();
    await cluster?.stop();
    lan?.remove();
  });

  it('installs less than 11.5 MB, without dependencies or native code', async () => {
    const files = globSync('**', { cwd: installed() });
    const bytes = files.reduce((sum, name) => sum + statSync(installed(name)).size, 0);
    console.log(`${(await sh('bzzz version')).trim()}: ${bytes} bytes installed`);
    expect(bytes).toBeLessThan(MAX_INSTALLED_BYTES);
    expect(files.filter((name) => /node_modules|\.node$/.test(name))).toEqual([]);
  });

  it('can load all of its code on this version of Node', async () => {
    const chunks = globSync('dist/*-*.js', { cwd: installed() }).map(installed);
    writeFileSync(
      file('load.mjs'),
      `for (const chunk of ${JSON.stringify(chunks)}) {
        await import(chunk).catch((error) => { if (error.code !== 'BAD_USAGE') throw error; });
      }`,
    );
    expect(chunks.length).toBeGreaterThan(20);
    expect(await sh('node load.mjs')).toBe('');
  });

  it.each(['init --cluster home', 'daemon', 'demo'])(
    'explains that `bzzz %s` needs the full package',
    async (command) => {
      const { code, output } = await attempt(`bzzz ${command}`);
      expect(output).toContain('error: this command is not available in bzzz-client');
      expect(code).toBe(2);
      expect(existsSync(file('.local/share/bzzz'))).toBe(false);
    },
  );

  it('diagnoses the cluster with the login, which needs the permission operate', async () => {
    const { output } = await attempt('bzzz doctor');
    expect(output).toMatch(/^error +no diagnosis: .*\n +fix: .*--add operate/m);
  });

  it('runs commands with the login, and asks for one if there is none', async () => {
    expect(await sh(steps('laptop:other'))).toMatch(/ada.*valid/s);
    for (const command of ['key ls', 'doctor']) {
      const { output } = await attempt(`XDG_STATE_HOME=~/empty bzzz ${command}`);
      expect(output).toContain('try: run `bzzz login LINK`, pass API tokens with --token-file');
    }
  });

  it.skipIf(lacks('age'))('includes the age plugin, which decrypts with a token', async () => {
    await attic.post('/v1/keys', {
      name: 'files',
      suite: 'x25519',
      threshold: 2,
      parties: 3,
      guard: null,
    });
    const { token } = await attic.post<{ token: string }>('/v1/tokens', { may: ['decrypt:files'] });
    writeFileSync(file('age.token'), token, { mode: 0o600 });
    const printed =
      await sh(`bzzz --token-file bzzz.tokens key export files --format age-identity > identity &&
      echo hello | age -e -i identity | env -u BZZZ_TOKEN_FILE RUSTLE_TOKEN_FILE=~/age.token age -d -i identity`);
    expect(printed).toBe('hello\n');
    const remote = 'bzzz --token-file ~/age.token';
    expect(await sh(`echo hi | ${remote} encrypt files | ${remote} decrypt files`)).toBe('hi\n');
  });

  it('includes the library and its types', async () => {
    mkdirSync(file('node_modules'));
    symlinkSync(installed(), file('node_modules/bzzz-client'));
    const program = `import { connect, fromSettings } from 'bzzz-client';
      const bzzz = connect(await fromSettings());
      const keys = (await bzzz.call('GET /v1/keys')).filter(({ suite }) => suite === 'ed25519');
      console.log(keys.map(({ name }) => name).sort().join());
      // @ts-expect-error
      void (() => bzzz.call('GET /v1/nothing'));
      await bzzz.close();`;
    for (const name of ['program.mjs', 'program.mts']) writeFileSync(file(name), program);
    expect(await sh('node program.mjs')).toBe('ada\n');
    expect(await sh('BZZZ_TOKEN_FILE=bzzz.tokens node program.mjs')).toBe('ada,ben\n');
    const tsc = join(projectRoot, 'node_modules/.bin/tsc');
    await sh(`${tsc} --strict --noEmit --module nodenext program.mts`);
  });

  it('serves the web UI for the host of the first token', async () => {
    await sh('bzzz --token-file bzzz.tokens ui --quiet >ui.url 2>&1 & UI=$!');
    const link = await until('the link', () => /^http\S+\n/.exec(read('ui.url'))?.[0]);
    const { origin, hash } = new URL(link);
    writeFileSync(
      file('ui.mjs'),
      `const text = async (path, init) => (await fetch('${origin}' + path, init)).text();
      const token = await text('/session', { method: 'POST', body: '${hash.slice(1)}' });
      console.log(await text('/'));
      console.log(await text('/v1/status', { headers: { authorization: 'Bearer ' + token } }));`,
    );
    const printed = await sh('node ui.mjs; kill $UI');
    expect(printed).toContain('page.js');
    expect(printed).toContain(`"peerId":"${attic.peerId}"`);
  });

  it('logs in and signs a commit, with only the key that the user may use', logInAndCommit);

  it('signs only logins over a forwarded connection', async () => {
    const signing = `echo text | ssh-keygen -Y sign -n file -f ${file('.ssh/ada.pub')}`;
    expect(await sh(signing)).toContain('BEGIN SSH SIGNATURE');
    const { output } = await attempt(`ssh -A $SERVER '${signing}'`);
    expect(output).toContain('agent refused operation');
    expect(read('agent.log')).toContain('a forwarded agent connection can be used only for logins');
    const onward = `ssh ${sshd.options('SSH_AUTH_SOCK').join(' ')} $SERVER echo onward`;
    expect(await sh(`ssh -A $SERVER ${onward}`)).toBe('onward\n');
  });

  it('keeps its socket private, replaces only a stale one, and deletes it on exit', async () => {
    const socket = file('.ssh/bzzz.sock');
    expect(statSync(socket).mode & 0o777).toBe(0o600);
    const second = await attempt('bzzz agent --listen ~/.ssh/bzzz.sock');
    expect(second.output).toMatch(/already listening.*set --listen/s);
    const onFile = await attempt('bzzz agent --listen ~/.ssh/ada.pub');
    expect(onFile.output).toContain('ada.pub is not a socket');
    await attempt('kill -KILL $AGENT; wait $AGENT');
    expect(existsSync(socket)).toBe(true);
    await startAgent();
    await sh('ssh-add -l && kill -TERM $AGENT && wait $AGENT');
    expect(existsSync(socket)).toBe(false);
    await startAgent();
  });

  describe.each([
    ['host tokens', 'export BZZZ_TOKEN_FILE=~/bzzz.tokens', false],
    ['a login', 'unset BZZZ_TOKEN_FILE', true],
  ])('with %s', (_, select, isGuarded) => {
    beforeAll(async () => {
      // Host tokens cannot use a guarded key.
      const rules = `bzzz key rules ada ${isGuarded ? '--guard' : '--no-guard'}`;
      await Promise.all([type(attic, rules), agree(cellar)]);
      for (const node of cluster.nodes) {
        await until(`${node.name} has the new rules`, async () => {
          const { guard } = await node.get<KeyView>('/v1/keys/ada');
          return Boolean(guard) === isGuarded;
        });
      }
      await sh(`kill $AGENT && wait $AGENT && ${select}`);
      await startAgent();
    });

    it('signs a commit with bzzz-git and no agent', async () => {
      await sh('SSH_AUTH_SOCK= git -c gpg.ssh.program=bzzz-git commit -S --allow-empty -m direct');
      expect(await sh('git verify-commit HEAD')).toContain('Good "git" signature for ada');
    });

    it('logs in and signs a commit while a host is killed', async () => {
      await attic.kill();
      try {
        await logInAndCommit();
        expect(read('agent.log')).toContain('cannot use');
      } finally {
        await attic.start();
        await cluster.meshed();
      }
    });

    it('logs in and signs a commit while a host is unplugged', async () => {
      await sh('ssh-add -l');
      lan.cut(0);
      try {
        await logInAndCommit();
      } finally {
        lan.reconnect(0);
        await cluster.meshed();
      }
    });
  });

  it('gets a release approved by two people, from the webhook to the audit log', async () => {
    await sh(users.admin.shell('bzzz key create release --threshold 2 --parties 3 --approvals 2'));
    // Only the laptop's shell is on the hosts' network.
    const add = async (name: string, permission: string) => {
      const user = users.get(name);
      await sh(users.admin.shell(`bzzz user add ${name} --may ${permission} --out '${user.file}'`));
      return user;
    };
    const ci = await add('ci', 'sign:release');
    const approvers = [await add('alice', 'approve:release'), await add('bob', 'approve:release')];
    const request = 'bzzz sign release --file SHA256SUMS --timeout 1h --out SHA256SUMS.sig';
    await sh(`sha256sum README.md > SHA256SUMS
      ${ci.shell(request)} >release.log 2>&1 & RELEASE=$!`);

    const body = await until('the webhook', () =>
      webhooks()
        .split('\n')
        .slice(0, -1)
        .find((line) => line.includes('"approval.pending"') && line.includes('"release"')),
    );
    const { text, requests } = JSON.parse(body);
    expect(requests).toMatchObject([{ key: 'release', requestedBy: 'login ci', needs: 2 }]);
    const ID = /`bzzz session approve (\w+)`/.exec(text)?.[1] ?? '';
    for (const approver of approvers) {
      expect(await sh(approver.shell('bzzz session ls'))).toContain(`approve ${ID}`);
      expect(existsSync(file('SHA256SUMS.sig'))).toBe(false);
      await sh(approver.shell(`bzzz session approve ${ID} --yes`));
    }

    await sh(`wait $RELEASE && bzzz --token-file bzzz.tokens key export release --format pem --out release.pem &&
      bzzz verify --key release.pem --file SHA256SUMS --signature-file SHA256SUMS.sig`);
    expect(read('release.log')).toMatch(/approved by alice.*approved by bob/s);
    const route = '/v1/audit?action=key.sign&key=release';
    const logs = await Promise.all(
      cluster.nodes.map((node) => node.get<{ rows: AuditRow[] }>(route)),
    );
    const rows = logs.flatMap((log) => log.rows).filter(({ action }) => action === 'key.sign');
    expect(rows).toMatchObject([
      { actor: 'login ci', details: { approvedBy: ['login alice', 'login bob'] } },
    ]);
  });
});
