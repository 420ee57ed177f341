/** Tests that retention prunes the contents of old versions as configured, and nothing else. */
import { describe, expect, it } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { contentPin } from '../../../src/base/codec.ts';
import { parseSeries } from '../../../src/ucxl/parse.ts';
import { Resolver } from '../../../src/ucxl/resolver.ts';
import {
  type RetentionRule,
  VersionRetention,
} from '../../../src/ucxl/versions/erase/retention.ts';
import { quietLogger } from '../../support/world.ts';
import { errorOf, MemoryStore, rules } from '../support.ts';
import { PAGE, putText, type TestHost, TestLan, versionsOf } from './support.ts';

const DAY = 86_400_000;
const OTHER_PAGE = PAGE.replace('page', 'other');
const pinOf = (text: string): string => contentPin(utf8Bytes(text));

const retentionOf = (
  lan: TestLan,
  host: TestHost,
  rule: RetentionRule,
  stored: string[] = [],
  isStoring: (unpinned: readonly string[]) => boolean = () => false,
) => {
  const unpinned: string[] = [];
  const large = {
    own: () => new Set(stored),
    unpin: async (pin: string) => void unpinned.push(pin),
    isStoring: () => isStoring(unpinned),
  };
  const retention = new VersionRetention({
    ...host,
    clock: lan.clock,
    log: quietLogger,
    rule: () => rule,
    large,
  });
  retention.start();
  return { retention, givenUp: unpinned };
};
const texts = async ({ contents }: TestHost, names: readonly string[]): Promise<string[]> => {
  const here = await Promise.all(names.map((name) => contents.has(pinOf(name))));
  return names.filter((_, i) => here[i] === true);
};
const write = async (host: TestHost, names: readonly string[], at = PAGE): Promise<void> => {
  for (const name of names) await putText(host, name, { at });
};

describe('retention', () => {
  it('prunes old contents outside the newest versions, and nothing if it is not configured', async () => {
    const lan = new TestLan();
    const a = await lan.add('a');
    const names = ['1', '2', '3', '4', '5'];
    await write(a, names);
    await retentionOf(lan, a, { versions: undefined, ageMs: 0 }).retention.run();
    const { retention } = retentionOf(lan, a, { versions: 2, ageMs: DAY });
    await retention.run();
    expect(await texts(a, names)).toEqual(names);
    lan.clock.advance(DAY + 1);
    await retention.run();
    expect(await texts(a, names)).toEqual(['4', '5']);
    await write(a, ['6']);
    await retention.run();
    expect(await texts(a, [...names, '6'])).toEqual(['5', '6']);
    expect(a.contents.usage.bytes).toBe(2 * 257);
  });

  it('keeps a content that a retained version references at any address', async () => {
    const lan = new TestLan();
    const a = await lan.add('a');
    await write(a, ['same'], OTHER_PAGE);
    await write(a, ['same', 'x', 'same', 'y', 'z']);
    lan.clock.advance(DAY);
    const { retention } = retentionOf(lan, a, { versions: 1, ageMs: 1_000 });
    await retention.run();
    expect(await texts(a, ['same', 'x', 'y', 'z'])).toEqual(['same', 'z']);
    await write(a, ['new'], OTHER_PAGE);
    lan.clock.advance(DAY);
    await retention.run();
    expect(await texts(a, ['same', 'z', 'new'])).toEqual(['z', 'new']);
  });

  it('keeps the content of a sibling until it is merged', async () => {
    const lan = new TestLan();
    const [a, b] = [await lan.add('a'), await lan.add('b')];
    await write(a, ['both']);
    lan.cut = () => true;
    await write(b, ['beside']);
    await write(a, ['1', '2', '3']);
    lan.cut = () => false;
    await lan.syncAll();
    lan.clock.advance(DAY);
    const { retention } = retentionOf(lan, a, { versions: 1, ageMs: 1_000 });
    await retention.run();
    const names = ['both', 'beside', '1', '2', '3', 'merge'];
    expect(await texts(a, names)).toEqual(['beside', '3']);
    await write(a, ['merge']);
    lan.clock.advance(DAY);
    await retention.run();
    expect(await texts(a, names)).toEqual(['merge']);
  });

  it('ignores age while the quota is nearly used up', async () => {
    const lan = new TestLan();
    const a = await lan.add('a', { maxContentBytes: 20 * 257 });
    const names = ['1', '2', '3', '4', '5', '6', '7', '8', '9'];
    await write(a, names);
    await retentionOf(lan, a, { versions: 1, ageMs: DAY }).retention.run();
    const left = await texts(a, names);
    expect(left.at(-1)).toBe('9');
    expect(left.length).toBeLessThan(9);
    expect(a.contents.usage.part).toBeLessThan(0.8);
  });

  it('rebuilds its index when the setting changes, and resumes after a crash', async () => {
    const lan = new TestLan();
    const a = await lan.add('a');
    const names = ['1', '2', '3', '4', '5', '6'];
    await write(a, names);
    lan.clock.advance(DAY);
    await retentionOf(lan, a, { versions: 4, ageMs: 1_000 }).retention.run();
    expect(await texts(a, names)).toEqual(['3', '4', '5', '6']);
    const again = await lan.restart(a);
    await retentionOf(lan, again, { versions: 2, ageMs: 1_000 }).retention.run();
    expect(await texts(again, names)).toEqual(['5', '6']);
    await retentionOf(lan, again, { versions: 3, ageMs: 1_000 }).retention.run();
    expect(await texts(again, names)).toEqual(['5', '6']);
  });

  it('unpins only large contents that this host stored', async () => {
    const lan = new TestLan();
    const a = await lan.add('a');
    const [mine, theirs] = [pinOf('large, mine'), pinOf('large, theirs')];
    const address = parseSeries(PAGE);
    for (const pin of [mine, theirs, pinOf('last')]) {
      await a.writer.write(address, { pin, size: 100_000, type: 'text/plain' });
    }
    await a.contents.setForVersions(mine, true);
    lan.clock.advance(DAY);
    const { retention, givenUp: unpinned } = retentionOf(lan, a, { versions: 1, ageMs: 1_000 }, [
      mine,
    ]);
    await retention.run();
    expect(unpinned).toEqual([mine]);
  });

  it('keeps large content that was stored before its versions or is announced', async () => {
    const lan = new TestLan();
    const a = await lan.add('a');
    const [before, announced] = [pinOf('of the first release'), pinOf('announced')];
    for (const pin of [before, announced, pinOf('last')]) {
      await a.writer.write(parseSeries(PAGE), { pin, size: 100_000, type: 'text/plain' });
    }
    await a.contents.setForVersions(announced, true);
    await a.contents.setForVersions(announced, false);
    lan.clock.advance(DAY);
    const own = [before, announced];
    const { retention, givenUp: unpinned } = retentionOf(
      lan,
      a,
      { versions: 1, ageMs: 1_000 },
      own,
    );
    await retention.run();
    expect(unpinned).toEqual([]);
  });

  it('unpins nothing during an upload, which may have the same bytes', async () => {
    const lan = new TestLan();
    const a = await lan.add('a');
    const own = ['one', 'two'].map(pinOf);
    for (const pin of [...own, pinOf('last')]) {
      await a.writer.write(parseSeries(PAGE), { pin, size: 100_000, type: 'text/plain' });
      await a.contents.setForVersions(pin, true);
    }
    lan.clock.advance(DAY);
    const rule = { versions: 1, ageMs: 1_000 };
    const { retention, givenUp: unpinned } = retentionOf(
      lan,
      a,
      rule,
      own,
      (gone) => gone.length === 1,
    );
    await retention.run();
    expect(unpinned).toHaveLength(1);
    unpinned.push('the other one is stored');
    await retention.run();
    expect(unpinned).toHaveLength(4);
  });
});

it('reading a pruned content returns GONE, unless another host still has it', async () => {
  const lan = new TestLan();
  const [a, b] = [await lan.add('a'), await lan.add('b')];
  await write(a, ['old', 'new']);
  lan.clock.advance(DAY);
  await retentionOf(lan, a, { versions: 1, ageMs: 1_000 }).retention.run();
  const self = a.signer.peerId;
  const versions = versionsOf(lan, a);
  const store = new MemoryStore();
  const { clock } = lan;
  const resolver = new Resolver({}, { store, versions, rules, self, clock, log: quietLogger });
  const first = PAGE.replace('handbook/', 'handbook/*~1/');
  const found = await resolver.resolve(first);
  expect([found.bytes, found.holders]).toEqual([utf8Bytes('old'), [b.signer.peerId]]);
  await b.contents.drop([pinOf('old')]);
  clock.advance(10_000);
  for (const address of [first, PAGE.replace('handbook/', `handbook/*=${pinOf('old')}/`)]) {
    const error = await errorOf(() => resolver.resolve(address));
    expect([error.code, error.why]).toEqual(['GONE', expect.stringContaining(self)]);
    expect(error.details).toMatchObject({ version: 1, writer: self });
  }
  expect((await versions.prunedVersion(pinOf('old')))?.seq).toBe(1);
  expect(await versions.prunedVersion(pinOf('new'))).toBeUndefined();
});

it('a pruned content is restored when it is written again', async () => {
  const lan = new TestLan();
  const [a, b] = [await lan.add('a'), await lan.add('b')];
  await write(a, ['old', 'new']);
  lan.clock.advance(DAY);
  const { retention } = retentionOf(lan, a, { versions: 1, ageMs: 1_000 });
  await retention.run();
  lan.cut = () => true;
  await write(b, ['old']);
  lan.cut = () => false;
  await a.exchange.antiEntropy.sync(b.signer.peerId);
  await retention.run();
  expect(await texts(a, ['old', 'new'])).toEqual(['old']);
});
