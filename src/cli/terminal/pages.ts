/**
 * Prints a result that comes in pages.
 * @module
 */
import type { Context } from './context.ts';

interface Page {
  readonly found: readonly { readonly address: string }[];
  readonly partial: boolean;
  readonly next: string | null;
}

/**
 * Prints one page after the other, then a warning if any of them was partial.
 * @param read gets the page after an address, or the first one.
 */
export async function printPages<P extends Page>(
  context: Context,
  read: (after: string | undefined) => Promise<P>,
  human: (page: P, isFirst: boolean) => string,
  warning: string,
): Promise<void> {
  let after: string | undefined;
  let isPartial = false;
  do {
    const page = await read(after);
    context.result(
      page,
      () => human(page, after === undefined),
      ({ found }) => found.map(({ address }) => address),
    );
    isPartial ||= page.partial;
    after = page.next ?? undefined;
  } while (after !== undefined);
  // With `--json` the document shows it.
  if (isPartial && !context.json) context.io.err.write(warning);
}
