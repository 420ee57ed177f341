/** Tests writing, reading and merging the versions of an address across hosts. */
import { describe, expect, it } from 'vitest';
import { parseConcrete, parseSeries } from '../../../src/ucxl/parse.ts';
import { findVersion } from '../../../src/ucxl/versions/store/mainline.ts';
import { PAGE, putText, type TestHost, TestLan } from './support.ts';

const textAt = async (host: TestHost, temporal: string): Promise<string> => {
  const address = temporal === '' ? PAGE : PAGE.replace('/page', `/${temporal}/page`);
  const found = await findVersion(host.store, parseConcrete(address), async () => {});
  const bytes = await host.contents.get(found?.pin ?? '');
  return Buffer.from(bytes ?? []).toString();
};

describe('versions of one address', () => {
  it('can be read on every host by number, relative offset, time and CID', async () => {
    const lan = new TestLan();
    const [a, b] = [await lan.add('a'), await lan.add('b')];
    const pins: string[] = [];
    for (let n = 1; n <= 50; n++) {
      lan.clock.advance(1_000);
      const { version, holders, ack } = await putText(n % 2 === 0 ? a : b, `text ${n}`);
      expect(version.seq).toBe(n);
      expect([ack, holders.length]).toEqual(['quorum', 2]);
      pins.push(version.pin ?? '');
    }
    for (const host of [a, b]) {
      expect(await textAt(host, '')).toBe('text 50');
      expect(await textAt(host, '*~7')).toBe('text 7');
      expect(await textAt(host, '~~2')).toBe('text 48');
      expect(await textAt(host, `*=${pins[11]}`)).toBe('text 12');
      expect(await textAt(host, '*@20260101T000020Z')).toBe('text 20');
      await expect(textAt(host, '*~51')).rejects.toMatchObject({
        code: 'TEMPORAL_OUT_OF_RANGE',
        details: { first: 1, last: 50 },
      });
      await expect(textAt(host, '*@20251231T000000Z')).rejects.toMatchObject({
        code: 'TEMPORAL_OUT_OF_RANGE',
      });
    }
  });

  it('from both sides of a partition are all kept, and the next write merges them', async () => {
    const lan = new TestLan();
    const hosts = [await lan.add('a'), await lan.add('b'), await lan.add('c')];
    const [a, b, c] = hosts as [TestHost, TestHost, TestHost];
    await putText(a, 'before');
    lan.cut = (from, to) => (from === a.signer.peerId) !== (to === a.signer.peerId);
    await putText(a, 'left');
    await putText(b, 'right 1');
    await putText(c, 'right 2');
    lan.cut = () => false;
    await lan.syncAll();
    for (const host of hosts) {
      expect(await textAt(host, '')).toBe('right 2');
      expect((await host.store.latest(parseSeries(PAGE)))?.open).toBe(2);
    }
    const { version } = await putText(a, 'both');
    const merged = await a.store.duplicates.mergedBy(version);
    expect(version.seq).toBe(4);
    expect(merged.map(({ seq }) => seq)).toEqual([2]);
    expect((await c.store.latest(parseSeries(PAGE)))?.open).toBe(1);
    expect(await textAt(c, '*~2')).toBe('right 1');
  });

  it('a retried request creates only one version, even on another host', async () => {
    const lan = new TestLan();
    const [a, b] = [await lan.add('a'), await lan.add('b')];
    const request = 'cd'.repeat(16);
    lan.cut = () => true;
    const first = await putText(a, 'once', { request });
    expect((await putText(a, 'once', { request })).version).toEqual(first.version);
    await expect(putText(a, 'other', { request })).rejects.toMatchObject({ code: 'CONFLICT' });
    await putText(b, 'once', { request });
    lan.cut = () => false;
    await lan.syncAll();
    for (const { store } of [a, b]) {
      expect(store.end).toBe(2);
      expect((await store.latest(parseSeries(PAGE)))?.open).toBe(1);
    }
  });

  it('written with ifVersion succeed only on the expected version', async () => {
    const lan = new TestLan();
    const a = await lan.add('a');
    await putText(a, 'one', { ifVersion: 0 });
    await expect(putText(a, 'two', { ifVersion: 0 })).rejects.toMatchObject({
      code: 'CONFLICT',
      details: { newest: 1 },
    });
    expect((await putText(a, 'two', { ifVersion: 1 })).version.seq).toBe(2);
  });
});
