/**
 * Replaces all three hosts of a filled cluster in turn, by the manual's steps, while clients write
 * and read. It then reads every file back, and compares it with what was written. A run with a tenth
 * of the data comes first, to show how the time grows.
 *
 * This is the cluster `replace` of the black-box checker without faults, so the store also has
 * signatures and certificates, and the clients' history is checked. It needs `ssh-keygen`, `openssl`,
 * and six times the size of the data in $TMPDIR, which should be on a disk.
 *
 * `replace_s` is the time from the first invitation until the three new hosts vote and the old ones
 * have left. The time grows no faster than the data if `time_ratio` is at most `data_ratio`. Options:
 *
 *     --files N        small files, of 4 kB on average (10000)
 *     --mib N          total size of the 16 large files (1024)
 *     --checkout DIR   built checkout to measure (this one)
 */
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { root } from '../scripts/root.ts';
import { buildAt } from '../test/blackbox/harness/host.ts';
import { run } from '../test/blackbox/run.ts';
import { MIB } from '../test/support/large-file.ts';
import { wholeNumberReader } from './options.ts';
import { report, round } from './stats.ts';

const LARGE_FILES = 16;
const DATA_RATIO = 10;

const { values } = parseArgs({
  options: {
    files: { type: 'string', default: '10000' },
    mib: { type: 'string', default: '1024' },
    checkout: { type: 'string', default: root },
  },
});
const wholeNumber = wholeNumberReader(values);
const [allFiles, allMib] = [wholeNumber('files', 20), wholeNumber('mib', 6)];

/** @returns the seconds that the replacement took. */
async function measure(divisor: number): Promise<number> {
  const [files, mib] = [Math.round(allFiles / divisor), allMib / divisor];
  const out = join(root, 'build/blackbox', `bench-replace-${Date.now()}`);
  const { hasPassed, counts } = await run({
    size: 3,
    isHardened: false,
    build: buildAt(resolve(values.checkout)),
    oldBuild: undefined,
    change: 'replace',
    fill: { files, largeFiles: LARGE_FILES, largeFileBytes: Math.round((mib * MIB) / LARGE_FILES) },
    minutes: 0,
    rounds: 1,
    seed: '1',
    rate: 2,
    work: ['conditional', 'quorum', 'stored'],
    faults: [],
    ignored: [],
    out,
    log: console.error,
  });
  const { seconds, operations, violations } = counts;
  report('replace-hosts', {
    files,
    mib: round(mib, 1),
    fill_s: seconds.fill,
    replace_s: seconds.changes,
    read_back_s: seconds.verify,
    files_read: ['file', 'large file'].reduce(
      (sum, kind) => sum + (operations[`earlier ${kind}`]?.ok ?? 0),
      0,
    ),
    violations,
  });
  if (!hasPassed) {
    console.error(`the run failed; its history and logs are in ${out}`);
    process.exitCode = 1;
  }
  return seconds.changes;
}

// bzzz refuses group-writable files.
process.umask(0o022);
// Exiting removes the daemons and their data.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(130));
const small = await measure(DATA_RATIO);
const large = await measure(1);
report('replace-hosts-growth', { data_ratio: DATA_RATIO, time_ratio: round(large / small) });
process.exit();
