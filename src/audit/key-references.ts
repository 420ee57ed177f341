/**
 * Associates audit rows with signing keys. A request may refer to a key by name, by id, by a prefix
 * of the id, or only through a session (a run of a threshold protocol). New rows get both the key's
 * name and its id when they are written. A row that lacks them cannot be changed, so its key is
 * looked up when it is read.
 * @module
 */
import { BzzzError } from '../base/errors.ts';
import type { AuditEvent } from './row.ts';

export interface KeyIdentity {
  readonly name: string;
  readonly keyId: string;
}

/** Looks up the keys and sessions that this host knows. */
export interface KeyDirectory {
  /** The keys that have exactly this name or id. */
  byNameOrId(reference: string): readonly KeyIdentity[];
  all(): readonly KeyIdentity[];
  /** The key of a session, given the session's id or a unique prefix of it. */
  ofSession(id: string): Partial<KeyIdentity> | undefined;
}

/**
 * Matches at least four digits of an id, or the abbreviation that tables print: `1a2b3c4d..5e6f70`.
 */
const PARTIAL_ID = /^([0-9a-f]{4,64})(?:\.\.([0-9a-f]+))?$/;

function abbreviates(reference: string, keyId: string): boolean {
  const [, start, end = ''] = PARTIAL_ID.exec(reference.toLowerCase()) ?? [];
  return start !== undefined && keyId.startsWith(start) && keyId.endsWith(end);
}

/** Actions whose rows may name only a session, mapped to the detail that holds the session id. */
const SESSION_DETAIL: ReadonlyMap<string, string> = new Map([
  ['session.approve', 'id'],
  ['session.deny', 'id'],
  ['session.cancel', 'id'],
  ['session.message', 'id'],
  ['party.faulty', 'sessionId'],
  ['party.reported', 'sessionId'],
]);

/** Returns as much as is known about the key that a row refers to. */
function keyOf(
  { action, key, details = {} }: AuditEvent,
  keys: KeyDirectory,
): Partial<KeyIdentity> {
  const { keyId } = details;
  if (typeof keyId === 'string') {
    const name = key ?? keys.byNameOrId(keyId)[0]?.name;
    return name === undefined ? { keyId } : { name, keyId };
  }
  if (key === undefined) {
    const session = details[SESSION_DETAIL.get(action) ?? ''];
    return (typeof session === 'string' ? keys.ofSession(session) : undefined) ?? {};
  }
  let found = keys.byNameOrId(key);
  if (found.length === 0 && PARTIAL_ID.test(key.toLowerCase())) {
    found = keys.all().filter((one) => abbreviates(key, one.keyId));
  }
  const [only] = found;
  return only !== undefined && found.length === 1 ? only : { name: key };
}

/**
 * Actions that name a key that is still being created. The name is not looked up, because it could
 * match a different, existing key.
 */
const CREATING: readonly string[] = ['key.brought', 'session.keygen'];

/** Returns the event with its key's name in `key`, and the key's id in `details.keyId`. */
export function withKeyIdentity(event: AuditEvent, keys: KeyDirectory): AuditEvent {
  if (CREATING.includes(event.action)) return event;
  const { name, keyId } = keyOf(event, keys);
  return {
    ...event,
    ...(name === undefined ? {} : { key: name }),
    // Put the id first, because an oversized row loses its last details.
    ...(keyId === undefined ? {} : { details: { keyId, ...event.details } }),
  };
}

/** Selects the rows that concern one key. */
export interface KeyFilter {
  /** The encoded bytes of a matching row contain at least one of these strings. */
  readonly texts: readonly string[];
  readonly matches: (row: AuditEvent) => boolean;
}

/**
 * Creates the filter for a key's name, id or id prefix. A name selects every key that has or had
 * that name, and takes precedence over an id prefix. A reference that matches no known key selects
 * the rows that contain it literally.
 * @param forgotten keys that were deleted from this host.
 * @throws CONFLICT if a prefix matches several keys.
 */
export function keyFilter(
  reference: string,
  keys: KeyDirectory,
  forgotten: readonly KeyIdentity[],
): KeyFilter {
  const known = [...keys.all(), ...forgotten];
  const named = known.filter(({ name }) => name === reference);
  const wanted =
    named.length > 0 ? named : known.filter((one) => abbreviates(reference, one.keyId));
  const ids = new Set(wanted.map(({ keyId }) => keyId));
  if (named.length === 0 && ids.size > 1) {
    throw new BzzzError('CONFLICT', `key ID prefix ${reference} matches ${ids.size} keys`, {
      hint: 'specify a longer prefix or the key name (see `bzzz key ls --full`)',
    });
  }
  const names = new Set([reference, ...wanted.map(({ name }) => name)]);
  const knownNames = new Set(known.map(({ name }) => name));
  const isWanted = (text: string): boolean =>
    names.has(text) || (!knownNames.has(text) && [...ids].some((id) => abbreviates(text, id)));
  const starts = [...ids].flatMap((id) => [id.slice(0, 4), id.slice(0, 4).toUpperCase()]);
  return {
    texts: [...names, ...starts, ...SESSION_DETAIL.keys()],
    matches(row) {
      const isResolved = row.key !== undefined || row.details?.keyId !== undefined;
      const { name, keyId } = isResolved
        ? { name: row.key, keyId: row.details?.keyId }
        : keyOf(row, keys);
      if (typeof keyId !== 'string') return name !== undefined && isWanted(name);
      // Compare ids, because two keys can have the same name.
      if (name === reference || ids.has(keyId)) return true;
      return ids.size === 0 && abbreviates(reference, keyId);
    },
  };
}
