/**
 * A progress line on the terminal for a transfer of unknown size.
 * @module
 */
import type { Context } from './context.ts';
import { mebibytes } from './text.ts';

const REDRAW_MS = 200;
const CLEAR_LINE = '\r\x1b[K';

/** Shows the byte counts that `work` reports, and erases the line when it ends. */
export async function withByteProgress<T>(
  { showsProgress, io }: Context,
  label: string,
  work: (onProgress: (bytes: number) => void) => Promise<T>,
): Promise<T> {
  if (!showsProgress) return work(() => {});
  let drawnAt = Number.NEGATIVE_INFINITY;
  try {
    return await work((bytes) => {
      if (performance.now() - drawnAt < REDRAW_MS) return;
      drawnAt = performance.now();
      io.err.write(`${CLEAR_LINE}${label}: ${mebibytes(bytes)}`);
    });
  } finally {
    io.err.write(CLEAR_LINE);
  }
}
