/**
 * Tests version replication with one Byzantine member that sends well-formed messages. Honest hosts
 * must keep their data, stay available and use bounded memory.
 */
import { describe, expect, it, onTestFinished } from 'vitest';
import type { VersionId } from '../../../src/base/brands.ts';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { contentPin } from '../../../src/base/codec.ts';
import { pause } from '../../../src/base/pause.ts';
import type { Signer } from '../../../src/base/ports.ts';
import { parseSeries } from '../../../src/ucxl/parse.ts';
import { Resolver } from '../../../src/ucxl/resolver.ts';
import {
  signVersion,
  type Version,
  type VersionBody,
} from '../../../src/ucxl/versions/store/version.ts';
import { ReceiveBuffers } from '../../../src/ucxl/versions/sync/receive-buffers.ts';
import * as wire from '../../../src/ucxl/versions/sync/wire.ts';
import { quietLogger, testSigner } from '../../support/world.ts';
import { MemoryStore, rules } from '../support.ts';
import { CLUSTER, PAGE, putText, type TestHost, TestLan, versionsOf } from './support.ts';

const { TOPICS } = wire;
const UNKNOWN_INCARNATION = '77'.repeat(16);
const UNKNOWN_HASH = new Uint8Array(32).fill(7);
const inventedId = (n: number) => `${n}`.padStart(64, '0') as VersionId;
const pinOf = (text: string): string => contentPin(utf8Bytes(text));
const hang = () => () => new Promise<never>(() => {});

function signed(signer: Signer, body: Partial<VersionBody>): Version {
  const first = {
    at: PAGE,
    seq: 1,
    parents: [],
    timeMs: 1,
    pin: null,
    size: 0,
    type: 'text/plain',
  };
  return signVersion(signer, CLUSTER, { ...first, ...body });
}

/** Two honest hosts with the given limits, and the faulty host `mallory`, which has none. */
async function cluster(limits: Parameters<TestLan['add']>[1] = {}) {
  const lan = new TestLan();
  const ann = await lan.add('ann', limits);
  const ben = await lan.add('ben', limits);
  const mallory = await lan.add('mallory');
  const push = (to: TestHost, versions: readonly Version[], texts: readonly string[] = []) => {
    const push = { versions: versions.map((one) => one.envelope), contents: texts.map(utf8Bytes) };
    return lan.ask(mallory.signer.peerId, to, TOPICS.push, wire.encodePush(push));
  };
  /** Makes `mallory` send a fixed response on one topic. */
  const respond = (topic: string, response: Uint8Array) =>
    lan.override(mallory, topic, () => async () => response);
  const offline = async (work: () => Promise<unknown>) => {
    lan.cut = () => true;
    await work();
    lan.cut = () => false;
  };
  return { lan, ann, ben, mallory, push, respond, offline };
}

const sync = (host: TestHost, from: TestHost) => host.exchange.antiEntropy.sync(from.signer.peerId);
const feedOf = (ids: readonly VersionId[], incarnation = UNKNOWN_INCARNATION) =>
  wire.encodeFeedPage({ life: incarnation, from: 0, end: ids.length, hash: UNKNOWN_HASH, ids });
const listOf = (ids: readonly VersionId[]) =>
  wire.encodeListResponse({ sums: new Map(), ids, status: { epoch: 0, members: 0, voters: 0 } });
const getResponseOf = (versions: readonly Version[], done = versions.length) =>
  wire.encodeGetResponse({ done, versions: versions.map((one) => one.envelope), contents: [] });

describe('P3: responses during replication', () => {
  it.each([
    ['versions', { versions: [new Uint8Array(9), new Uint8Array(9)], contents: [] }],
    ['contents', { versions: [], contents: [new Uint8Array(9)] }],
  ])('abort the sync if they contain more %s than were requested', async (_, items) => {
    const { ann, mallory, respond } = await cluster();
    respond(TOPICS.feed, feedOf([inventedId(1), inventedId(2)]));
    respond(TOPICS.get, wire.encodeGetResponse({ done: 1, ...items }));
    await expect(sync(ann, mallory)).rejects.toThrow('contains more items than requested');
  });

  it('cannot substitute another version for the requested one', async () => {
    const { ann, mallory, respond } = await cluster();
    respond(TOPICS.feed, feedOf([inventedId(1)]));
    respond(TOPICS.get, getResponseOf([signed(mallory.signer, {})]));
    await sync(ann, mallory);
    expect(ann.store.end).toBe(0);
  });

  it.each(['one address', 'a comparison of ids'])(
    'for %s stop when the buffer is full',
    async (kind) => {
      const bufferBytes = 8_192;
      const { lan, ann, mallory, respond } = await cluster({ bufferBytes });
      const orphans = Array.from({ length: 100 }, (_, n) =>
        signed(mallory.signer, { seq: 2, parents: [inventedId(n)] }),
      );
      const byId = new Map(orphans.map((orphan) => [orphan.id, orphan]));
      const sums = new Map([['00', { count: 1, total: 1n }]]);
      respond(TOPICS.feed, feedOf([]));
      respond(
        TOPICS.ids,
        wire.encodeListResponse({
          sums,
          ids: [...byId.keys()].sort(),
          status: { epoch: 0, members: 0, voters: 0 },
        }),
      );
      let sentBytes = 0;
      lan.override(mallory, TOPICS.get, () => async (_, body) => {
        // Respond to a request for an invented parent with yet another orphan.
        const [id = inventedId(0)] = wire.decodeGetRequest(body).ids;
        const version =
          byId.get(id) ?? signed(mallory.signer, { seq: 2, parents: [inventedId(sentBytes)] });
        sentBytes += version.envelope.length;
        if (sentBytes > 4 * bufferBytes) throw new Error('enough');
        return getResponseOf([version]);
      });
      await (kind === 'one address' ? ann.exchange.catchUp.forWrite(PAGE) : sync(ann, mallory));
      expect(sentBytes).toBeGreaterThan(bufferBytes);
      expect(sentBytes).toBeLessThan(bufferBytes + 1_024);
    },
  );

  it('from an honest member all arrive through its feed if the buffer is too small', async () => {
    const { ann, ben, offline } = await cluster({ bufferBytes: 1_024 });
    await offline(async () => {
      for (let n = 0; n < 20; n++) await putText(ben, `${n}`);
    });
    // Simulate lost rows: the cursor is at the end, but the versions are missing.
    await ann.store.saveCursor(ben.signer.peerId, {
      life: ben.store.incarnation,
      n: ben.store.end,
    });
    await sync(ann, ben);
    expect(ann.store.end).toBeLessThan(20);
    await sync(ann, ben);
    expect(ann.store.hash).toEqual(ben.store.hash);
  });

  it('share one budget per peer, which is released when a transfer fails', async () => {
    const [one, other] = [await testSigner('one'), await testSigner('other')];
    const large = { ...signed(one, {}), envelope: new Uint8Array(750) };
    const buffers = new ReceiveBuffers(1_000);
    const fits = ({ peerId }: Signer) => buffers.use(peerId, async (buffer) => buffer.add(large));
    const failing = buffers.use(one.peerId, async (buffer) => {
      expect([buffer.add(large), buffer.add(large)]).toEqual([true, true]);
      expect([await fits(one), await fits(other)]).toEqual([false, true]);
      throw new Error('disconnected');
    });
    await expect(failing).rejects.toThrow('disconnected');
    expect(await fits(one)).toBe(true);
  });

  it("do not keep a host from fetching another member's versions", async () => {
    const { ann, ben, mallory, respond, offline } = await cluster();
    await offline(() => putText(ben, 'to be suppressed'));
    respond(TOPICS.feed, feedOf((await ben.store.page(0, 1)).ids, ben.store.incarnation));
    await sync(ann, mallory);
    await sync(ann, ben);
    expect(ann.store.hash).toEqual(ben.store.hash);
  });
});

describe('a member that lists versions but does not deliver them', () => {
  async function listing() {
    const world = await cluster();
    const { lan, ben, respond, offline } = world;
    await offline(() => putText(ben, 'first'));
    respond(TOPICS.ids, listOf([inventedId(1)]));
    // Make the faulty member respond first.
    lan.latency = (to) => pause(lan.clock, to === ben.signer.peerId ? 50 : 1);
    return world;
  }

  it.each(['denies having them', 'hangs', 'sends an orphan'])(
    'is skipped for a write if it %s',
    async (how) => {
      const { lan, ann, mallory, respond } = await listing();
      const orphan = signed(mallory.signer, { seq: 9, parents: [inventedId(2)] });
      if (how === 'hangs') lan.override(mallory, TOPICS.get, hang);
      if (how === 'sends an orphan') respond(TOPICS.get, getResponseOf([orphan]));
      await lan.runUntilSettled(ann.exchange.catchUp.forWrite(PAGE));
      expect((await lan.runUntilSettled(putText(ann, 'second'))).version.seq).toBe(2);
    },
  );

  it('is skipped for a quorum read, which waits for an honest member', async () => {
    const { lan, ann, ben } = await listing();
    await lan.runUntilSettled(ann.exchange.catchUp.forRead(PAGE));
    expect(ann.store.hash).toEqual(ben.store.hash);
  });

  it.each([
    ['another member', 'ben', 'BUSY'],
    ['an invented identity', 'nobody', undefined],
  ])(
    'blocks a write only if another member signed part of the history (%s, %s, %s)',
    async (_, name, code) => {
      const { lan, ann, respond } = await listing();
      respond(
        TOPICS.get,
        getResponseOf([signed(await testSigner(name), { seq: 9, parents: [inventedId(2)] })]),
      );
      const error = await lan
        .runUntilSettled(ann.exchange.catchUp.forWrite(PAGE))
        .catch((thrown) => thrown);
      expect(error?.code).toBe(code);
    },
  );

  it('blocks writes only for the first five minutes if no other member is online', async () => {
    const { lan, ann, ben } = await listing();
    lan.cut = (from, to) => [from, to].includes(ben.signer.peerId);
    await expect(lan.runUntilSettled(ann.exchange.catchUp.forWrite(PAGE))).rejects.toMatchObject({
      code: 'BUSY',
    });
    lan.clock.advance(300_000);
    await lan.runUntilSettled(ann.exchange.catchUp.forWrite(PAGE));
  });

  it('delays catch-up by at most five minutes', async () => {
    const { lan, ann, ben, mallory } = await cluster();
    ann.exchange.start();
    onTestFinished(() => ann.exchange.stop());
    await sync(ann, ben);
    // A member that has just reconnected counts as not yet tried.
    lan.override(mallory, TOPICS.feed, hang);
    lan.clock.advance(10_000);
    lan.notifyPeer(ann, mallory.signer.peerId);
    expect(ann.exchange.catchUp.isDone).toBe(false);
    lan.clock.advance(300_000);
    lan.notifyPeer(ann, mallory.signer.peerId);
    expect(ann.exchange.catchUp.isDone).toBe(true);
  });
});

describe("a claim that a voter's disk was rolled back", () => {
  it.each(['no', 'a malformed', "another host's", 'a genuine earlier'])(
    'is ignored with %s checkpoint',
    async (kind) => {
      const { lan, ann, ben, mallory } = await cluster();
      await putText(ann, 'first');
      await sync(mallory, ann);
      await sync(mallory, ben);
      const checkpoint = new Map([
        ['a malformed', new Uint8Array(80)],
        ["another host's", await mallory.store.checkpointOf(ann.signer.peerId)],
        ['a genuine earlier', await mallory.store.checkpointOf(ben.signer.peerId)],
      ]).get(kind);
      expect(checkpoint === undefined).toBe(kind === 'no');
      for (const incarnation of [UNKNOWN_INCARNATION, ben.store.incarnation]) {
        const claim = {
          life: incarnation,
          from: 50,
          hash: UNKNOWN_HASH,
          ...(checkpoint && { checkpoint }),
        };
        await lan.ask(mallory.signer.peerId, ben, TOPICS.feed, wire.encodeFeedRequest(claim));
      }
      lan.cut = (from, to) => [from, to].includes(mallory.signer.peerId);
      expect((await putText(ann, 'second', { ifVersion: 1 })).version.seq).toBe(2);
      expect(ben.rollbacks).toEqual([]);
    },
  );
});

describe('the quota for versions', () => {
  const maxBytes = 32_768;
  const batch = (author: Signer, name: string, length: number) =>
    Array.from({ length }, (_, n) => signed(author, { at: `${PAGE}/${name}/${n}` }));

  it('lets honest hosts write and converge after an author sent each of them different versions', async () => {
    const { lan, ann, ben, mallory, push } = await cluster({ maxBytes });
    const honest = [ann, ben];
    for (const name of ['cat', 'dan', 'eva']) honest.push(await lan.add(name, { maxBytes }));
    lan.cut = (from, to) => [from, to].includes(mallory.signer.peerId);
    for (const host of honest) await push(host, batch(mallory.signer, host.name, 60));
    await lan.syncAll();
    expect(ann.store.usage.bytes).toBeGreaterThan(2 * maxBytes);
    for (const host of honest) await putText(host, host.name);
    for (const host of honest) expect(host.store.hash).toEqual(ann.store.hash);
    expect((await ann.store.latest(parseSeries(PAGE)))?.seq).toBe(honest.length);
  });

  it('is bounded for an author whose versions an accomplice relays', async () => {
    const { ann, push } = await cluster({ maxBytes });
    await push(ann, batch(await testSigner('author'), 'relayed', 300));
    // These versions are deletions, which may use twice the quota.
    expect(ann.store.usage.bytes).toBeLessThan(2 * 3 * (9 / 16) * maxBytes + 1_024);
    await putText(ann, 'still possible');
  });
});

describe('the quota for contents', () => {
  it('does not charge an identity that the sender invented', async () => {
    const { lan, ann, mallory, push } = await cluster();
    const invented = await testSigner('invented');
    lan.nonMembers.add(invented.peerId);
    const body = { pin: pinOf('text'), size: 4 };
    await push(ann, [signed(mallory.signer, body), signed(invented, body)], ['text']);
    expect(ann.contents.usage.largest?.author).toBe(mallory.signer.peerId);
  });

  it('does not charge an author again for a dropped content that a peer replays', async () => {
    const { ann, ben, push } = await cluster();
    const { version } = await putText(ben, 'old', { keep: 1 });
    await putText(ben, 'new');
    await ann.compactor.flush();
    const { bytes } = ann.contents.usage;
    expect(wire.decodePushResponse(await push(ann, [version], ['old'])).taken).toEqual(['known']);
    expect(ann.contents.usage.bytes).toBe(bytes);
  });
});

describe('A9: a request id that another member reuses', () => {
  const request = '5a'.repeat(16);
  const OTHER = `${PAGE}/other`;
  const putOn = (lan: TestLan, host: TestHost) => {
    const versions = versionsOf(lan, host);
    const self = host.signer.peerId;
    const deps = {
      store: new MemoryStore(),
      versions,
      rules,
      self,
      clock: lan.clock,
      log: quietLogger,
    };
    const resolver = new Resolver({}, deps);
    return (text: string, at = PAGE) =>
      versions.put(resolver, at, utf8Bytes(text), { request, ifVersion: 0, type: 'text/plain' });
  };

  it.each([
    ['at another address', { at: OTHER, pin: pinOf('mine') }],
    ['with another content', { at: PAGE, pin: pinOf('theirs') }],
    ['with another type', { at: PAGE, pin: pinOf('mine'), type: 'text/html' }],
  ])('%s does not change the result of a retry on any host', async (_, body) => {
    const { lan, ann, ben, mallory, push } = await cluster();
    const first = await putOn(lan, ann)('mine');
    const parent = await putText(mallory, 'so that the next version ranks higher', { at: body.at });
    const { seq, id } = parent.version;
    await push(ben, [signed(mallory.signer, { ...body, request, seq: seq + 1, parents: [id] })]);
    await lan.syncAll();
    for (const host of [ann, ben]) {
      const { version } = await putText(host, 'mine', { request });
      expect([version.seq, version.pin]).toEqual([first.version, first.pin]);
    }
    expect(await putOn(lan, ben)('mine')).toMatchObject({ version: 1, pin: first.pin });
  });

  it('does not block the write if it was used earlier at another address', async () => {
    const { lan, ann, mallory } = await cluster();
    await putText(mallory, 'theirs', { request, at: OTHER });
    expect(await putOn(lan, ann)('mine')).toMatchObject({ version: 1 });
  });

  it("is still a conflict when the host's own client reuses it", async () => {
    const { lan, ann } = await cluster();
    const put = putOn(lan, ann);
    await put('mine');
    for (const at of [PAGE, OTHER])
      await expect(put('different', at)).rejects.toThrow('already used for a different write');
  });
});
