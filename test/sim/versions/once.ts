/**
 * Checks that a retried write appears once in the history and in a watch, by comparing both with a
 * model that is computed from the host's feed. Also checks that a watch never goes back.
 */
import { parseSeries } from '../../../src/ucxl/parse.ts';
import { readHistory } from '../../../src/ucxl/versions/queries/history.ts';
import { parseSearchPattern } from '../../../src/ucxl/versions/queries/search.ts';
import { Watch, type WatchedVersion } from '../../../src/ucxl/versions/queries/watch.ts';
import type { VersionStore } from '../../../src/ucxl/versions/store/store.ts';
import { byRank, type Version } from '../../../src/ucxl/versions/store/version.ts';
import { expectedStateOf } from './model.ts';

type Fail = (message: string) => never;

const EVERYTHING = parseSearchPattern('ucxl://any:any@any:any/**');
const PAGE_SIZE = 3;
const nextTurn = async (): Promise<void> => {};
const writeOf = ({ id, request, pin }: Version): string => `${request ?? id} ${pin}`;

export async function checkAppearsOnce(
  hosts: readonly { readonly store: VersionStore }[],
  fail: Fail,
): Promise<void> {
  for (const [i, { store }] of hosts.entries()) {
    const failHere: Fail = (message) => fail(`h${i + 1}: ${message}`);
    const feed: Version[] = [];
    for await (const version of store.feed(0)) feed.push(version);
    for (const versions of Map.groupBy(feed, ({ at }) => at).values())
      await checkHistory(store, versions, failHere);
    checkEvents(feed, await replay(store), failHere);
  }
}

async function checkHistory(store: VersionStore, versions: Version[], fail: Fail): Promise<void> {
  const { latest, mainline } = expectedStateOf(versions);
  const { at } = latest;
  const ascending = versions.toSorted(byRank).reverse();
  const expected = new Map([...ascending, ...mainline].map((one) => [writeOf(one), one.id]));
  const listed: Version[] = [];
  for (let before = latest.seq + 1; before > 1; before -= PAGE_SIZE) {
    const page = await readHistory(store, parseSeries(at), { limit: PAGE_SIZE, before }, nextTurn);
    for (const { version, siblings } of page ?? []) listed.push(version, ...siblings);
  }
  if (listed.length !== expected.size)
    fail(`the history of ${at} has ${listed.length} versions for ${expected.size} writes`);
  const ids = new Set(listed.map(({ id }) => id));
  for (const version of listed) {
    const { id, seq, request, parents } = version;
    const what = `version ${seq} of ${at}`;
    if (expected.get(writeOf(version)) !== id) fail(`${what} is the wrong copy`);
    if (parents.some((one) => one === id || !ids.has(one))) fail(`${what} has an unlisted parent`);
    if (request !== undefined && (await store.ofRequest(request, at, version))?.id !== id)
      fail(`a retry does not return ${what}`);
  }
}

/** Returns the events of a watch from the start of the feed to its end. */
async function replay(store: VersionStore): Promise<readonly WatchedVersion[]> {
  const events: WatchedVersion[] = [];
  if (store.end === 0) return events;
  const abort = new AbortController();
  const stopAtEnd = async (): Promise<void> => {
    if (watch.cursor.endsWith(`.${store.end}`)) abort.abort();
  };
  const deps = { store, nextTurn: stopAtEnd, signal: abort.signal };
  const watch: Watch = new Watch(deps, EVERYTHING, { from: `${store.incarnation}.0` });
  for await (const event of watch) events.push(event);
  return events;
}

/** Checks the events that a watch delivered for a whole feed. */
export function checkEvents(
  feed: readonly Version[],
  events: readonly WatchedVersion[],
  fail: Fail,
): void {
  const byOffset = new Map(events.map((one) => [Number(one.cursor.split(/[.-]/)[1]) - 1, one]));
  if (byOffset.size !== events.length) fail('a watch has two events with one cursor');
  const seen = new Set<string>();
  const latest = new Map<string, Version>();
  for (const [n, version] of feed.entries()) {
    const { at, seq } = version;
    const before = latest.get(at) ?? version;
    const isLatest = byRank(version, before) <= 0;
    if (isLatest) latest.set(at, version);
    const isCopy = seen.has(`${at} ${writeOf(version)}`);
    seen.add(`${at} ${writeOf(version)}`);
    const isDue = !isCopy || (isLatest && writeOf(before) !== writeOf(version));
    const event = byOffset.get(n);
    if (isDue !== (event !== undefined))
      fail(`a watch ${isDue ? 'misses' : 'repeats'} version ${seq} of ${at}`);
    if (event !== undefined && event.kind !== 'conflict' && !isLatest)
      fail(`a watch goes back from version ${before.seq} to version ${seq} of ${at}`);
    if (event !== undefined && isCopy !== (event.repeated === true))
      fail(`the event for version ${seq} of ${at} has the wrong value of "repeated"`);
  }
  for (const [at, { pin }] of latest) {
    const last = events.findLast(({ address }) => address === at);
    if (last?.kind !== 'conflict' && last?.pin !== pin)
      fail(`a watch of ${at} ends with version ${last?.version}, which is not the latest write`);
  }
}
