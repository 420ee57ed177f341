/** Tests the patch that makes yamux send a window update only when half of the window is used. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { sendFewerWindowUpdates } from '../../src/net/wire/window-updates.ts';
import { MESSAGES, WindowUpdateCounter } from './window-update-counter.ts';

const BULK = 8 * 1_048_576;

let counter: WindowUpdateCounter;
beforeAll(async () => {
  counter = await WindowUpdateCounter.start();
});
afterAll(() => counter?.stop());

it('unpatched yamux sends an update for every message', () => {
  const program = join(import.meta.dirname, 'window-update-counter.ts');
  const updates = Number(execFileSync(process.execPath, [program], { encoding: 'utf8' }));
  expect(updates).toBeGreaterThanOrEqual(MESSAGES - 1);
});

it('patched yamux sends none for small messages, and enough for a bulk transfer', async () => {
  sendFewerWindowUpdates();
  sendFewerWindowUpdates();
  expect(await counter.small()).toBe(0);
  const updates = await counter.bulk(BULK);
  expect(updates).toBeGreaterThan(0);
  expect(updates).toBeLessThan(BULK / (64 * 1_024));
});
