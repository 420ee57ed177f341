/**
 * Tests the quotas, rate limits and validation that protect hosts from an abusive member's
 * versions.
 */
import { describe, expect, it } from 'vitest';
import type { VersionId } from '../../../src/base/brands.ts';
import { parseSeries } from '../../../src/ucxl/parse.ts';
import { MAX_BALLOTS } from '../../../src/ucxl/versions/conditional/ballot-store.ts';
import { hashOfVoters } from '../../../src/ucxl/versions/conditional/reservation-voter.ts';
import { PUSH_RATE } from '../../../src/ucxl/versions/exchange.ts';
import { signVersion, type VersionBody } from '../../../src/ucxl/versions/store/version.ts';
import {
  decodeGetResponse,
  decodePushResponse,
  encodeGetRequest,
  encodePush,
  encodeReserveRequest,
  MAX_WANTS,
  TOPICS,
} from '../../../src/ucxl/versions/sync/wire.ts';
import { testSigner } from '../../support/world.ts';
import { CLUSTER, PAGE, putText, TestLan } from './support.ts';

const body: VersionBody = {
  at: PAGE,
  seq: 1,
  parents: [],
  timeMs: 0,
  pin: null,
  size: 0,
  type: 'text/plain',
};

describe('a member that writes endlessly', () => {
  it('is limited to half of the capacity, and the others can still write', async () => {
    const lan = new TestLan();
    const maxBytes = 16_384;
    const greedy = await lan.add('greedy', { maxBytes });
    const other = await lan.add('other', { maxBytes });
    const write = (n: number) => putText(greedy, `${n}`, { at: `${PAGE}/${n}` });
    const results = await Promise.allSettled(Array.from({ length: 40 }, (_, n) => write(n)));
    const refused = results.flatMap((one) => (one.status === 'rejected' ? [one.reason] : []));
    expect(refused[0]).toMatchObject({
      code: 'TOO_LARGE',
      message: expect.stringContaining('version storage quota'),
    });
    expect(greedy.store.end).toBeGreaterThan(5);
    expect(greedy.store.end).toBeLessThan(20);
    await putText(other, 'mine');
    expect(other.store.hash).toEqual(greedy.store.hash);
  });

  it('is refused by the other hosts if its own does not stop it, and they still converge', async () => {
    const lan = new TestLan();
    const greedy = await lan.add('greedy');
    const [b, c] = [
      await lan.add('b', { maxBytes: 16_384 }),
      await lan.add('c', { maxBytes: 16_384 }),
    ];
    for (let n = 0; n < 40; n++) {
      // Give the two hosts different versions, so that they reach the limit with different sets.
      lan.cut = (from, to) => [from, to].includes((n % 2 === 0 ? b : c).signer.peerId);
      await putText(greedy, `${n}`, { at: `${PAGE}/${n}` });
    }
    lan.cut = () => false;
    await lan.syncAll();
    expect(greedy.store.end).toBe(40);
    expect(b.store.end).toBeLessThan(30);
    expect(b.store.hash).toEqual(c.store.hash);
  });

  it('is told to raise the capacity, and can then write again', async () => {
    const lan = new TestLan();
    let maxBytes = 8_192;
    const greedy = await lan.add('greedy', { maxBytes: () => maxBytes });
    for (let n = 0; greedy.store.usage.part < 1; n++) await putText(greedy, `${n}`);
    await expect(putText(greedy, 'more')).rejects.toMatchObject({
      code: 'TOO_LARGE',
      why: expect.stringMatching(/4 KiB/),
      hint: expect.stringMatching(/bzzz config set storage\.capacity SIZE.* on every host/),
    });
    const { end } = greedy.store;
    maxBytes *= 2;
    expect((await putText(greedy, 'more')).version.seq).toBe(end + 1);
  });

  it('is replicated to a host that refused its versions, once that host has more capacity', async () => {
    const lan = new TestLan();
    let maxBytes = 8_192;
    const greedy = await lan.add('greedy');
    const small = await lan.add('small', { maxBytes: () => maxBytes });
    for (let n = 0; n < 20; n++) await putText(greedy, `${n}`);
    await lan.syncAll();
    expect(small.store.end).toBeLessThan(10);
    const fetched = lan.bytes.get(TOPICS.get);
    await lan.syncAll();
    expect(lan.bytes.get(TOPICS.get), 'a full host does not fetch them again').toBe(fetched);
    maxBytes *= 10;
    await lan.syncAll();
    expect(small.store.end).toBe(20);
  });

  it('is rate-limited if it pushes versions in bulk', async () => {
    const lan = new TestLan();
    const host = await lan.add('a');
    const { peerId } = await testSigner('greedy');
    const many = Array.from({ length: MAX_WANTS }, () => new Uint8Array(1));
    const push = encodePush({ versions: many, contents: [] });
    const tell = () => lan.ask(peerId, host, TOPICS.push, push);
    for (let reported = MAX_WANTS; reported <= PUSH_RATE.burst; reported += MAX_WANTS) await tell();
    await expect(tell()).rejects.toMatchObject({ code: 'BUSY' });
  });
});

describe('a host that receives a huge request', () => {
  it('responds with at most 512 KiB, and sends the rest on the next request', async () => {
    const lan = new TestLan();
    const host = await lan.add('a');
    const pins: string[] = [];
    for (let n = 0; n < 40; n++) {
      const { version } = await putText(host, `${n}`.padEnd(32_000), { at: `${PAGE}/${n}` });
      pins.push(version.pin ?? '');
    }
    const { peerId } = await testSigner('b');
    let given = 0;
    for (let at = 0; at < pins.length;) {
      const wants = encodeGetRequest({ ids: [], pins: pins.slice(at) });
      const response = await lan.ask(peerId, host, TOPICS.get, wants);
      expect(response.length).toBeLessThan(524_288 + 33_000);
      const { done, contents } = decodeGetResponse(response);
      at += done;
      given += contents.length;
    }
    expect(given).toBe(40);
  });
});

describe('a member that reserves a version but never writes', () => {
  it('delays conditional writes at that address by 3 s, and no other writes', async () => {
    const lan = new TestLan();
    const host = await lan.add('a');
    const idler = (await lan.add('idler')).signer.peerId;
    const voters = hashOfVoters(lan.voters());
    const id = 'ef'.repeat(32) as VersionId;
    const other = `${PAGE}/other`;
    for (const at of [PAGE, other]) {
      const claim = encodeReserveRequest({ at, seq: 1, id, old: null, voters, ends: false });
      await lan.ask(idler, host, TOPICS.reserve, claim);
    }
    expect((await putText(host, 'mine')).version.seq).toBe(1);
    const before = lan.clock.now();
    await lan.runUntilSettled(putText(host, 'mine', { at: other, ifVersion: 0 }));
    expect(Math.floor((lan.clock.now() - before) / 1_000)).toBe(3);
  });

  it('occupies at most 1,024 ballots, and the others can still write', async () => {
    const lan = new TestLan();
    const host = await lan.add('a');
    const idler = (await lan.add('idler')).signer.peerId;
    await lan.syncAll();
    const [voters, id] = [hashOfVoters(lan.voters()), 'ef'.repeat(32) as VersionId];
    const claim = (n: number) => {
      const request = { at: `${PAGE}/${n}`, seq: 1, id, old: null, voters, ends: false, round: 1 };
      return lan.ask(idler, host, TOPICS.reserve, encodeReserveRequest(request));
    };
    for (let n = 0; n < MAX_BALLOTS; n++) await claim(n);
    await expect(claim(-1)).rejects.toMatchObject({ code: 'BUSY' });
    expect((await putText(host, 'mine', { ifVersion: 0 })).version.seq).toBe(1);
    // Old promises make room for new ones, so failed writes never use up the limit.
    lan.clock.advance(60_000);
    await claim(-1);
    expect((await lan.restart(host)).ballots.all).toHaveLength(MAX_BALLOTS);
  });

  it('blocks nothing once it has disconnected', async () => {
    const lan = new TestLan();
    const [host] = [await lan.add('a'), await lan.add('b')];
    const idler = (await lan.add('idler')).signer.peerId;
    const voters = hashOfVoters(lan.voters());
    const id = 'ef'.repeat(32) as VersionId;
    const claim = encodeReserveRequest({ at: PAGE, seq: 1, id, old: null, voters, ends: false });
    for (const voter of lan.hosts) await lan.ask(idler, voter, TOPICS.reserve, claim);
    lan.cut = (from, to) => [from, to].includes(idler);
    const put = putText(host, 'mine', { ifVersion: 0 });
    expect((await lan.runUntilSettled(put)).version.seq).toBe(1);
  });
});

describe('an invalid version', () => {
  const cases: readonly (readonly [string, Partial<VersionBody>])[] = [
    ['with a gap in its sequence number', { seq: 2 }],
    ['at a malformed address', { at: 'notes' }],
  ];
  it.each(cases)('%s: is refused, and its sender is reported', async (_, change) => {
    const lan = new TestLan();
    const host = await lan.add('a');
    const liar = await testSigner('liar');
    const { envelope } = signVersion(liar, CLUSTER, { ...body, ...change });
    const push = encodePush({ versions: [envelope], contents: [] });
    const response = lan.ask(liar.peerId, host, TOPICS.push, push);
    expect(decodePushResponse(await response).taken).toEqual(['refused']);
    expect(host.refused).toHaveLength(1);
    expect(await host.store.latest(parseSeries(PAGE))).toBeUndefined();
  });

  it.each([
    ['an out-of-range time', { timeMs: 8.64e15 + 1 }],
    ['a size above the limit', { size: 2 ** 40 }],
  ] as const)('cannot be signed with %s', async (_, change) => {
    const author = await testSigner('liar');
    expect(() => signVersion(author, CLUSTER, { ...body, ...change })).toThrow('version: ');
  });

  it('two versions with the same author and number are both kept, and reported as a fork', async () => {
    const lan = new TestLan();
    const host = await lan.add('a');
    const author = await testSigner('copied');
    const versions = [1, 2].map((timeMs) => signVersion(author, CLUSTER, { ...body, timeMs }));
    const push = encodePush({ versions: versions.map(({ envelope }) => envelope), contents: [] });
    await lan.ask(author.peerId, host, TOPICS.push, push);
    expect(host.forks).toEqual([versions.map(({ id }) => id)]);
    expect((await host.store.latest(parseSeries(PAGE)))?.open).toBe(2);
  });
});
