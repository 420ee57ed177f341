/**
 * Tests the two tables of FROST preprocessing: a holder's nonce store and a coordinator's
 * commitment pool.
 */
import { describe, expect, it } from 'vitest';
import type { KeyId } from '../../../../src/base/brands.ts';
import { CommitmentPool } from '../../../../src/mpc/protocols/sign/nonces/pool.ts';
import { NonceStore } from '../../../../src/mpc/protocols/sign/nonces/store.ts';
import {
  type KeyEpoch,
  NONCE_LIMITS,
  type PooledCommitment,
  type TakenPair,
} from '../../../../src/mpc/protocols/sign/nonces/types.ts';
import { peer } from './net.ts';

const LIMITS = { ...NONCE_LIMITS, pairsPerList: 4, lists: 3 };
const keyEpoch = (n = 1, epoch = 0): KeyEpoch => ({
  keyId: String(n).padStart(64, '0') as KeyId,
  epoch,
});

function makeStore() {
  const wiped: TakenPair[] = [];
  const store = new NonceStore({ limits: LIMITS, wipe: (pair) => void wiped.push(pair) });
  return { store, wiped };
}
const pair = (): TakenPair => ({
  nonces: { secret: 'nonces' },
  commitment: { index: 1, hiding: new Uint8Array(32), binding: new Uint8Array(32) },
});
const pooled = (holder: number, seq: number, holderBoot = 1): PooledCommitment => ({
  ...pair().commitment,
  author: peer(holder),
  index: holder,
  seq,
  holderBoot,
});

describe('N1: the nonce store', () => {
  it('returns a pair only once, and only for its coordinator, key and epoch', () => {
    const { store } = makeStore();
    const one = pair();
    const seq = store.add(keyEpoch(), peer(1), 1, [one]);
    expect(store.take(keyEpoch(), peer(2), seq)).toBeUndefined();
    expect(store.take(keyEpoch(2), peer(1), seq)).toBeUndefined();
    expect(store.take(keyEpoch(1, 1), peer(1), seq)).toBeUndefined();
    expect(store.take(keyEpoch(), peer(1), seq + 1)).toBeUndefined();
    expect(store.take(keyEpoch(), peer(1), seq)).toBe(one);
    expect(store.take(keyEpoch(), peer(1), seq)).toBeUndefined();
  });

  it('never reuses a sequence number, even after all pairs were wiped', () => {
    const { store } = makeStore();
    const seqs = [1, 2, 1].map((n) => store.add(keyEpoch(n), peer(n), 1, [pair()]));
    store.clear();
    seqs.push(store.add(keyEpoch(), peer(1), 1, [pair()]));
    expect(seqs).toEqual([1, 2, 3, 4]);
    for (const seq of [1, 2, 3]) expect(store.take(keyEpoch(), peer(1), seq)).toBeUndefined();
  });

  it('wipes the pairs of a coordinator that restarted', () => {
    const { store, wiped } = makeStore();
    const old = pair();
    const seq = store.add(keyEpoch(), peer(1), 1, [old]);
    store.add(keyEpoch(), peer(1), 2, [pair()]);
    expect(wiped).toEqual([old]);
    expect(store.take(keyEpoch(), peer(1), seq)).toBeUndefined();
  });

  it('P3: wipes the oldest pairs and lists when it is full', () => {
    const { store, wiped } = makeStore();
    for (let i = 0; i < 10; i++) store.add(keyEpoch(), peer(1), 1, [pair()]);
    expect([store.size, wiped.length]).toEqual([4, 6]);
    for (let n = 2; n <= 4; n++) store.add(keyEpoch(n), peer(1), 1, [pair()]);
    expect([store.size, wiped.length]).toEqual([3, 10]);
    store.prune(({ keyId }) => keyId === keyEpoch(3).keyId);
    expect([store.size, wiped.length]).toEqual([2, 11]);
    store.clear();
    expect([store.size, wiped.length]).toEqual([0, 13]);
  });
});

describe('the commitment pool', () => {
  it('draws its own commitment and those of the holders listed first, each only once', () => {
    const pool = new CommitmentPool(LIMITS);
    pool.add(
      keyEpoch(),
      peer(3),
      [1, 2].map((seq) => pooled(3, seq)),
    );
    pool.add(
      keyEpoch(),
      peer(1),
      [1].map((seq) => pooled(1, seq)),
    );
    pool.add(
      keyEpoch(),
      peer(2),
      [7].map((seq) => pooled(2, seq)),
    );
    const all = new Map([1, 2, 3].map((n) => [peer(n), 0]));
    const draw = (threshold: number) =>
      pool.draw(keyEpoch(), peer(3), all, threshold, 1)?.map(([{ index, seq }]) => [index, seq]);
    expect(draw(4)).toBeUndefined();
    expect(draw(2)).toEqual([
      [1, 1],
      [3, 1],
    ]);
    expect(draw(2)).toEqual([
      [2, 7],
      [3, 2],
    ]);
    expect(draw(2)).toBeUndefined();
  });

  it("N1: ignores duplicate commitments and those from before a holder's restart", () => {
    const pool = new CommitmentPool(LIMITS);
    const batch = [1, 2].map((seq) => pooled(2, seq));
    pool.add(keyEpoch(), peer(2), batch);
    pool.add(keyEpoch(), peer(2), batch);
    expect(pool.left(keyEpoch(), peer(2))).toBe(2);
    pool.add(keyEpoch(), peer(2), [pooled(2, 1, 2)]);
    expect(pool.left(keyEpoch(), peer(2))).toBe(1);
    pool.add(keyEpoch(), peer(2), [pooled(2, 9, 1)]);
    expect(pool.left(keyEpoch(), peer(2))).toBe(1);
    pool.drop(keyEpoch(), peer(2));
    pool.add(keyEpoch(), peer(2), [pooled(2, 1, 2)]);
    expect(pool.left(keyEpoch(), peer(2))).toBe(0);
  });

  it('P3: drops the oldest commitments and lists when it is full', () => {
    const pool = new CommitmentPool(LIMITS);
    pool.add(
      keyEpoch(),
      peer(1),
      [1, 2, 3, 4, 5, 6].map((seq) => pooled(1, seq)),
    );
    expect(pool.left(keyEpoch(), peer(1))).toBe(4);
    for (const n of [2, 3, 4]) pool.add(keyEpoch(), peer(n), [pooled(n, 1)]);
    expect(pool.left(keyEpoch(), peer(1))).toBe(0);
    pool.prune((_keyEpoch, holder) => holder === peer(2));
    expect([2, 3, 4].map((n) => pool.left(keyEpoch(), peer(n)))).toEqual([0, 1, 1]);
  });
});
