/** Records the current code as a release, and opens the result like an earlier one. */
import { execFileSync } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { afterAll, describe, expect, it } from 'vitest';
import { RECORDING_PROGRAMS } from '../../scripts/release/data-archive.ts';
import { recordedReleases, recordingOf } from '../../scripts/release/recordings.ts';
import { programVersion } from '../../src/system/version.ts';
import { SUITES } from '../../src/threshold/suite-names.ts';
import { RELEASED, UNRELEASED } from '../compat/wire/samples.ts';
import { testArchive } from '../support/archive-checks.ts';
import { expectedOf } from '../support/archived-cluster.ts';
import { projectRoot, run } from '../support/cluster.ts';
import { isMissing } from '../support/signing-tools.ts';

const home = mkdtempSync(join(tmpdir(), 'bzzz-recording-'));
afterAll(() => rmSync(home, { recursive: true, force: true }));

const record = (root: string, ...args: string[]) =>
  run(process.execPath, [join(root, 'scripts/release/record.ts'), ...args]);

const refusal = (text: string) => ({ code: 1, stderr: expect.stringContaining(text) });

const linesOf = (path: string): string[] =>
  existsSync(path) ? readFileSync(path, 'utf8').trimEnd().split('\n') : [];

describe('a trial recording', async () => {
  if (RECORDING_PROGRAMS.some(isMissing)) {
    it.skip(`needs ${RECORDING_PROGRAMS.join(', ')}`);
    return;
  }
  // The archive's contents define its tests, so it is recorded while the tests are collected.
  const out = join(home, 'trial');
  const { code, stderr } = await record(projectRoot, '--out', out);
  if (code !== 0) throw new Error(stderr);
  const { data, wire } = recordingOf('trial', out);

  it('has all wire samples', () => {
    const samples = new Map([...RELEASED, ...UNRELEASED]);
    expect(linesOf(wire).sort()).toEqual([...samples].map((line) => line.join('\t')).sort());
    expect(recordedReleases(out)).toEqual([{ version: programVersion(), commit: 'trial' }]);
  });

  it('has a key of every suite', () => {
    const suites = Object.values(expectedOf(data).keys).map(({ suite }) => suite);
    expect(new Set(suites)).toEqual(new Set(SUITES));
  });

  it('contains no paths of this machine', () => {
    const tar = gunzipSync(readFileSync(data));
    expect([`${projectRoot}/`, 'bzzz-kept-'].filter((path) => tar.includes(path))).toEqual([]);
  });

  it('is not overwritten', async () => {
    expect(await record(projectRoot, '--out', out)).toMatchObject(refusal('must be a new folder'));
  });

  testArchive(data, { fromSnapshot: true });
});

it.skipIf(isMissing('git'))('refuses uncommitted changes, and a recorded version', async () => {
  const clone = join(home, 'clone');
  for (const name of ['src', 'bootstrap', 'scripts', 'test']) {
    cpSync(join(projectRoot, name), join(clone, name), { recursive: true });
  }
  symlinkSync(join(projectRoot, 'node_modules'), join(clone, 'node_modules'));
  const manifest = { name: 'bzzz', version: '0.3.0', type: 'module' };
  writeFileSync(join(clone, 'package.json'), JSON.stringify(manifest));
  const env = { PATH: process.env.PATH, HOME: home };
  const git = (...args: string[]) => execFileSync('git', args, { cwd: clone, env, stdio: 'pipe' });
  git('init');
  expect(await record(clone)).toMatchObject(refusal('uncommitted changes'));
  git('add', '.');
  git('-c', 'user.name=test', '-c', 'user.email=test@localhost', 'commit', '-qm', 'Release');
  expect(await record(clone)).toMatchObject(refusal('0.3.0 is already recorded'));
});
