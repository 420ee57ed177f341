/**
 * Explains the names in audit entries that do not explain themselves, for `bzzz audit` and the web
 * UI. The names were released, so entries and filters keep them. Pure.
 * @module
 */
import { loginNameOf } from '../access/types.ts';
import type { AuditEvent, Detail } from './row.ts';

const ACTIONS: ReadonlyMap<string, string> = new Map([
  ['backup.keep', 'confirm backup'],
  ['backup.make', 'create backup'],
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
