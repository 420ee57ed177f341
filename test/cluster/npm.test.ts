/** The npm package, in the places where people install it. */
import { chmodSync, mkdirSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { projectRoot, run, TestNode } from '../support/cluster.ts';
import { freePort } from '../support/free-port.ts';

/** The package itself. With its dependencies and the runtime, 275 MB are installed. */
const MOST_BYTES = 2_500_000;
const PINNED = /^bzzz \d+\.\d+\.\d+ \(node v24\.21\./;

let home: string;
let tarball: string;

/** Without what the npm that runs these tests says of this project. */
const env = Object.fromEntries(
  Object.keys(process.env)
    .filter((name) =>
      /^npm_(?:package|lifecycle|command|config_(?:local|global)?_?prefix)/.test(name),
    )
    .map((name) => [name, undefined]),
);

async function npm(cwd: string, ...args: string[]): Promise<string> {
  const quick = ['--no-audit', '--no-fund', '--prefer-offline'];
  const ran = await run('npm', [...args, ...quick], { cwd, env });
  if (ran.code !== 0) throw new Error(`npm ${args.join(' ')}: ${ran.stderr}${ran.stdout}`);
  return ran.stdout;
}

function place(name: string): string {
  const dir = join(home, name);
  mkdirSync(dir);
  writeFileSync(join(dir, 'package.json'), '{ "private": true }');
  return dir;
}

/** Founds a cluster with an installed program, and stops it. @param path of commands. */
async function firstCommands(program: string, path = process.env.PATH): Promise<void> {
  const node = new TestNode('first', mkdtempSync(join(home, 'node-')), await freePort(), {
    PATH: path,
  });
  node.program = program;
  await node.json(['init', '--cluster', 'lab']);
  await node.start();
  expect(await node.kill('SIGTERM')).toBe(0);
}

/** Programs: in a project, for all projects, and with nothing optional. */
let programs: Readonly<Record<'project' | 'global' | 'bare', string>>;
/** The folder of a Node that is just new enough. */
let oldNode: string;

beforeAll(async () => {
  home = mkdtempSync(join(tmpdir(), 'bzzz-npm-'));
  const packing = ['pack', '--ignore-scripts', '--json', `--pack-destination=${home}`];
  const [{ filename }] = JSON.parse(await npm(projectRoot, ...packing));
  tarball = join(home, filename);
  const [project, global] = [place('project'), place('global')];
  const [bare, host] = [place('bare'), place('host')];
  const strict = ['--omit=optional', '--install-strategy=linked'];
  await Promise.all([
    npm(project, 'install', tarball),
    npm(global, 'install', '--global', `--prefix=${global}`, tarball),
    npm(bare, 'install', ...strict, tarball),
    npm(host, 'install', `node-linux-${process.arch}@24.7.0`),
  ]);
  programs = {
    project: join(project, 'node_modules/.bin/bzzz'),
    global: join(global, 'bin/bzzz'),
    bare: join(bare, 'node_modules/.bin/bzzz'),
  };
  oldNode = join(host, 'node_modules/.bin');
});
afterAll(() => rmSync(home, { recursive: true, force: true }));

it('is small', () => {
  expect(statSync(tarball).size).toBeLessThan(MOST_BYTES);
});

// npm puts the runtime beside the package in a project, and else below it.
it.each(['project', 'global'] as const)('brings its runtime: %s', async (where) => {
  expect((await run(programs[where], ['version'])).stdout).toMatch(PINNED);
  await firstCommands(programs[where]);
});

describe('without optional packages, each package with its own dependencies only', () => {
  /** Commands with a Node that says that it has this version. */
  function withNode(version: string): string {
    const bin = join(home, version);
    mkdirSync(bin);
    writeFileSync(join(bin, 'node'), `#!/bin/sh\necho ${version}\n`);
    chmodSync(join(bin, 'node'), 0o755);
    return `${bin}:/usr/bin:/bin`;
  }

  it.each(['v20.20.2', 'v22.19.0', 'v24.6.0'])('says that Node %s is too old', async (old) => {
    const ran = await run(programs.bare, ['version'], { env: { PATH: withNode(old) } });
    expect(ran.code).toBe(1);
    expect(ran.stderr).toMatch(/^error: bzzz needs Node 24\.7 or later, found: .*\n$/);
    expect(ran.stderr).toContain(old);
  });

  it('runs with the Node of the host from 24.7 on', async () => {
    const path = `${oldNode}:/usr/bin:/bin`;
    const { stdout } = await run(programs.bare, ['version'], { env: { PATH: path } });
    expect(stdout).toContain('(node v24.7.0)');
    await firstCommands(programs.bare, path);
  });
});
