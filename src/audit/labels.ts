/**
 * Explains the names in audit entries that do not explain themselves, for `bzzz audit` and the web
 * UI. Entries and filters keep the names. Pure.
 * @module
 */
import { loginCaller, loginNameOf } from '../access/types.ts';
import { type CallerName, callerName } from '../base/caller-text.ts';
import type { AuditEvent, Detail } from './row.ts';

const ACTIONS: ReadonlyMap<string, string> = new Map([
  ['dead_letter', 'record rejected'],
  ['disk.older', 'disk rolled back'],
  ['invitation.make', 'create invitation'],
  ['key.brought', 'share imported'],
  ['key.lend-share', 'start export'],
  ['key.settle-share', 'end export'],
  ['key.share-taken', 'moved to file'],
  ['key.take-share', 'move to file'],
  ['party.faulty', 'faulty holder'],
  ['party.reported', 'holder reported'],
  ['record.unseal', 'decrypt file'],
  ['snapshot.keep', 'confirm snapshot'],
  ['snapshot.make', 'create snapshot'],
  ['token.make', 'create token'],
]);

/** The values of the detail `rule`, which says why a request was refused. */
const RULES: ReadonlyMap<unknown, string> = new Map([
  ['age', 'refresh overdue'],
  ['caller', 'named token required'],
  ['unconverted', 'key not converted'],
  ['ephemeral', 'too few persistent holders'],
  ['form', 'message not allowed by the signing rules'],
  ['party', 'not a holder'],
  ['program', 'refused by the policy program'],
  ['stanzas', 'more age recipients than the rate limit allows'],
]);

/** Returns the user to whom an entry is attributed. An unsigned `claimedClient` does not count. */
export const loginOf = ({
  actor,
  details,
}: Pick<AuditEvent, 'actor' | 'details'>): string | undefined =>
  loginNameOf(actor) ?? (typeof details?.login === 'string' ? details.login : undefined);

type Entry = Pick<AuditEvent, 'actor' | 'action' | 'details'>;

const USER_CHANGES = ['user.added', 'user.changed', 'user.removed'];

const listOf = (detail: Detail | undefined): readonly string[] => [detail ?? []].flat().map(String);

/** The administrators whose signatures this host checked on a change of the access list. */
const signersOf = ({ action, details }: Entry): readonly string[] =>
  action === 'access.changed' || USER_CHANGES.includes(action) ? listOf(details?.signedBy) : [];

/** Returns the users who did what an entry records: its {@link loginOf}, or its signers. */
export const usersOf = (entry: Entry): readonly string[] => [
  ...listOf(loginOf(entry)),
  ...signersOf(entry),
];

/** Returns the evidence for the entry's {@link loginOf}. */
export const evidenceOf = ({ details }: Pick<Entry, 'details'>): 'verified' | 'reported' =>
  details?.attribution === 'verified' ? 'verified' : 'reported';

/** Names the user, approver, client or Unix user behind an entry's actor, if the entry has one. */
export function callerBehind(entry: Entry): CallerName | undefined {
  const { actor, details = {} } = entry;
  const signers = signersOf(entry);
  if (signers.length > 0) return { name: signers.join(' and '), evidence: 'verified' };
  if (typeof details.login === 'string')
    return callerName(loginCaller(details.login), evidenceOf(entry));
  if (actor !== 'self' && details.claimedClient !== undefined)
    return callerName(String(details.claimedClient), 'claimed');
  // `by` has other meanings in entries without a session.
  if (details.sessionId !== undefined)
    return details.by === undefined ? undefined : callerName(String(details.by), 'reported');
  return details.user === undefined ? undefined : callerName(`user ${details.user}`);
}

/** Names the users whom a change of the access list affects. Undefined for other entries. */
export function changedUsersText({ action, details = {} }: Entry): string | undefined {
  if (USER_CHANGES.includes(action)) return String(details.name ?? '');
  if (action !== 'access.changed') return undefined;
  const parts = ['added', 'changed', 'removed'].flatMap((verb) => {
    const names = listOf(details[verb]);
    return names.length === 0 ? [] : `${verb} ${names.join(', ')}`;
  });
  return parts.join('; ');
}

/** Returns what an action means, or undefined if its name is clear. */
export const actionMeaning = (action: string): string | undefined => ACTIONS.get(action);

/** Returns an entry's details as text. It omits the derivation path `m`, which is the key itself. */
export const explainedDetails = (
  details: Readonly<Record<string, Detail>>,
  separator: string,
): readonly (readonly [name: string, value: string])[] =>
  Object.entries(details)
    .filter(([name, value]) => name !== 'path' || value !== 'm')
    .map(([name, value]) => {
      const meaning = name === 'rule' ? RULES.get(value) : undefined;
      return [name, meaning ? `${value} (${meaning})` : [value].flat().join(separator)];
    });
