/**
 * The `get`, `rm` and `resolve` commands, which read, delete and inspect the content at a `ucxl://`
 * address.
 * @module
 */

import { BzzzError } from '../../base/errors.ts';
import type { RemoveContentResponse, ResolveResponse } from '../../node/schemas/schemas.ts';
import { ENCRYPTED_TYPE } from '../../ucxl/encrypted/type.ts';
import type { Act } from '../terminal/command.ts';
import { confirm, YES } from '../terminal/confirm.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import { type NameLookup, namesOrIds } from '../terminal/host-names.ts';
import { fields, ids, mebibytes, table } from '../terminal/text.ts';
import { whileSlow } from '../terminal/while-waiting.ts';
import { readersOf, readRecord, streamContent } from './content/read.ts';
import {
  ACK,
  IF_VERSION,
  REQUEST,
  removeVersion,
  versionRows,
  type WriteFlags,
} from './content/versions.ts';
import { unpinPrompt } from './prompts.ts';
import { idsAndNames, memberNames, type Names } from './texts/keys-text.ts';

type Resolved = ResolveResponse & { readonly readers?: readonly string[] };

const resolvedText = (r: Resolved, nameOf: NameLookup): string =>
  fields([
    ['address', r.address],
    ['version', r.version ?? 'none'],
    ['pin', r.pin],
    ['type', r.type],
    ...(r.readers === undefined ? [] : [['readers', r.readers.map(nameOf).join(', ')] as const]),
    ['size', r.size],
    ['author', r.writer === null ? 'unknown' : nameOf(r.writer)],
    ['time', r.time ?? 'unknown'],
    ['source', r.source],
    ['stale', r.stale ? 'yes' : 'no'],
    ['holders', r.holders.map(nameOf).join(', ')],
    ...versionRows(nameOf, 'beside it', r.siblings),
  ]);

interface GetOptions {
  readonly fast?: boolean;
  readonly sealed?: boolean;
}

async function get(context: Context, address: string, options: GetOptions): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const query = { address, fast: options.fast === true ? 'true' : undefined };
  if (context.json) {
    context.result(await readRecord(client, query, options.sealed), () => '');
    return;
  }
  let size = 0;
  const read = async (): Promise<void> => {
    for await (const part of streamContent(client, query, options.sealed)) {
      size += part.length;
      context.data(part);
    }
  };
  await whileSlow(context, read(), () => {
    if (size === 0) return 'looks for the content on other hosts';
    // On a terminal, the content itself shows the progress.
    return context.io.out.isTTY === true ? '' : `${mebibytes(size)} so far`;
  });
}

/**
 * Matches a bare pin (a content hash) or an address that selects one, but not a file name that
 * resembles one.
 */
const HAS_PIN = /(?:^|\/\*=)bafkrei/;

interface RemoveOptions extends WriteFlags {
  readonly list?: boolean;
  readonly yes?: string;
}

async function remove(
  context: Context,
  what: string | undefined,
  options: RemoveOptions,
): Promise<void> {
  if ((what === undefined) === (options.list !== true)) {
    throw new BzzzError('BAD_USAGE', 'name one content', {
      hint: 'give an address, or a pin of `bzzz rm --list`',
    });
  }
  const client = await context.client({ waitForStart: true });
  if (what === undefined) {
    const all = await client.invoke('GET /v1/records/contents');
    context.result(
      all,
      (rows) =>
        table(
          ['PIN', 'SIZE', 'STORED', 'HOLDERS', 'BY'],
          rows.map((c) => [
            c.pin,
            `${c.size}`,
            c.storedAt ?? 'unknown',
            `${c.holders.length}`,
            c.storedBy.length === 0 ? 'unknown' : ids(c.storedBy, context.full),
          ]),
          // Pins are never shortened, so that they can be copied.
          Number.POSITIVE_INFINITY,
        ),
      (rows) => rows.map(({ pin }) => pin),
    );
    return;
  }
  if (!HAS_PIN.test(what)) return removeVersion(context, what, options);
  await confirm(context, options.yes, () => unpinPrompt(client, what));
  const json = { content: what };
  const done = await client.invoke('POST /v1/records/rm', { json });
  const names = await memberNames(context, client);
  context.result(done, (r) => removedText(context, r, names));
}

const removedText = (context: Context, r: RemoveContentResponse, names: Names): string => {
  const row = (name: string, peers: readonly string[], what = ''): [string, string][] =>
    peers.length === 0 ? [] : [[name, `${idsAndNames(context, peers, names)}${what}`]];
  return fields([
    ['pin', r.pin],
    ...row('gone from', r.gone),
    ...row('kept by', r.kept, ' (other members stored it as well)'),
    ...row('still on', r.old, ' (until bzzz is updated there)'),
    ...row('away', r.away, ' (goes there when they are back)'),
    ...row('held by', r.held, ` (run \`bzzz rm ${r.pin}\` there as well)`),
  ]);
};

export function addRecords(program: Command, act: Act): void {
  program
    .command('get')
    .description('the bytes at an address, to stdout')
    .examples(
      'bzzz get ucxl://self:notes@lab:handbook/page.md',
      "bzzz get 'ucxl://self:notes@lab:handbook/*~7/page.md'",
    )
    .argument(
      '<address>',
      'its newest version; with *~7 before the path version 7, with ~~1 the last but one',
    )
    .option('--fast', 'take the first valid copy; every immutable record is read so anyway')
    .option('--sealed', 'the bytes as they are stored, also if they are encrypted')
    .action(act<GetOptions>((context, options, [address = '']) => get(context, address, options)));
  program
    .command('rm')
    .description('remove what stands at an address, or give up large content for good')
    .examples('bzzz rm ucxl://self:notes@lab:handbook/page.md', 'bzzz rm --list')
    .argument('[what]', 'an address; or a pin, or an address with the pin')
    .option('--list', 'show the large content that there is to give up here')
    .option(...ACK)
    .option(...IF_VERSION)
    .option(...REQUEST)
    .option(...YES)
    .action(act<RemoveOptions>((context, options, [what]) => remove(context, what, options)));
  program
    .command('resolve')
    .description('what stands at an address')
    .examples('bzzz resolve ucxl://leader:slurp@lab:election/current')
    .argument('<address>')
    .action(
      act(async (context, _o, [address = '']) => {
        const client = await context.client({ waitForStart: true });
        const found = await client.invoke('GET /v1/records/resolve', { query: { address } });
        const readers =
          found.type === ENCRYPTED_TYPE ? await readersOf(client, found.pin) : undefined;
        const nameOf = await namesOrIds(context, client);
        context.result<Resolved>(
          readers === undefined ? found : { ...found, readers },
          (r) => resolvedText(r, nameOf),
          ({ pin }) => [pin],
        );
      }),
    );
}
