/** `bzzz dev --hardened`, used from a second terminal and by a client on older or other systems. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  existsSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { bzzzPath, run, until } from '../support/cluster.ts';
import { freePort } from '../support/free-port.ts';
import { AS_NODE_20_11, node20 } from '../support/oldest-node.ts';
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

let unpacked: Promise<unknown> | undefined;

/** Builds the client package once, and unpacks it to `package`. */
function unpackClient(): Promise<unknown> {
  unpacked ??= run('npm', ['run', 'pack:client', '--', '--out', home]).then((packed) => {
    expect(packed.code, packed.stderr).toBe(0);
    return shell('tar xzf bzzz-client-*.tgz');
  });
  return unpacked;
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
  expect(await shell(script, program)).toBe('admin\nci\nci\nBAD_CONFIG\nci');
});

describe.skipIf(node20 === undefined)('the client package on Node 20.11', () => {
  const onOldNode = (script: string): Promise<string> =>
    shell(`NODE="$1 --require ./old.cjs"; OLD="$NODE package/bin/bzzz"\n${script}`, `${node20}`);

  beforeAll(async () => {
    writeFileSync(join(home, 'old.cjs'), AS_NODE_20_11);
    await unpackClient();
  });

  it('mentions no global or static method that this version lacks', async () => {
    // Lists them at the exit, when the launcher has added its polyfills.
    writeFileSync(
      join(home, 'globals.cjs'),
      `process.on('exit', () => {
        for (const name of Object.getOwnPropertyNames(globalThis).filter((one) => /^[A-Z]|^process$/.test(one)))
          console.log(['new ' + name, ...Object.getOwnPropertyNames(globalThis[name] ?? {}).map((key) => name + '.' + key)].join('\\n'));
      });`,
    );
    const version = '--require ./globals.cjs package/bin/bzzz --version';
    const old = new Set((await onOldNode(`$NODE ${version}`)).split('\n'));
    const newer = (await shell(`node ${version}`)).split('\n').filter((name) => !old.has(name));
    const files = globSync(join(home, 'package/dist/{*,age-plugin/*,client/node*}.js'));
    const code = files.map((file) => readFileSync(file, 'utf8')).join('\n');
    const names = new Set(code.match(/\bnew [A-Z]\w*|\b(?:[A-Z]\w*|process)\.\w+/g));
    // Dependencies check for the first two. The third is in Hono's WebSocket server, which never runs.
    const harmless = ['Uint8Array.fromBase64', 'Uint8Array.fromHex', 'new CloseEvent'];
    expect(newer).toContain('Array.fromAsync');
    expect(newer.filter((name) => names.has(name) && !harmless.includes(name))).toEqual([]);
  });

  it('transfers files and directories', async () => {
    const script = `bzzz user edit admin --add write:old/ --add read >&2
    mkdir -p tree/sub; seq 40000 > tree/sub/large; echo small > tree/small
    $OLD put old/tree/ --file tree >&2
    $OLD get old/tree/sub/large --out copy >&2
    cmp copy tree/sub/large
    EDITOR='sed -i s/small/edited/' $OLD edit old/tree/small >&2
    $OLD get old/tree/small`;
    expect(await onOldNode(script)).toBe('edited');
  });

  it('saves a snapshot, and unlocks a host', async () => {
    const script = `HOST="--data-dir $TEMPORARY_BZZZ_CLUSTER/node1"
    $OLD $HOST snapshot save old.snap >&2
    test -s old.snap
    $OLD $HOST recovery unlock -i - < "$TEMPORARY_BZZZ_CLUSTER/keys/node1.key"`;
    expect(await onOldNode(script)).toContain('unlocked until');
  });

  it('serves the web UI, and logs in with the library', async () => {
    writeFileSync(
      join(home, 'old.mjs'),
      `import { once } from 'node:events';
      import { connect } from './package/dist/client/node.js';
      const [link] = await once(process.stdin, 'data');
      const bzzz = connect();
      const { user } = await bzzz.call('GET /v1/whoami');
      console.log(user.name, (await fetch(new URL('/', String(link)))).status);
      process.exit();`,
    );
    const script = `mkfifo link
    $OLD ui --no-open -q > link &
    trap "kill $!" EXIT
    $NODE old.mjs < link`;
    expect(await onOldNode(script)).toBe('admin 200');
  });
});

it.skipIf(!canHideProc || lacks('ssh-keygen'))(
  'serves the client package without /proc and flock',
  async () => {
    await unpackClient();
    const setup = `ssh-keygen -q -t ed25519 -N '' -f ada
    bzzz user add ada --ssh-key ada.pub --may sign:release,write >&2
    LINK=$(bzzz access link -q) PATH=$PWD/package/bin:$PATH XDG_STATE_HOME=$PWD/laptop SSH_AUTH_SOCK= "$@"`;
    const tasks = `bzzz login "$LINK" --ssh-key ada -q
    echo old | tee notes.txt > old.sig
    bzzz sign release --file notes.txt --out old.sig >&2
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
