/** Versions on a host whose disk is nearly full, or fails a write. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { parseConcrete, parseSeries } from '../../../src/ucxl/parse.ts';
import { Eraser } from '../../../src/ucxl/versions/erase/eraser.ts';
import { failingDisk } from '../../support/failing-disk.ts';
import { reserveWith } from '../../support/small-disk.ts';
import { memoryKeyValue, quietLogger } from '../../support/world.ts';
import { PAGE, putText, type TestHost, TestLan, versionsOf } from './support.ts';

const OTHER = PAGE.replace('page', 'other');

async function pass(lan: TestLan, seconds: number): Promise<void> {
  for (let i = 0; i < 4 * seconds; i++) {
    lan.clock.advance(250);
    await new Promise(setImmediate);
  }
}
function start(lan: TestLan): void {
  for (const { exchange } of lan.hosts) {
    exchange.start();
    onTestFinished(() => exchange.stop());
  }
}
const purge = (lan: TestLan, host: TestHost) =>
  lan.runUntilSettled(versionsOf(lan, host).purge(parseConcrete(PAGE), {}));

describe('a host with little free space', () => {
  async function setUp(mebibytes: number) {
    let free = 0;
    const reserve = reserveWith(async () => free * 2 ** 20);
    const setFree = async (value: number): Promise<void> => {
      free = value;
      await reserve.maintain();
    };
    await setFree(mebibytes);
    const lan = new TestLan();
    const [a, small] = [await lan.add('a'), await lan.add('small', { reserve })];
    start(lan);
    await pass(lan, 2);
    return { lan, a, small, setFree };
  }

  it.each([
    [50, 1],
    [35, 0],
  ])('is no holder with %i MiB, and catches up when it has room', async (free, versions) => {
    const { lan, a, small, setFree } = await setUp(free);
    const { holders, version } = await lan.runUntilSettled(putText(a, 'one'));
    expect(holders).toEqual([a.signer.peerId]);
    await pass(lan, 65);
    expect([small.store.end, await small.contents.has(version.pin!)]).toEqual([versions, false]);
    expect(small.exchange.antiEntropy.syncedCount).toBe(versions);
    await setFree(100);
    await pass(lan, 3);
    expect([small.store.end, await small.contents.has(version.pin!)]).toEqual([1, true]);
    expect(small.exchange.antiEntropy.syncedCount).toBe(1);
  });

  it('finds a purge marker that it missed, and stores only the versions of that file', async () => {
    const { lan, a, small } = await setUp(0);
    const { version } = await lan.runUntilSettled(putText(a, 'one'));
    await lan.runUntilSettled(putText(a, 'two', { at: OTHER }));
    await lan.syncAll();
    lan.cut = () => true;
    await purge(lan, a);
    lan.cut = () => false;
    await lan.syncAll();
    expect(await small.purges.markerOf(version)).toBeDefined();
    expect(small.store.end).toBe(2);
  });

  it('knows that it is behind, and catches up for a read or a conditional write', async () => {
    const { lan, a, small } = await setUp(35);
    const { antiEntropy, catchUp } = small.exchange;
    expect(antiEntropy.checkForGap(1)).toBe(false);
    const { version } = await lan.runUntilSettled(putText(a, 'one'));
    expect(antiEntropy.checkForGap(1)).toBe(true);
    await lan.runUntilSettled(catchUp.forRead(version.at));
    expect(await small.store.has(version.id)).toBe(true);
    await lan.runUntilSettled(putText(a, 'two'));
    const putIf = (ifVersion: number) => lan.runUntilSettled(putText(small, 'x', { ifVersion }));
    await expect(putIf(1)).rejects.toMatchObject({ code: 'CONFLICT' });
    expect(await putIf(2)).toMatchObject({ version: { seq: 3 } });
  });

  it('limits the space that the purges of one member can take', async () => {
    const { lan, a, small, setFree } = await setUp(0);
    const { version } = await lan.runUntilSettled(putText(a, 'one'));
    const { gate } = small.store;
    const large = { ...version, envelope: new Uint8Array(2 ** 20) };
    const passes = (): boolean => gate.admit(large, undefined, 'replication').refusal === undefined;
    // These offers lack their parent, so they cost nothing.
    const marker = { ...large, seq: 1e9, parents: [version.id], isPurge: true as const };
    for (let i = 0; i < 5; i++) await lan.runUntilSettled(small.store.add([marker]));
    expect(Array.from({ length: 5 }, passes)).toEqual([true, true, true, true, false]);
    await setFree(100);
    await setFree(0);
    expect(passes()).toBe(true);
  });

  it('stores no proposal and serves no outdated consistent read without any space', async () => {
    const { lan, a, small } = await setUp(0);
    const noQuorum = { code: 'NO_QUORUM' };
    const write = putText(a, 'one', { ifVersion: 0 });
    await expect(lan.runUntilSettled(write)).rejects.toMatchObject(noQuorum);
    expect(small.ballots.all).toMatchObject([{ hasProposal: false }]);
    const { version } = await lan.runUntilSettled(putText(a, 'two', { at: OTHER }));
    const read = small.exchange.catchUp.forRead(version.at);
    const full = { code: 'DISK_FAILED' };
    await expect(lan.runUntilSettled(read)).rejects.toMatchObject(full);
    await expect(lan.runUntilSettled(small.exchange.listing.read())).rejects.toMatchObject(full);
  });

  it('refuses its own writes without any space, but not a purge', async () => {
    const { lan, a, small } = await setUp(0);
    await lan.runUntilSettled(putText(a, 'one'));
    await expect(putText(small, 'two')).rejects.toMatchObject({ code: 'DISK_FAILED' });
    expect(await purge(lan, small)).toMatchObject({ purged: 1 });
  });
});

it('erases more than one batch of contents, except those that are still needed', async () => {
  const lan = new TestLan();
  const a = await lan.add('a');
  const pins: string[] = [];
  for (let i = 0; i < 140; i++) pins.push((await putText(a, `text ${i}`)).version.pin!);
  await putText(a, 'text 0', { at: OTHER });
  const copies = { delete: async () => {}, sweep: async () => {} };
  const eraser = new Eraser({ ...a, copies, clock: lan.clock, log: quietLogger });
  await eraser.protectWrite(pins[1]!);
  eraser.start();
  onTestFinished(() => eraser.stop());
  await purge(lan, a);
  await pass(lan, 3);
  const isStored = await Promise.all(pins.map((pin) => a.contents.has(pin)));
  expect(pins.filter((_, i) => isStored[i])).toEqual(pins.slice(0, 2));
  const isErased = await Promise.all(pins.map((pin) => a.purges.isErased(pin)));
  expect(pins.filter((_, i) => isErased[i])).toEqual(pins.slice(2));
});

describe.each([false, true])('a failed write (applied: %s)', (isApplied) => {
  it.each(['writer', 'replica'])('has no lasting effect at any step of the %s', async (role) => {
    for (let step = 0; ; step++) {
      const disk = failingDisk(memoryKeyValue(), isApplied);
      const lan = new TestLan();
      const [faulty, b] = [await lan.add('a', { kv: disk.kv }), await lan.add('b')];
      const writer = role === 'writer' ? faulty : b;
      const copies = { delete: async () => {}, sweep: () => faulty.exchange.voter.deleteDecided() };
      const eraser = new Eraser({ ...faulty, copies, clock: lan.clock, log: quietLogger });
      eraser.start();
      start(lan);
      await pass(lan, 2);
      const reported: number[] = [];
      faulty.store.onAdded((_, n) => reported.push(n));
      const retried = <T>(work: () => Promise<T>): Promise<T> =>
        work().catch(async (thrown: unknown) => {
          expect(thrown).toMatchObject({ code: expect.stringMatching(/DISK_FAILED|NO_QUORUM/) });
          await pass(lan, 65);
          return work();
        });
      const put = (text: string, options: Parameters<typeof putText>[2]) =>
        retried(() => lan.runUntilSettled(putText(writer, text, options)));

      disk.failAfter(step);
      const kept = await put('kept', { at: OTHER, request: 'a'.repeat(32) });
      const secret = await put('secret', { ifVersion: 0, request: 'b'.repeat(32) });
      await retried(() => purge(lan, writer));
      await pass(lan, 3);
      const hasFailed = disk.hasFailed();
      await pass(lan, 130);
      await eraser.stop();

      expect([step, reported, faulty.store.hash]).toEqual([step, [0, 1, 2], b.store.hash]);
      expect(await faulty.store.latest(parseSeries(PAGE))).toMatchObject({ seq: 2, open: 1 });
      expect(await faulty.contents.has(kept.version.pin!)).toBe(true);
      expect(await faulty.contents.has(secret.version.pin!)).toBe(false);
      expect(await faulty.purges.isErased(secret.version.pin!)).toBe(true);
      expect(faulty.ballots.all).toEqual([]);
      if (!hasFailed) return expect(step).toBeGreaterThan(8);
    }
  });

  it('leaves a proposal in the index of ballots only if it is on the disk', async () => {
    const disk = failingDisk(memoryKeyValue(), isApplied);
    const { ballots, signer } = await new TestLan().add('a', { kv: disk.kv });
    const entry = { at: PAGE, seq: 1, owner: signer.peerId, sinceMs: 0 };
    await ballots.set(entry, { promised: 1 });
    disk.failAfter(0);
    const accepted = { round: 1, proposal: { version: Uint8Array.of(1) } };
    await expect(ballots.set(entry, { promised: 1, accepted })).rejects.toThrow('injected');
    await ballots.get(PAGE, 1);
    expect(ballots.all).toMatchObject([{ hasProposal: isApplied }]);
  });
});
