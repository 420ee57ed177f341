/**
 * Tests conditional writes with voters that are behind, were restored from a backup, or had their
 * disk rolled back.
 */
import { describe, expect, it } from 'vitest';
import { pause } from '../../../src/base/pause.ts';
import { encodeFeedRequest, TOPICS } from '../../../src/ucxl/versions/sync/wire.ts';
import { memoryKeyValue } from '../../support/world.ts';
import { PAGE, putText, type TestHost, TestLan } from './support.ts';

const OTHER = `${PAGE}/other`;

describe('a voter that is still syncing', () => {
  /** `voter` lacks 30 versions at each of two addresses, and its regular sync hangs. */
  async function syncingVoter() {
    const lan = new TestLan();
    const [writer, voter] = [await lan.add('writer'), await lan.add('voter')];
    lan.cut = () => true;
    for (let n = 0; n < 30; n++) {
      for (const at of [PAGE, OTHER]) await putText(writer, `${n}`, { at });
    }
    lan.cut = () => false;
    lan.override(writer, TOPICS.feed, () => () => new Promise(() => {}));
    voter.exchange.antiEntropy.sync(writer.signer.peerId).catch(() => {});
    return { lan, writer, voter };
  }

  it('backfills only the requested address, and votes yes immediately', async () => {
    const { writer, voter } = await syncingVoter();
    expect((await putText(writer, 'next', { ifVersion: 30 })).version.seq).toBe(31);
    expect(voter.store.end).toBe(31);
  });

  it('reports within 2 s that it is behind if the backfill hangs', async () => {
    const { lan, writer } = await syncingVoter();
    lan.override(writer, TOPICS.get, () => () => new Promise(() => {}));
    const before = lan.clock.now();
    await expect(
      lan.runUntilSettled(putText(writer, 'next', { ifVersion: 30 })),
    ).rejects.toMatchObject({
      code: 'NO_QUORUM',
      why: expect.stringContaining('1 still syncing'),
    });
    expect(lan.clock.now() - before).toBeLessThan(2_500);
    expect(writer.store.end).toBe(60);
  });

  it("backfills before its own first write, which then follows the others' versions", async () => {
    const { writer, voter } = await syncingVoter();
    await voter.exchange.catchUp.forWrite(OTHER);
    expect((await putText(voter, 'mine', { at: OTHER })).version.seq).toBe(31);
    expect(writer.forks).toEqual([]);
  });
});

describe('a new host', () => {
  /** One host with a long history at one address, and two new hosts. */
  async function late(length: number) {
    const lan = new TestLan();
    const old = await lan.add('old');
    for (let n = 0; n < length; n++) await putText(old, `${n}`, {});
    const hosts = [await lan.add('new 1'), await lan.add('new 2')] as const;
    return { lan, old, hosts };
  }

  it('backfills a long history in time over a slow link', async () => {
    const { lan, hosts } = await late(1_500);
    lan.latency = () => pause(lan.clock, 40);
    const before = lan.clock.now();
    await lan.runUntilSettled(hosts[0].exchange.catchUp.forWrite(PAGE));
    expect(lan.clock.now() - before).toBeLessThan(2_000);
    expect(hosts[0].store.end).toBe(1_500);
  });

  it("does not rely on another new host's empty response", async () => {
    const { lan, old, hosts } = await late(3);
    lan.latency = (to) => pause(lan.clock, to === old.signer.peerId ? 400 : 1);
    await lan.runUntilSettled(hosts[0].exchange.catchUp.forWrite(PAGE));
    expect((await lan.runUntilSettled(putText(hosts[0], 'mine'))).version.seq).toBe(4);
  });

  it('uses all heads as parents, even if some peers have only part of them', async () => {
    const { lan, old, hosts } = await late(0);
    const [one, other] = hosts;
    await putText(old, 'both have this');
    lan.cut = () => true;
    for (let n = 2; n <= 20; n++) await putText(old, `${n}`);
    lan.cut = () => false;
    const again = await lan.restart(one);
    await again.exchange.antiEntropy.sync(other.signer.peerId);
    lan.latency = (to) => pause(lan.clock, to === old.signer.peerId ? 400 : 1);
    await lan.runUntilSettled(again.exchange.catchUp.forWrite(PAGE));
    expect((await lan.runUntilSettled(putText(again, 'mine'))).version.seq).toBe(21);
  });

  it('refuses to write if two members list a history and fail to deliver it', async () => {
    const { lan, old, hosts } = await late(3);
    await hosts[1].exchange.antiEntropy.sync(old.signer.peerId);
    for (const slow of [old, hosts[1]])
      lan.override(slow, TOPICS.get, () => () => new Promise(() => {}));
    await expect(
      lan.runUntilSettled(hosts[0].exchange.catchUp.forWrite(PAGE)),
    ).rejects.toMatchObject({
      code: 'BUSY',
    });
  });

  it('does not vote that an address is empty if other voters have versions of it', async () => {
    const { lan, old, hosts } = await late(3);
    lan.cut = (from, to) => {
      const pair = [from, to];
      return pair.includes(old.signer.peerId) && pair.includes(hosts[0].signer.peerId);
    };
    await expect(
      lan.runUntilSettled(putText(hosts[0], 'the first', { ifVersion: 0 })),
    ).rejects.toMatchObject({
      code: 'CONFLICT',
    });
  });
});

it('a restored voter abstains, even on its own writes', async () => {
  const lan = new TestLan();
  const restored = await lan.add('restored', { mustAbstain: () => true });
  const [b, c] = [await lan.add('b'), await lan.add('c')];
  expect((await putText(b, 'two of three', { ifVersion: 0 })).version.seq).toBe(1);
  expect((await putText(restored, 'by others', { ifVersion: 1 })).version.seq).toBe(2);
  lan.cut = (from, to) => [from, to].includes(c.signer.peerId);
  await expect(putText(b, 'one of three', { ifVersion: 2 })).rejects.toMatchObject({
    code: 'NO_QUORUM',
    why: expect.stringContaining('cannot vote after a restore'),
  });
});

describe('a host whose disk is rolled back', () => {
  /**
   * Three hosts. `back` restarts one from the snapshot that `copy` made. Their disks are in memory,
   * because the virtual clock would run ahead of a slow real disk and cause timeouts.
   */
  async function onDisks() {
    const lan = new TestLan();
    const [a, b, c] = [await lan.add('a'), await lan.add('b'), await lan.add('c')];
    const snapshot = memoryKeyValue();
    const copy = async (host: TestHost): Promise<TestHost> => {
      host.kill();
      for await (const [key, value] of host.kv.entries()) await snapshot.put(key, value);
      return lan.restart(host);
    };
    const back = (host: TestHost): Promise<TestHost> => lan.restart(host, snapshot);
    return { lan, a, b, c, copy, back };
  }

  it('abstains from voting until it has recovered the lost versions from the others', async () => {
    const { lan, a, b, c, copy, back } = await onDisks();
    const old = await copy(a);
    const others = (): void => {
      lan.cut = (from, to) => [from, to].includes(c.signer.peerId);
    };
    others();
    // This version is confirmed by b, and by the host whose disk then loses it.
    await lan.runUntilSettled(putText(b, 'first', { ifVersion: 0 }));
    await lan.syncAll();
    const older = await back(old);
    lan.cut = (from, to) => [from, to].includes(b.signer.peerId);
    await older.exchange.antiEntropy.sync(c.signer.peerId);
    // Send only the first request that b makes when it connects.
    const cursor = await b.store.cursorFor(older.signer.peerId);
    const request = { life: cursor?.life ?? null, from: cursor?.n ?? 0, hash: b.store.hash };
    const checkpoint = (await b.store.checkpointOf(older.signer.peerId)) ?? new Uint8Array();
    await lan.ask(
      b.signer.peerId,
      older,
      TOPICS.feed,
      encodeFeedRequest({ ...request, checkpoint }),
    );
    await expect(lan.runUntilSettled(putText(c, 'second', { ifVersion: 0 }))).rejects.toMatchObject(
      {
        code: 'NO_QUORUM',
      },
    );
    lan.cut = () => false;
    await lan.syncAll();
    expect((await putText(c, 'second', { ifVersion: 1 })).version.seq).toBe(2);
  });

  it('reports the rollback once, although the same checkpoint is replayed later', async () => {
    const { lan, a, b, copy, back } = await onDisks();
    const old = await copy(a);
    await putText(old, 'lost');
    await lan.syncAll();
    const checkpoint = (await b.store.checkpointOf(old.signer.peerId)) ?? new Uint8Array();
    const request = encodeFeedRequest({
      life: old.store.incarnation,
      from: 1,
      hash: b.store.hash,
      checkpoint,
    });
    const older = await back(old);
    await lan.ask(b.signer.peerId, older, TOPICS.feed, request);
    expect(older.rollbacks).toEqual([older.signer.peerId]);
    await lan.syncAll();
    const restarted = await lan.restart(older);
    await lan.ask(b.signer.peerId, restarted, TOPICS.feed, request);
    expect(restarted.rollbacks).toEqual([]);
  });

  it.each([
    ['a rollback', true],
    ['no rollback after a plain restart', false],
  ])('a peer that received the last versions only by push detects %s', async (_, isRolledBack) => {
    const { lan, a, b, copy, back } = await onDisks();
    const { peerId } = a.signer;
    await putText(a, 'before');
    await lan.syncAll();
    const old = await copy(a);
    await putText(old, 'pushed');
    const again = isRolledBack ? await back(old) : await lan.restart(old);
    // The host catches up and pushes again before the peer's first pull.
    await again.exchange.antiEntropy.sync(b.signer.peerId);
    await putText(again, 'after');
    await lan.syncAll();
    expect(b.rollbacks).toEqual(isRolledBack ? [peerId] : []);
  });

  it('recovers its versions, and peers that were further ahead detect it and miss nothing', async () => {
    const { lan, a, b, c, copy, back } = await onDisks();
    await putText(a, 'before');
    await lan.syncAll();
    const old = await copy(a);
    for (let n = 0; n < 5; n++) await putText(old, `${n}`);
    await lan.syncAll();
    const cursor = { life: old.store.incarnation, n: old.store.end };
    lan.cut = () => true;
    const older = await back(old);
    expect(older.store.end).toBe(1);
    expect(older.store.offsetOf(cursor)).toBeUndefined();
    // Write more than was lost, so that the feed's length alone reveals nothing.
    for (let n = 0; n < 9; n++) await putText(older, `${n}`, { at: OTHER });
    lan.cut = () => false;
    expect(b.rollbacks).toEqual([]);
    await b.exchange.antiEntropy.sync(older.signer.peerId);
    expect(b.rollbacks).toEqual([older.signer.peerId]);
    expect(b.store.end).toBe(15);
    await lan.syncAll();
    for (const { store } of [older, b, c]) expect(store.hash).toEqual(b.store.hash);
    expect(b.rollbacks).toHaveLength(1);
    expect([...b.forks, ...c.forks, ...older.forks]).toEqual([]);
  });
});
