/**
 * A progress line on the terminal for a transfer.
 * @module
 */
import type { Context } from './context.ts';
import { mebibytes } from './text.ts';

const REDRAW_MS = 200;
const CLEAR_LINE = '\r\x1b[K';

/** @param phase gives the expected number of bytes, or replaces the label. */
export type ShowProgress = (
  bytes: number,
  phase?: { readonly label?: string; readonly total?: number | undefined },
) => void;

/**
 * Shows the byte counts that `work` reports, and erases the line when it ends.
 * @param delayMs how long to show nothing, for work that is usually quick.
 */
export async function withByteProgress<T>(
  { showsProgress, io }: Pick<Context, 'showsProgress' | 'io'>,
  firstLabel: string,
  work: (onProgress: ShowProgress) => Promise<T>,
  delayMs = 0,
): Promise<T> {
  if (!showsProgress) return work(() => {});
  let dueAt = performance.now() + delayMs;
  let isShown = false;
  try {
    return await work((bytes, { label = firstLabel, total } = {}) => {
      if (performance.now() < dueAt) return;
      dueAt = performance.now() + REDRAW_MS;
      isShown = true;
      const of = total ? ` of ${mebibytes(total)} (${Math.floor((100 * bytes) / total)}%)` : '';
      io.err.write(`${CLEAR_LINE}${label}: ${mebibytes(bytes)}${of}`);
    });
  } finally {
    if (isShown) io.err.write(CLEAR_LINE);
  }
}
