/**
 * The packed program in each package manager's layout. It must find a runtime or name the one it
 * needs, and load no more code than a command uses.
 */
import { isAscii } from 'node:buffer';
import { execFileSync } from 'node:child_process';
import {
  appendFileSync,
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { buildProgram } from '../../src/cli/run.ts';
import { projectRoot, run } from '../support/cluster.ts';

const RUNTIME = `node-linux-${process.arch}`;
const modules = join(projectRoot, 'node_modules');
/** Contains a space and a non-ASCII letter, like many home directories, and URL metacharacters. */
const home = mkdtempSync(join(tmpdir(), 'bzzz my täpps 100%25 #1?-'));
const tree = join(home, 'tree');
const packed = join(home, 'packed/package');

beforeAll(() => {
  const files = ['package.json', 'tsconfig.json', 'README.md'];
  for (const name of ['bin', 'scripts', 'src', 'bootstrap', 'docs', ...files]) {
    cpSync(join(projectRoot, name), join(tree, name), { recursive: true });
  }
  symlinkSync(modules, join(tree, 'node_modules'));
  execFileSync(process.execPath, ['scripts/build.mjs'], { cwd: tree });
  const pack = ['pack', '--offline', '--ignore-scripts', '--silent', '--pack-destination', home];
  const file = execFileSync('npm', pack, { cwd: tree, encoding: 'utf8' }).trim();
  mkdirSync(dirname(packed));
  execFileSync('tar', ['-xzf', join(home, file), '-C', dirname(packed)]);
});

afterAll(() => rmSync(home, { recursive: true, force: true }));

/** Creates a `node_modules` directory with links to the project's dependencies. */
function dependencies(folder: string, runtime: boolean): void {
  mkdirSync(folder, { recursive: true });
  for (const name of readdirSync(modules)) {
    if (name.startsWith('.') || (name === RUNTIME && !runtime)) continue;
    symlinkSync(join(modules, name), join(folder, name));
  }
}

/** Creates a PATH directory whose `node` reports `version`. The default is the running Node. */
function hostNode(name: string, version?: string): string {
  const folder = join(home, name);
  mkdirSync(folder);
  const node = join(folder, 'node');
  if (version === undefined) {
    symlinkSync(process.execPath, node);
  } else {
    writeFileSync(node, `#!/bin/sh\n[ "$*" = --version ] && echo ${version}\n`);
    chmodSync(node, 0o755);
  }
  return folder;
}

/** Runs `bzzz version` with `host` as the only directory that may provide another `node`. */
const version = (command: string, host: string) =>
  run(command, ['version'], { env: { PATH: `${host}:/usr/bin:/bin`, HOME: home }, cwd: home });

const RUNS = { code: 0, stderr: '', stdout: expect.stringMatching(/^bzzz \S+ \(node v26\./) };

describe('with the pinned runtime', () => {
  const old = hostNode('old', 'v20.20.2');

  it('next to it, as npm installs a dependency', async () => {
    const project = join(home, 'hoisted/node_modules');
    dependencies(project, true);
    cpSync(packed, join(project, 'bzzz'), { recursive: true });
    mkdirSync(join(project, '.bin'));
    symlinkSync('../bzzz/bin/bzzz', join(project, '.bin/bzzz'));
    expect(await version(join(project, '.bin/bzzz'), old)).toMatchObject(RUNS);
  });

  it('nested in it, as npm installs globally', async () => {
    const bzzz = join(home, 'global/lib/node_modules/bzzz');
    cpSync(packed, bzzz, { recursive: true });
    dependencies(join(bzzz, 'node_modules'), true);
    expect(await version(join(bzzz, 'bin/bzzz'), old)).toMatchObject(RUNS);
  });

  it('next to the target of a link, as pnpm installs', async () => {
    const store = join(home, 'linked/node_modules/.pnpm/bzzz@1/node_modules');
    dependencies(store, true);
    cpSync(packed, join(store, 'bzzz'), { recursive: true });
    const link = join(home, 'linked/node_modules/bzzz');
    symlinkSync('.pnpm/bzzz@1/node_modules/bzzz', link);
    expect(await version(join(link, 'bin/bzzz'), old)).toMatchObject(RUNS);
  });
});

describe('without the pinned runtime', () => {
  const project = join(home, 'omitted/node_modules');
  const command = join(project, 'bzzz/bin/bzzz');

  beforeAll(() => {
    dependencies(project, false);
    cpSync(packed, join(project, 'bzzz'), { recursive: true });
  });

  it("runs on the host's own node, and keeps its cache in its own folder", async () => {
    expect(await version(command, hostNode('new'))).toMatchObject(RUNS);
    expect(existsSync(join(project, 'bzzz/node_modules/.cache/bzzz'))).toBe(true);
    expect(existsSync(encodeURI(home))).toBe(false);
  });

  it.each([['v18.20.8'], ['v24.24.0'], ['v25.9.0'], ['nonsense']])(
    'prints the required Node version in one line if the host has %s',
    async (have) => {
      const { code, stderr, stdout } = await version(command, hostNode(`has-${have}`, have));
      expect({ code, stdout }).toEqual({ code: 1, stdout: '' });
      expect(stderr).toMatch(/^error: bzzz requires Node 26 or later.*\n$/);
      expect(stderr).toContain(have);
    },
  );

  it('accepts later versions', async () => {
    for (const have of ['v26.0.0', 'v27.0.0', 'v100.1.0']) {
      expect((await version(command, hostNode(`has-${have}`, have))).stderr).toBe('');
    }
  });
});

describe('with a pinned runtime that cannot run, as on musl', () => {
  const project = join(home, 'musl/node_modules');
  const command = join(project, 'bzzz/bin/bzzz');

  beforeAll(() => {
    dependencies(project, false);
    cpSync(packed, join(project, 'bzzz'), { recursive: true });
    mkdirSync(join(project, RUNTIME, 'bin'), { recursive: true });
    writeFileSync(join(project, RUNTIME, 'bin/node'), '#!/missing/loader\n', { mode: 0o755 });
  });

  it("runs on the host's own node", async () => {
    expect(await version(command, hostNode('musl-new'))).toMatchObject(RUNS);
  });

  it('names glibc if that node is too old', async () => {
    const { code, stderr } = await version(command, hostNode('musl-old', 'v20.20.2'));
    expect(code).toBe(1);
    expect(stderr).toMatch(/^error: bzzz requires Node 26 or later.*glibc.*\n$/);
  });
});

it('gives the daemon enough threads to read while its writes are stalled', async () => {
  const probe = 'console.log(process.env.UV_THREADPOOL_SIZE); process.exit()';
  const NODE_OPTIONS = `--import=data:text/javascript,${encodeURIComponent(probe)}`;
  const sizeFor = async (...args: string[]) =>
    (await run(join(tree, 'bin/bzzz'), args, { env: { NODE_OPTIONS, HOME: home } })).stdout;
  expect(await sizeFor('--data-dir', home, 'daemon', '--wait')).toBe('16\n');
  expect(await sizeFor('status')).toBe('undefined\n');
});

describe('the bundle', () => {
  /** Preloaded into a process. It prints the files and built-in modules that were loaded. */
  const PROBE = `
    const files = [];
    process.getBuiltinModule('node:module').registerHooks({
      load: (url, context, next) => (url.startsWith('file:') && files.push(url), next(url, context)),
    });
    process.on('exit', () => console.error(JSON.stringify([files, process.moduleLoadList])));`;

  async function loadedBy(command: string, args: readonly string[]) {
    const NODE_OPTIONS = `--import=data:text/javascript,${encodeURIComponent(PROBE)}`;
    const { stderr } = await run(command, args, { env: { NODE_OPTIONS, HOME: home } });
    const [urls, modules] = JSON.parse(stderr.trim().split('\n').at(-1) ?? '') as string[][];
    return {
      urls: urls!,
      files: urls!.map((url) => basename(url).replace(/(-[\w-]{8})?\.m?js$/, '')),
      builtIn: modules!.map((name) => name.replace('NativeModule ', '')),
    };
  }

  const bzzz = join(tree, 'bin/bzzz');
  const chunks = () => readdirSync(join(tree, 'dist')).filter((name) => name.endsWith('.js'));

  it.each(['version', '--version'])('loads four files for %s', async (word) => {
    const { files, builtIn } = await loadedBy(bzzz, [word]);
    expect(files).toEqual(['start', 'main', 'always', 'version']);
    const unused = ['http', 'crypto', 'zlib', 'child_process', 'fs/promises', 'perf_hooks'];
    expect(builtIn.filter((name) => unused.includes(name))).toEqual([]);
  });

  it('loads few files for a command that calls the daemon', async () => {
    const { files, builtIn } = await loadedBy(bzzz, ['status', '--data-dir', join(home, 'none')]);
    expect(builtIn).toContain('http');
    expect(files.filter((name) => ['sessions', 'counted'].includes(name))).toEqual([]);
    expect(builtIn.filter((name) => ['crypto', 'zlib', 'tls'].includes(name))).toEqual([]);
    expect(files.length, files.join(' ')).toBeLessThanOrEqual(10);
  });

  it('loads at most 368 KiB for `sign`, and neither node:crypto nor child processes', async () => {
    const args = ['sign', 'key', '--message', 'x', '--data-dir', join(home, 'none')];
    const { urls, files, builtIn } = await loadedBy(bzzz, args);
    expect(files).toContain('sessions');
    const bytes = urls.reduce((sum, url) => sum + statSync(new URL(url)).size, 0);
    expect(bytes, files.join(' ')).toBeLessThanOrEqual(368 * 1_024);
    expect(builtIn.filter((name) => ['crypto', 'child_process'].includes(name))).toEqual([]);
  });

  it.each(['status', 'sign key --message x'])('loads no help topic for `%s`', async (line) => {
    const hasTopics = async (args: readonly string[]) =>
      (await loadedBy(bzzz, args)).urls.some((url) =>
        readFileSync(new URL(url), 'utf8').includes('Every command, with a description'),
      );
    const args = [...line.split(' '), '--data-dir', join(home, 'none')];
    expect([await hasTopics(args), await hasTopics([...args, '--help'])]).toEqual([false, true]);
  });

  it("loads the daemon's code from a few files, and without libsecp256k1", async () => {
    const { urls } = await loadedBy(bzzz, ['daemon', '--data-dir', join(home, 'none')]);
    expect(urls.join()).toContain('libsodium');
    expect(urls.join()).not.toContain('tiny-secp256k1');
    const bundled = urls.filter((url) => url.includes(`${tree}/dist/`));
    expect(bundled.length, bundled.join(' ')).toBeLessThanOrEqual(5);
  });

  it('uses that copy only if `daemon` is the command', async () => {
    const io = { out: process.stdout, err: process.stderr, stdin: process.stdin, env: {} };
    const { options } = await buildProgram(() => async () => undefined, io, ['version']);
    const values = options.flatMap(({ required, long }) => (required ? [long!, 'daemon'] : []));
    const none = join(home, 'none');
    const entryFor = async (...args: string[]) =>
      basename((await loadedBy(bzzz, args)).urls[1] ?? '');
    expect(await entryFor(...values, '--json', 'version', 'daemon')).toBe('main.js');
    expect(await entryFor('--json', '--data-dir', none, 'daemon')).toBe('main-daemon.js');
  });

  it('has a web page without unresolved imports, although it was built in this folder', () => {
    const page = readFileSync(join(tree, 'dist/page/page.js'), 'utf8');
    expect(page.match(/\}from"[^.][^"]*"/g)).toBeNull();
  });

  it('is ASCII, which V8 stores with one byte per character', () => {
    expect(chunks().filter((name) => !isAscii(readFileSync(join(tree, 'dist', name))))).toEqual([]);
  });

  it('is not used in a clone after a source file was edited', async () => {
    appendFileSync(join(tree, 'src/cli/commands/version.ts'), "process.stdout.write('edited ');");
    expect((await run(bzzz, ['version'])).stdout).toMatch(/^edited bzzz /);
  });
});
