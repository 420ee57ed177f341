/**
 * Tests conditional writes (`ifVersion`) at shared addresses, which are a cluster-wide
 * compare-and-swap decided by a majority of the voters.
 */
import { describe, expect, it } from 'vitest';
import type { PeerId } from '../../../src/base/brands.ts';
import { pause } from '../../../src/base/pause.ts';
import { selfAgent } from '../../../src/ucxl/agents.ts';
import { parseSeries } from '../../../src/ucxl/parse.ts';
import type { WriteResult } from '../../../src/ucxl/versions/writer.ts';
import { createRng } from '../../sim/random.ts';
import { PAGE, putText, type TestHost, TestLan } from './support.ts';

/** Starts hosts that have already caught up. */
async function start(count: number): Promise<readonly [TestLan, readonly TestHost[]]> {
  const lan = new TestLan();
  const hosts: TestHost[] = [];
  for (let n = 0; n < count; n++) hosts.push(await lan.add(`host ${n}`));
  lan.clock.advance(5_000);
  return [lan, hosts];
}

const headsAt = async ({ store }: TestHost): Promise<number> =>
  (await store.latest(parseSeries(PAGE)))?.open ?? 0;

const successes = (results: readonly PromiseSettledResult<WriteResult>[]): readonly WriteResult[] =>
  results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));

describe('conditional writes on the same version', () => {
  it.each([1, 2, 3, 4, 5])(
    'from %i concurrent hosts have exactly one winner each time',
    async (count) => {
      const [lan, hosts] = await start(count);
      // Add latency, so that each host votes for itself before it is asked by the others.
      lan.latency = () => pause(lan.clock, 5);
      for (let ifVersion = 0; ifVersion < 5; ifVersion++) {
        const writes = hosts.map((host) => putText(host, `by ${host.name}`, { ifVersion }));
        const results = await lan.runUntilSettled(Promise.allSettled(writes));
        expect(successes(results)).toHaveLength(1);
        for (const result of results) {
          if (result.status === 'rejected')
            expect(result.reason).toMatchObject({ code: 'CONFLICT' });
        }
        for (const host of hosts) {
          expect(host.store.end).toBe(ifVersion + 1);
          expect(await headsAt(host)).toBe(1);
        }
      }
    },
  );

  it('from every host of a bare majority have exactly one winner on a slow network', async () => {
    for (let seed = 1; seed <= 40; seed++) {
      const rng = createRng(seed);
      const [lan, hosts] = await start(5);
      const gone = new Set(hosts.slice(0, 2).map(({ signer }) => signer.peerId));
      lan.cut = (from, to) => gone.has(from) !== gone.has(to);
      // Latency is constant per host, so messages between two hosts stay in order.
      const slow = new Map(hosts.map(({ signer }) => [signer.peerId, rng.below(400)]));
      lan.latency = (to) => pause(lan.clock, slow.get(to) ?? 0);
      const writes = hosts.slice(2).map((host) => putText(host, host.name, { ifVersion: 0 }));
      const results = await lan.runUntilSettled(Promise.allSettled(writes));
      expect(successes(results), `seed ${seed}`).toHaveLength(1);
    }
  });

  it('write nothing without a majority of the voters', async () => {
    const [lan, [a, b]] = (await start(3)) as [TestLan, [TestHost, TestHost, TestHost]];
    lan.cut = (from, to) => [from, to].includes(a.signer.peerId);
    await expect(putText(a, 'alone', { ifVersion: 0 })).rejects.toMatchObject({
      code: 'NO_QUORUM',
      details: { agreed: 1, need: 2 },
    });
    expect(a.store.end).toBe(0);
    expect((await putText(b, 'two', { ifVersion: 0 })).version.seq).toBe(1);
    const own = PAGE.replace('shared', selfAgent(a.signer.peerId));
    expect((await putText(a, 'own', { ifVersion: 0, at: own })).version.seq).toBe(1);
  });

  it('still need a majority if replication is off on this host', async () => {
    const lan = new TestLan();
    const closed = await lan.add('closed', { isEnabled: () => false });
    await lan.add('b');
    await expect(putText(closed, 'text', { ifVersion: 0 })).rejects.toMatchObject({
      code: 'NO_QUORUM',
      message: expect.stringContaining('cannot write to'),
    });
    expect((await putText(closed, 'text')).version.seq).toBe(1);
  });

  it('need voters that agree on the voter set', async () => {
    const [lan, hosts] = await start(5);
    const [first, ...others] = hosts.map(({ signer }) => signer.peerId) as [PeerId, ...PeerId[]];
    lan.voters = (self) => (self === first ? [first, ...others.slice(0, 2)] : others.slice(1));
    const [a, b] = hosts as [TestHost, TestHost];
    await expect(putText(a, 'old', { ifVersion: 0 })).rejects.toMatchObject({ code: 'NO_QUORUM' });
    expect((await putText(b, 'new', { ifVersion: 0 })).version.seq).toBe(1);
  });

  it('deliver the current version to a writer that missed it', async () => {
    const [lan, [a, b]] = (await start(3)) as [TestLan, [TestHost, TestHost]];
    lan.cut = (from, to) => [from, to].includes(a.signer.peerId);
    const { version } = await putText(b, 'first', { ifVersion: 0 });
    lan.cut = () => false;
    await expect(putText(a, 'second', { ifVersion: 0 })).rejects.toMatchObject({
      code: 'CONFLICT',
      details: { newest: 1, open: [{ version: 1, pin: version.pin }] },
    });
    expect((await putText(a, 'second', { ifVersion: 1 })).version.seq).toBe(2);
  });

  it('backfill the history to voters that missed it', async () => {
    const [lan, [a, b]] = (await start(2)) as [TestLan, [TestHost, TestHost]];
    lan.cut = () => true;
    for (const text of ['one', 'two', 'three']) await putText(a, text);
    lan.cut = () => false;
    expect((await putText(a, 'four', { ifVersion: 3 })).version.seq).toBe(4);
    expect(b.store.end).toBe(4);
  });

  it('release their reservation if they fail before publishing', async () => {
    const lan = new TestLan();
    const full = await lan.add('full', { maxBytes: 0 });
    const other = await lan.add('other');
    await lan.add('third');
    await expect(putText(full, 'no room', { ifVersion: 0 })).rejects.toMatchObject({
      code: 'TOO_LARGE',
    });
    expect((await putText(other, 'room', { ifVersion: 0 })).version.seq).toBe(1);
  });
});

describe('a published version that no majority confirmed', () => {
  it('is kept, and a retry of the request on any host confirms it', async () => {
    const [lan, [a, b, c]] = (await start(3)) as [TestLan, [TestHost, TestHost, TestHost]];
    const write = { ifVersion: 0, request: 'ab'.repeat(16) };
    lan.cut = (_from, _to, topic) => topic === 'versions/new';
    await expect(putText(a, 'text', write)).rejects.toMatchObject({
      code: 'NO_QUORUM',
      details: { version: 1, held: 1 },
    });
    expect([a.store.end, b.store.end]).toEqual([1, 0]);
    lan.cut = () => false;
    await lan.syncAll();
    expect((await putText(b, 'text', write)).version.author).toBe(a.signer.peerId);
    await putText(c, 'next', { ifVersion: 1 });
    expect((await putText(a, 'text', write)).version.seq).toBe(1);
    expect(a.store.end).toBe(2);
  });

  it('is reported in a conflict if the voters stored an unconditional write first', async () => {
    const [lan, [a, b, c]] = (await start(3)) as [TestLan, [TestHost, TestHost, TestHost]];
    const write = () => putText(a, 'cut off', { ifVersion: 0, request: 'ab'.repeat(16) });
    lan.cut = (from, _to, topic) => from === a.signer.peerId && topic === 'versions/new';
    await expect(write()).rejects.toMatchObject({ code: 'NO_QUORUM' });
    await putText(b, 'other');
    lan.cut = () => false;
    await expect(write()).rejects.toMatchObject({ code: 'CONFLICT', details: { version: 1 } });
    expect(await headsAt(c)).toBe(2);
  });
});

describe('writers on an unreliable network', () => {
  it('succeed at most once, even if they retry on other hosts', async () => {
    let won = 0;
    for (let seed = 1; seed <= 20; seed++) {
      const rng = createRng(seed);
      const [lan, hosts] = await start(3 + rng.below(3));
      lan.cut = (_from, _to, topic) => topic !== undefined && rng.chance(0.15);
      const writes = hosts.map(async (host, n) => {
        const write = { ifVersion: 0, request: `${n}`.padStart(32, '0') };
        try {
          return await putText(host, host.name, write);
        } catch {
          return putText(rng.pick(lan.hosts), host.name, write);
        }
      });
      if (rng.chance(0.3)) await lan.restart(rng.pick(hosts));
      const created = successes(await lan.runUntilSettled(Promise.allSettled(writes)));
      expect(created.length).toBeLessThanOrEqual(1);
      won += created.length;
    }
    expect(won).toBeGreaterThan(10);
  });
});
