/**
 * The `links` command. It traverses the links between decision records: JSON documents, stored at
 * `ucxl://` addresses, that state a decision and link to the decisions that it builds on.
 * @module
 */

import type { LinksResponse } from '../../schemas/record-link-schemas.ts';
import { LINK_TYPES } from '../../ucxl/decisions/names.ts';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import { displayName, FILE_ARGUMENT } from '../terminal/file-arguments.ts';
import { parseInteger } from '../terminal/input.ts';
import { printPages } from '../terminal/pagination.ts';
import { table } from '../terminal/text.ts';
import { withFileArgument } from './content/directories.ts';
import { type ReadFlags, readingClient, STALE } from './content/read.ts';

interface LinksFlags extends ReadFlags {
  readonly type?: string;
  readonly depth?: string;
  readonly back?: boolean;
}

const HEAD = ['DEPTH', 'LINK', 'STATUS', 'KIND', 'ADDRESS'];
const PARTIAL = `warning: some links may be missing
why: this host is missing some decision records, or cannot reach a majority of the cluster
try: run \`bzzz peers\` to see which hosts are offline
`;

/** Formats one page of results. Only the first page has a heading. */
function linksText({ found }: LinksResponse, isFirst: boolean): string {
  const rows = found.map(({ address, depth, type, status, kind }) => [
    `${depth}`.padEnd('DEPTH'.length),
    type,
    status ?? '',
    kind ?? '',
    displayName(address),
  ]);
  // Addresses are never shortened, so that they can be copied.
  return table(isFirst ? HEAD : [], rows, Number.POSITIVE_INFINITY);
}

async function links(context: Context, given: string, options: LinksFlags): Promise<void> {
  const client = await readingClient(context, options);
  const depth =
    options.depth === undefined ? undefined : `${parseInteger('--depth', options.depth)}`;
  const back = options.back === true ? 'true' : undefined;
  await withFileArgument(client, given, (address) => {
    const read = (after: string | undefined): Promise<LinksResponse> => {
      const query = { address, type: options.type, depth, back, after };
      return client.invoke('GET /v1/records/query', { query });
    };
    return printPages(context, read, linksText, PARTIAL);
  });
}

export function addDecisions(program: Command, act: Act): void {
  program
    .command('links')
    .description('Show the relations from or to a decision record')
    .examples(
      'bzzz links ucxl://shared:decisions@lab:web/store',
      'bzzz links ucxl://shared:decisions@lab:web/store --back --depth 9 --type depends-on',
    )
    .argument('<address>', FILE_ARGUMENT)
    .option('--back', 'Show incoming relations instead of outgoing ones')
    .option('--depth <n>', 'Maximum number of relations to follow (default: 1)')
    .option('--type <type>', `Filter by type of relation: ${LINK_TYPES.join(', ')}`)
    .option(...STALE)
    .action(
      act<LinksFlags>((context, options, [address = '']) => links(context, address, options)),
    );
}
