/** Runs the seed of the message simulator in which the faulty member takes every role in turn. */
import { expect, it } from 'vitest';
import { simulate } from './campaigns.ts';

it('no message from a member stops a service', { timeout: 900_000 }, async () => {
  const { code, output } = await simulate('messages', ['--seeds', '1']);
  console.log(output);
  expect(code, output).toBe(0);
  // Guard against runs that pass because the messages are rejected unread.
  const count = (what: string): number => Number(new RegExp(`(\\d+) ${what}`).exec(output)?.[1]);
  expect(count('handled without an error')).toBeGreaterThan(2_000);
  expect(count('payloads decoded')).toBeGreaterThan(2_500);
  expect(count('mutated in flight')).toBeGreaterThan(50);
});
