/** The demo keeps printing progress during long steps. */
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { Progress } from '../../../src/cli/local-cluster/progress.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

it('prints the current step after every 3 s of silence, until it ends', () => {
  const lines: string[] = [];
  const progress = new Progress((line) => lines.push(line));
  progress.print('begun');
  progress.setStep('generating the key');
  vi.advanceTimersByTime(2_000);
  progress.print('half way');
  vi.advanceTimersByTime(2_900);
  expect(lines).toEqual(['begun', 'half way']);
  vi.advanceTimersByTime(3_200);
  expect(lines.slice(2)).toEqual([
    '  ... generating the key, 5 s elapsed',
    '  ... generating the key, 8 s elapsed',
  ]);
  progress.end();
  vi.advanceTimersByTime(60_000);
  expect(lines).toHaveLength(4);
});
