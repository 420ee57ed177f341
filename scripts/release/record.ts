/**
 * `npm run release:record` records the checked-out commit in test/compat: a data archive, and
 * the wire samples.
 *
 * With `--out DIR`, it makes a trial recording of the working tree in a new folder instead. That
 * needs no commit and changes nothing in the checkout.
 * @module
 */
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { parseArgs } from 'node:util';
import { programVersion } from '../../src/system/version.ts';
import { currentLines } from '../../test/compat/wire/samples.ts';
import { progress, runMain } from '../program.ts';
import { root } from '../root.ts';
import { recordData } from './data-archive.ts';
import {
  COMPAT_DIR,
  RELEASE_LIST,
  type Release,
  recordedReleases,
  recordingOf,
} from './recordings.ts';

/** @throws if the working tree differs from the commit. */
function cleanCommit(): string {
  const git = (...args: readonly string[]): string =>
    execFileSync('git', args, { cwd: root, encoding: 'utf8', stdio: 'pipe' }).trimEnd();
  const changes = git('status', '--porcelain', '--untracked-files=normal');
  if (changes !== '') {
    throw new Error(`the working tree has uncommitted changes; commit them first:\n${changes}`);
  }
  return git('rev-parse', '--short=8', 'HEAD');
}

function writeLines(path: string, lines: readonly string[]): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, `${lines.join('\n')}\n`);
}

/** Adds a release to `dir`, which changes only after both parts have been recorded. */
async function record(commit: string, dir: string, earlier: readonly Release[]): Promise<void> {
  const version = programVersion();
  const same = earlier.find((release) => release.version === version);
  if (same !== undefined) {
    throw new Error(`version ${version} is already recorded, from commit ${same.commit}`);
  }
  const { data } = recordingOf(commit, dir);
  if (existsSync(data)) throw new Error(`${data} already exists`);

  const scratch = mkdtempSync(join(tmpdir(), 'bzzz-record-'));
  try {
    const files = recordingOf(commit, scratch);
    writeLines(files.wire, currentLines());
    await recordData(files.data);
    const release: Release = { version, commit };
    writeLines(join(scratch, RELEASE_LIST), [JSON.stringify([...earlier, release], undefined, 2)]);
    mkdirSync(dir, { recursive: true });
    cpSync(scratch, dir, { recursive: true });
    rmSync(join(dir, 'wire/unreleased.txt'), { force: true });
    progress(`recorded ${version} (${commit}) in ${dir}`);
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
}

await runMain(import.meta, () => {
  const { out } = parseArgs({ options: { out: { type: 'string' } } }).values;
  if (out === undefined) return record(cleanCommit(), COMPAT_DIR, recordedReleases());
  if (out === '' || existsSync(out)) throw new Error(`--out must be a new folder, not "${out}"`);
  return record('trial', out, []);
});
