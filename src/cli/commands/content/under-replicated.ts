/**
 * `bzzz ls --under-replicated`, which lists the large files that have too few replicas.
 * @module
 */
import { counted } from '../../../base/counted.ts';
import { sizeText } from '../../../base/size-text.ts';
import { describeRefusals } from '../../../dht/refusal.ts';
import type { UnderReplicatedResponse } from '../../../schemas/schemas.ts';
import type { Context } from '../../terminal/context.ts';
import { displayName, withPath } from '../../terminal/file-arguments.ts';
import { type NameLookup, namesOrIds } from '../../terminal/host-names.ts';
import { table } from '../../terminal/text.ts';

type Contents = UnderReplicatedResponse['contents'];

const HEAD = ['REPLICAS', 'QUORUM', 'SIZE', 'HOLDERS', 'VERSION', 'PATH'];

/** Content that no version refers to is named by its hash. */
const filesOf = ({ pin, files }: Contents[number]) =>
  files.length === 0
    ? [{ name: pin, version: '' }]
    : files.map(({ address, version }) => ({ name: displayName(address), version: `${version}` }));

function listText(contents: Contents, nameOf: NameLookup): string {
  const rows = contents.flatMap((content) => {
    const { holders, replicas, belowQuorum, size } = content;
    return filesOf(content).map(({ name, version }) => [
      `${holders.length}/${replicas}`,
      belowQuorum ? 'no' : 'yes',
      sizeText(size),
      holders.map(nameOf).sort().join(','),
      version,
      name,
    ]);
  });
  return rows.length === 0 ? '' : table(HEAD, rows, Number.POSITIVE_INFINITY);
}

function causeText(contents: Contents, nameOf: NameLookup): string {
  const all = contents.flatMap(({ refusals }) => refusals);
  if (all.length === 0)
    return 'try: run `bzzz peers` to find offline hosts; online hosts are repaired automatically\n';
  const distinct = new Map(all.map((one) => [`${one.peerId} ${one.reason}`, one]));
  const { why, hint } = describeRefusals([...distinct.values()], nameOf);
  return `why: ${why}\ntry: ${hint}\n`;
}

export async function listUnderReplicated(context: Context): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const { contents, unchecked } = await client.invoke('GET /v1/records/under-replicated');
  const nameOf = await namesOrIds(context, client);
  context.result(
    { contents: contents.map((one) => ({ ...one, files: one.files.map(withPath) })), unchecked },
    () => listText(contents, nameOf),
    () => contents.flatMap(filesOf).map(({ name }) => name),
  );
  if (context.json || context.quiet) return;
  if (contents.length > 0) context.io.err.write(causeText(contents, nameOf));
  else context.inform('no under-replicated files found on this host');
  if (unchecked > 0) context.inform(`${counted(unchecked, 'large file')} not checked yet`);
}
