/**
 * Tests that a signing session's nonce pairs are each bound to one attempt and used once (N1, N2).
 */
import { describe, expect, it } from 'vitest';
import {
  type CommittedNonces,
  SessionNonces,
} from '../../../../src/mpc/protocols/sign/machine/session-nonces.ts';
import type { TakenPair } from '../../../../src/mpc/protocols/sign/nonces/types.ts';
import { peer } from './net.ts';

const pair = (): TakenPair => ({
  nonces: { secret: 'nonces' },
  commitment: { index: 1, hiding: new Uint8Array(32), binding: new Uint8Array(32) },
});

function make() {
  const wiped: unknown[] = [];
  const store = new SessionNonces((nonces) => void wiped.push(nonces));
  const entry = (coordinator: number, counter: number, boot = 1): CommittedNonces => ({
    slot: { coordinator: peer(coordinator), boot, counter },
    pairs: new Map([[0, pair()]]),
    envelope: Uint8Array.of(coordinator, counter),
  });
  return { vault: store, wiped, entry };
}

describe('SessionNonces', () => {
  it('returns each pair only once', () => {
    const { vault: store, entry } = make();
    const one = entry(1, 1);
    store.put(one);
    expect(store.take(one.slot)).toBe(one.pairs);
    expect(store.take(one.slot)).toBeUndefined();
    expect(store.commitmentFor(one.slot)).toBeUndefined();
  });

  it('returns a pair only for the matching coordinator, boot counter and attempt', () => {
    const { vault: store, entry } = make();
    store.put(entry(1, 2, 5));
    for (const { slot } of [entry(2, 2, 5), entry(1, 1, 5), entry(1, 3, 5), entry(1, 2, 4)]) {
      expect(store.take(slot)).toBeUndefined();
    }
    expect(store.take(entry(1, 2, 5).slot)).toBeDefined();
  });

  it('never reopens a slot that was used, replaced or wiped', () => {
    const { vault: store, entry } = make();
    const [used, later] = [entry(1, 1), entry(1, 2)];
    expect(store.isOpen(used.slot)).toBe(true);
    store.put(used);
    store.take(used.slot);
    expect(store.isOpen(used.slot)).toBe(false);
    store.put(later);
    store.wipe();
    expect(store.isOpen(used.slot)).toBe(false);
    expect(store.isOpen(later.slot)).toBe(false);
    // A higher boot counter opens new slots, and a lower one stays closed.
    expect(store.isOpen(entry(1, 1, 2).slot)).toBe(true);
    expect(store.isOpen(entry(1, 9, 0).slot)).toBe(false);
    expect(store.isOpen(entry(2, 1).slot)).toBe(true);
  });

  it('keeps one pair per coordinator and wipes the previous one', () => {
    const { vault: store, wiped, entry } = make();
    const [one, two, other] = [entry(1, 1), entry(1, 2), entry(2, 1)];
    for (const each of [one, other, two]) store.put(each);
    expect(wiped).toEqual([one.pairs.get(0)?.nonces]);
    expect(store.take(one.slot)).toBeUndefined();
    store.wipe();
    expect(wiped).toHaveLength(3);
    expect(store.take(two.slot)).toBeUndefined();
  });
});
