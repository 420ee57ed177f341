/**
 * Binds the names in a recovery list from `init` or `join` to peer IDs. Pure.
 *
 * Only the name in the roster counts, because a host can announce any other. A name is bound once,
 * and only if exactly one host has ever had it, so a host never inherits the line of a namesake. A
 * host that joined after this one must have been admitted by a hardened cluster, since otherwise one
 * voter could have chosen it. The line with this host's own name is always its own.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import type { RecoveryEntry, RecoveryLine } from '../mpc/protection/recovery-list.ts';
import { isPeerId } from '../roster/reference.ts';
import type { RosterView } from '../roster/types.ts';

type View = Pick<RosterView, 'members' | 'formerMembers' | 'hardenedAt'>;

export interface Binding {
  /** The entries to add to the list. */
  readonly added: readonly RecoveryEntry[];
  /** The lines that are not bound, with a warning about each. */
  readonly unbound: readonly { readonly line: RecoveryLine; readonly warning: string }[];
}

/** Returns the line's peer ID, or why it has none. */
function resolve(host: string, view: View, self: PeerId): { peerId: PeerId } | string {
  if (isPeerId(host)) return { peerId: host as PeerId };
  const { members, formerMembers, hardenedAt } = view;
  if (members.get(self)?.name === host) return { peerId: self };
  const everyone = new Map([...formerMembers, ...members]);
  const [found, namesake] = [...everyone.values()].filter(({ name }) => name === host);
  const remedy = 'run `bzzz recovery set FILE` on this host';
  if (found === undefined) {
    return hardenedAt === undefined
      ? `it has not joined yet; ${remedy} once it has`
      : 'it has not joined yet';
  }
  if (namesake !== undefined)
    return `several hosts have had that name; ${remedy}, with the peer ID`;
  const isEarlier = found.since <= (members.get(self)?.since ?? -1);
  if (isEarlier || found.since > (hardenedAt ?? Infinity)) return found;
  return `it joined while the cluster was not hardened; check \`bzzz roster\`, and ${remedy}`;
}

/** @param list the current list, whose entries never change. */
export function bindNames(
  lines: readonly RecoveryLine[],
  list: readonly RecoveryEntry[],
  view: View,
  self: PeerId,
): Binding {
  const added: RecoveryEntry[] = [];
  const unbound: Binding['unbound'][number][] = [];
  const skip = (line: RecoveryLine, why: string): void =>
    void unbound.push({ line, warning: `the line for ${line.host} is not in use, because ${why}` });
  for (const line of lines) {
    const { host, recipient, passKey } = line;
    // The line was bound just before a crash.
    if (list.some((one) => one.recipient === recipient || one.passKey === passKey)) continue;
    const found = resolve(host, view, self);
    if (typeof found === 'string') skip(line, found);
    else if ([...list, ...added].some(({ peerId }) => peerId === found.peerId))
      skip(line, 'that host has another recovery key; replace it with `bzzz recovery set FILE`');
    else added.push({ peerId: found.peerId, recipient, passKey });
  }
  return { added, unbound };
}
