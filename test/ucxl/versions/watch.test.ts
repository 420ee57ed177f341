/** Tests that a watch delivers each new version once, despite reconnects and slow clients. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { LIMITS } from '../../../src/base/limits.ts';
import { VersionDeduplicator } from '../../../src/client/seen-versions.ts';
import { parseSearchPattern } from '../../../src/ucxl/versions/queries/search.ts';
import { Watch, type WatchedVersion } from '../../../src/ucxl/versions/queries/watch.ts';
import { rowKeys } from '../../../src/ucxl/versions/store/rows.ts';
import type { VersionStore } from '../../../src/ucxl/versions/store/store.ts';
import { DELETION } from '../../../src/ucxl/versions/writer.ts';
import { memoryKeyValue } from '../../support/world.ts';
import { putText, type TestHost, TestLan } from './support.ts';

const ALL = 'ucxl://any:notes@lab:any/**';
const at = (n: number | string): string => `ucxl://shared:notes@lab:t/${n}`;
const nextTurn = (): Promise<void> => new Promise((done) => setImmediate(done));

function watchOn(store: VersionStore, from?: string, pattern = ALL) {
  const abort = new AbortController();
  onTestFinished(() => abort.abort());
  const watch = new Watch({ store, nextTurn, signal: abort.signal }, parseSearchPattern(pattern), {
    from,
  });
  const items = watch[Symbol.asyncIterator]();
  const take = async (count: number): Promise<WatchedVersion[]> => {
    const taken: WatchedVersion[] = [];
    while (taken.length < count) {
      const { value, done } = await items.next();
      if (done === true) break;
      taken.push(value);
    }
    return taken;
  };
  return { watch, take, abort };
}

const summarize = (all: readonly WatchedVersion[]): string[] =>
  all.map(({ address, version, kind }) => `${address.split('/').at(-1)} ${version} ${kind}`);

const host = (): Promise<TestHost> => new TestLan().add('a');
const other = { at: 'ucxl://shared:other@lab:t/1' };

describe('watch', () => {
  it('delivers new versions of matching addresses, and no earlier ones', async () => {
    const a = await host();
    await putText(a, 'old', { at: at(1) });
    const { watch, take } = watchOn(a.store);
    expect(watch.cursor).toBe(`${a.store.incarnation}.1`);
    // Write between creating the watch and its first read.
    await putText(a, 'new', { at: at(1) });
    const first = await take(1);
    expect(summarize(first)).toEqual(['1 2 put']);
    expect(first[0]).toMatchObject({ address: at(1), cursor: `${a.store.incarnation}.2` });
    // The event may still be in transit, so a client that disconnects now gets it again.
    expect(watch.cursor).toBe(`${a.store.incarnation}.1`);
    const next = take(2);
    await putText(a, 'elsewhere', other);
    await a.writer.write(parseSearchPattern(at(1)), { pin: null, size: 0, type: 'text/plain' }, {});
    await putText(a, 'x', { at: at(2) });
    expect(summarize(await next)).toEqual(['1 3 rm', '2 1 put']);
  });

  it('skips a corrupt version, and does not get stuck on it when resuming', async () => {
    const kv = memoryKeyValue();
    const a = await new TestLan().add('a', { kv });
    for (let n = 1; n <= 3; n++) await putText(a, 'x', { at: at(n) });
    await kv.put(rowKeys.feed(1), new Uint8Array([0]));
    const { take, watch } = watchOn(a.store, `${a.store.incarnation}.0`);
    expect(summarize(await take(2))).toEqual(['1 1 put', '3 1 put']);
    expect(watch.cursor).toBe(`${a.store.incarnation}.2`);
  });

  it('resumes from a cursor without gaps or duplicates, even after a restart', async () => {
    const kv = memoryKeyValue();
    const restart = (): Promise<TestHost> => new TestLan().add('a', { kv });
    let a = await restart();
    const seen: string[] = [];
    let from = `${a.store.incarnation}.0`;
    for (let n = 1; n <= 30; n++) {
      await putText(a, `text ${n}`, n % 3 === 0 ? other : { at: at(n) });
      if (n % 7 !== 0) continue;
      const { take, abort } = watchOn(a.store, from);
      const some = await take(3);
      abort.abort();
      from = some.at(-1)?.cursor ?? from;
      seen.push(...summarize(some));
      a = await restart();
    }
    const right = Array.from({ length: 30 }, (_, i) => i + 1).filter((n) => n % 3 !== 0);
    seen.push(...summarize(await watchOn(a.store, from).take(right.length - seen.length)));
    expect(seen).toEqual(right.map((n) => `${n} 1 put`));
  });

  it('starts with a snapshot for an unknown incarnation, and restarts it if interrupted', async () => {
    const a = await host();
    for (const n of [1, 1, 2, 3]) await putText(a, `text ${n}`, { at: at(n) });
    await putText(a, 'other', other);
    for (const from of ['0.0', 'ab.2', `${a.store.incarnation}.9`]) {
      const { watch, take } = watchOn(a.store, from);
      expect(watch.cursor).toBe(from);
      const newest = await take(3);
      expect(summarize(newest)).toEqual(['1 2 put', '2 1 put', '3 1 put']);
      const [restart, end] = [from === '0.0' ? '0.1' : from, `${a.store.incarnation}.5`];
      expect(newest.map(({ cursor }) => cursor)).toEqual([restart, restart, end]);
    }
    const { take } = watchOn(a.store, '0.0');
    await take(1);
    await putText(a, 'meanwhile', { at: at(3) });
    await take(2);
    expect(summarize(await take(1))).toEqual(['3 2 put']);
    await putText(a, 'later', { at: at(2) });
    expect(summarize(await take(1))).toEqual(['2 2 put']);
  });

  it('reports a deletion to a client that resumes from one of the initial events', async () => {
    const a = await host();
    for (const n of [1, 2]) await putText(a, 'x', { at: at(n) });
    const [first] = await watchOn(a.store, '0.0').take(1);
    await a.writer.write(parseSearchPattern(at(1)), DELETION, {});
    await putText(a, 'x', { at: at(3) });
    expect(summarize(await watchOn(a.store, first?.cursor).take(2))).toEqual(['1 2 rm', '2 1 put']);
  });

  it('does not advance the cursor past the files that an aborted snapshot left out', async () => {
    const a = await host();
    for (let n = 0; n <= 1_000; n++) await putText(a, '', { at: at(n) });
    const { watch, take, abort } = watchOn(a.store, '0.0');
    await take(1);
    abort.abort();
    const cursors = (await take(Infinity)).map(({ cursor }) => cursor);
    expect(new Set([...cursors, watch.cursor])).toEqual(new Set(['0.1']));
  });

  it("loses nothing when a slow client's queue overflows", async () => {
    const a = await host();
    const { take } = watchOn(a.store);
    const first = take(1);
    await putText(a, 'first', { at: at('first') });
    await first;
    const many = LIMITS.subscriberQueue + 300;
    for (let n = 0; n < many; n++) await putText(a, '', { at: at(n) });
    expect(summarize(await take(many))).toEqual(
      Array.from({ length: many }, (_, n) => `${n} 1 put`),
    );
  });

  it('reports a conflict and its resolution', async () => {
    const lan = new TestLan();
    const [a, b] = [await lan.add('a'), await lan.add('b')];
    lan.cut = () => true;
    await putText(a, 'left', { at: at(1) });
    await putText(b, 'right', { at: at(1) });
    const { take } = watchOn(a.store);
    lan.cut = () => false;
    await lan.syncAll();
    expect(summarize(await take(1))).toEqual(['1 1 conflict']);
    await putText(b, 'both', { at: at(1) });
    expect(summarize(await take(1))).toEqual(['1 2 put']);
  });

  it('replays a losing branch as conflicts after it was merged', async () => {
    const lan = new TestLan();
    const [a, b] = [await lan.add('a'), await lan.add('b')];
    lan.cut = () => true;
    for (const text of ['a1', 'a2', 'a3']) await putText(a, text, { at: at(1) });
    for (const text of ['b1', 'b2']) await putText(b, text, { at: at(1) });
    lan.cut = () => false;
    await lan.syncAll();
    await putText(a, 'merged', { at: at(1) });
    const events = await watchOn(a.store, `${a.store.incarnation}.2`).take(4);
    expect(summarize(events)).toEqual(['1 3 put', '1 1 conflict', '1 2 conflict', '1 4 put']);
  });

  it('does not go back after a snapshot during which versions arrived', async () => {
    const a = await host();
    await putText(a, 'one', { at: at(1) });
    vi.spyOn(a.store, 'latest').mockImplementationOnce(async (address) => {
      for (const text of ['two', 'three']) await putText(a, text, { at: at(1) });
      return a.store.latest(address);
    });
    expect(summarize(await watchOn(a.store, '0.0', at(1)).take(2))).toEqual(['1 2 put', '1 3 put']);
  });

  it('does not go back after a failover to a host that has only the losing version', () => {
    const client = new VersionDeduplicator();
    const winner = { address: at(1), version: 2, pin: 'winner', kind: 'put' } as const;
    const events = [winner, { ...winner, pin: 'loser' }, { ...winner, kind: 'conflict' } as const];
    expect(events.map((one) => client.accept(one)?.kind)).toEqual(['put', 'conflict', 'conflict']);
  });

  it('ends when the client disconnects, and rejects a malformed cursor', async () => {
    const a = await host();
    const { take, abort } = watchOn(a.store);
    const waiting = take(1);
    await nextTurn();
    abort.abort();
    expect(await waiting).toEqual([]);
    for (const bad of [
      '',
      '1',
      'x.1',
      `${a.store.incarnation}.-1`,
      `${a.store.incarnation}.1\nid: 3`,
    ]) {
      expect(() => watchOn(a.store, bad)).toThrow('invalid cursor');
    }
  });
});
