/**
 * Waits for a request that may take long, and meanwhile shows what it waits for.
 * @module
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { toBzzzError } from '../../base/errors.ts';
import type { Context } from './context.ts';

/** Time to the first check. Requests that need no operator usually end before. */
const FIRST_CHECK_MS = 400;
const CHECK_MS = 2_000;
/** After this time a user is told what a request waits for. */
export const SLOW_MS = 1_000;

/**
 * Waits for `request`, and regularly calls `check` until then. With `--json` it does not: scripts
 * can read the events of the node.
 * @param what names the request in the message about a failed check.
 * @param check prints to stderr. Returns true if it need not be called again.
 */
export async function whileWaiting<T>(
  context: Context,
  what: string,
  request: Promise<T>,
  check: (over: AbortSignal) => Promise<boolean>,
): Promise<T> {
  if (context.json) return request;
  const over = new AbortController();
  const watch = checkRegularly(context, what, check, over.signal);
  try {
    return await request;
  } finally {
    over.abort();
    await watch;
  }
}

/**
 * Waits for `request`. If it takes longer than a second, a terminal shows what it waits for.
 * @param text is called every two seconds, and printed when it changes; '' prints nothing.
 */
export function whileSlow<T>(
  context: Context,
  request: Promise<T>,
  text: () => string,
): Promise<T> {
  const since = performance.now();
  let said = '';
  return whileWaiting(context, 'the request', request, async () => {
    const next = performance.now() - since < SLOW_MS ? said : text();
    if (next !== said && next !== '') context.chatter(next);
    said = next;
    return false;
  });
}

/** Does not reject. */
async function checkRegularly(
  context: Context,
  what: string,
  check: (over: AbortSignal) => Promise<boolean>,
  over: AbortSignal,
): Promise<void> {
  let pause = FIRST_CHECK_MS;
  try {
    while (!over.aborted) {
      await sleep(pause, undefined, { signal: over });
      if (await check(over)) return;
      pause = pause === FIRST_CHECK_MS ? SLOW_MS - FIRST_CHECK_MS : CHECK_MS;
    }
  } catch (thrown) {
    // Once the request has ended, so has the pause.
    if (over.aborted) return;
    context.chatter(`whether ${what} waits is not known: ${toBzzzError(thrown).message}`);
  }
}
