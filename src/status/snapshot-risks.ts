/**
 * The risks to the backups: missing, old or failed snapshots, and recovery lists that are missing,
 * differ or omit a host. Pure.
 * @module
 */
import { counted } from '../base/counted.ts';
import { durationText } from '../base/duration-text.ts';
import { ADD_LINES_COMMAND, OFF_CLUSTER, SET_UP_SNAPSHOTS } from '../base/hints.ts';
import { memoizeLast, memoizeWeak } from '../base/memoize.ts';
import { quoting, run, type Warning, warning } from '../base/warning.ts';
import { hostNames, keysAtRisk } from './key-risks.ts';
import type { RiskFacts } from './risk-facts.ts';
import { ignoreAdvice, keysPhrase, listNames } from './risk-text.ts';

/** One missed daily snapshot is tolerated. deploy/alerts.yaml has the same limit. */
const MAX_AGE_MS = 2 * 86_400_000;

export function snapshotRisks(facts: RiskFacts): readonly Warning[] {
  const { hasRecoveryList, snapshotAtMs, snapshotFailure, wallMs, isStarting } = facts;
  const out: Warning[] = [];
  if (snapshotFailure !== undefined) {
    const text = `the automatic snapshot failed (${snapshotFailure.text})`;
    out.push(warning('snapshot-failed', text, snapshotFailure));
  }
  if (!hasRecoveryList) return [...out, ...noBackup(facts)];
  if (isStarting) return out;
  const automate = facts.isSnapshotAutomatic ? '' : ' (the setting snapshot.dir automates this)';
  const fix = run('bzzz snapshot save FILE', ` on one host${automate}`);
  const { noSnapshot } = keysAtRisk(facts.keys);
  if (snapshotAtMs === undefined) {
    out.push(warning('no-snapshot', 'the cluster has no snapshot', fix));
  } else if (noSnapshot.length > 0) {
    const text = `${keysPhrase(noSnapshot, 'has', 'have')} no snapshot with the current holders, rules and recovery keys`;
    out.push(warning('no-snapshot', text, fix));
  }
  if (snapshotAtMs !== undefined && wallMs - snapshotAtMs > MAX_AGE_MS) {
    out.push(
      warning('snapshot-old', `the newest snapshot is ${durationText(wallMs - snapshotAtMs)} old`, {
        ...fix,
        remedy: `${fix.remedy}, or ${ignoreAdvice(facts, 'snapshot-old')}`,
      }),
    );
  }
  return [...out, ...cacheOf(facts.keys)([JSON.stringify(facts.hosts)], () => listRisks(facts))];
}

function noBackup(facts: RiskFacts): readonly Warning[] {
  const { length } = facts.notInSnapshot;
  if (length === 0) return [];
  const text = `this host holds shares of ${counted(length, 'key')} and has no backup`;
  const remedy = `${SET_UP_SNAPSHOTS}; or ${ignoreAdvice(facts, 'no-backup')}`;
  return [warning('no-backup', text, { remedy, command: 'bzzz recovery --help' })];
}

const cacheOf = memoizeWeak((_keys: RiskFacts['keys']) => memoizeLast<readonly Warning[]>());

const SET = 'bzzz recovery set hosts.txt';
const ADD_TO_LIST = quoting(
  'copy your own list to this host, and run',
  ADD_LINES_COMMAND,
  `. Only a host that has no recovery key yet needs a new line from \`bzzz recovery keygen\` ${OFF_CLUSTER}`,
);

/** Reports the members that hold no key yet. A holder is reported with its keys. */
function unlistedMembers({ hosts, keys }: RiskFacts): readonly Warning[] {
  const holders = new Set<string>(
    keysAtRisk(keys).unlisted.flatMap(({ health }) => health?.protection?.unlisted ?? []),
  );
  const unlisted = hosts.filter(({ peerId, isUnlisted }) => isUnlisted && !holders.has(peerId));
  if (unlisted.length === 0) return [];
  const text = `the recovery list omits ${listNames(unlisted)}, which a snapshot therefore cannot restore`;
  return [warning('key-unprotected', text, ADD_TO_LIST)];
}

function listRisks(facts: RiskFacts): readonly Warning[] {
  const report = (
    problem: 'mismatched' | 'unsealed' | 'unlisted',
    describe: (hosts: string, keys: string) => Warning,
  ): readonly Warning[] => {
    const keys = keysAtRisk(facts.keys)[problem];
    const hosts = keys.flatMap(({ health }) => health?.protection?.[problem] ?? []);
    if (keys.length === 0) return [];
    return [describe(hostNames(hosts, facts), keysPhrase(keys, 'has', 'have'))];
  };
  return [
    ...report('mismatched', (hosts, keys) =>
      warning(
        'recovery-mismatch',
        `${keys} shares on ${hosts} that are sealed to a recovery key other than the listed one`,
        quoting(
          'if you changed the list, run',
          SET,
          ` with your own copy on every host. Otherwise, treat ${hosts} as compromised`,
        ),
      ),
    ),
    ...report('unsealed', (hosts, keys) =>
      warning(
        'key-unprotected',
        `${keys} shares on ${hosts} that are not sealed to a recovery key`,
        run(SET, ` on ${hosts}, with your own copy of the list`),
      ),
    ),
    ...report('unlisted', (hosts, keys) =>
      warning(
        'key-unprotected',
        `${keys} holders that the recovery list does not cover (${hosts})`,
        ADD_TO_LIST,
      ),
    ),
    ...unlistedMembers(facts),
  ];
}
