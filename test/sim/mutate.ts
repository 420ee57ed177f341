/** Mutation testing: runs a simulator in a child process with edits applied to the source code. */
import { spawnSync } from 'node:child_process';
import { join, resolve } from 'node:path';
import { COMPILE_CACHE } from '../support/compile-cache.ts';
import type { Edit } from './mutants.ts';

const root = resolve(import.meta.dirname, '../..');

export interface Search {
  readonly name: string;
  readonly edits: readonly Edit[];
  /** The simulator's entry script. */
  readonly script: string;
  /** Additional arguments for the script. */
  readonly flags: readonly string[];
  /** The seed that last detected the mutant. If it no longer does, later seeds are tried. */
  readonly from: number;
}

/** Maximum number of seeds to try. */
const SEEDS = 1_000;
/** Warn if detection takes this many extra seeds, since each one slows down every test run. */
const FAR = 50;

export interface Outcome {
  /** The first line of the violation, or undefined if none was found. */
  readonly violation: string | undefined;
  /** The seed that found it. */
  readonly seed: string | undefined;
  readonly output: string;
}

export function runMutant({ name, edits, script, flags, from }: Search): Outcome {
  const preload = ['--import', join(root, 'test/sim/broken.ts')];
  const args = [...preload, script, '--from', `${from}`, '--seeds', `${SEEDS}`, ...flags];
  const { status, stdout, stderr } = spawnSync(process.execPath, args, {
    cwd: root,
    env: { ...process.env, ...COMPILE_CACHE, SIM_EDITS: JSON.stringify(edits) },
    encoding: 'utf8',
    maxBuffer: 64 * 1_048_576,
    timeout: 280_000,
  });
  const output = `${stdout}${stderr}`;
  if (status !== 0 && status !== 1)
    throw new Error(`the simulator ended with ${status}: ${output}`);
  const [, seed, violation] = /^seed (\d+): (.*)$/m.exec(stdout) ?? [];
  if (seed !== undefined && Number(seed) > from + FAR)
    console.warn(`${name}: detected by seed ${seed} instead of ${from}; update the recorded seed`);
  return { violation, seed, output };
}
