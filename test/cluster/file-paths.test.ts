/** The file commands with plain paths, on real daemons and with a token. */
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { run as runCli } from '../../src/cli/run.ts';
import type { HistoryEntryView } from '../../src/node/schemas/schemas.ts';
import { FILE_ROOT } from '../../src/ucxl/file-paths.ts';
import { inProcess, type Ran, start } from '../cli/harness.ts';
import { Cluster, type TestNode } from '../support/cluster.ts';

const POLL = { timeout: 60_000, interval: 100 };

let cluster: Cluster;
let a: TestNode;
let b: TestNode;
beforeAll(async () => {
  cluster = await Cluster.start(2, { BZZZ_HTTP_LISTEN: '127.0.0.1:0' });
  [a, b] = [cluster.node(0), cluster.node(1)];
});
afterAll(() => cluster?.stop());

const envOf = (node: TestNode) => ({ BZZZ_CONTROL_SOCKET: node.socketPath });
const run = (node: TestNode, args: readonly string[], input: string | Buffer = ''): Promise<Ran> =>
  inProcess(args, { home: node.home, env: envOf(node), input });
async function output(node: TestNode, ...args: string[]): Promise<string> {
  const ran = await run(node, args);
  expect(ran.code, ran.stderr).toBe(0);
  return ran.stdout;
}
async function put(node: TestNode, path: string, content: string | Buffer, ...args: string[]) {
  const ran = await run(node, ['put', path, '-', ...args], content);
  expect(ran.code, ran.stderr).toBe(0);
  return ran.stdout;
}
/** Waits until a host has the given content. */
const arrived = (node: TestNode, path: string, content: string) =>
  expect.poll(async () => (await run(node, ['get', path])).stdout, POLL).toBe(content);
const historyOf = async (node: TestNode, path: string): Promise<HistoryEntryView[]> =>
  JSON.parse(await output(node, 'history', path, '--json'));

describe('plain paths', () => {
  it('name the same file on every host, and are displayed as typed', async () => {
    const names = [
      '50% #1?.md',
      'Büro/Q3 report.md',
      'z.md',
      '~~1',
      'می\u200cروم',
      '語'.repeat(85),
    ];
    const paths = names.map((name) => `names/${name}`);
    for (const path of paths) await put(a, path.normalize('NFD'), path);
    await put(a, 'names2/other.md', '');
    for (const path of paths) await arrived(b, path, path);
    expect(await put(b, './names/Büro/Q3 report.md', 'new')).toMatch(
      /^path +names\/Büro\/Q3 report.md\naddress +ucxl:.*\nversion +2$/m,
    );
    expect(await output(b, 'ls', 'names/', '--quiet')).toBe(`${paths.join('\n')}\n`);
    expect(await output(b, 'ls', 'names/Büro')).toMatch(
      /^TIME +VERSION +AUTHOR +PATH\n\S+Z +2 +n2 +names\/Büro\/Q3 report.md\n$/,
    );
    expect(await output(a, 'ls', '--quiet')).toContain('names2/other.md\n');
  });

  it('appear in errors, and deleted files are listed on request', async () => {
    await put(a, 'gone/old plan.md', 'x');
    await output(a, 'rm', 'gone/old plan.md');
    const { code, stderr } = await run(a, ['get', 'gone/old plan.md']);
    expect([code, stderr]).toEqual([4, expect.stringContaining('gone/old plan.md was deleted')]);
    expect(stderr).toContain("bzzz history 'gone/old plan.md'");
    expect(await output(a, 'ls', 'gone')).toBe('');
    expect(await output(a, 'ls', 'gone', '--removed')).toContain('gone/old plan.md  (removed)');
    expect(await output(a, 'diff', 'gone/old plan.md')).toMatch(/^\+\+\+ \/dev\/null.*\n.*\n-x$/m);
    expect((await run(a, ['get', 'gone/old plan.md', '--at', '2'])).stderr).toContain('deletion');
  });

  it('reach `watch` and its program', async () => {
    await put(a, 'watched/a b.md', 'text');
    const exec = ['--exec', 'sh', '--', '-c', 'echo "$BZZZ_PATH: $(cat)"'];
    for (const [args, line] of [
      [['--from', '0.0'], /^put +1 +watched\/a b.md +bafkrei/],
      [exec, /^watched\/a b.md: text\n/],
    ] as const) {
      const child = start(['watch', 'watched', ...args], { home: b.home, env: envOf(b) });
      onTestFinished(() => void child.kill());
      let text = '';
      child.stdout?.on('data', (chunk) => (text += chunk));
      await expect.poll(() => text, POLL).toMatch(line);
    }
  });
});

it('an address accepts a host name or peer ID as its agent', async () => {
  const at = (agent: string): string => `ucxl://${agent}:notes@lab:own/page.md`;
  await put(a, at('n1'), 'mine');
  for (const agent of ['n1', a.peerId]) await arrived(b, at(agent), 'mine');
  expect(await output(a, 'get', at('self'), '--at', '1')).toBe('mine');
  expect(await output(b, 'discover', 'ucxl://n1:notes@any:any/**', '-q')).toContain('own/page.md');
  expect((await run(b, ['put', at('n1'), '-'])).stderr).toContain('REFUSED_BY_POLICY');
  expect((await run(b, ['get', at('nobody')])).code).toBe(4);
  const watch = await run(b, ['watch', at('nobody'), '--exec', './missing']);
  expect(watch.stderr).toContain('warning: no host is named nobody');
});

describe('versions', () => {
  it('are selected by everything that `history` prints, also in a conflict', async () => {
    const path = 'at/page.md';
    await put(a, path, 'base\n');
    await arrived(b, path, 'base\n');
    await output(b, 'backend', 'set', 'sync', 'local');
    await put(b, path, 'n2\n');
    await put(a, path, 'n1\n', '--optimistic');
    await output(b, 'backend', 'set', 'sync', 'hybrid');
    await expect.poll(() => output(a, 'history', path), POLL).toContain('2 conflict');

    const rows = (await output(a, 'history', path)).trimEnd().split('\n').slice(1);
    const ids = (await historyOf(a, path)).flatMap((one) => [one, ...one.siblings]);
    expect(rows).toHaveLength(3);
    for (const [i, row] of rows.entries()) {
      const [number = '', time = '', , author, pin = ''] = row.split(/ {2,}/);
      for (const at of [number, time, pin, ids[i]?.id ?? '']) {
        expect(await output(a, 'get', path, '--at', at), at).toBe(i ? `${author}\n` : 'base\n');
      }
    }
    expect((await run(a, ['diff', path])).stderr).toContain('conflicts with another version');
    expect(await output(a, 'diff', path, '--to', '2 conflict')).toMatch(/^-base\n\+n[12]$/m);
    for (const at of ['0', '3', '1 conflict', '2001-01-01', '1d']) {
      const { stderr } = await run(a, ['get', path, '--at', at]);
      expect(stderr).toContain(`version "${at}" of ${path} not found`);
    }
    expect((await run(a, ['get', path, '--at', 'v 1'])).code).toBe(2);
    expect((await run(a, ['get', `${FILE_ROOT}/~~1/${path}`, '--at', '1'])).code).toBe(2);
  });

  it('are compared in a format that applies as a patch', async () => {
    const [path, before, after] = ['my page.md', 'one\r\ntwo\r\n', 'one\r\n2\r\nend'];
    await put(a, path, before);
    expect(await output(a, 'diff', path)).toMatch(/^--- \/dev\/null\n\+\+\+ my page.md\tversion 1/);
    await put(a, path, after);
    writeFileSync(join(a.home, path), before);
    const input = await output(a, 'diff', path);
    expect(spawnSync('git', ['apply', '-p0'], { cwd: a.home, input }).status).toBe(0);
    expect(readFileSync(join(a.home, path), 'utf8')).toBe(after);
    await output(a, 'put', path, '--copy', path, '--at', '1');
    const same = JSON.parse(await output(a, 'diff', path, '--from', '1', '--json'));
    expect(same).toMatchObject({ path, result: 'same', from: { version: 1 }, to: { version: 3 } });
  });

  it('cannot send escape sequences to a terminal', async () => {
    await put(a, 'escape.txt', '\tred\u001b[31m\n');
    let text = '';
    const out = { write: (part: unknown) => (text += part), isTTY: true };
    const env = { HOME: a.home, ...envOf(a) };
    await runCli(['diff', 'escape.txt'], { out, err: out, stdin: process.stdin, env });
    expect(text).toContain('+\tred\\u001b[31m\n');
  });

  it('are summarized if binary or large, and decrypted only for readers', async () => {
    await put(a, 'data.bin', 'a\0');
    await put(a, 'data.bin', 'b\0b');
    expect(await output(a, 'diff', 'data.bin')).toBe(
      'binary files differ: version 1 (2 bytes) and version 2 (3 bytes)\n',
    );
    await put(a, 'data.bin', Buffer.alloc(8 * 1_048_576 + 1, 'x'));
    expect(await output(a, 'diff', 'data.bin')).toContain('over 8.0 MiB are not compared');

    for (const text of ['old\n', 'new\n']) await put(a, 'db/pass word', text, '--for', 'self');
    expect(await output(a, 'diff', 'db/pass word')).toMatch(/^-old\n\+new$/m);
    expect(await output(a, 'get', 'db/pass word', '--at', '1')).toBe('old\n');
    await expect.poll(async () => (await run(b, ['diff', 'db/pass word'])).code, POLL).toBe(7);
  });
});

it('all commands work with a token on a machine without a daemon', async () => {
  const tokenFor = async (may: string) => {
    const file = join(a.home, `${may.length}.token`);
    await output(a, 'token', 'create', '--may', may, '--out', file);
    const env = { EDITOR: 'basename "$1" >' };
    return (...args: string[]) =>
      inProcess([...args, '--token-file', file], { home: cluster.home, env, input: 'one\n' });
  };
  const writer = await tokenFor(`write:${FILE_ROOT}/remote/**`);
  const path = 'remote/Büro plan.md';
  expect((await writer('put', path, '-')).code).toBe(0);
  const { stderr } = await writer('put', 'other.md', '-');
  expect(stderr).toContain('does not allow writing to other.md');
  expect(stderr).toContain(`write:${FILE_ROOT}/other.md`);

  const laptop = await tokenFor('read,write');
  expect((await laptop('edit', path)).stderr).toBe('');
  expect((await laptop('diff', path)).stdout).toContain('-one\n+Büro plan.md\n');
  expect((await laptop('get', path, '--at', '1')).stdout).toBe('one\n');
  expect((await laptop('ls', 'remote', '-q')).stdout).toBe(`${path}\n`);
  expect((await laptop('rm', path)).code).toBe(0);
  expect((await laptop('history', path, '-q')).stdout).toMatch(/^(?:bafkrei\w+\n){2}removed\n$/);
});
