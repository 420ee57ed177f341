/**
 * Tests that a signing session's nonce pairs are each bound to one attempt and used once (N1, N2).
 */
import { describe, expect, it } from 'vitest';
import {
  type CommittedNonces,
  SessionNonces,
} from '../../../../src/mpc/protocols/sign/machine/session-nonces.ts';
import { peer } from './net.ts';

function make() {
  const wiped: unknown[] = [];
  const vault = new SessionNonces((nonces) => void wiped.push(nonces));
  const entry = (driver: number, counter: number, boot = 1): CommittedNonces => ({
    slot: { coordinator: peer(driver), boot, counter },
    nonces: { secret: 'nonces' },
    commitment: { index: 1, hiding: new Uint8Array(32), binding: new Uint8Array(32) },
    envelope: Uint8Array.of(driver, counter),
  });
  return { vault, wiped, entry };
}

describe('SessionNonces', () => {
  it('returns each pair only once', () => {
    const { vault, entry } = make();
    const one = entry(1, 1);
    vault.put(one);
    expect(vault.take(one.slot)).toBe(one);
    expect(vault.take(one.slot)).toBeUndefined();
    expect(vault.commitmentFor(one.slot)).toBeUndefined();
  });

  it('returns a pair only for the matching coordinator, boot counter and attempt', () => {
    const { vault, entry } = make();
    vault.put(entry(1, 2, 5));
    for (const { slot } of [entry(2, 2, 5), entry(1, 1, 5), entry(1, 3, 5), entry(1, 2, 4)]) {
      expect(vault.take(slot)).toBeUndefined();
    }
    expect(vault.take(entry(1, 2, 5).slot)).toBeDefined();
  });

  it('never reopens a slot that was used, replaced or wiped', () => {
    const { vault, entry } = make();
    const [used, later] = [entry(1, 1), entry(1, 2)];
    expect(vault.isOpen(used.slot)).toBe(true);
    vault.put(used);
    vault.take(used.slot);
    expect(vault.isOpen(used.slot)).toBe(false);
    vault.put(later);
    vault.wipe();
    expect(vault.isOpen(used.slot)).toBe(false);
    expect(vault.isOpen(later.slot)).toBe(false);
    // A higher boot counter opens new slots, and a lower one stays closed.
    expect(vault.isOpen(entry(1, 1, 2).slot)).toBe(true);
    expect(vault.isOpen(entry(1, 9, 0).slot)).toBe(false);
    expect(vault.isOpen(entry(2, 1).slot)).toBe(true);
  });

  it('keeps one pair per coordinator and wipes the previous one', () => {
    const { vault, wiped, entry } = make();
    const [one, two, other] = [entry(1, 1), entry(1, 2), entry(2, 1)];
    for (const each of [one, other, two]) vault.put(each);
    expect(wiped).toEqual([one.nonces]);
    expect(vault.take(one.slot)).toBeUndefined();
    vault.wipe();
    expect(wiped).toHaveLength(3);
    expect(vault.take(two.slot)).toBeUndefined();
  });
});
