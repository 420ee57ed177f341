/**
 * Usage: npm run blackbox -- [OPTION...]
 *
 * Runs clients against real daemons during faults, and checks their history against the manual.
 * Exits with 1 if a property is violated. See test/blackbox/README.md.
 *
 *   --cluster KIND   three (default), five, hardened, upgrade, resize, replace, replace-lost or behind
 *   --minutes N      Time after which no further fault or change of hosts starts (default: 1)
 *   --rounds N       Least number of rounds (default: 1)
 *   --fill N         Number of small files at the start, which scales all other data (default: 5000)
 *   --seed S         Seed for the choice of faults and requests (default: random)
 *   --work A,B       Workloads (default: all that the cluster supports)
 *   --faults A,B     Faults, or none (default: all that the cluster supports)
 *   --rate N         Multiplies the clients' request rate (default: 1)
 *   --ignore A,B     Properties that are not checked (default: none)
 *   --checkout DIR   Built checkout to test (default: this one)
 *   --old DIR        Built checkout to upgrade from (default: the previous release, from git)
 *   --out DIR        Empty directory for counts, histories and logs (default: in build/blackbox)
 *   --check FILE     Check a saved history again, without daemons
 *
 * Clusters:
 *   three, five    That many hosts
 *   hardened       Three hosts that start with an administrator
 *   upgrade        Three hosts that start on the previous release. The first round upgrades them
 *                  one at a time between other faults.
 *   resize         One host at first. Each round adds two hosts, or removes the two oldest of five.
 *   replace        Three hosts. Each round replaces all of them in turn, while they are healthy.
 *   replace-lost   The same, but each old host is killed and erased first.
 *   behind         Three hosts. Each round adds two, which miss many writes and return over a slow
 *                  link. The three old hosts are then removed at once.
 * @module
 */
import { randomInt } from 'node:crypto';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { runMain } from '../../scripts/program.ts';
import { root } from '../../scripts/root.ts';
import { openOldRelease } from '../support/old-release.ts';
import type { Change } from './changes.ts';
import { FAULTS, LOAD_FAULTS } from './faults.ts';
import { buildAt } from './harness/host.ts';
import type { History } from './history.ts';
import { checkHistory, PROPERTIES } from './properties.ts';
import { formatViolations } from './report.ts';
import { run } from './run.ts';
import { WORKLOADS } from './workloads.ts';

interface ClusterKind {
  readonly size: number;
  readonly change?: Change;
  /** The workloads that it supports, unless it supports all. */
  readonly work?: readonly string[];
}

/** These get a quorum's acknowledgment for every write, so they survive the loss of a host. */
const QUORUM_WORK = ['conditional', 'quorum', 'stored', 'expiring', 'locks'];
/** The other workloads need the same hosts for a whole round. */
const FILE_WORK = [...QUORUM_WORK, 'offline', 'mixed', 'conflicts', 'purges', 'compaction'];

const CLUSTERS: Readonly<Record<string, ClusterKind>> = {
  three: { size: 3 },
  five: { size: 5 },
  hardened: { size: 3 },
  upgrade: { size: 3 },
  resize: { size: 1, change: 'resize', work: FILE_WORK },
  replace: { size: 3, change: 'replace', work: FILE_WORK },
  'replace-lost': { size: 3, change: 'replace-lost', work: QUORUM_WORK },
  behind: { size: 3, change: 'behind', work: FILE_WORK },
};

const LARGE_FILE_BYTES = 3_000_000;

function oneOf(option: string, name: string, known: readonly string[]): string {
  if (known.includes(name)) return name;
  throw new Error(`invalid --${option} "${name}": choose from ${known.join(', ')}`);
}

const someOf = (
  option: string,
  list: string | undefined,
  known: readonly string[],
): readonly string[] => list?.split(',').map((name) => oneOf(option, name, known)) ?? known;

function positive(option: string, text: string): number {
  if (Number.isFinite(Number(text)) && Number(text) > 0) return Number(text);
  throw new Error(`invalid --${option} "${text}": specify a positive number`);
}

function checkFile(path: string, ignored: readonly string[]): boolean {
  const history: History = JSON.parse(readFileSync(path, 'utf8'));
  if (!Array.isArray(history?.operations)) throw new Error(`${path} is not a saved history`);
  const violations = checkHistory(history, ignored);
  console.log(violations.length > 0 ? formatViolations(history, violations) : 'PASS');
  return violations.length === 0;
}

await runMain(import.meta, async () => {
  const { values } = parseArgs({
    options: {
      cluster: { type: 'string', default: 'three' },
      minutes: { type: 'string', default: '1' },
      rounds: { type: 'string', default: '1' },
      fill: { type: 'string', default: '5000' },
      ignore: { type: 'string' },
      seed: { type: 'string', default: String(randomInt(1e9)) },
      work: { type: 'string' },
      faults: { type: 'string' },
      rate: { type: 'string', default: '1' },
      checkout: { type: 'string', default: root },
      old: { type: 'string' },
      out: { type: 'string' },
      check: { type: 'string' },
    },
  });
  const ignored = values.ignore ? someOf('ignore', values.ignore, Object.keys(PROPERTIES)) : [];
  if (values.check !== undefined) {
    process.exitCode = checkFile(values.check, ignored) ? 0 : 1;
    return;
  }
  const { seed } = values;
  const kind = oneOf('cluster', values.cluster, Object.keys(CLUSTERS));
  const { size, change, work = Object.keys(WORKLOADS) } = CLUSTERS[kind]!;
  const isStable = !change && kind !== 'upgrade';
  const faults = Object.keys(FAULTS).filter((name) => isStable || !LOAD_FAULTS.includes(name));
  const files = positive('fill', values.fill);
  if (values.old !== undefined && kind !== 'upgrade')
    throw new Error('--old needs --cluster upgrade');
  const out = resolve(values.out ?? join(root, 'build/blackbox', `${kind}-${Date.now()}`));
  if (existsSync(out) && readdirSync(out).length > 0) throw new Error(`${out} is not empty`);
  const oldCheckout = (): string => resolve(values.old ?? join(openOldRelease().program, '../..'));
  const options = {
    size,
    change,
    fill: { files, largeFiles: Math.ceil(files / 500), largeFileBytes: LARGE_FILE_BYTES },
    rounds: positive('rounds', values.rounds),
    // After an upgrade, a cluster that is not hardened cannot change its members.
    isHardened: kind === 'hardened' || kind === 'upgrade',
    minutes: positive('minutes', values.minutes),
    rate: positive('rate', values.rate),
    work: someOf('work', values.work, work),
    faults: values.faults === 'none' ? [] : someOf('faults', values.faults, faults),
    build: buildAt(resolve(values.checkout)),
    oldBuild: kind === 'upgrade' ? buildAt(oldCheckout(), true) : undefined,
    ignored,
    seed,
    out,
    log: console.log,
  };
  // bzzz refuses group-writable files.
  process.umask(0o022);
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(130));
  console.log(`cluster ${kind}, seed ${seed}, results in ${out}`);
  const { hasPassed } = await run(options);
  console.log(hasPassed ? 'PASS' : `FAIL: the histories and logs are in ${out}`);
  process.exitCode = hasPassed ? 0 : 1;
});
// After an error, daemons and clients are still running. Exiting removes them.
process.stdout.write('', () => process.exit());
