/** `bzzz dev --hardened`, used from a second terminal and by a client that lacks Linux facilities. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { bzzzPath, run, until } from '../support/cluster.ts';
import { freePort } from '../support/free-port.ts';
import { steps } from '../support/pages.ts';
import { lacks } from '../support/programs.ts';
import { canHideProc, WITHOUT_PROC } from '../support/without-proc.ts';

const home = mkdtempSync(join(tmpdir(), 'bzzz-'));
const realLogin = join(home, 'state/bzzz/login.json');
const env = {
  PATH: [dirname(bzzzPath), dirname(process.execPath), process.env.PATH].join(':'),
  HOME: home,
  TMPDIR: home,
  XDG_STATE_HOME: join(home, 'state'),
  SSH_AUTH_SOCK: join(home, 'agent.sock'),
};
let agentCalls = 0;
const agent = createServer((socket) => {
  agentCalls++;
  socket.destroy();
});
let dev: ReturnType<typeof spawn>;
let variables = '';
let port: number;

beforeAll(async () => {
  mkdirSync(dirname(realLogin), { recursive: true });
  writeFileSync(realLogin, 'real');
  await once(agent.listen(env.SSH_AUTH_SOCK), 'listening');
  port = await freePort();
  const args = ['dev', '--hardened', '--port', `${port}`];
  dev = spawn(bzzzPath, args, { env, stdio: ['ignore', 'pipe', 'inherit'] });
  dev.stdout?.on('data', (chunk) => (variables += chunk));
  await until('the variables are printed', () => /CLUSTER=.*\n/.test(variables));
});
afterAll(async () => {
  if (dev.kill('SIGTERM')) await once(dev, 'close');
  agent.close();
  rmSync(home, { recursive: true, force: true });
});

/** Runs a script in a shell whose own variables select other servers. */
async function shell(script: string, ...args: string[]): Promise<string> {
  const own = { BZZZ_DATA_DIR: join(home, 'real'), VAULT_TOKEN: 'real' };
  const options = { env: { ...env, ...own }, cwd: home };
  const ran = await run('sh', ['-ec', variables + script, 'sh', ...args], options);
  expect(ran.code, ran.stderr).toBe(0);
  return ran.stdout.trim();
}

it('sets up a production cluster, and logs in as its administrator', async () => {
  expect(await shell('bzzz whoami -q; echo "$VAULT_TOKEN"')).toBe('admin');
  expect(JSON.parse(await shell('bzzz roster --json'))).toMatchObject({ hardened: true });
  expect(await shell(steps('dev:users'))).toContain('a user must sign each request');
  expect(await shell('bzzz login --json')).toContain(`127.0.0.1:${port}`);
  expect(await shell('bzzz whoami -q --token-file "$TEMPORARY_BZZZ_CLUSTER/admin.login"')).toBe(
    'admin',
  );
  await until(
    'a snapshot is saved',
    async () => (await shell('find "$TEMPORARY_BZZZ_CLUSTER" -path "*/snapshots/*"')) !== '',
  );
});

it('never lets a program with a login file act as the administrator', async () => {
  const library = JSON.stringify(join(dirname(bzzzPath), '../src/daemon/connector.ts'));
  const program = `import { connect, fromSettings, readTokens } from ${library};
    async function whoami(options) {
      const bzzz = connect(options);
      console.log((await bzzz.call('GET /v1/whoami')).user.name);
      await bzzz.close();
    }
    await whoami();
    await whoami({ tokens: await readTokens('ci.login') });
    process.env.BZZZ_TOKEN_FILE = 'ci.login';
    await whoami(await fromSettings());
    await whoami().catch(({ code }) => console.log(code));`;
  const script = 'node --input-type=module -e "$1"; BZZZ_TOKEN_FILE=ci.login bzzz whoami -q';
  expect(await shell(script, program)).toBe('admin\nci\nci\nBAD_REQUEST\nci');
});

it.skipIf(!canHideProc || lacks('ssh-keygen'))(
  'serves the client package without /proc and flock',
  async () => {
    const packed = await run('npm', ['run', 'pack:client', '--', '--out', home]);
    expect(packed.code, packed.stderr).toBe(0);
    const setup = `tar xzf bzzz-client-*.tgz
    ssh-keygen -q -t ed25519 -N '' -f ada
    bzzz user add ada --ssh-key ada.pub --may sign:release,write >&2
    LINK=$(bzzz access link -q) PATH=$PWD/package/bin:$PATH XDG_STATE_HOME=$PWD/laptop SSH_AUTH_SOCK= "$@"`;
    const tasks = `bzzz login "$LINK" --ssh-key ada -q
    echo old > notes.txt
    bzzz sign release --message earlier --out old.sig >&2
    bzzz sign release --file notes.txt --out old.sig >&2
    bzzz verify release --file notes.txt --signature-file old.sig >&2
    wc -c < old.sig
    bzzz put notes.txt - < notes.txt >&2
    EDITOR='sed -i s/old/new/' bzzz edit notes.txt >&2
    bzzz get notes.txt
    bzzz agent --transit -- sh -c 'trap "exit 7" HUP; kill -HUP $PPID; sleep 1; sleep 5' || echo $?`;
    expect(await shell(setup, 'unshare', ...WITHOUT_PROC, 'sh', '-ec', tasks)).toBe(
      'ada\n64\nnew\n7',
    );
  },
);

it('signs while a host is dead, and reaches it again after a restart', async () => {
  const sign = 'bzzz --token-file ci.login sign release -q --message';
  const script = [
    steps('dev:kill'),
    `${sign} down`,
    steps('dev:restart'),
    `${sign} up --endpoint node1`,
    'bzzz key create later > /dev/null',
  ];
  expect(await shell(script.join('\n'))).toMatch(/^\w{128}\n\w{128}$/);
});

it("cleans up the restarted host too, and has not touched the user's login or ssh-agent", async () => {
  const folder = await shell('echo "$TEMPORARY_BZZZ_CLUSTER"');
  const pid = readFileSync(join(folder, 'node1.pid'), 'utf8').trim();
  expect(existsSync(`/proc/${pid}/exe`)).toBe(true);
  dev.kill('SIGINT');
  expect(await once(dev, 'close')).toEqual([0, null]);
  await until('the restarted daemon exits', () => !existsSync(`/proc/${pid}/exe`));
  expect([existsSync(folder), readFileSync(realLogin, 'utf8'), agentCalls]).toEqual([
    false,
    'real',
    0,
  ]);
});
