/**
 * The rules for the input of every operation, beyond its schemas. An empty value usually comes from
 * an unset variable, and must not select a default.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';

/** Data, free text and the start of a listing. An empty one means just that. */
const MAY_BE_EMPTY: ReadonlySet<string> = new Set([
  ...['message', 'bytes', 'plaintext', 'shown', 'label', 'associatedData', 'value', 'pass'],
  ...['reason', 'meta', 'purpose'],
  ...['prefix', 'after'],
]);

/** Lists that restrict something, and whose default is wider than any empty list. */
const NEED_ITEMS: ReadonlySet<string> = new Set(['requesters', 'participants', 'challenges']);

/** @param name is absent for the input as a whole. */
function emptyField(value: unknown, name?: string): readonly string[] | undefined {
  if (value === '') return MAY_BE_EMPTY.has(name ?? '') ? undefined : [];
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return undefined;
  if (Array.isArray(value) && value.length === 0 && NEED_ITEMS.has(name ?? '')) return [];
  for (const [key, inner] of Object.entries(value)) {
    // The requests of a batch are checked one by one, so that each fails alone.
    if (name === undefined && key === 'requests') continue;
    const path = emptyField(inner, key);
    if (path !== undefined) return [key, ...path];
  }
  return undefined;
}

/**
 * @param input has passed its schema, which bounds its depth.
 * @throws BAD_REQUEST that names the first empty field.
 */
export function refuseEmpty(what: 'query' | 'body', input: unknown): void {
  const field = emptyField(input)?.join('.');
  if (field === undefined) return;
  const subject = `${what} ${what === 'query' ? 'parameter' : 'field'} ${field}`;
  throw new BzzzError('BAD_REQUEST', `invalid ${subject}: it is empty`, {
    hint: 'specify a value, or omit it',
    details: { field },
  });
}

/**
 * Some routes take an option in either the query or the body.
 * @throws BAD_REQUEST if they have different values for one.
 */
export function refuseContradiction(rawQuery: object, query: unknown, body: unknown): void {
  for (const field of Object.keys(rawQuery)) {
    const inBody: unknown = Object(body)[field];
    if (inBody === undefined || String(inBody) === String(Object(query)[field])) continue;
    throw new BzzzError(
      'BAD_REQUEST',
      `the body and the query specify different values for ${field}`,
      {
        hint: `specify ${field} only once`,
        details: { field },
      },
    );
  }
}
