/**
 * The risks of a cluster that uses recovery keys: missing, old or failed snapshots, and recovery
 * lists that differ or omit a host. Pure.
 * @module
 */
import { durationText } from '../base/duration-text.ts';
import { memoizeLast, memoizeWeak } from '../base/memoize.ts';
import type { Risk } from '../net/diagnostics/types.ts';
import { hostNames, keysAtRisk } from './key-risks.ts';
import type { RiskFacts } from './risk-facts.ts';
import { backupRemedy, ignoreAdvice, keysPhrase, listNames } from './risk-text.ts';

/** One missed daily snapshot is tolerated. deploy/alerts.yaml has the same limit. */
const MAX_AGE_MS = 2 * 86_400_000;

export function snapshotRisks(facts: RiskFacts): readonly Risk[] {
  const { hasRecoveryList, snapshotAtMs, snapshotFailure, wallMs, isStarting } = facts;
  const out: Risk[] = [];
  if (snapshotFailure !== undefined) {
    const text = `the automatic snapshot failed (${snapshotFailure.text})`;
    out.push({ ...snapshotFailure, id: 'snapshot-failed', text });
  }
  if (!hasRecoveryList || isStarting) return out;
  const remedy = backupRemedy(facts);
  const { noSnapshot } = keysAtRisk(facts.keys);
  if (snapshotAtMs === undefined) {
    out.push({ id: 'no-snapshot', text: 'the cluster has no snapshot', remedy });
  } else if (noSnapshot.length > 0) {
    const text = `${keysPhrase(noSnapshot, 'has', 'have')} no snapshot with the current holders, rules and recovery keys`;
    out.push({ id: 'no-snapshot', text, remedy });
  }
  if (snapshotAtMs !== undefined && wallMs - snapshotAtMs > MAX_AGE_MS) {
    out.push({
      id: 'snapshot-old',
      text: `the newest snapshot is ${durationText(wallMs - snapshotAtMs)} old`,
      remedy: `${remedy}, or ${ignoreAdvice(facts, 'snapshot-old')}`,
    });
  }
  return [...out, ...cacheOf(facts.keys)([JSON.stringify(facts.hosts)], () => listRisks(facts))];
}

const cacheOf = memoizeWeak((_keys: RiskFacts['keys']) => memoizeLast<readonly Risk[]>());

const SET = '`bzzz recovery set hosts.txt`';
export const ADD_TO_LIST = `add each with \`bzzz recovery keygen HOST --out HOST.key >> hosts.txt\`, then run ${SET} on every host`;

/** Reports the members that hold no key yet. A holder is reported with its keys. */
function unlistedMembers({ hosts, keys }: RiskFacts): readonly Risk[] {
  const holders = new Set<string>(
    keysAtRisk(keys).unlisted.flatMap(({ health }) => health?.protection?.unlisted ?? []),
  );
  const unlisted = hosts.filter(({ peerId, isUnlisted }) => isUnlisted && !holders.has(peerId));
  if (unlisted.length === 0) return [];
  const text = `the recovery list omits ${listNames(unlisted)}, which a snapshot therefore cannot restore`;
  return [{ id: 'key-unprotected', text, remedy: ADD_TO_LIST }];
}

function listRisks(facts: RiskFacts): readonly Risk[] {
  const report = (
    problem: 'mismatched' | 'unsealed' | 'unlisted',
    describe: (hosts: string, keys: string) => Risk,
  ): readonly Risk[] => {
    const keys = keysAtRisk(facts.keys)[problem];
    const hosts = keys.flatMap(({ health }) => health?.protection?.[problem] ?? []);
    if (keys.length === 0) return [];
    return [describe(hostNames(hosts, facts), keysPhrase(keys, 'has', 'have'))];
  };
  return [
    ...report('mismatched', (hosts, keys) => ({
      id: 'recovery-mismatch',
      text: `${keys} shares on ${hosts} that are sealed to a recovery key other than the listed one`,
      remedy: `if you changed the list, run ${SET} with the same file on every host. Otherwise, treat ${hosts} as compromised`,
    })),
    ...report('unsealed', (hosts, keys) => ({
      id: 'key-unprotected',
      text: `${keys} shares on ${hosts} that are not sealed to a recovery key`,
      remedy: `run ${SET} on ${hosts}`,
    })),
    ...report('unlisted', (hosts, keys) => ({
      id: 'key-unprotected',
      text: `${keys} holders that the recovery list does not cover (${hosts})`,
      remedy: ADD_TO_LIST,
    })),
    ...unlistedMembers(facts),
  ];
}
