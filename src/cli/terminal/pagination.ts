/**
 * Fetches and prints a paginated result, for `discover` and `links`.
 * @module
 */
import type { Context } from './context.ts';

interface Page {
  readonly found: readonly { readonly address: string }[];
  readonly partial: boolean;
  readonly next: string | null;
}

/**
 * Prints all pages, and then `warning` if any page was incomplete.
 * @param read fetches the page after a cursor, or the first page.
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
  // With `--json`, the response already contains this information.
  if (isPartial && !context.json) context.io.err.write(warning);
}
