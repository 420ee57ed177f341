/** Every public name of a release still exists (test/compat/contract-*.txt). */
import { readFileSync } from 'node:fs';
import { beforeAll, describe, expect, it } from 'vitest';
import { publicNames } from '../../scripts/release/contract.ts';
import { recordedReleases, recordingOf } from '../../scripts/release/recordings.ts';

const RELEASES = recordedReleases();

const contractOf = (commit: string): readonly string[] =>
  readFileSync(recordingOf(commit).contract, 'utf8').trimEnd().split('\n');

/** Names that were removed on purpose, with the reason. Each is in the changelog. */
const GONE: ReadonlyMap<string, string> = new Map();

let now: ReadonlySet<string>;

beforeAll(async () => {
  now = new Set(await publicNames());
});

describe('the contract with scripts', () => {
  it.each(RELEASES)('keeps every public name of release $version', ({ commit, names }) => {
    const contract = contractOf(commit);
    expect(contract).toHaveLength(names);
    expect(contract.filter((name) => !now.has(name) && !GONE.has(name))).toEqual([]);
  });

  it('excuses only names that a release had and that are gone', () => {
    const contract = RELEASES.flatMap(({ commit }) => contractOf(commit));
    const excused = [...GONE.keys()];
    expect(excused.filter((name) => now.has(name) || !contract.includes(name))).toEqual([]);
  });
});
