/**
 * Relates audit rows to keys. A request may name a key by its name, its id or a prefix of the id,
 * or only name a session. New rows get the name and the id when they are written. Rows cannot be
 * changed, so those of earlier releases are resolved when they are read. Pure.
 * @module
 */
import { BzzzError } from '../base/errors.ts';
import type { Act } from './row.ts';

export interface KeyIdentity {
  readonly name: string;
  readonly keyId: string;
}

/** What this host knows about keys and their sessions. */
export interface KeyDirectory {
  /** The keys that a request with this name or full id would reach. */
  exactly(reference: string): readonly KeyIdentity[];
  all(): readonly KeyIdentity[];
  /** The key of a session, by the session's id or a unique prefix. */
  ofSession(id: string): Partial<KeyIdentity> | undefined;
}

/** At least four digits of an id, or the abbreviation that tables print: `1a2b3c4d..5e6f70`. */
const PARTIAL_ID = /^([0-9a-f]{4,64})(?:\.\.([0-9a-f]+))?$/;

function abbreviates(reference: string, keyId: string): boolean {
  const [, start, end = ''] = PARTIAL_ID.exec(reference.toLowerCase()) ?? [];
  return start !== undefined && keyId.startsWith(start) && keyId.endsWith(end);
}

/** Actions whose rows may name a session and no key, with the detail that has its id. */
const SESSION_DETAIL: ReadonlyMap<string, string> = new Map([
  ['session.approve', 'id'],
  ['session.deny', 'id'],
  ['session.cancel', 'id'],
  ['session.message', 'id'],
  ['session.review', 'id'],
  ['party.faulty', 'sessionId'],
  ['party.reported', 'sessionId'],
]);

/** The key that a row is about, as far as it is known. */
function keyOf({ action, key, details = {} }: Act, keys: KeyDirectory): Partial<KeyIdentity> {
  const { keyId } = details;
  if (typeof keyId === 'string') {
    const name = key ?? keys.exactly(keyId)[0]?.name;
    return name === undefined ? { keyId } : { name, keyId };
  }
  if (key === undefined) {
    const session = details[SESSION_DETAIL.get(action) ?? ''];
    return (typeof session === 'string' ? keys.ofSession(session) : undefined) ?? {};
  }
  let found = keys.exactly(key);
  if (found.length === 0 && PARTIAL_ID.test(key.toLowerCase())) {
    found = keys.all().filter((one) => abbreviates(key, one.keyId));
  }
  const [only] = found;
  return only !== undefined && found.length === 1 ? only : { name: key };
}

/** Actions that name a key which does not exist yet, although another one may have the name. */
const CREATING: readonly string[] = ['key.brought', 'session.keygen'];

/** The act with the name of its key in `key`, and the id in the detail `keyId`. */
export function withKeyIdentity(act: Act, keys: KeyDirectory): Act {
  if (CREATING.includes(act.action)) return act;
  const { name, keyId } = keyOf(act, keys);
  return {
    ...act,
    ...(name === undefined ? {} : { key: name }),
    // First, because the last details are dropped from a row that is too large.
    ...(keyId === undefined ? {} : { details: { keyId, ...act.details } }),
  };
}

/** Selects the rows of a key. */
export interface KeyFilter {
  /** The bytes of a matching row contain at least one of these. */
  readonly texts: readonly string[];
  readonly matches: (row: Act) => boolean;
}

/**
 * A name selects every key that has or had it, and takes precedence over a prefix of an id. A
 * reference to no known key selects the rows that have it literally.
 * @param forgotten keys that this host no longer knows.
 * @throws CONFLICT if a prefix fits several keys.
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
    throw new BzzzError('CONFLICT', `the ids of ${ids.size} keys begin with ${reference}`, {
      hint: 'give more of the id, or the name; see `bzzz key ls --full`',
    });
  }
  const names = new Set([reference, ...wanted.map(({ name }) => name)]);
  const isName = new Set(known.map(({ name }) => name));
  const isWanted = (text: string): boolean =>
    names.has(text) || (!isName.has(text) && [...ids].some((id) => abbreviates(text, id)));
  const starts = [...ids].flatMap((id) => [id.slice(0, 4), id.slice(0, 4).toUpperCase()]);
  return {
    texts: [...names, ...starts, ...SESSION_DETAIL.keys()],
    matches(row) {
      const isResolved = row.key !== undefined || row.details?.keyId !== undefined;
      const { name, keyId } = isResolved
        ? { name: row.key, keyId: row.details?.keyId }
        : keyOf(row, keys);
      if (typeof keyId !== 'string') return name !== undefined && isWanted(name);
      // The id decides, because two keys can have the same name.
      if (name === reference || ids.has(keyId)) return true;
      return ids.size === 0 && abbreviates(reference, keyId);
    },
  };
}
