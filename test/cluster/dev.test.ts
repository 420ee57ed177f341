/** `bzzz dev`, and the README's examples that run under it. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, expect, it, onTestFinished } from 'vitest';
import { shellQuote } from '../../src/base/shell-quote.ts';
import { bzzzPath, run, until } from '../support/cluster.ts';
import { freePort } from '../support/free-port.ts';
import { steps } from '../support/pages.ts';
import { lacks } from '../support/programs.ts';
import { lacksSsh, Sshd } from '../support/sshd.ts';

let home: string;
let env: NodeJS.ProcessEnv;

beforeEach(() => {
  home = mkdtempSync(join(tmpdir(), 'bzzz-'));
  env = { PATH: process.env.PATH, HOME: home, TMPDIR: home, SOPS_DISABLE_VERSION_CHECK: '1' };
});
afterEach(() => rmSync(home, { recursive: true, force: true }));

const clusters = (): string[] => readdirSync(home).filter((name) => name.startsWith('bzzz-dev-'));

/** Returns the processes that use a data directory of this test. */
const daemons = (): string[] =>
  readdirSync('/proc').filter((pid) => {
    try {
      return readFileSync(`/proc/${pid}/environ`, 'utf8').includes(`BZZZ_DATA_DIR=${home}/`);
    } catch {
      // Not a process, or one that has ended.
      return false;
    }
  });

function startDev(...args: string[]) {
  const child = spawn(bzzzPath, ['dev', ...args], { env, stdio: ['ignore', 'pipe', 'inherit'] });
  onTestFinished(() => void child.kill('SIGKILL'));
  const dev = { child, output: '', closed: once(child, 'close') };
  child.stdout.on('data', (chunk) => (dev.output += chunk));
  return dev;
}

it.skipIf(lacks('sops') || lacksSsh())("runs the README's examples, ssh and sops", async () => {
  const key = join(home, '.ssh/id_ed25519');
  mkdirSync(join(home, '.ssh'));
  await run('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', key]);
  const sshd = await Sshd.start(readFileSync(`${key}.pub`, 'utf8'));
  onTestFinished(() => sshd.stop());
  const login = ['ssh', ...sshd.options('SSH_AUTH_SOCK'), '127.0.0.1', 'echo logged in'];
  const script = [
    steps('readme:sign'),
    steps('readme:resolve'),
    steps('readme:encrypt'),
    'bzzz key import ~/.ssh/id_ed25519 --name desk --threshold 2 --parties 3 --allow ssh',
    'eval "$(bzzz agent)"',
    'ssh-add -l',
    `rm ${key}`,
    login.map(shellQuote).join(' '),
    'bzzz key create secrets --suite tdh2 --threshold 2 --parties 3',
    'echo "password: hunter2" > db.yaml',
    'sops encrypt --hc-vault-transit "$VAULT_ADDR/v1/transit/keys/secrets" --in-place db.yaml',
    'sops decrypt db.yaml',
    'grep -q hunter2 db.yaml && exit 1',
    steps('readme:network'),
    steps('readme:socket'),
    'exit 42',
  ].join('\n');
  // The user's own settings must not reach the program.
  const own = { BZZZ_CONTROL_SOCKET: join(home, 'none'), VAULT_AGENT_ADDR: 'unix:///none' };
  const ran = await run(bzzzPath, ['dev', '--', 'sh', '-ec', script], {
    env: { ...env, ...own },
    cwd: home,
  });
  expect(ran.code, ran.stderr).toBe(42);
  expect(ran.stdout).toMatch(
    /^signature +(\w{128})$.*^signers +node\d, node\d$.*^signature +\1$.*^valid: key release signed/ms,
  );
  // On a real cluster, the import advises deleting the file.
  expect(ran.stderr).toContain(`warning: keep ${key}, because`);
  expect(ran.stdout.match(/^(?:the launch code|logged in|password: hunter2)$/gm)).toEqual([
    'the launch code',
    'logged in',
    'password: hunter2',
    'the launch code',
  ]);
  expect([clusters(), daemons()]).toEqual([[], []]);
});

it('prints variables that work in another shell, and cleans up on Ctrl-C', async () => {
  const port = await freePort();
  const dev = startDev('--port', `${port}`);
  await until('the variables are printed', () => /VAULT_TOKEN=.*\n/.test(dev.output));
  expect(daemons()).toHaveLength(3);
  const script = `${dev.output}echo "$VAULT_ADDR"; "$0" status --json; echo "$VAULT_TOKEN"; env`;
  const own = {
    BZZZ_TOKEN: 'real',
    BZZZ_GROUP_SOCKET: join(home, 'real'),
    RUSTLE_TOKEN_FILE: join(home, 'real'),
    RUSTLE_BZZZ_ENDPOINTS: join(home, 'real'),
    BAO_ADDR: `unix://${home}/real`,
    BAO_TOKEN: 'real',
  };
  const ran = await run('sh', ['-ec', script, bzzzPath], { env: { ...env, ...own } });
  expect(Object.keys(own).filter((name) => ran.stdout.includes(`${name}=`))).toEqual([]);
  const [address, status = '', token] = ran.stdout.split('\n');
  expect(address).toBe(`http://127.0.0.1:${port}`);
  expect(JSON.parse(status)).toMatchObject({ ready: true, voters: 3 });
  const headers = { authorization: `Bearer ${token}` };
  expect((await fetch(`${address}/v1/keys`, { headers })).status).toBe(200);

  dev.child.kill('SIGINT');
  expect(await dev.closed).toEqual([0, null]);
  expect([clusters(), daemons()]).toEqual([[], []]);
});

it('hides the real login, and works in an unusual environment', async () => {
  const login = join(home, 'state/bzzz/login.json');
  mkdirSync(dirname(login), { recursive: true });
  writeFileSync(login, 'real');
  // This would stop every daemon, but lets the other commands run.
  writeFileSync(join(home, 'hook.cjs'), "if (process.argv.includes('daemon')) process.exit(9);");
  const unusual = {
    XDG_STATE_HOME: join(home, 'state'),
    TMPDIR: join(home, 'missing'),
    NODE_OPTIONS: `--require ${join(home, 'hook.cjs')}`,
    BZZZ_LOGIN: '1',
  };
  const script = `umask; echo "$XDG_STATE_HOME"; bzzz logout -q
    bzzz config show --data-dir "$BZZZ_DATA_DIR/../node2" | grep '^node.listen'`;
  const ran = await run('sh', ['-c', 'umask 177; exec "$0" dev -- sh -ec "$1"', bzzzPath, script], {
    env: { ...env, ...unusual },
  });
  expect(ran.code, ran.stderr).toBe(0);
  expect(ran.stdout.split('\n')).toEqual([
    '0177',
    unusual.XDG_STATE_HOME,
    expect.stringMatching(/127\.0\.0\.1/),
    '',
  ]);
  expect(readFileSync(login, 'utf8')).toBe('real');
});

it('stops the program and cleans up on SIGTERM', async () => {
  const dev = startDev('--', 'sh', '-c', 'echo started; sleep 600');
  await until('the program starts', () => dev.output === 'started\n');
  dev.child.kill('SIGTERM');
  expect(await dev.closed).toEqual([143, null]);
  expect([clusters(), daemons()]).toEqual([[], []]);
});

it('cleans up and does not run the program if it is interrupted while hosts start', async () => {
  const dev = startDev('--', 'echo', 'started');
  await until('the second host joins', () =>
    clusters().some((name) => existsSync(join(home, name, 'node2.log'))),
  );
  dev.child.kill('SIGINT');
  expect(await dev.closed).toEqual([130, null]);
  expect([dev.output, clusters(), daemons()]).toEqual(['', [], []]);
});

it('refuses bad input before it starts a host', async () => {
  const port = await freePort();
  const busy = createServer().listen(port, '127.0.0.1');
  onTestFinished(() => void busy.close());
  await once(busy, 'listening');
  for (const [args, message] of [
    [['bash'], 'missing -- before the program bash'],
    [['--', 'no-such-program'], 'program no-such-program not found'],
    [['--port', '70000'], '--port must be between 0 and 65535'],
    [['--port', `${port}`], `cannot listen on 127.0.0.1:${port}`],
  ] as const) {
    const ran = await run(bzzzPath, ['dev', ...args], { env });
    expect([ran.code, ran.stderr]).toEqual([2, expect.stringContaining(message)]);
  }
  expect(clusters()).toEqual([]);
});
