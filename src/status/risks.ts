/**
 * Risks to the cluster's keys: hosts that are down or were restored, keys that could not lose
 * another holder (a host with a share), and missing backups. `bzzz status`, `bzzz doctor` and the
 * web UI all show this list. The functions are pure, and `risk-facts.ts` collects their input.
 *
 * Every risk is derived from the current state, so it ends as soon as its remedy has been applied.
 * @module
 */

import { counted } from '../base/counted.ts';
import type { CaProblem } from '../ca/health.ts';
import type { Risk } from '../net/diagnostics/types.ts';
import { copiedIdentityAdvice } from '../net/duplicate-identities.ts';
import type { KeyAvailability } from '../node/key-availability.ts';
import { majority } from '../roster/entry.ts';
import { DECRYPT_OFFLINE, unreadableText } from '../ucxl/encrypted/unreadable.ts';
import { accessRisks } from './access-risks.ts';
import { hostNames, keyRisks, keysAtRisk } from './key-risks.ts';
import type { RemainingSteps } from './remaining-steps.ts';
import type { RiskFacts } from './risk-facts.ts';
import { backupRemedy, ignoreAdvice, listNames } from './risk-text.ts';
import { ADD_TO_LIST, snapshotRisks } from './snapshot-risks.ts';

const ENDED_BY_SNAPSHOT: readonly Risk['id'][] = [
  'no-snapshot',
  'no-backup',
  'backup',
  'key-backups',
];

/** The conditions that the remaining steps of a restore or replacement deal with. */
export interface Explained extends Pick<RemainingSteps, 'absent' | 'arriving' | 'risks'> {
  readonly isRestoring: (keyId: string) => boolean;
}

/** Omits the keys that are being restored, and those that only lack the hosts being replaced. */
function unexplainedKeys(facts: RiskFacts, explained?: Explained): RiskFacts {
  if (explained === undefined) return facts;
  const { absent, arriving, isRestoring } = explained;
  const isExpected = ({ peerId, state }: KeyAvailability['holders'][number]): boolean =>
    state === 'signs' || absent.includes(peerId) || arriving.includes(peerId);
  const keys = facts.keys.filter(
    ({ keyId, spare, holders }) =>
      !isRestoring(keyId) && !(absent.length > 0 && spare >= 0 && holders.every(isExpected)),
  );
  // The risks are memoized on the identity of the array.
  return keys.length === facts.keys.length ? facts : { ...facts, keys };
}

/** @returns the risks that the operator has not turned off, and that no remaining step covers. */
export function risksOf(facts: RiskFacts, explained?: Explained): readonly Risk[] {
  const { absent = [], arriving = [], risks: redundant = [] } = explained ?? {};
  const hosts = facts.hosts.map((host) => ({
    ...host,
    isDown: host.isDown && !absent.includes(host.peerId),
    isUnlisted: host.isUnlisted === true && ![...absent, ...arriving].includes(host.peerId),
  }));
  const all = allRisks({ ...facts, hosts }, unexplainedKeys(facts, explained));
  return all.filter(({ id }) => !redundant.includes(id));
}

function allRisks(facts: RiskFacts, ofKeys: RiskFacts): readonly Risk[] {
  const ofHosts = [...downHosts(facts), ...restoredHosts(facts), ...keyRisks(ofKeys)];
  // Only a pending roster rollback has no voters.
  const isRollingBack = !facts.hosts.some(({ isVoter }) => isVoter);
  const all = [...(isRollingBack ? ofHosts.map(duringRollback) : ofHosts), ...backups(facts)];
  const shown = [...all, ...snapshotRisks(facts)].filter(
    ({ id }) => !isIgnored(id, facts) && !(facts.isSnapshotDue && ENDED_BY_SNAPSHOT.includes(id)),
  );
  // Both groups ask for a snapshot. Once one exists, `no-snapshot` explains why it is not enough.
  const ofBackups = shown.filter(({ id }) => id === 'no-backup' || id === 'backup');
  const ofSnapshots = shown.filter(({ id }) => id === 'no-snapshot');
  const [kept, redundant] =
    facts.snapshotAtMs === undefined ? [ofBackups, ofSnapshots] : [ofSnapshots, ofBackups];
  const distinct = shown.filter((risk) => kept.length === 0 || !redundant.includes(risk));
  const ofCas = shownCaProblems(facts).map(
    ({ kind, text, remedy }): Risk => ({ id: `ca-${kind}`, text, remedy }),
  );
  return [
    ...identityRisks(facts),
    ...accessRisks(facts),
    ...distinct,
    ...refreshRisks(facts),
    ...ofCas,
    ...fileRisks(facts),
  ];
}

function fileRisks(facts: RiskFacts): readonly Risk[] {
  const id = 'files-unreadable';
  if (!facts.unreadableFiles || isIgnored(id, facts)) return [];
  const remedy = `list them with \`bzzz ls --unreadable\`, ${DECRYPT_OFFLINE} and store them again; or delete them, or ${ignoreAdvice(facts, id)}`;
  return [{ id, text: unreadableText(facts.unreadableFiles), remedy }];
}

export const shownCaProblems = (facts: RiskFacts): readonly CaProblem[] =>
  (facts.caProblems ?? []).filter(({ kind }) => !isIgnored(`ca-${kind}`, facts));

/** Hosts that have yet to roll back appear offline, so the usual remedies would not help. */
const duringRollback = (risk: Risk): Risk =>
  ['member-away', 'restored', 'key-cannot-sign', 'key-no-spare'].includes(risk.id)
    ? { ...risk, remedy: 'first complete the pending `bzzz roster recover` on the other hosts' }
    : risk;

/** An operator who accepts having no backups also accepts that they cannot restore a key. */
export const isIgnored = (id: Risk['id'], { ignored }: RiskFacts): boolean =>
  ignored.includes(id) ||
  (['key-backups', 'refresh-backups', 'no-snapshot', 'snapshot-old'].includes(id) &&
    ignored.includes('no-backup'));

export function refreshRisks(facts: RiskFacts): readonly Risk[] {
  if (!facts.isRefreshScheduled || isIgnored('refresh-backups', facts)) return [];
  if (facts.hasRecoveryList) {
    const { unlisted } = keysAtRisk(facts.keys);
    if (unlisted.length === 0) return [];
    const holders = unlisted.flatMap(({ health }) => health?.protection?.unlisted ?? []);
    const text = `automatic refresh is on, but the recovery list omits ${hostNames(holders, facts)}, whose backups from before and after a refresh cannot be combined`;
    return [{ id: 'refresh-backups', text, remedy: ADD_TO_LIST }];
  }
  return [
    {
      id: 'refresh-backups',
      text: 'automatic refresh is on without recovery keys, and backups made before and after a refresh cannot be combined',
      remedy:
        'set up recovery keys (`bzzz recovery --help`) and use snapshots, ' +
        'set sessions.key_refresh to off on every host, or automate the backups of ' +
        `all holders and ${ignoreAdvice(facts, 'refresh-backups')}`,
    },
  ];
}

export function identityRisks({ hosts }: RiskFacts): readonly Risk[] {
  const copied = hosts.flatMap(({ isCopied, isSelf, name }) =>
    isCopied ? { name: isSelf ? 'this host' : name } : [],
  );
  if (copied.length === 0) return [];
  return [{ id: 'identity-copied', ...copiedIdentityAdvice(listNames(copied)) }];
}

function downHosts({ hosts }: RiskFacts): readonly Risk[] {
  const down = hosts.filter(({ isDown, isTooOld }) => isDown && !isTooOld);
  if (down.length === 0) return [];
  const [verb, daemon] = down.length === 1 ? ['is', 'its daemon'] : ['are', 'their daemons'];
  const lost =
    down.length === 1
      ? `if it is lost, \`bzzz status --lost ${down[0]?.name}\``
      : 'if a host is lost, `bzzz status --lost HOST`';
  return [
    {
      id: 'member-away',
      text: `${listNames(down)} ${verb} offline or unreachable`,
      remedy: `start ${daemon}, or run \`bzzz doctor\` to find the cause; ${lost} shows how to replace it`,
    },
  ];
}

function restoredHosts({ hosts }: RiskFacts): readonly Risk[] {
  const voters = hosts.filter(({ isVoter }) => isVoter);
  const voting = voters.filter(({ restored }) => restored === undefined);
  const canElect = voting.length >= majority(voters.length);
  // The announcements of a copy say nothing about its original.
  const single = hosts.filter(({ isCopied, isSelf }) => isSelf || !isCopied);
  return single.flatMap(({ name, isSelf, isVoter, restored, hasOlderDisk }): readonly Risk[] => {
    const host = isSelf ? 'this host' : name;
    const older = `${host} is running from an older copy of its disk`;
    const demote = `run \`bzzz roster demote ${name}\` on another voter`;
    if (restored === undefined) {
      const text = `${older} and may have lost its voting history`;
      return hasOlderDisk ? [{ id: 'restored', text, remedy: demote }] : [];
    }
    const text = `${host} was restored from a backup and does not vote in elections`;
    const restart = `restart the daemon on ${host}`;
    if (restored === 'demoted' || !isVoter) return [{ id: 'restored', text, remedy: restart }];
    const recover =
      'because too few voters remain to demote the host, choose one voter and run ' +
      '`bzzz roster recover --voters HOST` on every host';
    const remedy = `${canElect ? demote : recover}, then ${restart}`;
    return [{ id: 'restored', text, remedy }];
  });
}

function backups(facts: RiskFacts): readonly Risk[] {
  const { hosts, backupAtMs, notInBackup } = facts;
  const command = backupRemedy(facts);
  const orSnapshot = facts.hasRecoveryList ? '' : ', set up snapshots (`bzzz recovery --help`)';
  const out: Risk[] = [];
  if (notInBackup.length > 0 && backupAtMs === undefined) {
    out.push({
      id: 'no-backup',
      text: `this host holds shares of ${counted(notInBackup.length, 'key')} and has no backup`,
      remedy: `${command}${orSnapshot}, or ${ignoreAdvice(facts, 'no-backup')}`,
    });
  } else if (notInBackup.length > 0 && backupAtMs !== undefined) {
    const made = new Date(backupAtMs).toISOString();
    const text = `the last backup (${made}) does not contain the current shares or rules of ${listNames(notInBackup)}`;
    out.push({ id: 'backup', text, remedy: command });
  }
  const remedy = backupRemedy(facts, 'each affected host');
  const missing = hosts.filter(({ backup }) => backup === 'missing');
  if (missing.length > 0) {
    out.push({
      id: 'no-backup',
      text: `the key shares on ${listNames(missing)} have not been backed up`,
      remedy,
    });
  }
  const outdated = hosts.filter(({ backup }) => backup === 'outdated');
  if (outdated.length > 0) {
    const text = `the last backup of ${listNames(outdated)} does not contain the current key shares or rules`;
    out.push({ id: 'backup', text, remedy });
  }
  return out;
}
