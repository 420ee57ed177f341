/**
 * Updates a restored host's access list from administrators' history files, for `bzzz resume`. The
 * daemon verifies every list again; the checks here explain a wrong file before anything changes.
 * @module
 */

import { INSTALL_LIST } from '../../access/advice.ts';
import { parseHistory } from '../../access/history-file.ts';
import { decodeSignedList, encodeSignedList, type SignedList } from '../../access/list.ts';
import { PAGE_LISTS } from '../../access/replication/wire.ts';
import type { ListHash } from '../../access/types.ts';
import type { ClusterId } from '../../base/brands.ts';
import { joinNames } from '../../base/counted.ts';
import { BzzzError } from '../../base/errors.ts';
import { ListGraph } from '../../client/admin/list-graph.ts';
import type { ControlClient } from '../terminal/client.ts';

/** The lists in each file. */
type Histories = ReadonlyMap<string, readonly SignedList[]>;

/**
 * Returns the lists that lead from `current` to the newest one in the files, oldest first.
 * @param isPast whether this host has replaced a list. A lower serial does not show that, because
 * the host may be on a longer rival branch.
 * @throws CONFLICT if a file's last list cannot be reached, or if two files are on rival branches.
 */
export async function laterLists(
  current: SignedList,
  histories: Histories,
  isPast: (hash: ListHash) => Promise<boolean>,
): Promise<readonly SignedList[]> {
  const graph = new ListGraph([], [current, ...[...histories.values()].flat()]);
  const heads = [...histories].map(([file, lists]) => ({ file, head: lists.at(-1) ?? current }));
  const later: { readonly tip: SignedList; readonly text: string }[] = [];
  for (const tip of graph.tips(heads.map(({ head }) => head))) {
    const file = heads.find(({ head }) => head.hash === tip.hash)?.file;
    const text = `version ${tip.list.serial} in ${file}`;
    if (graph.descends(tip, current)) later.push({ tip, text });
    else if (!(await isPast(tip.hash))) {
      throw new BzzzError('CONFLICT', `${file} does not continue this host's access list`, {
        why: `no chain of signed changes connects ${text} with this host's version ${current.list.serial}; nothing was changed`,
        hint: "add other administrators' files, or omit this one if it is outdated; to trust it instead of this host's list, run `bzzz access init --from FILE`",
      });
    }
  }
  if (later.length <= 1) return graph.path(current, later[0]?.tip ?? current);
  throw new BzzzError(
    'CONFLICT',
    `the access lists conflict: ${joinNames(later.map(({ text }) => text))}`,
    {
      why: 'none follows the others, so one may be from a removed administrator; nothing was changed',
      hint: 'specify only the file that you trust',
    },
  );
}

/** @returns the number of lists that were applied. */
export async function applyHistories(
  client: ControlClient,
  texts: ReadonlyMap<string, string>,
): Promise<number> {
  const access = await client.invoke('GET /v1/access');
  const clusterId = access.clusterId as ClusterId;
  const histories = new Map<string, readonly SignedList[]>();
  for (const [file, text] of texts) histories.set(file, parseHistory(text, clusterId, file));
  if (access.list === null) {
    const [file] = texts.keys();
    throw new BzzzError('CONFLICT', `this host has no access list for ${file} to continue`, {
      hint: INSTALL_LIST,
    });
  }
  const current = decodeSignedList(new Uint8Array(Buffer.from(access.list, 'base64')), clusterId);
  const later = await laterLists(current, histories, async (after) => {
    const { lists } = await client.invoke('GET /v1/access/history', { query: { after } });
    return lists.length > 0;
  });
  for (let at = 0; at < later.length; at += PAGE_LISTS) {
    const lists = later
      .slice(at, at + PAGE_LISTS)
      .map(encodeSignedList)
      .map((bytes) => bytes.toBase64());
    await client.invoke('POST /v1/resume/lists', { body: { lists } });
  }
  return later.length;
}
