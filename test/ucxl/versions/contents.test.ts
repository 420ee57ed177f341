/**
 * Tests how the contents of versions are replicated, deduplicated and limited by quota. Small
 * contents are stored on every host, and large ones as blocks. A *pin* is a content's CID.
 */
import { describe, expect, it, vi } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { contentPin } from '../../../src/base/codec.ts';
import { pause } from '../../../src/base/pause.ts';
import { encodeBlockList } from '../../../src/dht/blocks/list.ts';
import type { WriteOutcome } from '../../../src/dht/refusal.ts';
import { type BlockStorage, readAll } from '../../../src/ucxl/content.ts';
import { Resolver } from '../../../src/ucxl/resolver.ts';
import { ContentStore } from '../../../src/ucxl/versions/store/content-store.ts';
import { decodeGetRequest, encodePush, TOPICS } from '../../../src/ucxl/versions/sync/wire.ts';
import type { VersionPutOptions } from '../../../src/ucxl/versions/versions.ts';
import { memoryKeyValue, quietLogger, testSigner } from '../../support/world.ts';
import { errorOf, MemoryStore, rules } from '../support.ts';
import { PAGE, putText, type TestHost, TestLan, versionsOf } from './support.ts';

const pinOf = (text: string): string => contentPin(utf8Bytes(text));
const { peerId: AUTHOR } = await testSigner('author');
const { peerId: OTHER } = await testSigner('other');
const KIB = 1_024;

describe('a host that joins late', () => {
  const requests = (lan: TestLan, host: TestHost): string[][] => {
    const requested: string[][] = [];
    lan.override(host, TOPICS.get, (honest) => (from, body) => {
      const { pins } = decodeGetRequest(body);
      if (pins.length > 0) requested.push([...pins]);
      return honest(from, body);
    });
    return requested;
  };

  it('fetches all contents, starting with those of the latest versions', async () => {
    const lan = new TestLan();
    const first = await lan.add('first');
    for (const n of [1, 2, 3]) {
      await putText(first, `a${n}`, { at: 'ucxl://shared:notes@lab:handbook/a' });
      await putText(first, `b${n}`, { at: 'ucxl://shared:notes@lab:handbook/b' });
    }
    const requested = requests(lan, first);
    const late = await lan.add('late');
    await late.exchange.antiEntropy.sync(first.signer.peerId);
    expect(requested).toEqual([['b3', 'a3', 'b2', 'a2', 'b1', 'a1'].map(pinOf)]);
    for (const text of ['a1', 'a2', 'a3', 'b1', 'b2', 'b3']) {
      expect(await late.contents.get(pinOf(text))).toEqual(utf8Bytes(text));
    }
  });

  it('resumes after a restart, and requests nothing twice', async () => {
    const lan = new TestLan();
    const first = await lan.add('first');
    for (const n of [1, 2, 3]) await putText(first, `text ${n}`);
    const late = await lan.add('late');
    lan.cut = (_from, _to, topic) => topic === TOPICS.get && late.store.end === 3;
    await late.exchange.antiEntropy.sync(first.signer.peerId);
    expect([late.store.end, await late.contents.has(pinOf('text 1'))]).toEqual([3, false]);
    const again = await lan.restart(late);
    lan.cut = () => false;
    const requested = requests(lan, first);
    again.exchange.start();
    lan.notifyPeer(again, first.signer.peerId);
    for (let s = 0; s < 70; s++) await lan.runUntilSettled(pause(lan.clock, 1_000));
    for (const n of [1, 2, 3]) expect(await again.contents.has(pinOf(`text ${n}`))).toBe(true);
    expect(requested.flat().sort()).toEqual([1, 2, 3].map((n) => pinOf(`text ${n}`)).sort());
    await lan.runUntilSettled(again.exchange.stop());
  });

  it('can read a content from a peer before it has its own replica', async () => {
    const lan = new TestLan();
    const [first, , late] = [await lan.add('a'), await lan.add('b'), await lan.add('late')];
    lan.cut = (_from, to) => to === late.signer.peerId;
    await putText(first, 'text');
    lan.cut = () => false;
    const [holder, bytes] = await late.exchange.fetcher.find(pinOf('text'));
    expect([holder !== undefined, bytes]).toEqual([true, utf8Bytes('text')]);
    expect(await late.exchange.fetcher.find(pinOf('never written'))).toBe('absent');
  });
});

/** Creates `Versions` and a resolver, wired as in a real node. */
function resolverOf(lan: TestLan, host: TestHost, blocks?: BlockStorage) {
  const self = host.signer.peerId;
  const versions = versionsOf(lan, host);
  const store = new MemoryStore();
  const { clock } = lan;
  const resolver = new Resolver(
    {},
    {
      store,
      versions,
      rules,
      self,
      clock,
      log: quietLogger,
      ...(blocks === undefined ? {} : { blocks }),
    },
  );
  return { store, versions, resolver };
}

describe('a small content', () => {
  it('needs no DHT record, and resolves by pin on every host', async () => {
    const lan = new TestLan();
    const [a, b] = [await lan.add('a'), await lan.add('b')];
    await lan.syncAll();
    const [writer, reader] = [resolverOf(lan, a), resolverOf(lan, b)];
    const put = writer.versions.put(writer.resolver, PAGE, utf8Bytes('text'), {});
    const { address } = await lan.runUntilSettled(put);
    expect(writer.store.puts).toEqual([]);
    const found = await reader.resolver.resolve(address);
    expect([found.bytes, found.source]).toEqual([utf8Bytes('text'), 'local']);
    await reader.resolver.repair(address);
    expect(reader.store.puts).toEqual([]);
  });

  it('is read from a peer if this host lacks it', async () => {
    const lan = new TestLan();
    const [a, b] = [await lan.add('a'), await lan.add('b', { maxContentBytes: 0 })];
    await putText(a, 'text');
    const found = await resolverOf(lan, b).resolver.resolve(PAGE);
    expect([found.bytes, found.source]).toEqual([utf8Bytes('text'), 'dht']);
    expect(found.holders).toEqual([a.signer.peerId]);
  });
});

describe('a large content', () => {
  const large = (i: number) => new Uint8Array(40 * KIB).fill(i);

  async function writer(outcome: Partial<WriteOutcome> = {}) {
    const pins = new Set<string>();
    const blocks: BlockStorage = {
      async add(source, accept) {
        const bytes = await readAll(source as AsyncIterable<Uint8Array>, 40 * KIB);
        const list = encodeBlockList({ size: bytes.length, chunks: [contentPin(bytes)] });
        const root = contentPin(list);
        await accept?.(root);
        pins.add(root);
        return { root, list, size: bytes.length };
      },
      ensure: async () => ({ ack: 'quorum', holders: [AUTHOR], pending: 0, ...outcome }),
      has: (pin) => pins.has(pin),
      describe: () => ({ list: undefined }),
      async *read() {},
    };
    const lan = new TestLan();
    const host = await lan.add('a');
    const { versions, resolver } = resolverOf(lan, host, blocks);
    const put = (bytes: Uint8Array, options: VersionPutOptions = {}) =>
      lan.runUntilSettled(versions.put(resolver, PAGE, bytes, options));
    return { lan, host, pins, versions, resolver, put };
  }

  it('may be pruned with its versions only if this host did not already have it', async () => {
    const { host, versions, resolver, put } = await writer();
    const { pin: known } = await resolver.putContent(PAGE, large(1));
    expect((await put(large(1))).pin).toBe(known);
    expect(await host.contents.isForVersions(known)).toBe(false);
    const { pin } = await put(large(2));
    expect(await host.contents.isForVersions(pin)).toBe(true);
    await versions.keepForever(pin);
    expect(await host.contents.isForVersions(pin)).toBe(false);
  });

  it('is reported on the hosts that have its blocks', async () => {
    const { put } = await writer();
    expect((await put(large(1))).holders).toEqual([AUTHOR]);
  });

  it('states the rate of a slow transfer if its version misses the quorum', async () => {
    const { lan, put } = await writer({ ack: 'quorum', bytesPerSecond: 2 * KIB });
    await lan.add('b');
    lan.cut = (_from, _to, topic) => topic === TOPICS.push;
    await expect(put(large(1), { require: 'quorum' })).rejects.toMatchObject({
      code: 'NO_QUORUM',
      message: expect.stringContaining('version 1 was stored'),
      why: expect.stringContaining('2 KiB/s'),
      details: { version: 1, bytesPerSecond: 2 * KIB },
    });
  });

  it('gets no version if its blocks miss the quorum', async () => {
    const { host, put } = await writer({ ack: 'local' });
    const error = await errorOf(() => put(large(1), { require: 'quorum' }));
    expect([error.code, error.details]).toEqual([
      'NO_QUORUM',
      expect.objectContaining({ stored: false }),
    ]);
    expect(host.store.end).toBe(0);
  });
});

describe('a retried request', () => {
  const request = 'ab'.repeat(16);

  it('restores the content if the version arrived without it', async () => {
    const lan = new TestLan();
    const a = await lan.add('a');
    await putText(a, 'text', { request });
    const b = await lan.add('b');
    lan.cut = (_from, _to, topic) => topic === TOPICS.get && b.store.end === 1;
    await b.exchange.antiEntropy.sync(a.signer.peerId);
    lan.cut = () => true;
    expect([b.store.end, await b.contents.has(pinOf('text'))]).toEqual([1, false]);
    await putText(b, 'text', { request });
    expect([b.store.end, await b.contents.has(pinOf('text'))]).toEqual([1, true]);
  });

  it('with different content is refused before that content is replicated', async () => {
    const lan = new TestLan();
    const a = await lan.add('a');
    const { versions, resolver } = resolverOf(lan, a);
    const storeContent = vi.spyOn(resolver, 'storeContent');
    const put = (text: string) =>
      lan.runUntilSettled(versions.put(resolver, PAGE, utf8Bytes(text), { request }));
    await put('text');
    expect((await errorOf(() => put('other'))).code).toBe('CONFLICT');
    expect(storeContent.mock.settledResults.map(({ type }) => type)).toEqual([
      'fulfilled',
      'rejected',
    ]);
  });
});

it('plaintext replaces encrypted content only if the writer asks for that explicitly', async () => {
  const lan = new TestLan();
  const host = await lan.add('a');
  const { versions, resolver } = resolverOf(lan, host);
  const put = (text: string, options: VersionPutOptions) =>
    lan.runUntilSettled(versions.put(resolver, PAGE, utf8Bytes(text), options));
  const request = '5e'.repeat(16);
  await put('before', { request });
  await put('sealed', { readers: 'some' });
  expect((await errorOf(() => put('open', {}))).code).toBe('REFUSED_BY_POLICY');
  expect(await host.contents.has(pinOf('open'))).toBe(false);
  expect((await put('before', { request })).version).toBe(1);
  expect((await put('open', { readers: 'all' })).version).toBe(3);
});

describe('the quota for small contents', () => {
  const fill = (i: number): Uint8Array => new Uint8Array(2 * KIB).fill(i);
  const by = (author: typeof AUTHOR, contents: readonly Uint8Array[]) =>
    new Map(contents.map((bytes) => [contentPin(bytes), author] as const));

  it('limits one author to half, evicts nothing, and leaves space for other authors', async () => {
    const contents = await ContentStore.open(memoryKeyValue(), { maxBytes: 20 * KIB });
    const [many, few] = [[1, 2, 3, 4, 5, 6].map(fill), [7, 8].map(fill)];
    const { added, overQuota: left } = await contents.put(many, by(AUTHOR, many));
    expect([added.length, left.length]).toEqual([4, 2]);
    expect((await contents.put(few, by(OTHER, few))).overQuota).toEqual([]);
    for (const pin of added) expect(await contents.has(pin)).toBe(true);
    expect(contents.usage).toMatchObject({ part: 0.9, largest: { author: AUTHOR } });
  });

  it("refuses new contents when full, but still accepts peers' version records", async () => {
    const lan = new TestLan();
    const [full, other] = [await lan.add('full', { maxContentBytes: 0 }), await lan.add('other')];
    const error = await errorOf(() => putText(full, 'text'));
    expect([error.code, error.message]).toEqual([
      'TOO_LARGE',
      expect.stringMatching(
        /reached its quota of half of the small content store|small content store on this host is full/,
      ),
    ]);
    const { holders } = await putText(other, 'text');
    expect([full.store.end, await full.contents.has(pinOf('text'))]).toEqual([1, false]);
    expect(holders, 'who lacks the content is none').toEqual([other.signer.peerId]);
    expect((await full.exchange.fetcher.find(pinOf('text')))?.[1]).toEqual(utf8Bytes('text'));
  });

  it("is released if the content's version is refused", async () => {
    const lan = new TestLan();
    const [a, b] = [await lan.add('a'), await lan.add('b', { maxBytes: 0 })];
    const { version } = await putText(a, 'text');
    const push = { versions: [version.envelope], contents: [utf8Bytes('text')] };
    await lan.ask(a.signer.peerId, b, TOPICS.push, encodePush(push));
    expect([b.contents.usage.bytes, await b.contents.has(pinOf('text'))]).toEqual([0, false]);
  });

  it('has the same usage after a restart', async () => {
    const kv = memoryKeyValue();
    const contents = await ContentStore.open(kv);
    const some = [1, 2, 3].map(fill);
    await contents.put(some, by(AUTHOR, some));
    await contents.drop([contentPin(fill(2))]);
    expect((await ContentStore.open(kv)).usage).toEqual(contents.usage);
    expect(contents.usage.bytes).toBeGreaterThan(4 * KIB);
  });
});
