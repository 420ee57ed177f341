/**
 * Benchmarks writing and reading files against three baselines: the previous release, hosts with local
 * backends, and etcd. All clusters have the same size, run on loopback at the same time, and are
 * measured alternately.
 *
 * `npm run build && npm run bench -- files [--hosts 3,5] [--rounds 40]`
 *
 * `--old PATH` names a built `bin/bzzz` of the release, which is otherwise built from the git
 * history. Unavailable baselines are skipped. `--profile DIR` writes a CPU profile whenever a
 * daemon of this version restarts or exits.
 */
import { parseArgs } from 'node:util';
import { bzzzPath } from '../test/support/cluster.ts';
import { oldReleaseMissing, openOldRelease } from '../test/support/old-release.ts';
import { etcdVersion } from './etcd.ts';
import { Bzzz } from './files/bzzz.ts';
import { Comparison, type Name, type Subjects } from './files/comparison.ts';
import { Etcd } from './files/etcd.ts';
import type { Subject } from './files/subject.ts';

const { values } = parseArgs({
  options: {
    hosts: { type: 'string', default: '3' },
    rounds: { type: 'string', default: '40' },
    old: { type: 'string' },
    profile: { type: 'string' },
  },
});
const sizes = values.hosts.split(',').map(Number);
const rounds = Number(values.rounds);
if (![...sizes, rounds].every((count) => Number.isSafeInteger(count) && count > 0)) {
  throw new Error('--hosts and --rounds take positive numbers: --hosts 3,5 --rounds 40');
}
const SMALL_BYTES = 256;
/** Too large to be inlined in a version. */
const LARGE_BYTES = 64 * 1_024;

const reportSkipped = (what: string, why: string): void =>
  void process.stderr.write(`without ${what}: ${why}\n`);

const noHistory = values.old === undefined ? oldReleaseMissing() : undefined;
if (noHistory !== undefined) reportSkipped('the release', noHistory);
const hasOwnRelease = values.old === undefined && noHistory === undefined;
const release = hasOwnRelease ? openOldRelease() : undefined;
const releaseProgram = values.old ?? release?.program;
const hasEtcd = etcdVersion() !== undefined;
if (!hasEtcd) reportSkipped('etcd', 'there is none on the path; Debian has it in etcd-server');

async function startAll(hosts: number): Promise<Subjects> {
  const subjects = new Map<Name, Subject>();
  const today = { hosts, program: bzzzPath };
  const profile = values.profile === undefined ? {} : { profile: values.profile };
  subjects.set('now', await Bzzz.start({ ...today, ...profile }));
  subjects.set('local', await Bzzz.start({ ...today, backend: 'local' }));
  if (releaseProgram !== undefined) {
    const program = releaseProgram;
    subjects.set('release', await Bzzz.start({ hosts, program }));
  }
  if (hasEtcd) subjects.set('etcd', await Etcd.start(hosts));
  return subjects;
}

async function compare(hosts: number): Promise<void> {
  const subjects = await startAll(hosts);
  const comparison = new Comparison(hosts, rounds, subjects);
  await comparison.write('file-write', SMALL_BYTES);
  await comparison.read('file-read');
  await comparison.readOfMajority('file-read-majority');
  await comparison.cost('file-write', SMALL_BYTES);
  for (const subject of subjects.values()) await subject.spread();
  await comparison.write('large-file-write', LARGE_BYTES);
  await comparison.read('large-file-read');
  await comparison.read('large-file-read-again');
  for (const subject of subjects.values()) await subject.stop();
}

try {
  for (const hosts of sizes) await compare(hosts);
} finally {
  release?.remove();
}
process.exit();
