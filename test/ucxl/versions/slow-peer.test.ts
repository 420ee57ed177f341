/** One of three hosts is connected, but responds late or never. Times are on a fake clock. */
import { describe, expect, it } from 'vitest';
import type { VersionId } from '../../../src/base/brands.ts';
import { pause } from '../../../src/base/pause.ts';
import { parseSeries } from '../../../src/ucxl/parse.ts';
import {
  decodeReserveResponse,
  encodeReserveResponse,
  TOPICS,
} from '../../../src/ucxl/versions/sync/wire.ts';
import { PAGE, putText, type TestHost, TestLan } from './support.ts';

const NEVER = Number.POSITIVE_INFINITY;

/** The slow host is the first voter, which breaks ties. */
async function threeHosts({ isSynced = true } = {}) {
  const lan = new TestLan();
  const [slow, a, b] = [await lan.add('slow'), await lan.add('a'), await lan.add('b')];
  const voters = lan.hosts.map(({ signer }) => signer.peerId);
  lan.voters = () => voters;
  if (isSynced) await lan.syncAll();
  const id = slow.signer.peerId;
  return {
    ...{ lan, slow, a, b },
    /** Delays each message to and from the slow host by `ms`, and the others by 1 ms. */
    delay(ms: number, { isDetected = true } = {}) {
      lan.latency = (to) => pause(lan.clock, to === id ? ms : 1);
      if (isDetected) lan.slow.add(id);
    },
    async timed<T>(work: () => Promise<T>) {
      const startMs = lan.clock.now();
      const result = await lan.runUntilSettled(work());
      return { result, ms: lan.clock.now() - startMs };
    },
  };
}

const latestOn = async ({ store }: TestHost) => (await store.latest(parseSeries(PAGE)))?.seq;

describe('a write', () => {
  it.each([
    ['the default', {}],
    ['a quorum', { require: 'quorum' }],
    ['a condition', { ifVersion: 0 }],
  ] as const)('with %s returns as soon as the healthy hosts have it', async (_, options) => {
    const { a, delay, timed } = await threeHosts();
    delay(NEVER);
    const { result, ms } = await timed(() => putText(a, 'one', options));
    expect(result).toMatchObject({ ack: 'quorum', pending: 1 });
    expect(ms).toBeLessThan(50);
  });

  it('with a quorum waits only briefly for the voters, which it does not need', async () => {
    const { lan, slow, a, delay, timed } = await threeHosts();
    const voters = [slow, a].map(({ signer }) => signer.peerId);
    lan.voters = () => voters;
    delay(NEVER);
    const { result, ms } = await timed(() => putText(a, 'one', { require: 'quorum' }));
    expect(result.ack).toBe('quorum');
    expect(ms).toBeLessThan(1_500);
  });

  it('still waits briefly for a host that is not known to be slow', async () => {
    const { a, delay, timed } = await threeHosts();
    delay(50, { isDetected: false });
    expect((await timed(() => putText(a, 'one'))).result.pending).toBe(0);
  });

  it.each([{ require: 'quorum' }, { ifVersion: 0 }] as const)(
    'with %o waits for the slow host if the quorum needs it',
    async (options) => {
      const { lan, a, b, delay, timed } = await threeHosts();
      delay(300);
      lan.cut = (_, to) => to === b.signer.peerId;
      expect((await timed(() => putText(a, 'one', options))).result.ack).toBe('quorum');
    },
  );
});

describe('if the other healthy host has missed the previous version,', () => {
  async function withGap() {
    const world = await threeHosts();
    const { lan, slow, b, delay } = world;
    lan.cut = (_, to) => to === b.signer.peerId;
    await putText(slow, 'one');
    lan.cut = () => false;
    delay(NEVER);
    // This sync never ends, and must not keep `b` from fetching that version from `a`.
    void b.exchange.antiEntropy.sync(slow.signer.peerId);
    return world;
  }

  it('a quorum write is pushed again', async () => {
    const { a, timed } = await withGap();
    const { result, ms } = await timed(() => putText(a, 'two', { require: 'quorum' }));
    expect(result.ack).toBe('quorum');
    expect(ms).toBeLessThan(200);
  });

  it('a consistent read repeats its write-back', async () => {
    const { a, b, timed } = await withGap();
    await putText(a, 'two', { isReplicated: false });
    const { catchUp } = a.exchange;
    const { ms } = await timed(() =>
      catchUp.writeBack(PAGE, { ofMembers: true, ofVoters: true, holdersOf: () => new Map() }),
    );
    expect(await latestOn(b)).toBe(2);
    expect(ms).toBeLessThan(200);
  });
});

describe('a consistent read', () => {
  async function favoringSlow() {
    const world = await threeHosts();
    const { lan, slow, a } = world;
    lan.latency = (to) => pause(lan.clock, to === slow.signer.peerId ? 1 : 3);
    const read = () => world.timed(() => a.exchange.catchUp.forRead(PAGE));
    for (let i = 0; i < 20; i++) await read();
    return { ...world, read };
  }

  it('turns to another host when its usual one slows down', async () => {
    const { delay, read } = await favoringSlow();
    delay(40, { isDetected: false });
    expect((await read()).ms).toBeLessThan(40);
    expect((await read()).ms).toBeLessThan(10);
  });

  it('does not start with a host that is known to be slow', async () => {
    const { delay, read } = await favoringSlow();
    delay(NEVER);
    expect((await read()).ms).toBeLessThan(10);
  });

  it('asks only one peer while the latency is steady', async () => {
    const { lan, b, timed } = await threeHosts();
    let requests = 0;
    for (const host of lan.hosts) {
      lan.override(host, TOPICS.ids, (honest) => (from, body) => {
        requests++;
        return honest(from, body);
      });
    }
    lan.latency = (to) => pause(lan.clock, to === lan.hosts[0]?.signer.peerId ? 10 : 12);
    const read = () => timed(() => b.exchange.catchUp.forRead(PAGE));
    for (let i = 0; i < 20; i++) await read();
    requests = 0;
    for (let i = 0; i < 10; i++) await read();
    expect(requests).toBe(10);
  });
});

it.each([
  ['is known to be slow', true, 500],
  ['is not known to be slow yet', false, 1_500],
])('two competing writes are decided without a voter that %s', async (_, isDetected, limitMs) => {
  const { a, b, delay, timed } = await threeHosts();
  delay(NEVER, { isDetected });
  const { result, ms } = await timed(() =>
    Promise.allSettled([a, b].map((host) => putText(host, host.name, { ifVersion: 0 }))),
  );
  const outcomes = result.map((one) => (one.status === 'rejected' ? one.reason.code : 'written'));
  expect(outcomes.sort()).toEqual(['CONFLICT', 'written']);
  expect(ms).toBeLessThan(limitMs);
});

it.each([false, true])(
  'the last try of a write waits for a late voter (known to be slow: %s)',
  async (isDetected) => {
    const { lan, a, b, delay, timed } = await threeHosts();
    lan.override(b, TOPICS.reserve, (honest) => async (from, body) => {
      const vote = decodeReserveResponse((await honest(from, body)) as Uint8Array);
      return encodeReserveResponse({ ...vote, answer: 'claimed', by: b.signer.peerId });
    });
    delay(700, { isDetected });
    expect((await timed(() => putText(a, 'one', { ifVersion: 0 }))).result.ack).toBe('quorum');
  },
);

it('a write outwaits the reservation of a writer that is not known to be slow yet', async () => {
  const { slow, a, delay, timed } = await threeHosts();
  const claim = { at: PAGE, seq: 1, id: '1'.repeat(64) as VersionId, parents: [] };
  await slow.exchange.reservations.reserve(claim, { isReplicated: true, round: 1 });
  delay(NEVER, { isDetected: false });
  expect((await timed(() => putText(a, 'one', { ifVersion: 0 }))).ms).toBeLessThan(4_500);
});

it.each([
  ['a slow writer ends after one second', true, 1_000],
  ['any other writer lasts three seconds', false, 3_000],
])('the reservation of %s', async (_, isDetected, expectedMs) => {
  const { lan, slow, a, timed } = await threeHosts();
  const claim = { at: PAGE, seq: 1, id: '1'.repeat(64) as VersionId, parents: [] };
  await slow.exchange.reservations.reserve(claim, { isReplicated: true, round: 1 });
  if (isDetected) lan.slow.add(slow.signer.peerId);
  const { ms } = await timed(() => putText(a, 'one', { ifVersion: 0 }));
  expect(ms).toBeGreaterThanOrEqual(expectedMs);
  expect(ms).toBeLessThan(expectedMs + 500);
});

it('a host that has just started writes and reads without the slow host', async () => {
  const { a, delay, timed } = await threeHosts({ isSynced: false });
  delay(NEVER);
  const { ms } = await timed(async () => {
    await a.exchange.catchUp.forWrite(PAGE);
    await putText(a, 'one', { ifVersion: 0 });
    await a.exchange.catchUp.forRead(PAGE);
  });
  expect(ms).toBeLessThan(200);
});

it('a sync gives up its turn once its peer turns out to be slow', async () => {
  const { lan, slow, a, b, delay, timed } = await threeHosts();
  delay(NEVER, { isDetected: false });
  const { antiEntropy } = b.exchange;
  void antiEntropy.sync(slow.signer.peerId);
  lan.clock.after(1_500, () => lan.slow.add(slow.signer.peerId));
  const { ms } = await timed(() => antiEntropy.sync(a.signer.peerId));
  expect(ms).toBeGreaterThan(1_500);
  expect(ms).toBeLessThan(3_000);
});
