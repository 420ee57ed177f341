/**
 * Assigns every test file to exactly one tier, and splits the release check into shards.
 *
 *   quick    `npm test`: the main job, and the files without daemons that are recorded as fast
 *   ci       `.ci/run` adds every other file, except those of the next two tiers
 *   release  `npm run release:check` adds the files in `RELEASE_ONLY`
 *   soak     `npm run test:soak` runs the files named `*.soak.test.ts`
 *
 * The result depends only on this file and `times.json`. Files are named by their path below `test/`,
 * without `.test.ts`.
 */
import { globSync } from 'node:fs';
import { RECORDED_TIMES, type Times } from './support/times/times.ts';

const TIERS = ['quick', 'ci', 'release', 'soak'] as const;
export type Tier = (typeof TIERS)[number];

/** The most minutes that the files of a tier may cost in total. See {@link costOf}. */
export const BUDGETS = { quick: 3, ci: 36, release: 115 } as const;

/** A file that takes longer than either limit, in seconds, is left to the ci tier. */
const QUICK_FILE = { cpu: 2, wall: 5 };

/** Quick whatever their times: the main job, and the checks that any edit can break. */
export const ALWAYS_QUICK: readonly string[] = [
  'daemons/main-job',
  'sim/mutant-snippets',
  'storage/damage/trials',
  'structure/structure',
  'structure/tiers',
];

/** The regression tests that do not fit into the budget of `.ci/run`. */
export const RELEASE_ONLY: readonly string[] = [
  'backup/snapshot/files.long',
  'backup/snapshot/histories',
  'backup/snapshot/incremental',
  'budget/budget.long',
  'cli/offline/commands',
  'cli/users/long-history',
  'cluster/abuse',
  'cluster/access',
  'cluster/acme-abuse',
  'cluster/admin-requests',
  'cluster/admission',
  'cluster/api-agent',
  'cluster/application',
  'cluster/attribution',
  'cluster/automatic-refresh',
  'cluster/automatic-snapshots',
  'cluster/backup',
  'cluster/blackbox',
  'cluster/blackbox-hosts',
  'cluster/ca-restore',
  'cluster/churn',
  'cluster/client-browser',
  'cluster/client-runtimes.long',
  'cluster/clocks',
  'cluster/compat-suites',
  'cluster/compromised-host',
  'cluster/console',
  'cluster/content',
  'cluster/credentials',
  'cluster/damaged-log',
  'cluster/damaged-share',
  'cluster/deb',
  'cluster/departures',
  'cluster/dev',
  'cluster/dev-hardened',
  'cluster/disk-rollback',
  'cluster/ecdsa-wallet',
  'cluster/election',
  'cluster/encrypt',
  'cluster/enrollment',
  'cluster/failover',
  'cluster/faults-new-holders',
  'cluster/faults-same-holders',
  'cluster/faulty-member',
  'cluster/fleet',
  'cluster/greedy-writer',
  'cluster/hardened',
  'cluster/health',
  'cluster/host-keys',
  'cluster/join-admin',
  'cluster/key-conflicts',
  'cluster/key-recovery',
  'cluster/key-rotation',
  'cluster/large-files',
  'cluster/login',
  'cluster/lying-host-changes',
  'cluster/lying-host-setup',
  'cluster/manage-people',
  'cluster/mixed-snapshot',
  'cluster/new-suites',
  'cluster/notifications',
  'cluster/npm',
  'cluster/old-releases',
  'cluster/page',
  'cluster/page-keys',
  'cluster/page-outages',
  'cluster/page-records',
  'cluster/pages',
  'cluster/path-users',
  'cluster/private-import',
  'cluster/quiet',
  'cluster/read-after-write',
  'cluster/recipes',
  'cluster/records',
  'cluster/recovery-drills',
  'cluster/recovery-keys',
  'cluster/recovery-list',
  'cluster/rehearsal',
  'cluster/release-build',
  'cluster/release-record',
  'cluster/replace',
  'cluster/replace-hardened',
  'cluster/rest',
  'cluster/restore-faults',
  'cluster/result-batches',
  'cluster/resume',
  'cluster/revocation',
  'cluster/roster-fork',
  'cluster/roster-rollback',
  'cluster/scenarios',
  'cluster/secret-tools',
  'cluster/session-reports',
  'cluster/single-sign-on',
  'cluster/snapshot-rehearse',
  'cluster/snapshot-save',
  'cluster/spending',
  'cluster/standard-protocols',
  'cluster/stolen-disks',
  'cluster/team-approvals',
  'cluster/tpm',
  'cluster/transit-agent',
  'cluster/user-approvals',
  'cluster/user-listener',
  'cluster/user-outages',
  'cluster/user-recovery',
  'cluster/waiting',
  'cluster/week',
  'daemons/agent',
  'daemons/apt',
  'daemons/client',
  'daemons/consent',
  'daemons/faults',
  'daemons/key-lifecycle',
  'daemons/lan',
  'daemons/large-messages',
  'daemons/policy',
  'daemons/readers',
  'daemons/requests',
  'daemons/retention',
  'daemons/roster',
  'daemons/tutorial',
  'daemons/uses',
  'deploy/textfile',
  'dht/blocks-hostile',
  'dht/local-kill',
  'formats/bitcoin-differential',
  'formats/files/differential',
  'formats/solana-differential',
  'lan/acme',
  'lan/containers',
  'lan/dead-connection',
  'lan/doctor',
  'lan/documented',
  'lan/laptop',
  'lan/leader-run',
  'lan/mdns',
  'lan/package',
  'lan/power-cut',
  'lan/reach',
  'lan/records',
  'lan/shortages',
  'lan/versions',
  'mpc/protocols/sign/faulty-groups',
  'mpc/protocols/sign/groups',
  'mpc/service/groups',
  'mpc/service/long-history',
  'mpc/service/pairs',
  'mpc/service/psbt',
  'mpc/service/required-program',
  'node/failed-writes/services.long',
  'node/long-roster',
  'node/records/capacity.long',
  'node/records/packs',
  'sim/spending',
  'storage/damage/trials.long',
  'storage/reclaim',
  'ucxl/versions/contents.long',
];

/** Files that compare latencies, count elections or test a daemon's capacity. They run alone. */
export const ALONE: readonly string[] = [
  'cluster/blackbox.soak',
  'cluster/failover',
  'cluster/faulty-member',
  'cluster/greedy-writer',
  'cluster/load.soak',
  'cluster/user-listener',
  'lan/leader-run',
  'lan/partition',
];

export const pathOf = (name: string): string => `test/${name}.test.ts`;

export const testFiles = (): readonly string[] =>
  globSync('**/*.test.ts', { cwd: import.meta.dirname })
    .map((file) => file.replace(/\.test\.ts$/, ''))
    .sort();

/** A new file without daemons is quick until its time is recorded. */
export function tierOf(name: string, times: Times = RECORDED_TIMES): Tier {
  if (name.endsWith('.soak')) return 'soak';
  if (RELEASE_ONLY.includes(name)) return 'release';
  if (ALWAYS_QUICK.includes(name)) return 'quick';
  if (/^(?:daemons|cluster|lan)\//.test(name)) return 'ci';
  const { cpu, wall } = times[name] ?? { cpu: 0, wall: 0 };
  return cpu <= QUICK_FILE.cpu && wall <= QUICK_FILE.wall ? 'quick' : 'ci';
}

/**
 * The test files that a run leaves out.
 * @param selection the value of `TEST_TIER`: tiers, separated by commas. Without it, all files run.
 * @throws if there is no such tier.
 */
export function excludedFrom(selection: string | undefined): readonly string[] {
  if (selection === undefined) return [];
  const tiers = selection.split(',');
  if (!tiers.every((tier) => TIERS.some((known) => known === tier))) {
    throw new Error(`TEST_TIER is "${selection}", but the tiers are: ${TIERS.join(', ')}`);
  }
  return testFiles().filter((name) => !tiers.includes(tierOf(name)));
}

/**
 * Estimates the seconds that a file adds to a run on two cores. That is half of its CPU time, unless
 * it mostly waits: then it keeps one of three workers busy, or the whole run if it has no neighbors.
 */
function costOf(name: string, times: Times = RECORDED_TIMES): number {
  const { cpu, wall } = times[name] ?? { cpu: 0, wall: 0 };
  const isSerial = ALONE.includes(name) || name.startsWith('daemons/');
  return Math.max(cpu / 2, isSerial ? wall : wall / 3);
}

export const totalCost = (names: readonly string[], times: Times = RECORDED_TIMES): number =>
  names.reduce((sum, name) => sum + costOf(name, times), 0);

/** Describes each file without a recorded time, and each tier that exceeds its budget. */
export function budgetProblems(names: readonly string[], times: Times): readonly string[] {
  const problems = names
    .filter((name) => times[name] === undefined && tierOf(name, times) !== 'soak')
    .map((name) => `no time is recorded for ${name}; run: npm run test:record -- ${pathOf(name)}`);
  for (const [tier, budget] of Object.entries(BUDGETS)) {
    const files = names.filter((name) => tierOf(name, times) === tier);
    const minutes = totalCost(files, times) / 60;
    if (minutes <= budget) continue;
    problems.push(
      `the ${tier} tier costs ${minutes.toFixed(1)} minutes, but its budget is ${budget}; ` +
        'see "Time budgets" in test/README.md',
    );
  }
  return problems;
}

/** The seconds that the first shard spends on lint, the type check and coverage. */
export const CHECK_SECONDS = 240;

/**
 * Splits the regression tests into shards of similar duration, by adding the longest remaining file
 * to the shortest shard. The first shard has the whole quick tier, because it measures coverage.
 */
export function shardsOf(count: number): readonly (readonly string[])[] {
  const names = testFiles();
  const inTier = (tier: Tier) => names.filter((name) => tierOf(name) === tier);
  const quick = inTier('quick');
  const quickSeconds = totalCost(quick);
  const shards = Array.from({ length: count }, (_, i): { files: string[]; seconds: number } =>
    i === 0 ? { files: quick, seconds: CHECK_SECONDS + quickSeconds } : { files: [], seconds: 0 },
  );
  const others = [...inTier('ci'), ...inTier('release')];
  for (const name of others.sort((a, b) => costOf(b) - costOf(a))) {
    const shortest = shards.reduce((a, b) => (b.seconds < a.seconds ? b : a));
    shortest.files.push(name);
    shortest.seconds += costOf(name);
  }
  return shards.map(({ files }) => files);
}
