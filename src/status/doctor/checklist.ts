/**
 * The production checklist, as notes of `bzzz doctor`. Each rule covers the whole cluster in at most
 * one note. The texts name hosts instead of saying "this host", so that honest hosts give equal
 * notes, which a logged-in user sees once. Pure.
 * @module
 */

import { addOwnerAdvice, ownerlessCredentials } from '../../access/claims.ts';
import { maySignLists } from '../../access/list-rules.ts';
import type { AccessList } from '../../access/types.ts';
import { compareText } from '../../base/bytes.ts';
import { truncatedList } from '../../base/counted.ts';
import {
  OFF_CLUSTER,
  PASSPHRASE_HELP,
  SET_PASSPHRASE,
  SET_POLICY_PROGRAM,
} from '../../base/hints.ts';
import { quoting, type Warning, warning } from '../../base/warning.ts';
import type { UnverifiedKey } from '../../mpc/api/responses.ts';
import { UNVERIFIED_REMEDY } from '../../mpc/key-origin.ts';
import type { HostGap, Note } from '../../net/diagnostics/types.ts';
import type { UnlimitedKey } from './unlimited-keys.ts';

export interface ChecklistKey {
  /** The key's name, or its id if commands would not find the key by name. */
  readonly name: string;
  readonly isGuarded: boolean;
  /** Whether its shares are older than the recovery list. */
  readonly needsRefresh: boolean;
  /** False if it has a delegate or a temporary holder. */
  readonly isRefreshable: boolean;
  /** Peer ids. */
  readonly holders: readonly string[];
  readonly threshold: number;
  readonly needsProgram: boolean;
}

interface ChecklistHost {
  readonly peerId: string;
  readonly name: string;
  /** Undefined if the host is offline. */
  readonly gaps: readonly HostGap[] | undefined;
  /** Set if the host would not report the lack of a policy program. */
  readonly isPreviousRelease?: boolean;
}

export interface ChecklistFacts {
  readonly isHardened: boolean;
  readonly accessList: AccessList | undefined;
  /** Whether the cluster has an access list, even if it is missing or suspended on this host. */
  readonly isListInUse: boolean;
  /** The keys in use, including those of CAs. */
  readonly keys: readonly ChecklistKey[];
  /** The keys that one host may have forged before the hardening. */
  readonly unverifiedKeys: readonly Pick<UnverifiedKey, 'name' | 'holders'>[];
  readonly unlimitedKeys: readonly UnlimitedKey[];
  /** The persistent hosts, which may include this one. */
  readonly hosts: readonly ChecklistHost[];
}

type Named = readonly { readonly name: string }[];
type ChecklistRule = (facts: ChecklistFacts) => Note | undefined;

/** More than other messages list, because no other command lists the affected keys or hosts. */
const MAX_NAMES = 10;

const namesOf = (all: Named): string =>
  truncatedList(all.map(({ name }) => name).sort(), MAX_NAMES);

const keysAre = (keys: Named): string =>
  keys.length === 1 ? `key ${namesOf(keys)} is` : `${keys.length} keys (${namesOf(keys)}) are`;

/** The name to put in a suggested command. */
const argumentFor = (keys: Named): string => (keys.length === 1 ? namesOf(keys) : 'NAME');

const hostsWith = ({ hosts }: ChecklistFacts, gap: HostGap): readonly ChecklistHost[] =>
  hosts.filter(({ gaps }) => gaps?.includes(gap));

function administrators({ accessList, isListInUse }: ChecklistFacts): Note | undefined {
  if (accessList === undefined) {
    if (isListInUse) return undefined;
    return {
      id: 'no-access-list',
      text: 'the cluster has no access list, so it has no users and cannot guard keys',
      remedy: 'run `sudo bzzz access init NAME --ssh-key FILE` on every host',
    };
  }
  if (accessList.users.filter(maySignLists).length > 1) return undefined;
  return {
    id: 'single-admin',
    text: 'only one administrator can change the access list',
    remedy: 'add a second one with `bzzz user add NAME --ssh-key FILE --admin`',
  };
}

function workloads({ accessList }: ChecklistFacts): Note | undefined {
  const users = accessList?.users.filter((user) => ownerlessCredentials(user).length > 0) ?? [];
  const issuers = [...new Set(users.flatMap(ownerlessCredentials).map(({ issuer }) => issuer))];
  const [issuer, other] = issuers;
  if (issuer === undefined) return undefined;
  return {
    id: 'user-without-owner',
    text: `anyone who can run a job at ${truncatedList(issuers, MAX_NAMES)} may be able to log in as ${namesOf(users)}, because no claim names the job's owner`,
    remedy: addOwnerAdvice(argumentFor(users), other === undefined ? issuer : 'URL'),
  };
}

/** Before the hardening, `not-hardened` reports the cause, and `harden` lists the keys. */
function origins({ unverifiedKeys: keys, isHardened }: ChecklistFacts): Note | undefined {
  if (!isHardened || keys.length === 0) return undefined;
  const holders = [...new Set(keys.flatMap((key) => key.holders))].sort();
  return {
    id: 'key-unverified',
    level: 'warning',
    text: `${keysAre(keys)} not verified, because ${truncatedList(holders, MAX_NAMES)} held the first shares and left before the hardening`,
    remedy: UNVERIFIED_REMEDY,
  };
}

function guards({ keys, accessList }: ChecklistFacts): Note | undefined {
  const unguarded = keys.filter(({ isGuarded }) => !isGuarded);
  if (unguarded.length === 0) return undefined;
  return {
    id: 'key-unguarded',
    ...(accessList && { level: 'warning' }),
    text: `${keysAre(unguarded)} not guarded, so a host needs no user's consent to use ${unguarded.length === 1 ? 'it' : 'them'}`,
    remedy: `give its users permission, then run \`sudo bzzz key rules ${argumentFor(unguarded)} --guard\` on enough of the key's holders`,
  };
}

function spendingLimits({ unlimitedKeys: keys }: ChecklistFacts): Note | undefined {
  const [first] = keys.toSorted((a, b) => compareText(a.name, b.name));
  if (first === undefined) return undefined;
  const users = [...new Set(keys.flatMap((key) => key.users))].map((name) => ({ name }));
  const who = [
    ...(users.length > 0 ? [`${users.length === 1 ? 'user' : 'users'} ${namesOf(users)}`] : []),
    ...(keys.some(({ isGuarded }) => !isGuarded) ? ["the hosts' own clients"] : []),
  ];
  const { name, example } = first;
  const onHolders = `\`sudo bzzz key rules ${name} --allow '${example}'\` on enough of the key's holders`;
  const replace = first.hasUserRules ? ` --remove-allow ${name}` : '';
  const command = first.isGuarded
    ? `\`bzzz user edit ${first.users[0]} --allow '${name}=${example}'${replace}\`, or ${onHolders}`
    : onHolders;
  return {
    id: 'key-unlimited',
    level: 'warning',
    text: `${keysAre(keys)} open to payments without a total limit or approvals, by ${who.join(' and ')}`,
    remedy: `with your own amounts and any limits that you already have, run ${command}${keys.length > 1 ? '; do the same for the other keys, and create new ones with such a rule' : ''}`,
  };
}

interface ProgramGap extends ChecklistKey {
  /** The holders that are known to lack a policy program. */
  readonly hosts: readonly ChecklistHost[];
  /** Whether the key requires a program, and fewer than a threshold of its holders can have one. */
  readonly isUnusable: boolean;
  /** Whether the key is usable, but only some of its holders have a program. */
  readonly isPartial: boolean;
}

function programGaps(facts: ChecklistFacts): readonly ProgramGap[] {
  const lacking = hostsWith(facts, 'no-policy-program');
  const having = facts.hosts.filter(
    (host) => host.gaps && !host.isPreviousRelease && !lacking.includes(host),
  );
  return facts.keys.map((key) => {
    const holds = ({ peerId }: ChecklistHost): boolean => key.holders.includes(peerId);
    const hosts = lacking.filter(holds);
    const isUnusable = key.needsProgram && key.holders.length - hosts.length < key.threshold;
    const isPartial = !isUnusable && hosts.length > 0 && (key.needsProgram || having.some(holds));
    return { ...key, hosts, isUnusable, isPartial };
  });
}

const hostsOf = (keys: readonly ProgramGap[]): string =>
  namesOf([...new Set(keys.flatMap(({ hosts }) => hosts))]);

function policyPrograms(facts: ChecklistFacts): Note | undefined {
  const keys = programGaps(facts).filter(({ isPartial }) => isPartial);
  if (keys.length === 0) return undefined;
  const optional = keys.filter(({ needsProgram }) => !needsProgram);
  const thenRequire = `; then run \`sudo bzzz key rules ${argumentFor(optional)} --require-policy-program\` on enough of the key's holders, so that no host signs without one`;
  return {
    id: 'no-policy-program',
    level: 'warning',
    text: `${keysAre(keys)} checked by a policy program on only some holders, and not on ${hostsOf(keys)}`,
    remedy: `run \`${SET_POLICY_PROGRAM}\` there, and restart the daemon${optional.length > 0 ? thenRequire : ''}`,
  };
}

/** Unlike the notes, this is a finding. */
export function missingProgramWarnings(facts: ChecklistFacts): readonly Warning[] {
  const keys = programGaps(facts).filter(({ isUnusable }) => isUnusable);
  if (keys.length === 0) return [];
  const text = `${keysAre(keys)} unusable, because the required policy program is not set on ${hostsOf(keys)}`;
  const fix = quoting('run', SET_POLICY_PROGRAM, ' there, and restart the daemon');
  return [warning('key-needs-program', text, fix)];
}

function recoveryKeys(facts: ChecklistFacts): Note | undefined {
  const hosts = hostsWith(facts, 'no-recovery-keys');
  if (hosts.length === 0) return undefined;
  const ids = new Set(hosts.map(({ peerId }) => peerId));
  const keys = facts.keys.filter(({ holders }) => holders.some((peerId) => ids.has(peerId)));
  const unprotected = keys.length === 0 ? '' : `, and ${keysAre(keys)} not protected`;
  return {
    id: 'no-recovery-keys',
    text: `there is no recovery list on ${namesOf(hosts)}, so no snapshot can restore ${hosts.length === 1 ? 'that host' : 'those hosts'}${unprotected}`,
    remedy: `create the list with \`bzzz recovery keygen\` ${OFF_CLUSTER}, and run \`sudo bzzz recovery set hosts.txt\` on every host`,
  };
}

function refreshes({ keys }: ChecklistFacts): Note | undefined {
  const old = keys.filter(({ needsRefresh }) => needsRefresh);
  if (old.length === 0) return undefined;
  return {
    id: 'key-needs-refresh',
    text: `${keysAre(old)} not protected yet, because the shares are older than the recovery list`,
    remedy: old.every(({ isRefreshable }) => isRefreshable)
      ? `run \`bzzz key refresh ${argumentFor(old)}\``
      : `run \`bzzz key show ${argumentFor(old)}\` for the remedy, because a key with a delegate or temporary holder cannot be refreshed`,
  };
}

/** One host that saves snapshots is not enough: it may be the one that is lost, or that lies. */
function automaticSnapshots(facts: ChecklistFacts): Note | undefined {
  const manual = hostsWith(facts, 'snapshots-manual');
  const saving = facts.hosts.filter(
    ({ gaps }) => gaps && !gaps.includes('snapshots-manual') && !gaps.includes('no-recovery-keys'),
  );
  if (manual.length === 0 || saving.length > 1) return undefined;
  return {
    id: 'snapshots-manual',
    text: `automatic snapshots are off on ${namesOf(manual)}`,
    remedy: 'run `sudo bzzz config set snapshot.dir DIRECTORY` on at least two hosts',
  };
}

/** No host can see an off-site copy, so only the operator can end this note. */
function offSiteCopies({ hosts }: ChecklistFacts): Note | undefined {
  if (!hosts.some(({ gaps }) => gaps && !gaps.includes('no-recovery-keys'))) return undefined;
  return {
    id: 'snapshots-on-site',
    text: 'snapshots need an off-site copy, and bzzz cannot tell whether they have one',
    remedy:
      'regularly copy the files in snapshot.dir, or that of `sudo bzzz snapshot save FILE`, to another site, and then silence this note',
  };
}

const hostRule =
  (id: HostGap, text: (hosts: string) => string, remedy: string): ChecklistRule =>
  (facts) => {
    const hosts = hostsWith(facts, id);
    return hosts.length === 0 ? undefined : { id, text: text(namesOf(hosts)), remedy };
  };

/** Most important first. */
const RULES: readonly ChecklistRule[] = [
  workloads,
  origins,
  administrators,
  guards,
  spendingLimits,
  policyPrograms,
  recoveryKeys,
  refreshes,
  automaticSnapshots,
  offSiteCopies,
  hostRule(
    'no-passphrase',
    (hosts) => `there is no passphrase on ${hosts}, so a copy of the disk reveals the shares`,
    `${SET_PASSPHRASE} there; ${PASSPHRASE_HELP}`,
  ),
  hostRule(
    'passphrase-on-disk',
    (hosts) =>
      `the passphrase is stored on a disk of ${hosts}, so a thief may be able to decrypt the shares`,
    `with a TPM, ${SET_PASSPHRASE} there; otherwise, supply the passphrase through a pipe or a file in memory`,
  ),
  hostRule(
    'plain-identity',
    (hosts) =>
      `the passphrase does not protect the identity and TLS keys of ${hosts}, so a copy of the disk can impersonate the host`,
    `${SET_PASSPHRASE} there; without the system service, stop the daemon and run \`bzzz key passphrase --identity\``,
  ),
];

export const checklistNotes = (facts: ChecklistFacts): readonly Note[] =>
  RULES.flatMap((rule) => rule(facts) ?? []);
