/**
 * The list of recorded releases and the names of their files. See test/compat/README.md.
 * @module
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '../root.ts';

export const COMPAT_DIR = join(root, 'test/compat');
export const RELEASE_LIST = 'releases.json';

export interface Release {
  readonly version: string;
  readonly commit: string;
}

/** Returns the releases that are recorded in a folder, oldest first. */
export const recordedReleases = (dir: string = COMPAT_DIR): readonly Release[] =>
  JSON.parse(readFileSync(join(dir, RELEASE_LIST), 'utf8'));

export const recordingOf = (
  commit: string,
  dir: string = COMPAT_DIR,
): Readonly<Record<'data' | 'wire', string>> => ({
  data: join(dir, `data-${commit}.tar.gz`),
  wire: join(dir, 'wire/released.txt'),
});
