/**
 * Binds the names in the owners' recovery list to peer IDs. Pure.
 *
 * A recovery key that is already listed stays with its host. For a new key, the name in the roster
 * counts, because a host can announce any other. Owners append to their file, so lines that share a
 * name belong to the hosts of that name in the order of their admission. If the numbers differ,
 * nothing is bound, so that a host does not inherit the line of a namesake. The exception is a name's
 * only line in a file that the owner is giving right now, which belongs to the current member.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import { BzzzError } from '../base/errors.ts';
import {
  isSameKey,
  type RecoveryEntry,
  type RecoveryLine,
  sharesKey,
} from '../mpc/protection/recovery-list.ts';
import {
  isPeerId,
  matchesMember,
  type Named,
  resolveCurrentOrFormer,
} from '../roster/reference.ts';
import type { Member, RosterView } from '../roster/types.ts';

type View = Pick<RosterView, 'members' | 'formerMembers' | 'hardenedAt'>;

export interface Binding {
  /** The entries to add to the list. */
  readonly added: readonly RecoveryEntry[];
  /** The lines that are not bound, with a warning about each. */
  readonly unbound: readonly { readonly line: RecoveryLine; readonly warning: string }[];
}

/** The present and former members that were admitted with a name, oldest first. */
export const admittedAs = (name: string, { members, formerMembers }: View): readonly Member[] =>
  [...new Map([...formerMembers, ...members]).values()]
    .filter((member) => member.name === name)
    .sort((a, b) => a.since - b.since);

/** The persistent members that have no line. A host without any list omits nobody. */
export const omittedMembers = (
  lines: readonly RecoveryLine[],
  { members }: View,
): readonly Member[] =>
  [...members.values()].filter(
    ({ role, name, peerId }) =>
      role === 'persistent' &&
      lines.length > 0 &&
      !lines.some(({ host }) => host === name || host === peerId),
  );

const entryOf = (peerId: string, { recipient, passKey }: RecoveryLine): RecoveryEntry => ({
  peerId: peerId as PeerId,
  recipient,
  passKey,
});

const linesNamed = (name: string, lines: readonly RecoveryLine[]): readonly RecoveryLine[] =>
  lines.filter(({ host }) => host === name);

/**
 * Pairs the lines of one name with the hosts of that name, or returns no pair if the numbers differ.
 * @param isOnlyLine whether the owner's file has the name once. Former members do not count then.
 */
function pairLines(
  lines: readonly RecoveryLine[],
  hosts: readonly Member[],
  { members }: View,
  isOnlyLine: boolean,
): ReadonlyMap<RecoveryLine, Member> {
  const found = isOnlyLine ? hosts.filter(({ peerId }) => members.has(peerId)) : hosts;
  if (found.length !== lines.length) return new Map();
  return new Map(lines.map((line, i) => [line, found[i] as Member]));
}

const ADD = 'run `bzzz recovery add hosts.txt` on this host';
const HAS_KEY = 'that host has another recovery key; replace it with `bzzz recovery set hosts.txt`';

/**
 * @param list the current list, whose entries never change.
 * @param attended the lines that the owner is giving right now. For any other, a host that joined after
 * this one must have been admitted by a hardened cluster, since one voter could otherwise choose it.
 * @param announced the members with the names that they announce. They affect only the warnings.
 */
export function bindNames(
  lines: readonly RecoveryLine[],
  list: readonly RecoveryEntry[],
  view: View,
  self: PeerId,
  attended: readonly RecoveryLine[] = [],
  announced: readonly Named[] = [],
): Binding {
  const { members, hardenedAt } = view;
  const fresh = lines.filter((line) => !list.some((one) => sharesKey(one, line)));
  const listed = new Set<string>(list.map(({ peerId }) => peerId));
  const taken = new Set([...listed, ...fresh.map(({ host }) => host)]);

  const own = members.get(self);

  /** Whether this host is new, and a line was appended before its own. */
  const predatesSelf = (line: RecoveryLine): boolean =>
    list.every(({ peerId }) => peerId === self) &&
    [attended, lines].some((file) => {
      const at = file.findIndex((one) => isSameKey(one, line));
      return at >= 0 && at < file.findLastIndex(({ host }) => host === self || host === own?.name);
    });

  /** Returns the line's peer ID, or why it has none. */
  const resolve = (line: RecoveryLine): { peerId: string } | string => {
    const { host } = line;
    if (isPeerId(host)) return listed.has(host) ? HAS_KEY : { peerId: host };
    const named = admittedAs(host, view);
    const free = named.filter(({ peerId }) => !taken.has(peerId));
    const hasMember = named.some(({ peerId }) => members.has(peerId));
    if (free.length === 0) {
      if (hasMember) return HAS_KEY;
      const renamed = announced.find(({ name, peerId }) => name === host && !taken.has(peerId));
      if (renamed?.formerName !== undefined)
        return `no member joined with that name; if you renamed ${renamed.formerName}, write that name in its place, and ${ADD}`;
      return `it has not joined yet${hardenedAt === undefined ? `; ${ADD} once it has` : ''}`;
    }
    const rivals = linesNamed(host, fresh);
    const isLast = line === rivals.at(-1);
    const isAttended = attended.some((one) => isSameKey(one, line));
    const isOnlyLine = hasMember && isAttended && linesNamed(host, attended).length === 1;
    const found =
      pairLines(rivals, free, view, isOnlyLine).get(line) ??
      free.find(({ peerId }) => peerId === self && isLast);
    if (found === undefined) {
      const several = free.length > rivals.length ? 'hosts have had' : 'lines have';
      return `several ${several} that name; write the peer ID in its place, and ${ADD}`;
    }
    const isEarlier = found.since <= (own?.since ?? -1);
    // The owners may have deleted the removed host's line and appended one for its successor. A key
    // never moves to another host, so binding that line now would keep it from the successor.
    if (!hasMember && isLast && !(isEarlier && predatesSelf(line)))
      return `that host was removed; ${ADD} once its successor has joined, or after writing ${found.peerId} in place of the name if the line is the removed host's`;
    if (isAttended || isEarlier || found.since > (hardenedAt ?? Infinity)) return found;
    return `it joined while the cluster was not hardened; check \`bzzz roster\`, and ${ADD}`;
  };

  const added: RecoveryEntry[] = [];
  const unbound: Binding['unbound'][number][] = [];
  for (const line of fresh) {
    const found = resolve(line);
    if (typeof found !== 'string') added.push(entryOf(found.peerId, line));
    else
      unbound.push({ line, warning: `the line for ${line.host} is not in use, because ${found}` });
  }
  return { added, unbound };
}

/**
 * Returns the lines to bind for `recovery add`: those that were waiting, and the new ones.
 * @throws CONFLICT if a line contradicts one that this host has.
 */
export function mergeLines(
  lines: readonly RecoveryLine[],
  waiting: readonly RecoveryLine[],
  list: readonly RecoveryEntry[],
  view: View,
): readonly RecoveryLine[] {
  const kept = waiting.filter((old) => !lines.some((line) => isSameKey(old, line)));
  const current = [...list.map((one) => ({ ...one, host: one.peerId })), ...kept];
  for (const line of lines) {
    const { host } = line;
    const peers = isPeerId(host) ? [host] : admittedAs(host, view).map(({ peerId }) => peerId);
    const present = peers.filter((peer) => peer === host || view.members.has(peer as PeerId));
    const owner = current.find((one) => sharesKey(one, line));
    // A renamed host may appear under a name that no member was admitted with.
    const isOwn = owner && (peers.includes(owner.host) || present.length === 0);
    if (isOwn && isSameKey(owner, line)) continue;
    const rivals = linesNamed(host, lines);
    const paired = pairLines(rivals, admittedAs(host, view), view, rivals.length === 1).get(line);
    const candidates = paired && present.length > 0 ? [paired.peerId, ...present] : present;
    const theirs = candidates.map((peer) => current.find((one) => one.host === peer));
    const other =
      owner ??
      kept.find((one) => one.host === host) ??
      (theirs.includes(undefined) ? undefined : theirs.at(-1));
    if (other === undefined) continue;
    throw new BzzzError('CONFLICT', `the line for ${host} differs from this host's recovery list`, {
      why: `this host has "${other.host} ${other.recipient} ${other.passKey}", so nothing was added`,
      hint: 'compare both with the comment in the recovery key file. To change a line, run `bzzz recovery set hosts.txt`; to list a new host of the same name, admit it first',
    });
  }
  return [...kept, ...lines].filter((line) => !list.some((one) => sharesKey(one, line)));
}

/**
 * Resolves every line of a list that replaces `list`. An announced name counts last, and only for a
 * host that has no other line, so that no host can capture or block a line by renaming itself.
 * @param members the members with the names that they announce.
 * @throws NOT_FOUND, CONFLICT.
 */
export function resolveLines(
  lines: readonly RecoveryLine[],
  list: readonly RecoveryEntry[],
  view: View,
  members: readonly Named[],
): readonly RecoveryEntry[] {
  const bound = new Map<RecoveryLine, string>();
  const isFree = ({ peerId }: Named): boolean => ![...bound.values()].includes(peerId);
  for (const line of lines) {
    const owner = list.find((one) => sharesKey(one, line))?.peerId;
    if (isPeerId(line.host)) bound.set(line, line.host);
    else if (owner && admittedAs(line.host, view).some(({ peerId }) => peerId === owner))
      bound.set(line, owner);
  }
  const open = lines.filter((line) => !bound.has(line));
  for (const [host, rivals] of Map.groupBy(open, (line) => line.host)) {
    const free = admittedAs(host, view).filter(isFree);
    const isOnlyLine = linesNamed(host, lines).length === 1;
    const pairs = pairLines(rivals, free, view, isOnlyLine);
    for (const [line, { peerId }] of pairs) bound.set(line, peerId);
    if (pairs.size === 0 && !isOnlyLine) {
      throw new BzzzError('BAD_REQUEST', `recovery list: ${host} is listed twice`, {
        why: 'a name needs exactly one line for each host that joined with it',
        hint: 'delete the line of a replaced recovery key, or write peer IDs in place of the name',
      });
    }
  }
  // A removed host can stay on the list. Snapshots then keep its identity, which opens its files.
  const former = [...view.formerMembers.values()];
  const unlisted = members.filter(isFree);
  return lines.map((line) => {
    const among = matchesMember([...unlisted, ...former], line.host) ? unlisted : members;
    return entryOf(bound.get(line) ?? resolveCurrentOrFormer(among, former, line.host), line);
  });
}
