/**
 * Has two witnesses confirm a whole page of keys, so that one host cannot add, omit or alter a key,
 * or end the list.
 * @module
 */
import { counted } from '../../base/counted.ts';
import { toBzzzError } from '../../base/errors.ts';
import type { KeyPage } from '../../base/key-page.ts';
import { pause } from '../../base/pause.ts';
import { type Key, namedKeys, stateOf } from '../confirmed-key.ts';
import type { HostClient } from '../host-client.ts';
import { hostClock } from '../host-clock.ts';
import { pageOf } from '../key-pages.ts';
import { checkListedNames } from '../known-names.ts';
import { quorumRead, readFromWitnesses } from '../quorum-read.ts';
import type { RouteInput } from '../types.ts';

/** Honest hosts differ for a moment while a key is being created. */
const CATCH_UP = { attempts: 5, ms: 150 } as const;

type Read = (page: KeyPage) => (host: HostClient) => Promise<Key[]>;

const factOf = (key: Key): string => `${stateOf(key)} ${key.shadowed}`;

/** Marks every key that its name does not identify, whatever the host claims. */
function withShadows(keys: readonly Key[]): Key[] {
  const named = namedKeys(keys);
  return keys.map(({ shadowed: _, ...key }) =>
    named.has(key.keyId) ? key : { ...key, shadowed: true },
  );
}

/**
 * Votes on each key, for hosts that keep differing, as after `bzzz key forget` on one of them. Their
 * pages would end at different names, so this reads the rest of the list.
 * @returns undefined with fewer than three responses, because one host could then veto any key.
 */
async function votedPage(
  client: HostClient,
  read: Read,
  page: KeyPage,
): Promise<Key[] | undefined> {
  const { responses } = await readFromWitnesses(client, read({ ...page, limit: undefined }));
  if (responses.length < 3) return undefined;
  const lists = responses.map((keys) => new Set(keys.map(factOf)));
  const all = responses.flat();
  const confirmed = all.filter((key) => lists.filter((one) => one.has(factOf(key))).length >= 2);
  const kept = new Map(confirmed.map((key) => [key.keyId, key]));
  const omitted = new Set(all.map(({ keyId }) => keyId)).size - kept.size;
  if (omitted > 0) client.warn(`omitted ${counted(omitted, 'key')} that no second host confirms`);
  return withShadows(pageOf([...kept.values()], page));
}

async function agreedPage(client: HostClient, read: Read, page: KeyPage): Promise<Key[]> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await quorumRead(client, read(page), (keys) => keys.map(factOf));
    } catch (thrown) {
      if (toBzzzError(thrown).code !== 'CONFLICT') throw thrown;
      if (attempt === CATCH_UP.attempts) {
        const voted = await votedPage(client, read, page);
        if (voted === undefined) throw thrown;
        return voted;
      }
    }
    await pause(hostClock, CATCH_UP.ms);
  }
}

/** @throws the errors of {@link quorumRead}. */
export async function confirmedPage(
  client: HostClient,
  input: RouteInput<'GET /v1/keys'>,
): Promise<Key[]> {
  if ((await client.witnesses()) === undefined) return client.unchecked('GET /v1/keys', input);
  const { prefix, after, limit, ...others } = input.query ?? {};
  const read: Read = (page) => async (host) => {
    const keys = await host.unchecked('GET /v1/keys', { ...input, query: { ...others, ...page } });
    return withShadows(pageOf(keys, page));
  };
  const keys = await agreedPage(client, read, {
    prefix: prefix?.toString() || undefined,
    after: after?.toString() || undefined,
    limit: limit === undefined ? undefined : Number(limit),
  });
  const replaced = await checkListedNames(
    client,
    keys.filter(({ shadowed }) => !shadowed),
  );
  return keys.map((key) => (replaced.has(key.keyId) ? { ...key, shadowed: true } : key));
}
