/**
 * The `dht peers` and `dht find` commands, which show the routing table and the replicas of an
 * address.
 * @module
 */
import { ERRORS } from '../../base/errors.ts';
import type { ReplicaPart } from '../../schemas/dht-schemas.ts';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import {
  addressArgument,
  addressRows,
  FILE_ARGUMENT,
  withPath,
} from '../terminal/file-arguments.ts';
import { fetchNames, type NameLookup } from '../terminal/host-names.ts';
import { fields, table } from '../terminal/text.ts';

async function peers(context: Context): Promise<void> {
  const client = await context.client({ waitForStart: true });
  context.result(
    await client.invoke('GET /v1/dht/peers'),
    (all) =>
      table(
        ['PEER', 'NAME', 'BUCKET', 'STATE', 'ADDRESSES'],
        all.map(({ peerId, name = '', bucket, connected, addrs }) => [
          context.id(peerId),
          name,
          String(bucket),
          connected ? 'connected' : 'offline',
          addrs.join(' '),
        ]),
        context.tableWidth,
      ),
    (all) => all.map(({ peerId }) => peerId),
  );
}

const STATES = [
  ['actual', 'present'],
  ['outdated', 'outdated'],
  ['invalid', 'invalid'],
  ['missing', 'missing'],
  ['unanswered', 'no answer'],
] as const;

/** Formats a summary line and one row for each host that has, should have or may have a replica. */
function partText(part: ReplicaPart, nameOf: NameLookup, width: number): string {
  const counts = STATES.filter(([state]) => state === 'actual' || part[state].length > 0).map(
    ([state, text]) => `${part[state].length} ${text}`,
  );
  const rows = STATES.flatMap(([state, text]) =>
    part[state].map((peer) => [nameOf(peer), part.expected.includes(peer) ? 'yes' : 'no', text]),
  );
  const summary = `${part.kind.replace('-', ' ')}: ${part.expected.length} expected, ${counts.join(', ')}`;
  return `\n${summary}\n${table(['HOST', 'EXPECTED', 'REPLICA'], rows, width)}`;
}

async function find(context: Context, path: string): Promise<number> {
  const client = await context.client({ waitForStart: true });
  const query = { address: await addressArgument(client, path) };
  const found = await client.invoke('GET /v1/dht/find', { query });
  const nameOf = context.json || context.quiet ? String : await fetchNames(context, client);
  // The last part is the data itself.
  const { actual = [], outdated = [] } = found.parts.at(-1) ?? {};
  context.result(
    withPath(found),
    ({ address, pin, parts }) =>
      fields([...addressRows(address), ...(pin === null ? [] : [['content hash', pin] as const])]) +
      parts.map((part) => partText(part, nameOf, context.tableWidth)).join(''),
    () => actual,
  );
  return actual.length + outdated.length === 0 ? ERRORS.NOT_FOUND.exit : 0;
}

export function addDht(program: Command, act: Act): void {
  const dht = program
    .command('dht')
    .description('Inspect the routing table and the replicas in the DHT')
    .examples('bzzz dht peers', 'bzzz dht find handbook/page.md');
  dht
    .command('peers')
    .description("Show this host's Kademlia routing table")
    .examples('bzzz dht peers')
    .addHelpText(
      'after',
      `
BUCKET is the number of leading bits that the peer's Kademlia ID shares with this host's.`,
    )
    .action(act(peers));
  dht
    .command('find')
    .description('Show the expected, actual and missing replicas (exit code 4 if none is found)')
    .examples(
      'bzzz dht find handbook/page.md',
      'bzzz dht find ucxl://leader:slurp@lab:election/current',
    )
    .argument('<path>', `${FILE_ARGUMENT}, or a content hash`)
    .addHelpText(
      'after',
      `
A replica is one of:
  present    It is valid and current (actual in JSON).
  outdated   Another host has a newer or more complete value.
  invalid    It failed verification.
  missing    The host lacks an expected replica. Background repair restores it.
  no answer  The host is offline or too slow, and may have a replica (unanswered in JSON).

A file of up to 32 KiB is expected on all members. A record, or the block list of a larger
file, is expected on the five members nearest to its key (dht.replication), and the blocks on
any five. Other hosts can have replicas too. The command checks a file's latest version by
default, and verifies the last block and one random block from each host.`,
    )
    .action(act((context, _options, [path = '']) => find(context, path)));
}
