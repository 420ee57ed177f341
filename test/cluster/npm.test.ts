/** Installs the npm package locally, globally and without optional dependencies, and runs it. */
import {
  chmodSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { copyCheckout } from '../support/checkout.ts';
import { projectRoot, run, TestNode } from '../support/cluster.ts';
import { freePort } from '../support/free-port.ts';

/** Size limit of the tarball. With dependencies and the runtime, an installation takes 275 MB. */
const MAX_BYTES = 7_500_000;
const manifest = JSON.parse(readFileSync(join(projectRoot, 'package.json'), 'utf8'));
const PINNED = `(node v${manifest.optionalDependencies[`node-linux-${process.arch}`]})`;

let home: string;
let tarball: string;

/** The environment without the variables set by the npm process that runs these tests. */
const env = Object.fromEntries(
  Object.keys(process.env)
    .filter((name) =>
      /^npm_(?:package|lifecycle|command|config_(?:local|global)?_?prefix)/.test(name),
    )
    .map((name) => [name, undefined]),
);

/**
 * When the lock file last changed. npm ignores that file when it installs a tarball, so this time
 * keeps later releases of indirect dependencies out of the test.
 */
async function lockTime(): Promise<string> {
  const git = async (...args: string[]): Promise<string> =>
    (await run('git', [...args, '--', 'package-lock.json'])).stdout.trim();
  const isCommitted = (await git('status', '--porcelain')) === '';
  const committed = isCommitted ? await git('log', '-1', '--format=%cI') : '';
  return committed || statSync(join(projectRoot, 'package-lock.json')).mtime.toISOString();
}

async function npm(cwd: string, ...args: string[]): Promise<string> {
  const options = ['--no-audit', '--no-fund', `--before=${await lockTime()}`];
  const ran = await run('npm', [...args, ...options], { cwd, env });
  if (ran.code !== 0) throw new Error(`npm ${args.join(' ')}: ${ran.stderr}${ran.stdout}`);
  return ran.stdout;
}

function place(name: string): string {
  const dir = join(home, name);
  mkdirSync(dir);
  writeFileSync(join(dir, 'package.json'), '{ "private": true }');
  return dir;
}

/**
 * Creates a cluster with an installed program, then stops it.
 * @param path the value of PATH.
 */
async function firstCommands(program: string, path = process.env.PATH): Promise<void> {
  const node = new TestNode('first', mkdtempSync(join(home, 'node-')), await freePort(), {
    PATH: path,
  });
  node.program = program;
  await node.json(['init', '--cluster', 'lab']);
  await node.start();
  expect(await node.kill('SIGTERM')).toBe(0);
}

/** The installed programs: in a project, global, and without optional dependencies. */
let programs: Readonly<Record<'project' | 'global' | 'bare', string>>;
/** The directory of the oldest supported Node version. */
let oldNode: string;

beforeAll(async () => {
  home = mkdtempSync(join(tmpdir(), 'bzzz-npm-'));
  const packing = ['pack', '--ignore-scripts', '--json', `--pack-destination=${home}`];
  // Some versions of npm run the `prepare` script despite --ignore-scripts.
  const checkout = copyCheckout(join(home, 'checkout'));
  const [{ filename }] = JSON.parse(await npm(checkout, ...packing));
  tarball = join(home, filename);
  const [project, global] = [place('project'), place('global')];
  const [bare, host] = [place('bare'), place('host')];
  const strict = ['--omit=optional', '--install-strategy=linked'];
  await Promise.all([
    npm(project, 'install', tarball),
    npm(global, 'install', '--global', `--prefix=${global}`, tarball),
    npm(bare, 'install', ...strict, tarball),
    npm(host, 'install', `node-linux-${process.arch}@26.0.0`),
  ]);
  programs = {
    project: join(project, 'node_modules/.bin/bzzz'),
    global: join(global, 'bin/bzzz'),
    bare: join(bare, 'node_modules/.bin/bzzz'),
  };
  oldNode = join(host, 'node_modules/.bin');
});
afterAll(() => rmSync(home, { recursive: true, force: true }));

it('the package is small', () => {
  expect(statSync(tarball).size).toBeLessThan(MAX_BYTES);
});

// In a project, npm installs the runtime next to the package. Otherwise it nests it.
it.each(['project', 'global'] as const)('the package includes its runtime: %s', async (where) => {
  expect((await run(programs[where], ['version'])).stdout).toContain(PINNED);
  await firstCommands(programs[where]);
});

describe('without optional or hoisted dependencies', () => {
  /** Returns a PATH whose `node` reports the given version. */
  function withNode(version: string): string {
    const bin = join(home, version);
    mkdirSync(bin);
    writeFileSync(join(bin, 'node'), `#!/bin/sh\necho ${version}\n`);
    chmodSync(join(bin, 'node'), 0o755);
    return `${bin}:/usr/bin:/bin`;
  }

  it.each(['v20.20.2', 'v24.24.0', 'v25.9.0'])('reports that Node %s is too old', async (old) => {
    const ran = await run(programs.bare, ['version'], { env: { PATH: withNode(old) } });
    expect(ran.code).toBe(1);
    expect(ran.stderr).toMatch(/^error: bzzz requires Node 26 or later \(found: .*\n$/);
    expect(ran.stderr).toContain(old);
  });

  it('runs with a system Node of version 26 or later', async () => {
    const path = `${oldNode}:/usr/bin:/bin`;
    const { stdout } = await run(programs.bare, ['version'], { env: { PATH: path } });
    expect(stdout).toContain('(node v26.0.0)');
    await firstCommands(programs.bare, path);
  });
});
