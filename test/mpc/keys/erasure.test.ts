/**
 * Tests that deleted shares are purged from the database files (a "sweep"), even after a crash or a
 * disk error.
 */
import { beforeEach, describe, expect, it } from 'vitest';
import { Erasure, SWEEP_MARKER_ROW } from '../../../src/mpc/keys/erasure.ts';
import { memoryKeyValue, testClock } from '../../support/world.ts';

let map: Map<string, Uint8Array>;
let begun: PromiseWithResolvers<void>[];
beforeEach(() => {
  map = new Map();
  begun = [];
});

const sweep = (): Promise<void> => {
  const mine = Promise.withResolvers<void>();
  begun.push(mine);
  return mine.promise;
};
const open = () => Erasure.open(memoryKeyValue(map), sweep);
const isNoted = () => map.has(SWEEP_MARKER_ROW);
const turn = () => new Promise((done) => setImmediate(done));
const nothing = () => Promise.resolve();

/** Completes the `n`th sweep, or fails it with `error`. */
async function end(n: number, error?: Error): Promise<void> {
  if (error === undefined) begun[n]?.resolve();
  else begun[n]?.reject(error);
  await turn();
}

it('shares sweeps among many keys, unless a caller is waiting', async () => {
  const clock = testClock();
  let sweeps = 0;
  const erasure = await Erasure.open(memoryKeyValue(map), async () => void sweeps++, clock);
  for (let key = 0; key < 1_000; key++) {
    await erasure.destroy(nothing);
    await turn();
    clock.advance(100);
  }
  expect([sweeps, isNoted()]).toEqual([16 + 6, true]);
  await erasure.swept();
  expect([sweeps, isNoted()]).toEqual([23, false]);
  await erasure.destroy(nothing);
  await turn();
  expect(sweeps).toBe(23);
  clock.advance(15_000);
  await turn();
  expect([sweeps, isNoted()]).toEqual([24, false]);
  await erasure.destroy(nothing);
  await turn();
  erasure.drain();
  await turn();
  expect([sweeps, isNoted()]).toEqual([25, false]);
});

describe('the sweep marker', () => {
  it('is stored before shares are destroyed, and deleted after the sweep', async () => {
    const erasure = await open();
    await erasure.destroy(async () => expect(isNoted()).toBe(true));
    await turn();
    expect([begun.length, isNoted()]).toEqual([1, true]);
    await end(0);
    await erasure.swept();
    expect(isNoted()).toBe(false);
  });

  it('stays if shares are destroyed during a sweep, until one further sweep covers them all', async () => {
    const erasure = await open();
    await erasure.destroy(nothing);
    await turn();
    const slow = Promise.withResolvers<void>();
    const changes = [erasure.destroy(nothing), erasure.destroy(() => slow.promise)];
    await changes[0];
    await end(0);
    expect([begun.length, isNoted()]).toEqual([2, true]);
    await end(1);
    expect(isNoted()).toBe(true);
    slow.resolve();
    await changes[1];
    await turn();
    await end(2);
    expect([begun.length, isNoted()]).toEqual([3, false]);
  });

  it('stays if a sweep fails, so that the next startup sweeps again', async () => {
    const erasure = await open();
    await erasure.destroy(nothing);
    await turn();
    const rejection = expect(erasure.swept()).rejects.toMatchObject({ code: 'DISK_FAILED' });
    await end(0, new Error('no room'));
    await rejection;
    expect(isNoted()).toBe(true);
    await open();
    await turn();
    await end(1);
    expect([begun.length, isNoted()]).toEqual([2, false]);
  });
});
