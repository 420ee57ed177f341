/**
 * Kills the migration of the recorded data directories (test/compat) at random points.
 * `TEST_MIGRATION_KILLS` sets the number of kills, and `TEST_SEED` repeats their choice.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { COMPAT_DIR } from '../../../scripts/release/recordings.ts';
import { salvageDataDir } from '../../../src/backup/salvage/salvage.ts';
import { sha256, toHex } from '../../../src/base/bytes.ts';
import { dataDirPaths } from '../../../src/storage/datadir-paths.ts';
import { formatFile, migrateDataDir, readFormat } from '../../../src/storage/format.ts';
import { isListMarked, MARKED_LISTS } from '../../../src/storage/list-markers.ts';
import { migrate } from '../../../src/storage/migrations/migrate.ts';
import { DATA_FORMAT } from '../../../src/storage/migrations/table.ts';
import { testRandom } from '../../support/world.ts';
import { withStore } from '../damage/files.ts';

const KILLS = Number(process.env.TEST_MIGRATION_KILLS ?? 4);
const SEED = process.env.TEST_SEED ?? String(Date.now());
const ARCHIVES = readdirSync(COMPAT_DIR).filter((name) => name.endsWith('.tar.gz'));
const CHILD = join(import.meta.dirname, 'kill-child.ts');

const home = mkdtempSync(join(tmpdir(), 'bzzz-migration-'));
const work = join(home, 'work');
const db = join(work, 'db');
afterAll(() => rmSync(home, { recursive: true }));

/** Replaces the working directory with the founder's data directory from an archive. */
function unpack(archive: string): void {
  const folder = join(home, archive);
  if (mkdirSync(folder, { recursive: true }))
    execFileSync('tar', ['-xzf', join(COMPAT_DIR, archive), '-C', folder, './n0']);
  rmSync(work, { recursive: true, force: true });
  cpSync(join(folder, 'n0'), work, { recursive: true });
}

/** The hash of every row's value. */
const rows = (): Promise<Record<string, string>> =>
  withStore(db, async (root) =>
    Object.fromEntries(
      await Array.fromAsync(root.entries(), ([key, value]) => [key, toHex(sha256(value))]),
    ),
  );

const files = async () => ({
  format: await readFormat(formatFile(db)),
  markers: await Promise.all(MARKED_LISTS.map((list) => isListMarked(db, list))),
});

const runChild = (...args: string[]) =>
  spawnSync(process.execPath, [CHILD, work, ...args], { encoding: 'utf8', timeout: 120_000 });

async function migrateUndisturbed(archive: string) {
  unpack(archive);
  const before = await rows();
  unpack(archive);
  const { status, stdout, stderr } = runChild();
  expect(status, stderr).toBe(0);
  const ms: { steps: number; commit: number } = JSON.parse(stdout);
  return { before, after: await rows(), files: await files(), ms };
}

it.each(ARCHIVES)(
  'keeps the shares, the roster and the files of %s, and can be repeated',
  { timeout: 60_000 },
  async (archive) => {
    const kept = (all: Record<string, string>) =>
      Object.entries(all).filter(([key]) =>
        /^(?:shares!(?!sweep$)|roster!|access!|audit!|records!|blocks!|versions![fc]\/)/.test(key),
      );
    unpack(archive);
    const before = await rows();
    await withStore(db, (root) => migrateDataDir(root, db));
    const after = await rows();
    expect(kept(before).length).toBeGreaterThan(5);
    expect(kept(after)).toEqual(kept(before));
    expect(await readFormat(formatFile(db))).toBe(DATA_FORMAT);
    // Repeated steps may schedule the cleanup of shares and purged contents again.
    await withStore(db, (root) => migrate(root, { from: 1 }));
    const isCleanup = (key: string): boolean => /^(?:shares!sweep$|versions!z\/t\/)/.test(key);
    const stable = (all: Record<string, string>) =>
      Object.entries(all).filter(([key]) => !isCleanup(key));
    expect(stable(await rows())).toEqual(stable(after));
  },
);

it.each([
  ['data-d395cbd.tar.gz', false],
  ['data-deb4b5b4-users.tar.gz', true],
])(
  'salvages %s although its record of the format is corrupt',
  { timeout: 60_000 },
  async (archive, hadLists) => {
    unpack(archive);
    const held = Object.keys(await rows()).filter((key) => /^shares![as]\//.test(key));
    await withStore(db, async (root) => {
      for (const key of ['node!format', 'node!boot']) await root.put(key, Uint8Array.of(255));
    });
    const before = await rows();
    await expect(withStore(db, (root) => migrateDataDir(root, db))).rejects.toThrow('corrupt');
    expect(await rows()).toEqual(before);
    const { shares } = await salvageDataDir(dataDirPaths(work), Date.now());
    expect([shares, await files()]).toEqual([
      held.length,
      { format: DATA_FORMAT, markers: [hadLists, hadLists] },
    ]);
  },
);

it(`is atomic, and loses nothing, when it is killed ${KILLS} times`, {
  timeout: 120_000 + 60_000 * KILLS,
}, async ({ annotate }) => {
  const random = testRandom(SEED);
  const fraction = (): number => Buffer.from(random.bytes(4)).readUInt32BE() / 2 ** 32;
  const references = new Map<string, Awaited<ReturnType<typeof migrateUndisturbed>>>();
  const outcomes = { unchanged: 0, fileRaised: 0, committed: 0, tooLate: 0 };
  const first = Math.floor(fraction() * ARCHIVES.length);
  for (let kills = 0; kills < KILLS;) {
    // Each archive in turn gets one kill in either phase.
    const archive = ARCHIVES[(first + Math.floor(kills / 2)) % ARCHIVES.length]!;
    const reference = references.get(archive) ?? (await migrateUndisturbed(archive));
    references.set(archive, reference);
    const phase = kills % 2 === 0 ? 'steps' : 'commit';
    const delayMs = fraction() * reference.ms[phase];
    const what = `${archive}, ${delayMs} ms into the ${phase}, TEST_SEED=${SEED}`;
    unpack(archive);
    const { signal, stdout, stderr } = runChild(phase, String(delayMs));
    expect(signal, stderr).toBe('SIGKILL');
    if (stdout !== '') {
      // The migration had ended, so this kill does not count.
      reference.ms[phase] = Math.min(reference.ms[phase], JSON.parse(stdout)[phase]);
      expect(++outcomes.tooLate, what).toBeLessThan(20 + 5 * KILLS);
      continue;
    }
    kills++;
    const left = await rows();
    const isCommitted = left['node!format'] === reference.after['node!format'];
    const isFileRaised = (await files()).format === DATA_FORMAT;
    expect(left, what).toEqual(isCommitted ? reference.after : reference.before);
    if (isCommitted) expect(await files(), what).toEqual(reference.files);
    outcomes[isCommitted ? 'committed' : isFileRaised ? 'fileRaised' : 'unchanged']++;

    await withStore(db, (root) => migrateDataDir(root, db));
    expect([await rows(), await files()], what).toEqual([reference.after, reference.files]);
  }
  await annotate(JSON.stringify(outcomes));
});
