/** The recorded durations of the test files, in `test/times.json`. */
import { readFileSync } from 'node:fs';
import { relative, resolve } from 'node:path';

/** The duration of a test file, in seconds. */
export interface Spent {
  readonly wall: number;
  /** Includes daemons and other child processes. */
  readonly cpu: number;
}

/** Durations by the name of the file. */
export type Times = Readonly<Record<string, Spent>>;

const tests = resolve(import.meta.dirname, '../..');

/** A test file's name is its path below `test/`, without `.test.ts`. */
export const nameOf = (path: string): string => relative(tests, path).replace(/\.test\.ts$/, '');

export const readTimes = (path: string): Times => JSON.parse(readFileSync(path, 'utf8'));

export const RECORDED_TIMES: Times = readTimes(resolve(tests, 'times.json'));
