/**
 * Measures the time of `bzzz version` against a bare Node process, interleaved (`--runs N`). It
 * runs the installed layout and the clone, whose launcher first checks the sources for edits.
 */
import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import bundle from '../test/support/bundle.ts';
import { bzzzPath, projectRoot } from '../test/support/cluster.ts';
import { interleave } from './interleave.ts';
import { quantiles, report, round } from './stats.ts';

const { values } = parseArgs({ options: { runs: { type: 'string', default: '101' } } });
const RUNTIME = `node_modules/node-linux-${process.arch}`;

function timeOf([command = '', ...args]: readonly string[]): number {
  const started = performance.now();
  const { status, stderr } = spawnSync(command, args);
  if (status !== 0) throw new Error(`${command} failed: ${stderr}`);
  return performance.now() - started;
}

bundle();
const installed = mkdtempSync(join(tmpdir(), 'bzzz-installed-'));
try {
  for (const name of ['bin', 'dist', 'package.json']) {
    cpSync(join(projectRoot, name), join(installed, name), { recursive: true });
  }
  mkdirSync(join(installed, 'node_modules'));
  symlinkSync(join(projectRoot, RUNTIME), join(installed, RUNTIME));
  const commands = {
    node: [join(projectRoot, RUNTIME, 'bin/node'), '-e', '0'],
    installed: [join(installed, 'bin/bzzz'), 'version'],
    clone: [bzzzPath, 'version'],
  };
  // The first run fills the compile cache.
  for (const command of Object.values(commands)) timeOf(command);
  const times = await interleave(Object.values(commands), Number(values.runs), async (command) => [
    timeOf(command),
  ]);
  const median = (command: string[]): number => quantiles(times.get(command) ?? []).p50;
  const bare = median(commands.node);
  for (const layout of ['installed', 'clone'] as const) {
    const ms = median(commands[layout]);
    report('command', { layout, ms, bare_node_ms: bare, ratio: round(ms / bare) });
  }
} finally {
  rmSync(installed, { recursive: true, force: true });
}
