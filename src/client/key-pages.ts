/**
 * Reads the list of keys page by page.
 * @module
 */
import { BzzzError } from '../base/errors.ts';
import { type KeyPage, MAX_PAGE_NAMES, selectPage } from '../base/key-page.ts';
import type { Connector, Key, ListKeysOptions } from './types.ts';

const PAGE_NAMES = 100;

const orderOf = ({ name, keyId }: Key): string => `${name}\0${keyId}`;

/** Selects a page as a daemon does, from keys in any order. */
export const pageOf = (keys: readonly Key[], page: KeyPage): Key[] =>
  selectPage(
    [...keys].sort((a, b) => (orderOf(a) < orderOf(b) ? -1 : 1)),
    ({ name }) => name,
    page,
    ({ status }) => status !== 'pending',
  );

export async function* allKeys(
  client: Pick<Connector, 'call'>,
  options: ListKeysOptions,
): AsyncGenerator<Key, void, undefined> {
  const { prefix, after, pageSize: limit = PAGE_NAMES, signal, timeoutMs } = options;
  if (!Number.isInteger(limit) || limit < 1 || limit > MAX_PAGE_NAMES) {
    throw new BzzzError('BAD_REQUEST', `invalid pageSize: ${limit}`, {
      hint: `specify an integer between 1 and ${MAX_PAGE_NAMES}`,
    });
  }
  for (let cursor = after; ;) {
    const query = { prefix, after: cursor, limit };
    const keys = pageOf(await client.call('GET /v1/keys', { query, signal, timeoutMs }), query);
    const names = new Set(keys.map(({ name }) => name));
    cursor = keys.at(-1)?.name;
    yield* keys;
    if (names.size < limit) return;
  }
}
