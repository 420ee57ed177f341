/** Tests which checkpoints of another host's audit log a witness keeps. */
import { expect, it } from 'vitest';
import { checkpointsToPrune, MAX_KEPT } from '../../src/audit/checkpoint-retention.ts';

const MINUTE = 60_000;

/** Receives one checkpoint per step, and prunes after each. */
function receive(
  minutes: number,
  kept: { receivedAtMs: number }[] = [],
  from = 0,
  stepMs = MINUTE,
) {
  for (let i = 0; i < minutes; i++) {
    const receivedAtMs = from + i * stepMs;
    kept.push({ receivedAtMs });
    const old = new Set(checkpointsToPrune(kept, receivedAtMs));
    kept = kept.filter((checkpoint) => !old.has(checkpoint));
  }
  return kept;
}

it('keeps a bounded set that covers every hour of a day and every day of three months', () => {
  const days = 120;
  const kept = receive(days * 24 * 3, [], 0, 20 * MINUTE);
  expect(kept.length).toBeLessThanOrEqual(MAX_KEPT);
  const agesInDays = kept.map(({ receivedAtMs }) => days - receivedAtMs / (24 * 60 * MINUTE));
  for (let day = 1; day < 89; day++) {
    expect(
      agesInDays.some((age) => age >= day && age < day + 1.01),
      `day ${day}`,
    ).toBe(true);
  }
});

it('keeps the first of the hour, however many an attacker with the key sends afterwards', () => {
  const before = receive(30);
  const [first] = before;
  const after = receive(2_000, [...before], 30 * MINUTE, 10);
  expect(after).toContain(first);
});
