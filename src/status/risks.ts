/**
 * Risks to the cluster's keys: hosts that are down or were restored, keys that could not lose
 * another holder (a host with a share), and missing snapshots. They are part of the list in
 * warnings.ts. The functions are pure, and `risk-facts.ts` collects their input.
 *
 * Every risk is derived from the current state, so it ends as soon as its remedy has been applied.
 * @module
 */

import { quoting, run, type Warning, warning } from '../base/warning.ts';
import { isIgnored } from '../base/warning-ids.ts';
import type { CaProblem } from '../ca/health.ts';
import { copiedIdentityAdvice } from '../net/duplicate-identities.ts';
import type { KeyAvailability } from '../node/key-availability.ts';
import { majority } from '../roster/entry.ts';
import { DECRYPT_OFFLINE, unreadableText } from '../ucxl/encrypted/unreadable.ts';
import { accessRisks } from './access-risks.ts';
import { keyRisks } from './key-risks.ts';
import type { RemainingSteps } from './remaining-steps.ts';
import type { RiskFacts } from './risk-facts.ts';
import { ignoreAdvice, listNames } from './risk-text.ts';
import { snapshotRisks } from './snapshot-risks.ts';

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
export function risksOf(facts: RiskFacts, explained?: Explained): readonly Warning[] {
  const { absent = [], arriving = [], risks: redundant = [] } = explained ?? {};
  const hosts = facts.hosts.map((host) => ({
    ...host,
    isDown: host.isDown && !absent.includes(host.peerId),
    isUnlisted: host.isUnlisted === true && ![...absent, ...arriving].includes(host.peerId),
  }));
  const all = allRisks({ ...facts, hosts }, unexplainedKeys(facts, explained));
  return all.filter(({ id }) => !redundant.includes(id));
}

function allRisks(facts: RiskFacts, ofKeys: RiskFacts): readonly Warning[] {
  const ofHosts = [...downHosts(facts), ...restoredHosts(facts), ...keyRisks(ofKeys)];
  // Only a pending roster rollback has no voters.
  const isRollingBack = !facts.hosts.some(({ isVoter }) => isVoter);
  const all = isRollingBack ? ofHosts.map(duringRollback) : ofHosts;
  const shown = [...all, ...snapshotRisks(facts)].filter(
    ({ id }) => !isIgnored(id, facts.ignored) && !(facts.isSnapshotDue && id === 'no-snapshot'),
  );
  const ofCas = shownCaProblems(facts).map((one) => warning(one.id, one.text, one));
  return [...identityRisks(facts), ...accessRisks(facts), ...shown, ...ofCas, ...fileRisks(facts)];
}

function fileRisks(facts: RiskFacts): readonly Warning[] {
  const id = 'files-unreadable';
  if (!facts.unreadableFiles || isIgnored(id, facts.ignored)) return [];
  const fix = quoting(
    'list them with',
    'bzzz ls --unreadable',
    `, ${DECRYPT_OFFLINE} and store them again; or delete them, or ${ignoreAdvice(facts, id)}`,
  );
  return [warning(id, unreadableText(facts.unreadableFiles), fix)];
}

export const shownCaProblems = (facts: RiskFacts): readonly CaProblem[] =>
  (facts.caProblems ?? []).filter(({ id }) => !isIgnored(id, facts.ignored));

/** Hosts that have yet to roll back appear offline, so the usual remedies would not help. */
const duringRollback = (risk: Warning): Warning =>
  ['member-away', 'restored', 'key-cannot-sign', 'key-no-spare'].includes(risk.id)
    ? warning(
        risk.id,
        risk.text,
        quoting('first complete the pending', 'bzzz roster recover', ' on the other hosts'),
      )
    : risk;

export function identityRisks({ hosts }: RiskFacts): readonly Warning[] {
  const copied = hosts.flatMap(({ isCopied, isSelf, name }) =>
    isCopied ? { name: isSelf ? 'this host' : name } : [],
  );
  if (copied.length === 0) return [];
  const { text, remedy } = copiedIdentityAdvice(listNames(copied));
  return [warning('identity-copied', text, remedy)];
}

function downHosts({ hosts }: RiskFacts): readonly Warning[] {
  const down = hosts.filter(({ isDown, isTooOld }) => isDown && !isTooOld);
  if (down.length === 0) return [];
  const [verb, daemon] = down.length === 1 ? ['is', 'its daemon'] : ['are', 'their daemons'];
  const lost =
    down.length === 1
      ? `if it is lost, \`bzzz status --lost ${down[0]?.name}\``
      : 'if a host is lost, `bzzz status --lost HOST`';
  return [
    warning(
      'member-away',
      `${listNames(down)} ${verb} offline or unreachable`,
      quoting(
        `start ${daemon}, or run`,
        'bzzz doctor',
        ` to find the cause; ${lost} shows how to replace it`,
      ),
    ),
  ];
}

function restoredHosts({ hosts }: RiskFacts): readonly Warning[] {
  const voters = hosts.filter(({ isVoter }) => isVoter);
  const voting = voters.filter(({ restored }) => restored === undefined);
  const canElect = voting.length >= majority(voters.length);
  // The announcements of a copy say nothing about its original.
  const single = hosts.filter(({ isCopied, isSelf }) => isSelf || !isCopied);
  return single.flatMap(({ name, isSelf, isVoter, restored, hasOlderDisk }): readonly Warning[] => {
    const host = isSelf ? 'this host' : name;
    const older = `${host} is running from an older copy of its disk`;
    const demote = run(`bzzz roster demote ${name}`, ' on two hosts');
    if (restored === undefined) {
      const text = `${older} and may have lost its voting history`;
      return hasOlderDisk ? [warning('restored', text, demote)] : [];
    }
    const text = `${host} was salvaged or restored from a backup and does not vote in elections`;
    const restart = `restart the daemon on ${host}`;
    if (restored === 'demoted' || !isVoter) return [warning('restored', text, restart)];
    // A restored host abstains unless it is the only voter.
    const able = hosts.filter((one) => !one.isDown && one.restored === undefined);
    const recover = quoting(
      `because too few voters remain to demote the host, choose ${able.length > 1 ? 'at least two persistent hosts that were not restored' : 'one voter'} and run`,
      able.length > 1
        ? 'bzzz roster recover --voters HOST,HOST'
        : 'bzzz roster recover --voters HOST',
      ' on every host',
    );
    const { remedy, command } = canElect ? demote : recover;
    return [warning('restored', text, { remedy: `${remedy}, then ${restart}`, command })];
  });
}
