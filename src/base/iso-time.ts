/**
 * Formats timestamps for events and audit rows, of which one signature causes about ten.
 * `Date.toISOString` is slow enough to show in its profile, so it runs once per second.
 * @module
 */
import { LAST_INSTANT_MS } from './limits.ts';

let last = { second: Number.NaN, prefix: '' };

/**
 * Returns the same text as `new Date(wallMs).toISOString()`, except that it clamps a time beyond the
 * range of `Date`. Use it for every time that another host supplied, which can be any integer.
 * @throws RangeError for NaN.
 */
export function isoTime(wallMs: number): string {
  const ms = Math.trunc(Math.min(Math.max(wallMs, -LAST_INSTANT_MS), LAST_INSTANT_MS));
  const second = Math.floor(ms / 1_000);
  if (second !== last.second) {
    last = { second, prefix: new Date(ms).toISOString().slice(0, -'000Z'.length) };
  }
  return `${last.prefix}${String(ms - second * 1_000).padStart(3, '0')}Z`;
}
