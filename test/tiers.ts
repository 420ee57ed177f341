/**
 * Assigns every test file to exactly one tier.
 *
 *   quick     `npm test`, which is also the first test step of `.ci/run`
 *   ci        `npm run test:ci`, the second step of `.ci/run`
 *   extended  `npm run test:extended`, which `.ci/run` leaves out
 *
 * A file that is not listed here is `quick` if it runs in the test process and `ci` if it starts
 * daemons, so CI runs a new file by default. The exception is a file named `*.long.test.ts`.
 *
 * Files are named by their path below `test/`, without `.test.ts`.
 */
import { globSync } from 'node:fs';

export const TIERS = ['quick', 'ci', 'extended'] as const;
export type Tier = (typeof TIERS)[number];

/** Files that start daemons and still belong to `npm test`. */
export const QUICK: readonly string[] = ['daemons/main-job'];

/** Files without daemons that are too slow for `npm test`: about ten seconds or more. */
export const CI: readonly string[] = [
  'client/browser',
  'dht/blocks',
  'dht/blocks-hostile',
  'dht/blocks-rm',
  'dht/dht-store',
  'dht/heads',
  'dht/hybrid-real',
  'dht/local-kill',
  'dht/providers',
  'dht/repair',
  'election/jobs/failover',
  'election/service',
  'mpc/byzantine/table',
  'mpc/party/change',
  'mpc/party/consent',
  'mpc/party/far-hosts',
  'mpc/party/large-messages',
  'mpc/party/long-request',
  'mpc/party/one-share',
  'mpc/party/roles',
  'mpc/party/verdicts',
  'mpc/reshare/crash',
  'mpc/signing/rivals',
  'node/access/borders',
  'node/cli/daemonless',
  'node/cli/mistakes',
  'node/net/admission',
  'node/net/direct-note',
  'node/net/mdns',
  'node/net/slow-line',
  'node/store-full',
  'sim/mutants',
  'sim/session-mutants',
  'sim/version-mutants',
];

/**
 * Files that CI leaves out. Each maps to a file that tests the same feature with real daemons and
 * does run in CI.
 */
export const EXTENDED: Readonly<Record<string, string>> = {
  'cluster/abuse': 'cluster/process',
  'cluster/admission': 'daemons/roster',
  'cluster/churn': 'daemons/roster',
  'cluster/election': 'daemons/roster',
  'cluster/failover': 'daemons/roster',
  'cluster/faulty-member': 'cluster/greedy-writer',
  'cluster/load': 'daemons/client',
  'cluster/places': 'daemons/places',
  'cluster/records': 'cluster/content',
  'cluster/scenarios': 'cluster/backends',
  'cluster/uses': 'cluster/pages',
  'daemons/faults': 'cluster/faults-same-holders',
  'lan/documented': 'cluster/access',
  'lan/mdns': 'daemons/lan',
  'lan/package': 'cluster/deb',
  'lan/partition': 'cluster/faults-new-holders',
  'lan/power-cut': 'daemons/lan',
  'lan/records': 'cluster/content',
  'lan/versions': 'cluster/pages',
};

/** Files of which CI runs a sample (`TEST_FAULTS_SAMPLE`). The extended tier runs them in full. */
export const SAMPLED: readonly string[] = [
  'cluster/faults-new-holders',
  'cluster/faults-same-holders',
];

export function tierOf(name: string): Tier {
  if (QUICK.includes(name)) return 'quick';
  if (CI.includes(name)) return 'ci';
  if (Object.hasOwn(EXTENDED, name) || name.endsWith('.long')) return 'extended';
  return startsDaemons(name) ? 'ci' : 'quick';
}

export const startsDaemons = (name: string): boolean => /^(?:daemons|cluster|lan)\//.test(name);

/**
 * The paths of the test files that a run of one tier excludes.
 * @param tier the value of `TEST_TIER`; without one, nothing is excluded.
 * @throws if there is no such tier.
 */
export function excludedFrom(tier: string | undefined): string[] {
  if (tier === undefined) return [];
  if (!TIERS.some((known) => known === tier)) {
    throw new Error(`TEST_TIER is "${tier}", but must be one of: ${TIERS.join(', ')}`);
  }
  return globSync('**/*.test.ts', { cwd: import.meta.dirname })
    .map((file) => file.replace(/\.test\.ts$/, ''))
    .filter((name) => tierOf(name) !== tier && !(tier === 'extended' && SAMPLED.includes(name)))
    .map((name) => `test/${name}.test.ts`);
}
