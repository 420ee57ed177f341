/** Tests the per-sender limit on messages that are buffered until their proposal arrives. */
import { expect, it } from 'vitest';
import type { PeerId, SessionId } from '../../../src/base/brands.ts';
import { EarlyMessages } from '../../../src/mpc/runtime/early-messages.ts';
import { testClock } from '../../support/world.ts';

const sidOf = (n: number) => String(n).padStart(64, '0') as SessionId;
const [loud, quiet] = ['loud', 'quiet'] as PeerId[] as [PeerId, PeerId];

it('one sender can buffer at most a megabyte and cannot displace other senders', () => {
  const early = new EarlyMessages(testClock(), () => {});
  const envelope = new Uint8Array(65_536);
  for (let i = 0; i < 1_000; i++) early.add(sidOf(i % 100), { from: loud, envelope });
  early.add(sidOf(5), { from: quiet, envelope });
  const kept = Array.from({ length: 100 }, (_, i) => early.take(sidOf(i))).flat();
  expect(kept.filter(({ from }) => from === loud)).toHaveLength(16);
  expect(kept.filter(({ from }) => from === quiet)).toHaveLength(1);
  // Taking messages frees their quota.
  early.add(sidOf(1), { from: loud, envelope });
  expect(early.take(sidOf(1))).toHaveLength(1);
  expect(early.timers).toBe(0);
});
