/** Runs a simulator with one rule of the program broken. */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { COMPILE_CACHE } from '../support/compile-cache.ts';
import type { Edit } from './mutants.ts';

const root = resolve(import.meta.dirname, '../..');

export interface Search {
  readonly name: string;
  readonly edits: readonly Edit[];
  /** The simulator's command line. */
  readonly script: string;
  /** More arguments of it. */
  readonly flags: readonly string[];
  /** The seed that found it last. When it does no more, those behind it are tried. */
  readonly from: number;
}

/** Seeds that are tried at most. */
const SEEDS = 1_000;
/** So many more than it took last are worth a word: each costs time in every run. */
const FAR = 50;

export interface Outcome {
  /** The first line about the violation; undefined when none was found. */
  readonly violation: string | undefined;
  readonly output: string;
}

/** @throws when a snippet is not in its file exactly once. */
export function runMutant({ name, edits, script, flags, from }: Search): Outcome {
  for (const { file, snippet } of edits) {
    const found = readFileSync(join(root, file), 'utf8').split(snippet).length - 1;
    if (found !== 1) throw new Error(`${file} has the snippet ${found} times: ${snippet}`);
  }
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
    console.warn(`${name}: found by seed ${seed}, no more by ${from}; write that down`);
  return { violation, output };
}
