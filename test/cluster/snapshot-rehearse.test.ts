/** `bzzz snapshot rehearse` on a laptop that can reach a running, hardened cluster. */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import {
  globSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { systemCode } from '../../src/base/errors.ts';
import type { KeyView } from '../../src/mpc/api/responses.ts';
import { SUITES } from '../../src/threshold/suite-names.ts';
import { bzzzPath, IGNORE_SLOW_HOSTS, type TestNode, until } from '../support/cluster.ts';
import { type Machine, Machines } from '../support/guide-machines.ts';
import { HOSTS, setUpRecoveryKeys, setUpWithoutUsers } from '../support/guide-procedures.ts';
import { guide, steps } from '../support/pages.ts';
import { Users } from '../support/users.ts';

let machines: Machines;
let laptop: Machine;
let temporary: string;
let snapshot: string;

interface Report {
  readonly passed: boolean;
  readonly keys: readonly { name: string; status: string; test: string; reason: string }[];
  readonly files: object;
  readonly warnings: readonly string[];
}

/** Runs the command with the settings of a real host, which it must ignore. */
function start(args: readonly string[]) {
  const child = spawn(bzzzPath, args, {
    cwd: laptop.home,
    env: {
      ...process.env,
      ...machines.get('attic').env,
      BZZZ_DHT_BOOTSTRAP_NODES: machines.hosts.map(({ port }) => `127.0.0.1:${port}`).join(),
      TMPDIR: temporary,
    },
  });
  let [stdout, stderr] = ['', ''];
  child.stdout.on('data', (chunk) => (stdout += chunk));
  child.stderr.on('data', (chunk) => (stderr += chunk));
  const ended = once(child, 'close').then(([code, signal]) => ({ code, signal, stdout, stderr }));
  return { child, ended };
}

const rehearse = (file: string, hosts: readonly string[], ...options: string[]) =>
  start(['snapshot', 'rehearse', file, ...hosts.flatMap((h) => ['-i', `${h}.key`]), ...options]);

/** The sockets of a process, besides its standard streams. */
function socketsOf(pid: number | undefined): string[] {
  return globSync(`/proc/${pid}/fd/*`).flatMap((path) => {
    try {
      return !/\/[012]$/.test(path) && readlinkSync(path).startsWith('socket:') ? path : [];
    } catch (thrown) {
      // The descriptor was closed, or the process has ended.
      if (['ENOENT', 'ESRCH'].includes(systemCode(thrown))) return [];
      throw thrown;
    }
  });
}

async function stateOf(node: TestNode) {
  const keys = await node.get<KeyView[]>('/v1/keys');
  const log = readFileSync(node.logFile, 'utf8').split('\n');
  return {
    warnings: (await node.get<{ warnings: string[] }>('/v1/status')).warnings,
    roster: await node.json(['roster', 'history']),
    keys: keys.map(({ name, status, epoch, configHash, parties, conflicts }) => ({
      ...{ name, status, epoch, configHash, parties, conflicts },
    })),
    audit: await node.json(['audit']),
    log: log.filter((line) => /"level":"(warn|error)"|connect|identity/.test(line)),
  };
}

beforeAll(async () => {
  machines = await Machines.start(HOSTS, { ...IGNORE_SLOW_HOSTS, BZZZ_SNAPSHOT_DIR: 'off' });
  laptop = machines.get('laptop');
  const [a, b] = [machines.get('attic'), machines.get('cellar')];
  [temporary, snapshot] = [join(laptop.home, 'tmp'), join(laptop.home, 'lab.snap')];
  mkdirSync(temporary);
  await setUpWithoutUsers(machines);
  await setUpRecoveryKeys(machines);
  await Users.init({ home: laptop.home, founder: a, nodes: machines.hosts });
  const create = (name: string, ...options: string[]) =>
    a.json([
      'key',
      'create',
      name,
      '--threshold',
      '2',
      '--parties',
      '3',
      ...(options.includes('--guard') ? [] : ['--no-guard']),
      ...options,
    ]);
  for (const suite of SUITES) await create(suite, '--suite', suite);
  await create('guarded', '--suite', 'x25519', '--guard');
  await create('ruled', '--allow', 'ssh');
  await create('old');
  await Promise.all([a, b].map((node) => node.json(['key', 'retire', 'old', '--yes', 'old'])));
  await a.json(['key', 'create', 'all', '--threshold', '3', '--parties', '3', '--no-guard']);
  await a.json([
    'cert',
    'init',
    'tls',
    '--names',
    '*.lab',
    '--no-guard',
    '--out',
    join(a.home, 'ca.pem'),
  ]);
  for (const text of ['first', 'second']) await a.json(['put', 'docs/note', '-'], text);
  await a.json(['put', 'docs/large', '-'], randomBytes(3_000_000));
  await a.json(['put', 'docs/for-attic', '-', '--for', 'attic'], 'secret');
  await machines
    .get('office')
    .json(['put', 'docs/for-office', '-', '--for', 'office', '--ack', 'quorum'], 'secret');
  await until('a snapshot without warnings', async () => {
    const saved = await b.json<{ warnings: string[]; files: { addresses: number } }>([
      'snapshot',
      'save',
      join(b.home, 'lab.snap'),
    ]);
    return saved.warnings.length === 0 && saved.files.addresses === 4;
  });
  await machines.follow(guide('snapshot:save'));
}, 600_000);
afterAll(() => machines?.stop());

it('tests every key and file, opens no socket, and changes nothing in the cluster', async () => {
  const before = await Promise.all(machines.hosts.map(stateOf));
  const { child, ended } = rehearse(snapshot, ['attic', 'cellar', 'office'], '--json');
  const sockets = new Set<string>();
  while (!(await Promise.race([ended, sleep(50)])))
    for (const socket of socketsOf(child.pid)) sockets.add(socket);
  const { code, stdout, stderr } = await ended;
  expect.soft([...sockets]).toEqual([]);
  expect.soft(await Promise.all(machines.hosts.map(stateOf))).toEqual(before);
  expect(stderr).toContain('warning: this machine sees enough shares to compute 13 private keys\n');
  expect(code).toBe(0);
  const report = JSON.parse(stdout) as Report;
  expect(Object.fromEntries(report.keys.map((key) => [key.name, key.test ?? key.status]))).toEqual({
    ...Object.fromEntries(SUITES.map((suite) => [suite, 'signature'])),
    ...{ all: 'signature', tdh2: 'decryption', x25519: 'decryption', old: 'retired' },
    ...{ guarded: 'possession', ruled: 'possession', tls: 'possession' },
  });
  expect(report).toMatchObject({
    passed: true,
    files: { addresses: 4, versions: 5, missing: 0, undecryptable: [] },
    warnings: [],
  });
  expect(readdirSync(temporary)).toEqual([]);
  await machines.get('office').json(['sign', 'all', '--message', 'after the rehearsal']);
}, 300_000);

it('names the key and the file that two of three recovery keys do not restore', async () => {
  const [, ...args] = steps('snapshot:rehearse').trim().split(' ');
  const before = await Promise.all(machines.hosts.map(stateOf));
  const { code, stdout, stderr } = await start(args).ended;
  expect(stdout).toMatch(/^all +ed25519 +failed +needs 1 more recovery key, from office$/m);
  expect(stdout).toMatch(/^guarded +x25519 +works +proved .*, because it is guarded$/m);
  expect(stdout.match(/ works /g)).toHaveLength(12);
  expect(stderr).toMatch(/cannot decrypt 1 file, .*recovery key: docs\/for-office/);
  expect(stderr).toContain('cannot restore 1 key');
  expect(code).toBe(5);
  expect(await Promise.all(machines.hosts.map(stateOf))).toEqual(before);
}, 300_000);

it('refuses too few keys, a foreign key and a damaged snapshot before it restores', async () => {
  await laptop.sh('bzzz recovery keygen x --out x.key');
  const bytes = readFileSync(snapshot);
  bytes.writeUInt8(bytes.readUInt8(2_000_000) ^ 1, 2_000_000);
  writeFileSync(`${snapshot}.bad`, bytes);
  for (const [file, hosts, cause] of [
    [snapshot, ['attic', 'attic'], 'needs 1 more recovery key, from cellar or office'],
    [snapshot, ['attic', 'x'], 'recovery key x.key does not open'],
    [`${snapshot}.bad`, ['attic', 'cellar'], 'damaged'],
  ] as const) {
    const { code, stderr } = await rehearse(file, hosts).ended;
    expect(stderr).toContain(cause);
    expect(stderr).not.toContain('sees enough shares');
    expect(code).toBeGreaterThan(0);
  }
  expect(readdirSync(temporary)).toEqual([]);
}, 300_000);

async function interrupt(signal: NodeJS.Signals): Promise<void> {
  const { child, ended } = rehearse(snapshot, ['attic', 'cellar']);
  await until('both hosts', () => globSync(`${temporary}/*/*/identity.key`).length === 2);
  child.kill(signal);
  expect((await ended).signal).toBe(signal);
}

it.each(['SIGINT', 'SIGTERM', 'SIGHUP'] as const)('leaves no file after %s', async (signal) => {
  await interrupt(signal);
  expect(readdirSync(temporary)).toEqual([]);
});

it('leaves only data without a passphrase after SIGKILL', async () => {
  await interrupt('SIGKILL');
  const keyFiles = globSync(`${temporary}/*/*/*.key`);
  expect(keyFiles.length).toBeGreaterThanOrEqual(2);
  for (const file of keyFiles)
    expect(readFileSync(file, 'latin1')).toMatch(/^bzzz-encrypted-key\n/);
});
