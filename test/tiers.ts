/**
 * Assigns every test file to exactly one tier.
 *
 *   quick     `npm test`, which is also the first test step of `.ci/run`
 *   ci        `npm run test:ci`, the second step of `.ci/run`
 *   extended  `npm run test:extended`, of which `npm run test:ci` runs a part for each commit
 *
 * An unlisted file is `ci` if it starts daemons or is named `*.long.test.ts`, and `quick` otherwise.
 *
 * Files are named by their path below `test/`, without `.test.ts`.
 */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { partOf } from './support/sample.ts';
import type { Times } from './support/times/slower.ts';

export const TIERS = ['quick', 'ci', 'extended'] as const;
export type Tier = (typeof TIERS)[number];

/** Files that start daemons and still belong to `npm test`. */
export const QUICK: readonly string[] = ['daemons/main-job'];

/** Files without daemons that are too slow for `npm test`: about eight seconds or more. */
export const CI: readonly string[] = [
  'api/authorities',
  'ca/ssh/server-script',
  'client/browser',
  'client/login',
  'client/service-account',
  'dht/attack',
  'dht/blocks',
  'dht/blocks-hostile',
  'dht/blocks-rm',
  'dht/blocks-survey',
  'dht/dht-store',
  'dht/heads',
  'dht/hybrid',
  'dht/hybrid-real',
  'dht/local-kill',
  'dht/providers',
  'dht/repair',
  'election/jobs/failover',
  'mpc/byzantine/table',
  'mpc/formats/files/differential',
  'mpc/formats/files/files',
  'mpc/formats/mutations',
  'mpc/service/signature-store',
  'mpc/service/change',
  'mpc/service/consent',
  'mpc/service/decryption-approval',
  'mpc/service/high-latency',
  'mpc/service/enrollment',
  'mpc/service/key-history',
  'mpc/service/key-recovery',
  'mpc/service/key-recovery-faults',
  'mpc/service/restoration',
  'mpc/service/large-messages',
  'mpc/service/long-request',
  'mpc/service/nonce-reuse',
  'mpc/service/protected-changes',
  'mpc/service/protection-gaps',
  'mpc/service/roles',
  'mpc/service/stolen-identity',
  'mpc/service/simultaneous-commands',
  'mpc/service/suites',
  'mpc/service/users',
  'mpc/service/guard-changes',
  'mpc/service/approval-decisions',
  'mpc/protocols/dkg/reshare/crash',
  'mpc/protocols/sign/rivals',
  'mpc/protocols/sign/ecdsa/sessions',
  'mpc/protocols/sign/ecdsa/setups',
  'auth/authorization',
  'auth/user-permissions',
  'node/backup/format-v2',
  'cli/cert',
  'cli/daemonless',
  'cli/installed',
  'cli/leader-run',
  'cli/mistakes',
  'cli/offline/commands',
  'cli/offline/releases',
  'cli/waiting',
  'net/admission',
  'net/direct-note',
  'net/large-cluster',
  'net/mdns',
  'net/slow-link',
  'storage/store-full',
  'storage/passphrase',
  'sim/access',
  'sim/ca',
  'sim/key-cluster',
  'sim/keys',
  'sim/lifecycle',
  'sim/roster',
  'sim/sessions',
  'sim/version-mutants',
  'sim/versions',
  'ucxl/versions/voters',
];

/** Files that are too slow to run on every commit. CI runs one part of them (`extendedParts`). */
export const EXTENDED: readonly string[] = [
  'budget/budget.long',
  'cluster/abuse',
  'cluster/acme-abuse',
  'cluster/admission',
  'cluster/attribution',
  'cluster/block-files',
  'cluster/ca-restore',
  'cluster/churn',
  'cluster/clocks',
  'cluster/consent',
  'cluster/dev',
  'cluster/disk-rollback',
  'cluster/ecdsa-wallet',
  'cluster/election',
  'cluster/enrollment',
  'cluster/faulty-member',
  'cluster/health',
  'cluster/host-keys',
  'cluster/key-lifecycle',
  'cluster/key-rotation',
  'cluster/large-files',
  'cluster/load',
  'cluster/login',
  'cluster/manage-people',
  'cluster/npm',
  'cluster/path-users',
  'cluster/private-import',
  'cluster/read-after-write',
  'cluster/recipes',
  'cluster/records',
  'cluster/release-build',
  'cluster/release-record',
  'cluster/rest',
  'cluster/restore-faults',
  'cluster/scenarios',
  'cluster/secret-tools',
  'cluster/session-reports',
  'cluster/transit-agent',
  'cluster/user-downgrade',
  'cluster/user-listener',
  'cluster/user-outages',
  'cluster/user-recovery',
  'cluster/uses',
  'cluster/week',
  'daemons/client',
  'daemons/faults',
  'daemons/requests',
  'lan/containers',
  'lan/dead-connection',
  'lan/doctor',
  'lan/leader-run',
  'lan/mdns',
  'lan/package',
  'lan/power-cut',
  'lan/records',
  'lan/versions',
  'node/snapshot/files.long',
  'sim/ca-year.long',
  'sim/seeds.long',
  'ucxl/versions/contents.long',
];

const EXTENDED_PARTS = 20;
/** The duration of a file that is not yet in `times.json`. */
const ASSUMED_SECONDS = 60;

/** Files of which CI runs a sample (`TEST_SAMPLE`). The extended tier runs them in full. */
export const SAMPLED: readonly string[] = [
  'cluster/faults-new-holders',
  'cluster/faults-same-holders',
  'sim/session-mutants',
  'sim/mutants',
  'sim/lifecycle-mutants',
  'sim/key-mutants',
];

export function tierOf(name: string): Tier {
  if (QUICK.includes(name)) return 'quick';
  if (CI.includes(name) || SAMPLED.includes(name)) return 'ci';
  if (EXTENDED.includes(name)) return 'extended';
  return startsDaemons(name) || name.endsWith('.long') ? 'ci' : 'quick';
}

const startsDaemons = (name: string): boolean => /^(?:daemons|cluster|lan)\//.test(name);

/** Splits the extended tier into parts of similar duration, placing the longest files first. */
export function extendedParts(): readonly (readonly string[])[] {
  const times: Times = JSON.parse(readFileSync(join(import.meta.dirname, 'times.json'), 'utf8'));
  const secondsOf = (names: readonly string[]): number =>
    names.reduce((sum, name) => sum + (times[`${name}.test.ts`]?.wall ?? ASSUMED_SECONDS), 0);
  const parts = Array.from({ length: EXTENDED_PARTS }, (): string[] => []);
  for (const name of EXTENDED.toSorted((a, b) => secondsOf([b]) - secondsOf([a]))) {
    const shortest = parts.reduce((a, b) => (secondsOf(b) < secondsOf(a) ? b : a));
    shortest.push(name);
  }
  return parts;
}

/** The files of other tiers that a run of one tier includes. */
function addedTo(tier: string, commit: string | undefined): readonly string[] {
  if (tier === 'extended') return SAMPLED;
  if (tier !== 'ci' || commit === undefined) return [];
  return extendedParts()[partOf(commit, EXTENDED_PARTS)] ?? [];
}

/**
 * The paths of the test files that a run of one tier excludes.
 * @param tier the value of `TEST_TIER`; without one, nothing is excluded.
 * @param commit selects the part of the extended tier that the ci tier includes.
 * @throws if there is no such tier.
 */
export function excludedFrom(tier: string | undefined, commit?: string): string[] {
  if (tier === undefined) return [];
  if (!TIERS.some((known) => known === tier)) {
    throw new Error(`TEST_TIER is "${tier}", but must be one of: ${TIERS.join(', ')}`);
  }
  const added = addedTo(tier, commit);
  return globSync('**/*.test.ts', { cwd: import.meta.dirname })
    .map((file) => file.replace(/\.test\.ts$/, ''))
    .filter((name) => tierOf(name) !== tier && !added.includes(name))
    .map((name) => `test/${name}.test.ts`);
}
