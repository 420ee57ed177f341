/**
 * The bundled client library in real processes: as a user without a usable home directory, and
 * on a read-only file system.
 */
import { execFile, spawnSync } from 'node:child_process';
import {
  chmodSync,
  chownSync,
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { clientBundle, clientOutput } from '../../scripts/client-bundle.mjs';
import { formatToken } from '../../src/base/token-text.ts';
import { NetworkHarness } from '../auth/harness.ts';
import { freePort } from '../support/free-port.ts';
import { ServedDaemon } from './served-daemon.ts';

/** A uid without a passwd entry. */
const UID = 54_321;
const AS_USER = ['setpriv', `--reuid=${UID}`, `--regid=${UID}`, '--clear-groups'];

const succeeds = ([program = '', ...args]: readonly string[]): boolean =>
  spawnSync(program, args, { cwd: '/' }).status === 0;

const node = process.execPath;

// Through a shell, because setpriv still has the capabilities of root when it starts a program.
const canSwitchUser = succeeds([...AS_USER, 'sh', '-c', '"$0" --version', node]);
if (!canSwitchUser)
  console.warn('skipped: service accounts: needs root, setpriv and a public Node');
const canMount = canSwitchUser && succeeds(['unshare', '--mount', 'true']);
if (!canMount) console.warn('skipped: a read-only file system: needs a mount namespace');

let root: string;
let daemon: NetworkHarness;
let store: ServedDaemon;
let token: string;
let common: Record<string, string>;

function directory(name: string, mode: number, uid = process.getuid?.() ?? 0): string {
  const path = join(root, name);
  mkdirSync(path, { recursive: true });
  chownSync(path, uid, -1);
  chmodSync(path, mode);
  return path;
}

function tokenFile(name: string, mode: number, uid = -1, gid = -1): string {
  const path = join(root, name);
  writeFileSync(path, `${token}\r\n`);
  chownSync(path, uid, gid);
  chmodSync(path, mode);
  return path;
}

beforeAll(async () => {
  root = mkdtempSync(join(tmpdir(), 'bzzz-service-'));
  chmodSync(root, 0o755);
  const bundle = await clientBundle('node');
  await bundle.write({ dir: join(root, 'client'), ...clientOutput('node') });
  await bundle.close();
  writeFileSync(join(root, 'package.json'), '{"type":"module"}');
  copyFileSync(new URL('service-program.mjs', import.meta.url), join(root, 'program.mjs'));
  daemon = await NetworkHarness.start();
  store = new ServedDaemon(await freePort());
  await store.start();
  const [id = '', secret = ''] = (await daemon.token('program', [{ scope: 'read' }])).split('.');
  const endpoints = [`localhost:${daemon.port}`];
  token = formatToken({ id, secret, pin: daemon.access.identity().pin, endpoints });
  common = {
    PATH: process.env.PATH ?? '',
    STORE_URL: `http://127.0.0.1:${store.port}`,
    NOBODY_URL: `http://127.0.0.1:${await freePort()}`,
    RUSTLE_TOKEN_FILE: tokenFile('token', 0o400, canSwitchUser ? UID : -1),
  };
});
afterAll(async () => {
  await Promise.all([daemon.stop(), store.stop()]);
  rmSync(root, { recursive: true, force: true });
});

/** Runs the program, which must exit on its own and print no warning. */
async function run(
  prefix: readonly string[],
  env: Readonly<Record<string, string>>,
  ...steps: readonly string[]
): Promise<unknown> {
  const [program = '', ...args] = [...prefix, node, join(root, 'program.mjs'), ...steps];
  const options = { cwd: root, env: { ...common, ...env }, timeout: 60_000 };
  const { stdout, stderr } = await promisify(execFile)(program, args, options);
  expect(stderr).toBe('');
  return JSON.parse(stdout);
}

const SETTINGS = ['lab', 'healthy', 'connector', 3];
const RECORDS = ['hello', 'put', 'rm', 128, [], true];
const NO_OUTBOX = { code: 'DISK_FAILED', hint: expect.stringMatching(/`outbox`.*XDG_STATE_HOME/) };

it('every entry point works', async () => {
  const config = join(root, 'config.yaml');
  writeFileSync(config, 'connector:\n  retry_attempts: 7\n', { mode: 0o600 });
  const env = {
    HOME: directory('own', 0o700),
    BZZZ_CONFIG: config,
    RUSTLE_TOKEN_FILE: tokenFile('own/token', 0o600),
  };
  const expected = {
    settings: SETTINGS.with(-1, 7),
    tokens: 1,
    records: RECORDS,
    mock: RECORDS,
    require: true,
    optimistic: 'soon',
    queue: true,
    drop: [],
  };
  expect(await run([], env, ...Object.keys(expected))).toEqual(expected);
});

describe.skipIf(!canSwitchUser)('a service account', () => {
  const expected = {
    settings: SETTINGS,
    records: RECORDS,
    queue: NO_OUTBOX,
    optimistic: NO_OUTBOX,
  };

  it.each<[string, () => Record<string, string>]>([
    ['unset', () => ({})],
    ['empty', () => ({ HOME: '' })],
    ['relative', () => ({ HOME: directory('relative', 0o700, UID).slice(root.length + 1) })],
    ['missing', () => ({ HOME: join(root, 'missing') })],
    ['that of another user', () => ({ HOME: directory('foreign', 0o700) })],
    ['not a directory', () => ({ HOME: join(root, 'package.json') })],
  ])(
    'whose HOME is %s can do everything but queue writes, and is told what to set',
    async (_, env) => {
      expect(await run(AS_USER, env(), ...Object.keys(expected))).toMatchObject(expected);
    },
  );

  it.each(['OUTBOX', 'XDG_STATE_HOME'])('queues writes after setting %s', async (name) => {
    const env = { [name]: directory(name, 0o700, UID) };
    expect(await run(AS_USER, env, 'optimistic', 'queue')).toEqual({
      optimistic: 'soon',
      queue: true,
    });
  });

  it('gets an error if its configured outbox or data directory is unusable', async () => {
    const closed = directory('closed', 0o700);
    const env = { OUTBOX: closed, BZZZ_DATA_DIR: closed };
    expect(await run(AS_USER, env, 'records', 'settings')).toMatchObject({
      records: NO_OUTBOX,
      settings: { code: 'BAD_CONFIG', hint: expect.stringContaining('BZZZ_DATA_DIR') },
    });
  });

  it("reads root's token file through its group and a symbolic link", async () => {
    const link = join(root, 'link');
    symlinkSync(tokenFile('secret', 0o440, 0, UID), link);
    expect(await run(AS_USER, { RUSTLE_TOKEN_FILE: link }, 'tokens')).toEqual({ tokens: 1 });
  });

  it.each([
    ['a user', AS_USER],
    ['root', []],
  ])('that is %s can use a Kubernetes secret, or is told how to mount it', async (_, prefix) => {
    const mounted = (mode: number) =>
      run(prefix, { RUSTLE_TOKEN_FILE: tokenFile('mounted', mode, 0, UID) }, 'tokens');
    expect(await mounted(0o440)).toEqual({ tokens: 1 });
    expect(await mounted(0o644)).toMatchObject({
      tokens: { code: 'LOOSE_PERMISSIONS', hint: expect.stringContaining('defaultMode: 0440') },
    });
  });

  it.each<[string, string, () => string]>([
    ['missing', 'BAD_CONFIG', () => join(root, 'none')],
    ['unreadable', 'DISK_FAILED', () => tokenFile('unreadable', 0o600)],
    ['a directory', 'DISK_FAILED', () => root],
    ['readable by all', 'LOOSE_PERMISSIONS', () => tokenFile('public', 0o644)],
    ['writable by a group', 'LOOSE_PERMISSIONS', () => tokenFile('shared', 0o660, 0, UID)],
    ["a third user's", 'LOOSE_PERMISSIONS', () => tokenFile('third', 0o640, UID + 1, UID)],
  ])('is told the variable to set if its token file is %s', async (_, code, file) => {
    expect(await run(AS_USER, { RUSTLE_TOKEN_FILE: file() }, 'tokens')).toMatchObject({
      tokens: { code, hint: expect.stringContaining('BZZZ_TOKEN_FILE') },
    });
  });

  describe.skipIf(!canMount)('on a read-only file system', () => {
    /** The home, temporary and working directories and the token file are all under `root`. */
    const readOnly = (): readonly string[] => {
      const script = 'mount -o bind,ro "$0" "$0" && cd "$0" && exec "$@"';
      return ['unshare', '--mount', 'sh', '-c', script, root, ...AS_USER];
    };

    it('a program can do everything but queue writes, and is told what to set', async () => {
      const home = directory('read-only', 0o700, UID);
      const results = await run(readOnly(), { HOME: home, TMPDIR: home }, ...Object.keys(expected));
      expect(results).toMatchObject(expected);
    });

    it("a program gets an error that an earlier run's writes cannot be delivered", async () => {
      const env = { HOME: directory('earlier', 0o700, UID) };
      expect(await run(AS_USER, env, 'queue')).toEqual({ queue: true });
      expect(await run(readOnly(), env, 'settle', 'drop')).toMatchObject({
        settle: NO_OUTBOX,
        drop: NO_OUTBOX,
      });
    });
  });
});
