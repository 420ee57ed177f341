/**
 * Compares access lists, for review before signing. Each user is flattened to a set of *entries*,
 * lines such as `may sign:release`, so that a comparison is a set difference.
 * @module
 */
import type { SignedList } from '../../access/list.ts';
import { credentialText } from '../../access/list-rules.ts';
import { findUser, keyIdIn, permissionsOf, prefixesOf } from '../../access/permissions.ts';
import type { AccessList, User } from '../../access/types.ts';
import { escapeText } from '../../base/escape.ts';
import { isoTime } from '../../base/iso-time.ts';

export const rulesOf = ({ allow }: User): readonly string[] => allow.map((pair) => pair.join('='));

const grantsOf = (user: User | undefined): readonly string[] =>
  user === undefined
    ? []
    : [
        ...(user.admin ? ['administrator'] : []),
        ...user.credentials.map((one) => `credential ${credentialText(one)}`),
        ...user.may.map((text) => `may ${text}`),
        ...rulesOf(user).map((text) => `allow ${text}`),
      ];

const entriesOf = (user: User | undefined): readonly string[] => [
  ...grantsOf(user),
  ...(user?.expires === undefined ? [] : [`expires ${isoTime(user.expires)}`]),
];

function without(all: readonly string[], some: readonly string[]): readonly string[] {
  const excluded = new Set(some);
  return all.filter((one) => !excluded.has(one));
}

const endOf = (user: User | undefined): number =>
  user === undefined ? 0 : (user.expires ?? Number.POSITIVE_INFINITY);

/** Returns escaped lines that cover every difference in users, keys and the quorum. */
export function differences(before: AccessList | undefined, after: AccessList): readonly string[] {
  const lines: string[] = [];
  const quorum = before?.quorum ?? 1;
  if (quorum !== after.quorum) lines.push(`change quorum from ${quorum} to ${after.quorum}`);
  for (const [name, keyId] of after.keys) {
    const old = before && keyIdIn(before, name);
    if (old === undefined) lines.push(`use key ${name} with ID ${keyId}`);
    else if (old !== keyId) lines.push(`change key ${name} from ID ${old} to ${keyId}`);
  }
  for (const { name, admin } of before?.users ?? []) {
    if (!findUser(after, name)) lines.push(`remove user ${name}${admin ? ' (administrator)' : ''}`);
  }
  for (const user of after.users) {
    const old = before && findUser(before, user.name);
    const changes = [
      ...without(entriesOf(old), entriesOf(user)).map((entry) => `  - ${entry}`),
      ...without(entriesOf(user), entriesOf(old)).map((entry) => `  + ${entry}`),
    ];
    if (changes.length > 0) lines.push(`${old ? 'change' : 'add'} user ${user.name}`, ...changes);
  }
  return lines.map(escapeText);
}

/** The keys for which a rule or a label may limit what a `keys:` permission allows. */
export const limitedKeys = (user: User): readonly string[] =>
  prefixesOf(user).length === 0
    ? []
    : [
        ...user.allow.map(([key]) => key),
        ...permissionsOf(user).flatMap((one) => ('label' in one && 'key' in one ? one.key : [])),
      ];

/** Whether a host that misses the change would allow something that the new list does not. */
export const withdrawsRights = (before: AccessList, after: AccessList): boolean =>
  after.quorum > before.quorum ||
  before.keys.some(([name, keyId]) => keyIdIn(after, name) !== keyId) ||
  before.users.some((old) => {
    const user = findUser(after, old.name);
    const loses = endOf(user) < endOf(old) || without(grantsOf(old), grantsOf(user)).length > 0;
    return loses || (user !== undefined && without(limitedKeys(user), limitedKeys(old)).length > 0);
  });

export interface Revival {
  readonly name: string;
  readonly text: string;
}

/** Finds the users to whom `next` returns something that they had in `earlier`, but not in `current`. */
export function revivals(
  earlier: readonly SignedList[],
  current: AccessList,
  next: AccessList,
): readonly Revival[] {
  return next.users.flatMap((user) => {
    const { name } = user;
    const now = findUser(current, name);
    const gained = without(grantsOf(user), grantsOf(now));
    const isExtended = endOf(user) > endOf(now);
    if (gained.length === 0 && !isExtended) return [];
    const versions = earlier.flatMap(({ list }) => findUser(list, name) ?? []);
    if (now === undefined)
      return versions.length > 0 ? { name, text: `user ${name} was removed` } : [];
    const had = new Set(versions.flatMap(grantsOf));
    const lost = gained.filter((grant) => had.has(grant)).map((grant) => `"${escapeText(grant)}"`);
    if (isExtended && versions.some((old) => endOf(old) === endOf(user)))
      lost.push('a later expiry');
    return lost.length > 0 ? { name, text: `user ${name} lost ${lost.join(', ')}` } : [];
  });
}
