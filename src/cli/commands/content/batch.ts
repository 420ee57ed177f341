/**
 * Applies one operation to all files of a tree with a pool of workers, and reports the outcome for
 * each file. There is no transaction: the operations are idempotent, so a rerun completes a batch
 * that failed.
 * @module
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { compareText } from '../../../base/bytes.ts';
import { counted } from '../../../base/counted.ts';
import { BzzzError, type ErrorCode, toBzzzError } from '../../../base/errors.ts';
import { forEachConcurrently } from '../../../base/worker-pool.ts';
import type { Context } from '../../terminal/context.ts';
import { displayName, withPath, withPlainPaths } from '../../terminal/file-arguments.ts';
import { visible } from '../../terminal/text.ts';
import { directoryName } from './directories.ts';

/** The files in progress at one time. Each buffers at most a few MiB. */
export const WORKERS = 8;
/** How long one file waits for a rate limit. */
const RATE_LIMIT_WAIT_MS = 60_000;
/** A refusal prints this many problems. With `--json`, it has all of them. */
const SHOWN_PROBLEMS = 20;

/** A file that is skipped, or that prevents a copy. */
export interface Problem {
  readonly file: string;
  /** Follows the name, as in `is a symbolic link`. */
  readonly reason: string;
}

interface Item {
  readonly address: string;
}

export interface Batch<T extends Item> {
  readonly directory: string;
  readonly verb: 'copied' | 'deleted' | 'compacted';
  readonly items: readonly T[];
  /** Files that are already known to need no work. */
  readonly unchanged?: readonly Item[];
  readonly skipped?: readonly Problem[];
  /** Set if `skipped` has content. The batch then fails after it has copied the other files. */
  readonly incomplete?: BzzzError | undefined;
  /** Read when the work has ended. */
  readonly warnings: ReadonlySet<string>;
  /** Errors that affect only one file. Any other error stops the batch. */
  readonly continuesAfter: readonly ErrorCode[];
  /** Returns the fields to add to the file's result, or undefined if there was nothing to do. */
  work(item: T): Promise<object | undefined>;
}

/** The initial warnings of a batch that is based on a listing. */
export const listingWarnings = ({ partial }: { readonly partial: boolean }): Set<string> =>
  new Set(partial ? ['other hosts may have newer files than this host; check `bzzz peers`'] : []);

/** Fails if the checks before the first write have found problems. */
export function requireNoProblems(
  context: Context,
  code: ErrorCode,
  problems: readonly Problem[],
  hint: string,
): void {
  const [first, ...others] = problems;
  if (first === undefined) return;
  for (const { file, reason } of context.json ? [] : others.slice(0, SHOWN_PROBLEMS - 1)) {
    context.io.err.write(`error: ${visible(`${file} ${reason}`)}\n`);
  }
  const total = others.length === 0 ? '' : `, because of ${problems.length} problems`;
  throw new BzzzError(code, `${first.file} ${first.reason}`, {
    why: `nothing was copied${total}`,
    hint,
    details: { problems },
  });
}

/**
 * Prints a line for each file when it is done, and then a summary.
 * @throws the code of the error that stopped the batch, or else of the first one. The details list
 * the files by outcome.
 */
export async function runBatch<T extends Item>(context: Context, batch: Batch<T>): Promise<void> {
  const { directory, verb, items, skipped = [] } = batch;
  const entryOf = ({ address }: Item) => withPath({ address });
  const done: Item[] = [];
  const unchanged = (batch.unchanged ?? []).map(entryOf);
  const failed: (Item & { readonly code: ErrorCode; readonly message: string })[] = [];
  const remaining: Item[] = [];
  let cause: BzzzError | undefined;
  let isStopped = false;
  context.warn(skipped.map(({ file, reason }) => `skipped ${file}, which ${reason}`));
  await forEachConcurrently(items, WORKERS, async (item) => {
    context.signal.throwIfAborted();
    if (isStopped) return void remaining.push(entryOf(item));
    const name = displayName(item.address);
    try {
      const result = await waitingForRateLimit(context, () => batch.work(item));
      if (result === undefined) return void unchanged.push(entryOf(item));
      done.push({ ...entryOf(item), ...result });
      if (!context.json) context.data(context.quiet ? `${name}\n` : `${verb}  ${name}\n`);
    } catch (thrown) {
      context.signal.throwIfAborted();
      const error = toBzzzError(withPlainPaths(context, thrown));
      const { code, message } = error;
      failed.push({ ...entryOf(item), code, message });
      if (!context.json) context.io.err.write(`${visible(`not ${verb}  ${name}: ${message}`)}\n`);
      if (isStopped) return;
      isStopped = !batch.continuesAfter.includes(code);
      if (isStopped || cause === undefined) cause = error;
    }
  });
  const warnings = [...batch.warnings];
  context.warn(warnings);
  for (const list of [done, unchanged, failed])
    list.sort((a, b) => compareText(a.address, b.address));
  const result = { address: directory, [verb]: done, unchanged, skipped, warnings };
  const others = Object.entries({ unchanged, skipped, failed, 'not attempted': remaining })
    .filter(([, list]) => list.length > 0)
    .map(([outcome, list]) => `, ${list.length} ${outcome}`);
  const summary = `${directoryName(directory)}: ${counted(done.length, 'file')} ${verb}${others.join('')}`;
  cause ??= batch.incomplete;
  if (cause === undefined) return context.result(withPath(result), () => `${summary}\n`);
  // The advice for one write that timed out names an option that a batch does not have.
  const advice = cause.code === 'TIMEOUT' ? 'check `bzzz health`' : cause.hint;
  throw new BzzzError(cause.code, summary, {
    why: cause.why === undefined ? cause.message : `${cause.message}; ${cause.why}`,
    hint: `${advice}; then repeat the command, which skips the finished files`,
    details: { ...cause.details, ...result, failed, remaining },
  });
}

/** Repeats `work` while the daemon asks for a pause, for up to a minute. */
export async function waitingForRateLimit<T>(
  { signal }: Context,
  work: () => Promise<T>,
): Promise<T> {
  const end = performance.now() + RATE_LIMIT_WAIT_MS;
  for (;;) {
    try {
      return await work();
    } catch (thrown) {
      const { code, details } = toBzzzError(thrown);
      if (code !== 'BUSY' || typeof details.waitMs !== 'number') throw thrown;
      // The workers share the limit.
      const waitMs = details.waitMs * WORKERS;
      if (performance.now() + waitMs > end) throw thrown;
      await sleep(waitMs, undefined, { signal });
    }
  }
}
