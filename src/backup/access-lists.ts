/**
 * The access lists in backups and snapshots. They come back suspended, because users may have been
 * removed after the file was saved.
 * @module
 */
import { decodeSignedList, type SignedList } from '../access/list.ts';
import { chainStart, createReplica } from '../access/replication/replica.ts';
import type { AccessLists } from '../access/replication/service.ts';
import { rowsOf } from '../access/replication/store.ts';
import type { KeyValueRow } from '../base/ports.ts';

/** A restored host needs only its last list. The others let it update hosts that are behind. */
export const SAVED_LISTS = 64;

export type ListSource = Pick<AccessLists, 'replica' | 'history'>;

/** Returns the end of this host's chain, oldest first. */
export async function recentLists(source: ListSource): Promise<SignedList[]> {
  const { current, log } = source.replica;
  if (current === undefined) return [];
  const before = log.slice(chainStart(source.replica)).at(-SAVED_LISTS - 1);
  return Array.fromAsync(source.history(before?.hash), (bytes) =>
    decodeSignedList(bytes, current.list.clusterId),
  );
}

/** Returns the rows of a restored host that has this chain. */
export function suspendedRows(chain: readonly SignedList[]): KeyValueRow[] {
  if (chain.length === 0) return [];
  const log = chain.map(({ hash, list }, i) => ({
    hash,
    parents: list.parents,
    isInstalled: i === 0,
  }));
  const state = createReplica({ current: chain.at(-1), log, suspension: { cause: 'restore' } }, []);
  return rowsOf({ state, adopted: chain }).flatMap((op) =>
    op.type === 'put' ? [[op.key, op.value] as const] : [],
  );
}
