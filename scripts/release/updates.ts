/**
 * Finds newer releases of Node.js and the runtime packages, and decides which of them a release of
 * bzzz must include.
 *
 * It compares package-lock.json with the registry's complete version lists. `npm outdated` is not
 * enough: it picks one version per package, and prefers those that support the Node that runs npm.
 * @module
 */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { counted } from '../../src/base/counted.ts';
import { isRuntime } from '../package/runtime.ts';

/** A result of `npm query`. Locations are paths in the project, whose own location is empty. */
export interface QueriedPackage {
  readonly name: string;
  readonly version: string;
  readonly location: string;
  /** The locations of its dependents. */
  readonly from: readonly string[];
  readonly queryContext: {
    /** All published versions. It is empty if the request to the registry failed. */
    readonly versions?: readonly string[];
    readonly outdated?: {
      /** The newer versions that each dependent's range excludes. */
      readonly outOfRange: readonly {
        readonly from: string;
        readonly versions: readonly string[];
      }[];
    };
  };
}

/** The result of the check, as lines for the maintainer. */
export interface UpdateReport {
  /** The required updates, and the packages that could not be checked. */
  readonly blocking: readonly string[];
  readonly optional: readonly string[];
}

const QUERY_TIMEOUT_MS = 300_000;
const MAX_NAMED = 3;
const STABLE = /^\d+\.\d+\.\d+$/;
const byNumber = new Intl.Collator('en', { numeric: true }).compare;

/** Returns the stable versions after the locked one, in ascending order. */
function newerVersions({ version, queryContext }: QueriedPackage): readonly string[] {
  // A prerelease precedes the release with the same number.
  const number = version.replace(/-.*/, '');
  return (queryContext.versions ?? [])
    .filter((other) => STABLE.test(other) && other !== version && byNumber(other, number) >= 0)
    .sort(byNumber);
}

/** The prefix of the versions that a release must follow, such as `4.1.`, or `24.` for Node.js. */
const releaseLine = ({ name, version }: QueriedPackage): string =>
  `${version.split('.', isRuntime(name) ? 1 : 2).join('.')}.`;

/**
 * Requires the newest patch release of each package, and the newest minor release of Node.js, whose
 * security fixes appear only there. An indirect package must move only as far as its dependents
 * allow.
 * @param packages all runtime packages and no development package.
 */
export function reportUpdates(packages: readonly QueriedPackage[]): UpdateReport {
  const shipped = new Set(packages.map(({ location }) => location));
  const blocking = new Set<string>();
  const optional = new Set<string>();
  const unlisted = new Set<string>();
  for (const one of packages) {
    const { name, version, from, queryContext } = one;
    const locked = `${name} ${version}`;
    if (!queryContext.versions?.includes(version)) unlisted.add(locked);
    const ranges = from.includes('') ? [] : (queryContext.outdated?.outOfRange ?? []);
    const excluded = ranges.flatMap((range) => (shipped.has(range.from) ? range.versions : []));
    const newer = newerVersions(one);
    const possible = newer.filter((other) => !excluded.includes(other));
    const isInLine = (other: string): boolean => other.startsWith(releaseLine(one));
    const [required, newest] = [possible.findLast(isInLine), possible.at(-1)];
    const patch = newer.findLast(isInLine);
    if (required !== undefined) blocking.add(`${locked} -> ${required}`);
    if (newest !== required) optional.add(`${locked} -> ${newest}`);
    if (patch !== required) optional.add(`${locked} -> ${patch} (excluded by a dependent)`);
  }
  if (unlisted.size > 0) {
    const names = [...unlisted].slice(0, MAX_NAMED);
    if (unlisted.size > MAX_NAMED) names.push('...');
    blocking.add(
      `could not check ${counted(unlisted.size, 'package')}: the registry is unreachable, ` +
        `or does not list ${names.join(', ')}`,
    );
  }
  return { blocking: [...blocking], optional: [...optional] };
}

/**
 * Checks the lock file in the folder `project`. npm makes the requests, so its settings for
 * registries, proxies and credentials apply. It prints the reason for each failed request.
 */
export function checkUpdates(project: string): UpdateReport {
  // Start with an empty cache, because npm answers from its cache if the registry is unreachable.
  const cache = mkdtempSync(join(tmpdir(), 'bzzz-updates-'));
  try {
    // The first selector fills in `queryContext`, and the second keeps the packages that it drops.
    const query = ['query', '.prod:outdated(out-of-range), .prod', '--package-lock-only'];
    const { status, signal, error, stdout } = spawnSync(
      'npm',
      [...query, `--cache=${cache}`, '--no-update-notifier'],
      {
        cwd: project,
        encoding: 'utf8',
        stdio: ['ignore', 'pipe', 'inherit'],
        maxBuffer: 64 * 2 ** 20,
        timeout: QUERY_TIMEOUT_MS,
      },
    );
    if (status !== 0) {
      const reason = error?.message ?? signal ?? `exit code ${status}`;
      return {
        blocking: [`could not check any package: npm query failed: ${reason}`],
        optional: [],
      };
    }
    const packages: readonly QueriedPackage[] = JSON.parse(stdout);
    return reportUpdates(packages.filter(({ location }) => location !== ''));
  } finally {
    rmSync(cache, { recursive: true, force: true });
  }
}

export const bulletList = (lines: readonly string[]): string =>
  lines.map((line) => `- ${line}\n`).join('');
