/**
 * Updates a restored host's access list from administrators' history files, for `bzzz resume`. The
 * daemon verifies every list again; the checks here explain a wrong file before anything changes.
 * @module
 */
import { HISTORY_FILE_BYTES, parseHistory } from '../../access/history-file.ts';
import {
  decodeSignedList,
  encodeSignedList,
  type SignedList,
  whyNotSuccessor,
} from '../../access/list.ts';
import { PAGE_LISTS } from '../../access/replication/wire.ts';
import type { ListHash } from '../../access/types.ts';
import { toBase64 } from '../../base/base64.ts';
import type { ClusterId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { fileText } from '../../base/file-text.ts';
import { limitText } from '../../base/size-text.ts';
import { INSTALL_LIST } from '../../node/users/advice.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Context } from '../terminal/context.ts';
import { checkOneStdin, readFileOrStdin } from '../terminal/input.ts';

/** The lists in each file. */
type Histories = ReadonlyMap<string, readonly SignedList[]>;

const bySerial = (a: SignedList, b: SignedList): number => a.list.serial - b.list.serial;

/**
 * Returns the lists that lead from `current` to the newest one in the files, oldest first.
 * @throws CONFLICT if a file's newest list cannot be reached, or if the files have unmerged branches.
 */
export function laterLists(current: SignedList, histories: Histories): readonly SignedList[] {
  const reached = new Map<ListHash, SignedList>([[current.hash, current]]);
  const parentOf = new Map<SignedList, SignedList>();
  const tips = new Set([current]);
  for (const next of [...histories.values()].flat().sort(bySerial)) {
    if (reached.has(next.hash)) continue;
    for (const parent of next.list.parents.flatMap((hash) => reached.get(hash) ?? [])) {
      if (whyNotSuccessor(parent, next) !== undefined) continue;
      reached.set(next.hash, next);
      parentOf.set(next, parent);
      tips.add(next).delete(parent);
    }
  }
  for (const [file, lists] of histories) {
    const { hash, list } = lists.toSorted(bySerial).at(-1) ?? current;
    if (list.serial < current.list.serial || reached.has(hash)) continue;
    throw new BzzzError('CONFLICT', `${file} does not continue this host's access list`, {
      why: `no chain of signed changes leads from this host's version ${current.list.serial} to the file's version ${list.serial}; nothing was changed`,
      hint: `add other administrators' files, which may fill the gap; or, if you trust this one, run \`bzzz access init --from FILE\``,
    });
  }
  const [tip = current, rival] = tips;
  if (rival !== undefined) {
    const fileOf = (list: SignedList): string => {
      const [file] = [...histories].find(([, lists]) => lists.includes(list)) ?? [];
      return `version ${list.list.serial} in ${file}`;
    };
    throw new BzzzError(
      'CONFLICT',
      `the access lists conflict: ${fileOf(tip)} and ${fileOf(rival)}`,
      {
        why: 'neither follows the other, so one may be from a removed administrator; nothing was changed',
        hint: 'specify only the file that you trust, or install it with `bzzz access init --from FILE`',
      },
    );
  }
  const chain: SignedList[] = [];
  for (let at = tip; at !== current; at = parentOf.get(at) ?? current) chain.push(at);
  return chain.reverse();
}

const tooLarge = (file: string): BzzzError =>
  new BzzzError('TOO_LARGE', `${file} is larger than ${limitText(HISTORY_FILE_BYTES)}`, {
    hint: 'specify a file created by `bzzz access export --history`',
  });

/** @returns the number of lists that were applied. */
export async function applyHistories(
  { io }: Context,
  client: ControlClient,
  files: readonly string[],
): Promise<number> {
  checkOneStdin(files);
  const access = await client.invoke('GET /v1/access');
  const clusterId = access.clusterId as ClusterId;
  const histories = new Map<string, readonly SignedList[]>();
  for (const file of files) {
    const bytes = await readFileOrStdin(file, io.stdin, HISTORY_FILE_BYTES, tooLarge);
    histories.set(file, parseHistory(fileText(bytes), clusterId, file));
  }
  if (access.list === null) {
    throw new BzzzError('CONFLICT', `this host has no access list for ${files[0]} to continue`, {
      hint: INSTALL_LIST,
    });
  }
  const current = decodeSignedList(new Uint8Array(Buffer.from(access.list, 'base64')), clusterId);
  const later = laterLists(current, histories);
  for (let at = 0; at < later.length; at += PAGE_LISTS) {
    const lists = later
      .slice(at, at + PAGE_LISTS)
      .map(encodeSignedList)
      .map(toBase64);
    await client.invoke('POST /v1/resume/lists', { json: { lists } });
  }
  return later.length;
}
