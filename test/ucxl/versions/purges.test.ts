/** Which versions and contents a purge covers when hosts write concurrently. */
import { describe, expect, it } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { contentPin } from '../../../src/base/codec.ts';
import { parseConcrete } from '../../../src/ucxl/parse.ts';
import { Eraser } from '../../../src/ucxl/versions/erase/eraser.ts';
import { Purges } from '../../../src/ucxl/versions/erase/purges.ts';
import { Uploads } from '../../../src/ucxl/versions/erase/uploads.ts';
import { signVersion, type Version } from '../../../src/ucxl/versions/store/version.ts';
import { TOPICS } from '../../../src/ucxl/versions/sync/wire.ts';
import { quietLogger as log } from '../../support/world.ts';
import { CLUSTER, PAGE, putText, type TestHost, TestLan, versionsOf } from './support.ts';

const purge = (lan: TestLan, host: TestHost) =>
  versionsOf(lan, host).purge(parseConcrete(PAGE), {});

it('purges concurrent versions that are older or have purged content, and keeps others', async () => {
  const lan = new TestLan();
  const [a, b] = [await lan.add('a'), await lan.add('b')];
  await lan.syncAll();
  lan.cut = () => true;
  const versions = [await putText(a, 'secret'), await putText(b, 'unseen secret')];
  lan.clock.advance(1_000);
  await purge(lan, a);
  lan.clock.advance(1_000);
  versions.push(await putText(b, 'secret'), await putText(b, 'new work'));
  lan.cut = () => false;
  await lan.syncAll();
  versions.push(await putText(a, 'unseen secret'));
  for (const { purges } of [a, b]) {
    const markers = await Promise.all(versions.map(({ version }) => purges.markerOf(version)));
    expect(markers.map((marker) => marker?.seq)).toEqual([2, 2, 2, undefined, undefined]);
    await purges.settle();
    const revoked = await Promise.all(versions.map(({ version }) => purges.isRevoked(version.pin)));
    expect(revoked).toEqual([true, false, true, false, false]);
  }
});

it('spares later writes, although the clock of the purging host is fast', async () => {
  const lan = new TestLan();
  const [a, b] = [await lan.add('a'), await lan.add('b')];
  await putText(a, 'secret');
  await lan.syncAll();
  lan.cut = () => true;
  const purgedAtMs = lan.clock.wallMs();
  lan.clock.advance(1_000);
  const { version } = await putText(b, 'new work');
  // The clock of `a` now shows a time after that write.
  lan.clock.advance(60_000);
  await versionsOf(lan, a, { cautiousWallMs: () => purgedAtMs }).purge(parseConcrete(PAGE), {});
  lan.cut = () => false;
  await lan.syncAll();
  for (const { purges } of [a, b]) expect(await purges.markerOf(version)).toBeUndefined();
});

it('does not restore the content when its version is pushed again', async () => {
  const lan = new TestLan();
  const a = await lan.add('a');
  const { version } = await putText(a, 'secret');
  const pin = version.pin!;
  const bytes = (await a.contents.get(pin))!;
  await purge(lan, a);
  await a.contents.drop([pin]);
  await a.store.add([version], () => 'author', new Map([[pin, bytes]]));
  await a.contents.put([bytes], new Map([[pin, version.author]]));
  expect(await a.contents.has(pin)).toBe(false);
});

it('repeats an erasure that a restart interrupted, and spares a running write', async () => {
  const lan = new TestLan();
  let a = await lan.add('a');
  const pin = (await putText(a, 'secret')).version.pin!;
  await purge(lan, a);
  await a.contents.drop([pin]);
  a = await lan.restart(a);
  let sweeps = 0;
  const copies = { delete: async () => {}, sweep: async () => void sweeps++ };
  const eraser = new Eraser({ ...a, clock: lan.clock, log, copies });
  const unprotect = await eraser.protectWrite(pin);
  eraser.start();
  await a.purges.settle();
  await new Promise(setImmediate);
  expect([sweeps, await a.purges.isErased(pin)]).toEqual([0, false]);
  unprotect();
  await expect.poll(() => a.purges.isErased(pin)).toBe(true);
  expect(sweeps).toBe(1);
  await eraser.stop();
});

it('spares later writes if a retry on another host has left no head above the marker', async () => {
  const lan = new TestLan();
  const [a, b] = [await lan.add('a'), await lan.add('b')];
  await putText(a, 'original');
  await lan.syncAll();
  lan.cut = () => true;
  await purge(lan, a);
  lan.clock.advance(1_000);
  const request = 'ab'.repeat(16);
  await putText(a, 'retried', { request });
  for (const text of ['two', 'three']) await putText(b, text);
  const { version: retry } = await putText(b, 'retried', { request });
  lan.cut = () => false;
  await lan.syncAll();
  expect((await a.store.topHeads(PAGE, 9)).map(({ id }) => id)).toEqual([retry.id]);
  const { version } = await putText(a, 'original');
  await lan.syncAll();
  for (const { purges } of [a, b]) expect(await purges.markerOf(version)).toBeUndefined();
  expect((await putText(b, 'next')).version.parents).toEqual([version.id]);
});

it('resumes the purge of a history of several pages after a restart', async () => {
  const lan = new TestLan();
  let a = await lan.add('a');
  const versions: Version[] = [];
  for (let seq = 1; seq <= 10_100; seq++) {
    const parents = versions.slice(-1).map(({ id }) => id);
    const body = { at: PAGE, seq, parents, timeMs: 0, size: 1, type: '' };
    const pin = seq % 500 === 1 ? contentPin(utf8Bytes(`${seq}`)) : null;
    versions.push(signVersion(a.signer, CLUSTER, { ...body, pin }));
  }
  await a.store.add(versions);
  expect(await purge(lan, a)).toMatchObject({ purged: 20, isTruncated: true });
  const { version: later } = await putText(a, '1');
  expect(await a.purges.markerOf(later)).toBeUndefined();
  expect(a.purges.hasApplied(PAGE)).toBe(false);
  a = await lan.restart(a);
  await a.purges.settle();
  const isRevoked = await Promise.all(versions.map(({ pin }) => a.purges.isRevoked(pin)));
  expect(versions.filter(({ pin }, i) => pin !== null && !isRevoked[i])).toEqual([versions[0]]);
}, 180_000);

it('purges across a gap, and forgets dropped versions once they are erased', async () => {
  const lan = new TestLan();
  const [a, b] = [await lan.add('a'), await lan.add('b')];
  // This time is after the marker's, so only the floor shows that the version precedes it.
  const content = utf8Bytes('secret');
  const pin = contentPin(content);
  const secret = { pin, content, size: content.length, type: '', timeMs: lan.clock.wallMs() + 1e6 };
  await a.writer.write(parseConcrete(PAGE), secret);
  await lan.syncAll();
  lan.cut = () => true;
  await putText(a, 'missed');
  await purge(lan, a);
  await putText(a, 'missed too');
  const { version: later } = await putText(a, 'later', { keep: 1, mayDrop: true });
  await a.compactor.flush();
  lan.cut = () => false;
  await lan.syncAll();
  await b.compactor.flush();
  expect(await b.purges.markerOf(later)).toBeUndefined();
  const swept: unknown[] = [];
  const copies = { delete: async () => {}, sweep: async (what: unknown) => void swept.push(what) };
  const eraser = new Eraser({ ...b, clock: lan.clock, log, copies });
  eraser.start();
  await expect.poll(() => b.purges.isIdle).toBe(true);
  await eraser.stop();
  expect(swept).toEqual([[{ pin, isLarge: false }], 'all']);
  await b.contents.put([content], new Map([[pin, a.signer.peerId]]));
  for (const prefix of ['z/v/', 'z/p/', 'z/e/', `c/${pin}`])
    expect(await Array.fromAsync(b.kv.entries(prefix))).toEqual([]);
});

it('erases a content once, and not again after a restart', async () => {
  const lan = new TestLan();
  const a = await lan.add('a');
  const pin = (await putText(a, 'secret')).version.pin!;
  await purge(lan, a);
  for (const isErased of [false, true]) {
    const purges = await Purges.open({ ...a, nextTurn: async () => {} });
    await purges.settle();
    expect(await purges.isErased(pin)).toBe(isErased);
    for await (const page of purges.unerased()) await purges.markErased(page);
  }
});

it('leaves a valid time for a new write, whatever time a member has signed', async () => {
  const lan = new TestLan();
  const a = await lan.add('a');
  const pin = (await putText(a, 'secret')).version.pin!;
  await purge(lan, a);
  await a.purges.voidRequestsUntil(pin, Number.MAX_SAFE_INTEGER);
  expect(Number.isSafeInteger((await a.purges.revokedAt(pin))! + 1)).toBe(true);
});

describe('the upload of a write that fails', () => {
  const pin = contentPin(utf8Bytes('upload'));
  const MINUTE_MS = 60_000;

  async function setup() {
    const lan = new TestLan();
    const [a, b] = [await lan.add('a'), await lan.add('b'), await lan.add('c')];
    await lan.syncAll();
    const state = { isWanted: false, isInSync: true, published: 0 };
    const large = {
      isWanted: () => state.isWanted,
      unpin: async () => void Object.assign(state, { isWanted: false }),
      publish: async () => void state.published++,
    };
    /** A new instance has only the rows, as after a crash. */
    const open = () =>
      new Uploads({ ...a, clock: lan.clock, log, large, isInSync: () => state.isInSync });
    const uploads = open();
    const begin = async () => {
      const upload = await uploads.begin(PAGE, pin);
      state.isWanted = true;
      return upload;
    };
    /** Runs the background task for some minutes. */
    const run = async (one: Uploads, minutes = 1): Promise<void> => {
      one.start();
      for (let turn = 0; turn < 20 * minutes; turn++) {
        await new Promise(setImmediate);
        lan.clock.advance(MINUTE_MS / 20);
      }
      await one.stop();
    };
    /** Makes a conditional write whose proposal reaches only the voter `a`. */
    const leaveInDoubt = async (): Promise<void> => {
      const upload = await begin();
      lan.cut = (_from, _to, topic) => topic === TOPICS.accept;
      const write = putText(a, 'upload', { ifVersion: 0, beforeAccept: upload.propose });
      await expect(lan.runUntilSettled(write)).rejects.toThrow('is unknown');
      lan.cut = () => false;
      await upload.abort(false);
    };
    return { lan, a, b, state, uploads, open, begin, run, leaveInDoubt };
  }

  it('is unpinned when its last write has failed, unless it was wanted before', async () => {
    const { state, uploads, begin } = await setup();
    const [first, second] = [await begin(), await begin()];
    await first.abort(true);
    expect(state.isWanted).toBe(true);
    await second.abort(true);
    expect(state).toMatchObject({ isWanted: false, published: 0 });
    const [stored, refused] = [await begin(), await begin()];
    await stored.commit(async () => {});
    await refused.abort(true);
    await (await begin()).abort(true);
    expect(state.isWanted).toBe(true);
    state.isWanted = false;
    const announced = await begin();
    await uploads.keep(pin);
    await announced.abort(true);
    expect(state.isWanted).toBe(true);
  });

  it('stays if another file has the same content', async () => {
    const { b, state, begin } = await setup();
    const upload = await begin();
    await putText(b, 'upload', { at: `${PAGE}x` });
    await upload.abort(true);
    expect(state).toMatchObject({ isWanted: true, published: 1 });
  });

  it('is unpinned after a crash, once the host has synchronized', async () => {
    const { state, open, begin, run } = await setup();
    await begin();
    const restarted = open();
    state.isInSync = false;
    await run(restarted);
    expect([state.isWanted, await restarted.hasLeftovers({ at: PAGE, seq: 1 })]).toEqual([
      true,
      true,
    ]);
    state.isInSync = true;
    await run(restarted);
    expect([state.isWanted, await open().hasLeftovers({ at: PAGE, seq: 1 })]).toEqual([
      false,
      false,
    ]);
  });

  it('stays while the voters may complete the write, and is published when they do', async () => {
    const { lan, a, state, open, run, leaveInDoubt } = await setup();
    await leaveInDoubt();
    await run(open(), 30);
    expect(state).toMatchObject({ isWanted: true, published: 0 });
    a.exchange.proposer.start();
    await lan.runUntilSettled(new Promise((done) => a.store.onAdded(done)));
    await a.exchange.proposer.stop();
    await run(open());
    expect(state).toMatchObject({ isWanted: true, published: 1 });
  });

  it('is unpinned once all members have long had a rival of its proposal', async () => {
    const { b, state, uploads, run, leaveInDoubt } = await setup();
    await leaveInDoubt();
    await putText(b, 'rival');
    state.isInSync = false;
    await run(uploads, 30);
    state.isInSync = true;
    await run(uploads, 5);
    expect(state.isWanted).toBe(true);
    await run(uploads, 7);
    expect(state.isWanted).toBe(false);
  });

  it('is unpinned at once by a purge that covers its proposal', async () => {
    const { lan, b, state, uploads, run, leaveInDoubt } = await setup();
    await leaveInDoubt();
    await putText(b, 'rival');
    await purge(lan, b);
    await run(uploads);
    expect(state.isWanted).toBe(false);
  });
});
