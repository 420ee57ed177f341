/**
 * Progress reporting for slow requests. It polls while a request is pending, so that the command
 * can show what it is waiting for.
 * @module
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { toBzzzError } from '../../base/errors.ts';
import type { Context } from './context.ts';
import { isUnanswered } from './reconnect.ts';

/** The delay before the first poll. Requests that need no approval usually finish sooner. */
const FIRST_CHECK_MS = 400;
const CHECK_MS = 2_000;
/** After this time, the user is told what a request is waiting for. */
export const SLOW_MS = 1_000;

/**
 * Waits for `request`, and calls `check` periodically until it settles. With `--json` it does not
 * poll, because scripts can follow the node's events instead.
 * @param what names the request in the message about a failed check.
 * @param check prints to stderr, and returns true to stop polling.
 */
export async function whileWaiting<T>(
  context: Context,
  what: string,
  request: Promise<T>,
  check: (settled: AbortSignal) => Promise<boolean>,
): Promise<T> {
  if (context.json) return request;
  const settled = new AbortController();
  const watch = checkRegularly(context, what, check, settled.signal);
  try {
    return await request;
  } finally {
    settled.abort();
    await watch;
  }
}

/**
 * Waits for `request`. If it takes longer than a second, shows progress on the terminal.
 * @param text is called every two seconds, and printed when it changes. `''` prints nothing.
 */
export function whileSlow<T>(
  context: Context,
  request: Promise<T>,
  text: () => string,
): Promise<T> {
  const since = performance.now();
  let lastText = '';
  return whileWaiting(context, 'the request', request, async () => {
    const next = performance.now() - since < SLOW_MS ? lastText : text();
    if (next !== lastText && next !== '') context.inform(next);
    lastText = next;
    return false;
  });
}

/** Never rejects. */
async function checkRegularly(
  context: Context,
  what: string,
  check: (settled: AbortSignal) => Promise<boolean>,
  settled: AbortSignal,
): Promise<void> {
  let pause = FIRST_CHECK_MS;
  let isFailing = false;
  while (!settled.aborted) {
    try {
      await sleep(pause, undefined, { signal: settled });
      if (await check(settled)) return;
      isFailing = false;
    } catch (thrown) {
      // The sleep is aborted when the request settles.
      if (settled.aborted) return;
      const { code, message } = toBzzzError(thrown);
      if (!isFailing) context.inform(`cannot check the progress of ${what}: ${message}`);
      isFailing = true;
      // The request may outlast a lost connection.
      if (!isUnanswered(code)) return;
    }
    pause = pause === FIRST_CHECK_MS ? SLOW_MS - FIRST_CHECK_MS : CHECK_MS;
  }
}
