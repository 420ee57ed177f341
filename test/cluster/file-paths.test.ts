/** The file commands with plain paths, on real daemons and with a token. */
import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import {
  chmodSync,
  linkSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  truncateSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { TOOLS } from '../../src/cli/mcp/tools.ts';
import { run as runCli } from '../../src/cli/run.ts';
import { ControlClient } from '../../src/cli/terminal/client.ts';
import type { HistoryEntryView } from '../../src/schemas/schemas.ts';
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
  expect([watch.code, watch.stderr]).toEqual([4, expect.stringContaining('no host is named')]);
  expect((await run(b, ['ls', '*.md'])).code).toBe(2);
});

describe('versions', () => {
  it('that follow a purge survive its repetition with --if-version', async () => {
    const purge = (version: string) => run(a, ['rm', '--purge', 'leak', '--if-version', version]);
    await put(a, 'leak', 'a leaked secret');
    for (const version of ['1', '1', '2'])
      expect((await purge(version)).stdout).toMatch(/^purged +1 version\nerased on +n\d, n\d$/m);
    await put(b, 'leak', 'its replacement');
    expect((await purge('2')).code).toBe(8);
    expect(await output(a, 'get', 'leak')).toBe('its replacement');
  });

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
    for (const args of [
      ['diff', path],
      ['get', path],
      ['get', 'at/', '--out', 'conflicted'],
    ]) {
      const { code, stderr } = await run(a, args);
      expect([code, stderr]).toEqual([8, expect.stringContaining('has 2 conflicting versions')]);
    }
    expect(await output(a, 'ls', 'at')).toContain('(conflict)');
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
  expect(stderr).toContain(`--may 'write:remote/**,write:other.md'`);

  const laptop = await tokenFor('read,write');
  expect((await laptop('edit', path)).stderr).toBe('');
  expect((await laptop('diff', path)).stdout).toContain('-one\n+Büro plan.md\n');
  expect((await laptop('get', path, '--at', '1')).stdout).toBe('one\n');
  expect((await laptop('ls', 'remote', '-q')).stdout).toBe(`${path}\n`);
  expect((await laptop('rm', path)).code).toBe(0);
  expect((await laptop('history', path, '-q')).stdout).toMatch(/^(?:bafkrei\w+\n){2}removed\n$/);
});

describe('directories', () => {
  type Files = Readonly<Record<string, string | Buffer>>;
  /** Creates a local directory with these files. */
  function local(files: Files = {}): string {
    const root = mkdtempSync(join(a.home, 'tree-'));
    for (const [path, content] of Object.entries(files)) {
      mkdirSync(dirname(join(root, path)), { recursive: true });
      writeFileSync(join(root, path), content);
    }
    return root;
  }
  const filesIn = (root: string): Files =>
    Object.fromEntries(
      readdirSync(root, { recursive: true, withFileTypes: true })
        .filter((entry) => entry.isFile())
        .map((entry) => join(entry.parentPath, entry.name))
        .map((file) => [relative(root, file), readFileSync(file, 'utf8')]),
    );
  const summary = async (...args: string[]) => (await output(a, ...args)).trim().split('\n').at(-1);
  const listed = (path: string) => output(a, 'ls', path, '-q');
  async function fails(code: number, text: string, ...args: string[]): Promise<Ran> {
    const ran = await run(a, args);
    expect([ran.code, ran.stderr], args.join(' ')).toEqual([code, expect.stringContaining(text)]);
    return ran;
  }

  it.each(['site', 'ucxl://self:site@lab:web', 'ucxl://n1:site@lab:www/a/'])(
    'round-trip through %s, and only changes are copied again',
    async (target) => {
      const names = ['Büro/50% #1?.md', '[a] *.md', '*/**', '-', `${'語'.repeat(85)}/x`, 'xu--a'];
      const files = {
        ...Object.fromEntries(names.map((name) => [name, name])),
        empty: '',
        large: 'x'.repeat(1_100_000),
      };
      const [source, out] = [local(files), join(local(), 'new/dir')];
      expect(await summary('put', target, '--file', source)).toMatch(/\/: 8 files copied$/);
      expect(await summary('get', target, '--out', out)).toMatch(/\/: 8 files copied$/);
      expect(filesIn(out)).toEqual(files);
      expect((await listed(target)).trim().split('\n')).toHaveLength(8);

      writeFileSync(join(source, 'empty'), 'changed');
      chmodSync(join(out, 'empty'), 0o750);
      const again = JSON.parse(await output(a, 'put', target, '--file', source, '--json'));
      expect([again.copied, again.unchanged.length]).toMatchObject([[{ version: 2 }], 7]);
      expect(await summary('get', target, '--out', out)).toMatch(/1 file copied, 7 unchanged$/);
      expect(filesIn(out)).toEqual(filesIn(source));
      expect(statSync(join(out, 'empty')).mode & 0o777).toBe(0o750);

      const before = new Date().toISOString();
      expect(await summary('rm', '-r', target)).toMatch(/8 files deleted$/);
      expect(await listed(target)).toBe('');
      const restored = local();
      await output(a, 'get', target, '--at', before, '--out', restored);
      expect(filesIn(restored)).toEqual(filesIn(source));
    },
  );

  it('are named as such by the commands that need a file', async () => {
    await put(a, '/dir//x/../page.md', 'text');
    for (const command of ['get', 'history', 'diff', 'resolve', 'rm', 'edit', 'links']) {
      if (command !== 'edit') await fails(4, 'dir/ is a directory', command, 'dir');
      await fails(2, 'dir/ is a directory', command, './dir/');
      await fails(2, '/ is a directory', command, '.');
      await fails(2, 'dir/page.md is not a directory', command, 'dir/page.md/');
    }
    await fails(4, 'bzzz get dir/ --out DIR', 'get', 'dir');
    await fails(4, 'bzzz rm -r dir/', 'rm', 'dir');
    await fails(4, 'does not expand "*"', 'rm', '-r', 'dir/*');
    await fails(2, 'add a file name', 'put', 'dir/', '-');
    for (const path of ['/', '.', 'dir/x/..']) await fails(2, 'refusing', 'rm', '-r', path);
    await fails(2, 'PATH is empty', 'rm', '-r', '');
    await fails(2, 'search pattern', 'rm', '-r', 'ucxl://any:any@any:any');
    await fails(2, 'does not match', 'rm', '-r', '/', '--yes', 'dir');
    await fails(2, 'with a directory', 'rm', '-r', 'dir', '--if-version', '1');
    for (const path of ['/dir', 'dir/*', 'dir/**', 'dir/.']) {
      expect(await listed(path)).toBe('dir/page.md\n');
    }
  });

  it('are stored again if their large content was deleted', async () => {
    const source = local({ large: 'y'.repeat(50_000) });
    await output(a, 'put', 'lost', '--file', source);
    await output(a, 'rm', (await output(a, 'resolve', 'lost/large', '-q')).trim());
    expect(await summary('put', 'lost', '--file', source)).toBe('lost/: 1 file copied');
    expect(await output(a, 'get', 'lost/large')).toHaveLength(50_000);
  });

  it('are stored again if the last block of a large file is lost', async () => {
    const large = randomBytes(3_000_000);
    const source = local({ large });
    await output(a, 'put', 'damaged', '--file', source);
    for (const { dataDir } of [a, b]) {
      for (const entry of readdirSync(dataDir, { recursive: true, withFileTypes: true })) {
        const file = join(entry.parentPath, entry.name);
        const bytes = entry.isFile() ? readFileSync(file) : Buffer.alloc(0);
        const at = bytes.indexOf(large.subarray(-32));
        if (at >= 0) writeFileSync(file, bytes.fill(0, at, at + 32), { flag: 'r+' });
      }
    }
    const get = () => run(a, ['get', 'damaged', '--out', local()]);
    expect((await get()).code).not.toBe(0);
    expect(await summary('put', 'damaged', '--file', source)).toBe('damaged/: 1 file copied');
    expect((await get()).code).toBe(0);
  });

  it('take a single file under its own name', async () => {
    const [source, out] = [local({ 'a b.txt': 'text' }), local()];
    await output(a, 'put', 'named/', '--file', join(source, 'a b.txt'));
    await output(a, 'put', 'named/sub/', '--copy', 'named/a b.txt');
    await output(a, 'get', 'named/sub/a b.txt', '--out', out);
    await output(a, 'get', 'named/a b.txt', '--out', `${out}/new/`);
    expect(filesIn(out)).toEqual({ 'a b.txt': 'text', 'new/a b.txt': 'text' });
  });

  it('can have the same path as a file', async () => {
    await put(a, 'both/x/inner', 'inner');
    expect((await run(a, ['put', 'both/x', '-'], 'outer')).stderr).toContain('both a file and');
    expect(await output(a, 'get', 'both/x')).toBe('outer');
    expect(await listed('both/x/')).toBe('both/x\nboth/x/inner\n');
    const out = local();
    const { stdout } = await fails(
      8,
      '1 file copied, 1 failed',
      'get',
      'both',
      '--out',
      out,
      '--json',
    );
    expect(JSON.parse(stdout).error.details).toMatchObject({
      copied: [{ path: 'both/x/inner' }],
      failed: [{ path: 'both/x', code: 'CONFLICT' }],
    });
    await output(a, 'rm', '-r', 'both/x/');
    expect(await listed('both')).toBe('both/x\n');
    await fails(8, 'both/x is a file', 'put', 'both', '--file', local({ a: '', 'x/y': '' }));
    await fails(8, 'both/x is a file', 'put', 'both/x/y', '--file', local({ a: '' }));
    await put(a, 'both/x/inner', 'inner');
    expect(await summary('rm', '-r', 'both/x')).toBe('both/x/: 2 files deleted');
  });

  it('do not stop `edit` and `links` from using their path, as in release 0.3', async () => {
    await put(a, 'topic/page', 'text');
    const links = [{ to: `${FILE_ROOT}/topic`, type: 'depends-on' }];
    const decision = { id: 'd', kind: 'note', status: 'accepted', reasons: [], refs: [], links };
    await put(a, 'decided', JSON.stringify(decision), '--type', 'decision');
    expect(await output(a, 'links', 'topic', '--back')).toContain('decided');
    const env = { ...envOf(a), EDITOR: 'echo index >' };
    const { code, stderr } = await inProcess(['edit', 'topic'], { home: a.home, env });
    expect([code, stderr]).toEqual([0, expect.stringContaining('warning: topic/ is a directory')]);
    expect(await output(a, 'get', 'topic')).toBe('index\n');
  });

  it('are checked before the first write, and special files are reported', async () => {
    const source = local({ ok: '', 'bad\n': '', 'u\u0308': '', '\u00fc': '', huge: '' });
    truncateSync(join(source, 'huge'), 2 ** 30 + 1);
    symlinkSync('ok', join(source, 'link'));
    mkdirSync(join(source, 'empty'));
    spawnSync('mkfifo', [join(source, 'pipe')]);
    await fails(2, 'nothing was copied, because of 3 problems', 'put', 'checked', '--file', source);
    expect(await listed('checked')).toBe('');
    const exclude = ['bad*', '/huge', '\u00fc'].flatMap((name) => ['--exclude', name]);
    const { code, stdout, stderr } = await run(a, ['put', 'checked', '--file', source, ...exclude]);
    expect([code, stdout]).toEqual([8, 'copied  checked/ok\n']);
    expect(stderr).toMatch(
      /empty directory\n.*symbolic link\n.*regular file\n.*1 file copied, 3 sk/,
    );
    const again = await summary(
      'put',
      'checked',
      '--file',
      source,
      ...exclude,
      '--exclude',
      'link',
    );
    expect(again).toBe('checked/: 0 files copied, 1 unchanged, 2 skipped');
  });

  it.each([[[]], [['--for', 'self']]])('replace only unmodified copies %j', async (readers) => {
    const [path, out] = [`edited${readers.length}`, local()];
    const store = (text: string) =>
      output(a, 'put', path, '--file', local({ a: text, b: text }), ...readers);
    await store('one');
    await output(a, 'get', path, '--out', out);
    writeFileSync(join(out, 'b'), 'mine');
    await store('two');
    await fails(8, 'b has content that is not stored', 'get', path, '--out', out);
    expect(filesIn(out)).toEqual({ a: 'two', b: 'mine' });
    await output(a, 'get', path, '--out', out, '--force');
    expect(filesIn(out)).toEqual({ a: 'two', b: 'two' });
  });

  it('keep the last copy of purged content', async () => {
    const out = local({ a: 'one' });
    await put(a, 'purged/a', 'one');
    await output(a, 'rm', '--purge', 'purged/a');
    await put(a, 'purged/a', 'two');
    await fails(8, 'a has content that is not stored', 'get', 'purged', '--out', out);
    expect(filesIn(out)).toEqual({ a: 'one' });
  });

  it('are the only argument for which `get` accepts --force', async () => {
    const out = local();
    await put(a, 'forced/a', 'text');
    await fails(2, '--force', 'get', 'forced/a', '--out', out, '--force');
    expect(filesIn(out)).toEqual({});
  });

  it('do not share a local file between names that differ in case', async () => {
    await output(a, 'put', 'case', '--file', local({ A: 'upper', a: 'lower' }));
    const out = local({ A: 'upper' });
    // This is how a file system that ignores case appears.
    linkSync(join(out, 'A'), join(out, 'a'));
    await fails(8, 'are the same local file', 'get', 'case', '--out', out, '--force');
    unlinkSync(join(out, 'a'));
    expect(await summary('get', 'case', '--out', out)).toBe('case/: 1 file copied, 1 unchanged');
  });

  it('are never written outside the target', async () => {
    await output(a, 'put', 'jail', '--file', local({ a: 'new', 'sub/b': 'new' }));
    // This is the encoding of `../escaped`, which is not a valid name.
    await put(a, `${FILE_ROOT}/jail/xu--.._Lw_escaped`, 'new');
    await put(a, `${FILE_ROOT}/jail/xu--../escaped`, 'new');
    const outside = local({ a: 'old' });
    const out = join(outside, 'out');
    mkdirSync(out);
    for (const [name, target] of [
      ['a', '../a'],
      ['sub', '..'],
    ] as const) {
      symlinkSync(target, join(out, name));
      await fails(8, 'is a symbolic link', 'get', 'jail', '--out', out);
      if (name === 'a') await fails(8, 'is a symbolic link', 'get', 'jail/a', '--out', out);
      unlinkSync(join(out, name));
      expect(filesIn(outside)).toEqual({ a: 'old' });
    }
    linkSync(join(outside, 'a'), join(out, 'a'));
    await fails(8, '2 files copied, 2 skipped', 'get', 'jail', '--out', out, '--force');
    expect(filesIn(outside)).toEqual({ a: 'old', 'out/a': 'new', 'out/sub/b': 'new' });
  });

  it('are encrypted with --for, and never decrypted in the store by accident', async () => {
    const [source, out] = [local({ a: 'one', b: 'two' }), local()];
    const store = (...args: string[]) => summary('put', 'vault', '--file', source, ...args);
    expect(await store('--for', 'self')).toBe('vault/: 2 files copied');
    expect(await store('--for', 'self')).toBe('vault/: 0 files copied, 2 unchanged');
    await put(a, 'vault/public', 'text');
    await arrived(b, 'vault/public', 'text');
    await expect
      .poll(async () => (await run(b, ['get', 'vault', '--out', local()])).stderr, POLL)
      .toContain('1 file copied, 2 failed');
    await output(a, 'get', 'vault', '--out', out, '--sealed');
    expect(await summary('get', 'vault', '--out', out)).toMatch(/2 files copied, 1 unchanged/);
    expect(await summary('get', 'vault', '--out', out)).toMatch(/3 unchanged/);
    expect([filesIn(out).a, statSync(join(out, 'a')).mode & 0o777]).toEqual(['one', 0o600]);
    expect(await store()).toMatch(/2 unchanged/);
    writeFileSync(join(source, 'b'), 'changed');
    await fails(7, 'nothing was copied', 'put', 'vault', '--file', source);
    expect(await store('--for', 'self')).toMatch(/1 file copied, 1 unchanged/);
    expect(await store('--for', 'n2')).toMatch(/2 files copied/);
    expect(await store('--for', 'all')).toMatch(/2 files copied/);
  });

  it('report a partial copy, which a rerun completes', async () => {
    const tokenFor = async (may: string): Promise<string[]> => {
      const file = join(local(), 'token');
      await output(a, 'token', 'create', '--may', may, '--out', file);
      return ['--token-file', file];
    };
    const names = Array.from({ length: 30 }, (_, i) => [`${i < 3 ? 'a' : 'b'}/${i}`, `${i}`]);
    const args = ['put', 'scoped', '--file', local(Object.fromEntries(names))];
    const narrow = await tokenFor('write:scoped/a/');
    const { stdout } = await fails(7, 'not attempted', ...args, ...narrow, '--json');
    const { copied, failed, remaining } = JSON.parse(stdout).error.details;
    expect([copied.length, failed.length + remaining.length]).toEqual([3, 27]);
    const wide = await tokenFor('read,write:/scoped/**');
    expect(await summary(...args, ...wide)).toBe('scoped/: 27 files copied, 3 unchanged');
    expect(await summary('get', 'scoped', '--out', local(), ...wide)).toMatch(/30 files copied/);
    expect(await summary('rm', '-r', 'scoped', ...wide)).toMatch(/30 files deleted/);

    expect(await output(a, 'token', 'ls', '--full')).toMatch(/write:scoped\/a\/\s/);
    expect(await output(a, 'token', 'ls', '--json')).toContain(`"write:${FILE_ROOT}/scoped/**"`);
    await fails(2, 'whole names', 'token', 'create', '--may', 'write:scoped/*.md');
  });

  it('and plain paths work in the MCP tools', async () => {
    const client = new ControlClient({ socketPath: a.socketPath, timeoutMs: 60_000 });
    const call = async (name: string, input: object) =>
      TOOLS.find((tool) => tool.name === name)?.call(client, input, {} as never);
    await call('put', { address: 'mcp/a b.md', text: 'text' });
    expect(await call('get', { address: '/mcp/a b.md' })).toMatchObject({ text: 'text' });
    expect(await call('find', { pattern: 'mcp/' })).toMatchObject({
      found: [{ path: 'mcp/a b.md' }],
    });
    for (const name of ['get', 'history', 'put']) {
      await expect(call(name, { address: 'mcp' })).rejects.toThrow('mcp/ is a directory');
    }
  });
});
