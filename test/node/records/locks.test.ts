/** The daemon's side of a lock, on three hosts in memory. */
import { beforeEach, expect, it } from 'vitest';
import { BzzzError } from '../../../src/base/errors.ts';
import { putText, TestLan } from '../../ucxl/versions/support.ts';
import { type LockHost, withLocks } from './lock-host.ts';

const address = 'ucxl://shared:files@bzzz:root/locks/job';
const { signal: connected } = new AbortController();
const ANN = { address, owner: 'the secret of ann', ttlMs: 30_000, waitMs: 0 };
const BEN = { ...ANN, owner: 'the secret of ben' };

let lan: TestLan;
let a: LockHost;
let b: LockHost;
let c: LockHost;

beforeEach(async () => {
  lan = new TestLan();
  const add = async (name: string): Promise<LockHost> => withLocks(lan, await lan.add(name));
  [a, b, c] = [await add('a'), await add('b'), await add('c')];
  await lan.syncAll();
});

const acquire = ({ locks }: LockHost, call: typeof ANN, signal = connected) =>
  lan.runUntilSettled(locks.acquire(call, signal));
const renew = ({ locks }: LockHost, call: typeof ANN, token: number) =>
  lan.runUntilSettled(locks.renew({ ...call, token }, connected));
const release = async ({ locks }: LockHost, call: typeof ANN, token: number) =>
  (await lan.runUntilSettled(locks.release({ ...call, token }))).released;
const latest = async ({ store }: LockHost) => (await store.topHeads(address, 1))[0];
const wait = (ms: number) =>
  lan.runUntilSettled(new Promise<void>((done) => lan.clock.after(ms, done)));

/** Runs `work` while a host is cut off, so that its copy is outdated afterwards. */
async function without<T>({ signer }: LockHost, work: () => Promise<T>): Promise<T> {
  lan.cut = (from, to) => from === signer.peerId || to === signer.peerId;
  const result = await work();
  lan.cut = () => false;
  return result;
}

it('has one owner among concurrent callers', async () => {
  const calls = [a, b, c, a, b, c].map(({ locks }, i) =>
    locks.acquire({ ...ANN, owner: `owner ${i}` }, connected),
  );
  const outcomes = await lan.runUntilSettled(Promise.allSettled(calls));
  const results = outcomes.map((one) => ('value' in one ? one.value.token : one.reason.code));
  expect(results.toSorted()).toEqual([1, ...Array(5).fill('CONFLICT')]);
});

it('lets the owner repeat every call on a host that missed it', async () => {
  await without(c, () => acquire(a, ANN));
  const again = await acquire(c, { ...ANN, ttlMs: 1_000 });
  expect(again).toMatchObject({ token: 1, ttlMs: ANN.ttlMs });
  await without(b, () => renew(a, ANN, 1));
  expect(await renew(b, ANN, 1)).toMatchObject({ token: 1, ttlMs: ANN.ttlMs });
  // Each call has restarted the lease with a version of its own.
  expect(await latest(b)).toMatchObject({ seq: 4, ttlMs: ANN.ttlMs });
  expect(await without(c, () => release(a, ANN, 1))).toBe(true);
  expect(await release(c, ANN, 1)).toBe(false);
});

it('asks a quorum before it reports a lock as held, lost or released', async () => {
  await without(c, () => acquire(a, ANN));
  expect(await renew(c, ANN, 1)).toMatchObject({ token: 1 });
  await without(c, () => release(a, ANN, 1));
  const { token } = await without(a, () => acquire(c, BEN));
  expect(await release(a, BEN, token)).toBe(true);
});

it.each([
  ['another owner', BEN],
  ['the same owner', ANN],
])('ignores delayed calls once %s has acquired it anew', async (_, next) => {
  await acquire(a, ANN);
  const { token } = await without(c, async () => {
    await release(a, ANN, 1);
    return acquire(b, next);
  });
  expect(token).toBe(3);
  expect(await release(c, ANN, 1)).toBe(false);
  await expect(renew(c, ANN, 1)).rejects.toMatchObject({ code: 'GONE' });
  expect(await latest(c)).toMatchObject({ seq: 3 });
});

it('stores nothing that lets a reader renew or release it', async () => {
  await acquire(a, ANN);
  const stored = Buffer.from((await a.contents.get(`${(await latest(a))?.pin}`)) ?? []).toString();
  expect(stored).not.toContain(ANN.owner);
  const thief = { ...ANN, owner: JSON.parse(stored).ownerHash };
  await expect(renew(b, thief, 1)).rejects.toMatchObject({ code: 'GONE' });
  expect(await release(b, thief, 1)).toBe(false);
});

it('refuses a path that holds a file, also on a host that lacks the file', async () => {
  await without(c, () => lan.runUntilSettled(putText(a, 'text', { at: address })));
  for (const host of [c, a])
    await expect(acquire(host, ANN)).rejects.toMatchObject({ code: 'BAD_REQUEST' });
  expect(await release(a, ANN, 1)).toBe(false);
  expect(await latest(a)).toMatchObject({ seq: 1, type: 'text/plain' });
});

it('refuses a copy of a lock that has no TTL, and the history of a deleted file', async () => {
  const content = Buffer.from('{"ownerHash":"","token":1}');
  const type = 'application/vnd.bzzz.lock+json';
  const refusal = { code: 'BAD_REQUEST', message: expect.stringContaining('ordinary file') };
  await lan.runUntilSettled(a.addresses.put(address, content, { type }));
  await expect(acquire(a, ANN)).rejects.toMatchObject(refusal);
  await lan.runUntilSettled(a.addresses.removeVersion(address, {}));
  await expect(acquire(a, ANN)).rejects.toMatchObject(refusal);
});

it('refuses a directory', async () => {
  await lan.runUntilSettled(a.addresses.put(`${address}/file`, Buffer.from('text'), {}));
  await expect(acquire(a, ANN)).rejects.toThrow('it is a directory');
});

it('wakes a waiter at the release, which reads no quorum meanwhile', async () => {
  await acquire(a, ANN);
  const waiting = b.locks.acquire({ ...BEN, waitMs: 30_000 }, connected);
  await wait(1_000);
  await renew(a, ANN, 1);
  await wait(1_000);
  await release(a, ANN, 1);
  const { token, waitedMs } = await lan.runUntilSettled(waiting);
  expect([token, b.quorumReads]).toEqual([4, 1]);
  expect(waitedMs).toBeGreaterThanOrEqual(2_000);
  expect(waitedMs).toBeLessThan(4_000);
});

it('ends a wait at its limit, or once the host turns out to be cut off', async () => {
  await acquire(a, { ...ANN, ttlMs: 2_000 });
  await expect(acquire(b, { ...BEN, waitMs: 500 })).rejects.toMatchObject({ code: 'CONFLICT' });
  const waiting = b.locks.acquire({ ...BEN, waitMs: 30_000 }, connected).catch((error) => error);
  await wait(100);
  const since = lan.clock.now();
  expect(await without(b, () => lan.runUntilSettled(waiting))).toMatchObject({ code: 'NO_QUORUM' });
  expect(lan.clock.now() - since).toBeLessThan(15_000);
});

it('gives no lock to a waiter that has disconnected', async () => {
  await acquire(a, ANN);
  const left = new AbortController();
  const waiting = b.locks.acquire({ ...BEN, waitMs: 30_000 }, left.signal).catch(String);
  await wait(100);
  left.abort('left');
  await release(a, ANN, 1);
  expect(await waiting).toBe('left');
  expect(await latest(b)).toMatchObject({ seq: 2, pin: null });
});

it.each([
  ['frees the lock if the caller disconnects during the write', false],
  ['keeps it if that caller has meanwhile got it from another host', true],
])('%s', async (_, isRepeated) => {
  const left = new AbortController();
  const { put } = a.addresses;
  a.addresses.put = async (...args) => {
    const done = await put(...args);
    left.abort('left');
    if (isRepeated) await b.locks.acquire(ANN, connected);
    return done;
  };
  await expect(acquire(a, ANN, left.signal)).rejects.toBe('left');
  expect((await latest(a))?.pin !== null).toBe(isRepeated);
});

it('reads again if the version that it lost to was already dropped', async () => {
  const { put } = c.addresses;
  c.addresses.put = () => {
    c.addresses.put = put;
    throw new BzzzError('GONE', 'dropped', { details: { dropped: true, newest: 2 } });
  };
  await without(c, async () => release(a, ANN, (await acquire(a, ANN)).token));
  expect(await acquire(c, BEN)).toMatchObject({ token: 3 });
});
