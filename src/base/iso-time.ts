/**
 * Formats timestamps for events and audit rows, of which one signature causes about ten.
 * `Date.toISOString` is slow enough to show in its profile, so it runs once per second.
 * @module
 */

let last = { second: Number.NaN, prefix: '' };

/**
 * Returns the same text as `new Date(wallMs).toISOString()`.
 * @throws RangeError for an invalid time.
 */
export function isoTime(wallMs: number): string {
  const ms = Math.trunc(wallMs);
  const second = Math.floor(ms / 1_000);
  if (second !== last.second) {
    last = { second, prefix: new Date(ms).toISOString().slice(0, -'000Z'.length) };
  }
  return `${last.prefix}${String(ms - second * 1_000).padStart(3, '0')}Z`;
}
