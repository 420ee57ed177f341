/**
 * The network part of `bzzz rm`, which *unpins* large content: releases it for deletion. This file
 * sends every member a signed statement that this node no longer wants the content, and reports
 * which members have deleted it.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { deadline } from '../../base/deadline.ts';
import type { Clock } from '../../base/ports.ts';
import { type BlockClient, partialBlock } from './client.ts';
import { chunkSize, decodeBlockList } from './list.ts';

/** The members, grouped by what they did with the unpinned content. */
export interface UnpinResult {
  /** Members that deleted it, possibly including this node. */
  readonly gone: readonly PeerId[];
  /** Members that keep it because another member stored it as well. */
  readonly kept: readonly PeerId[];
  /** Unreachable members that probably have it. They delete it when they return. */
  readonly away: readonly PeerId[];
  /**
   * Only for orphaned content, whose authors have all left the cluster: members that keep it until
   * their own operators unpin it, including unreachable members.
   */
  readonly held: readonly PeerId[];
}

export interface NotifyDeps {
  readonly client: Pick<BlockClient, 'sendStatement' | 'fetchBlocks'>;
  readonly clock: Clock;
  /** Reads a block from this node's disk. */
  readonly own: (cid: string) => Promise<Uint8Array | undefined>;
}

/**
 * Timeout per member. A member that times out learns of the removal during its next hourly check of
 * its contents.
 */
const NOTIFY_MS = 10_000;

/**
 * Notifies all members concurrently. Never rejects.
 * @param request if it has no statement, members are only asked whether they have the content.
 * @param peers `members` are all other members, and `holders` are those that probably have the
 * content.
 */
export async function notifyMembers(
  request: { readonly statement: Uint8Array | undefined; readonly list: Uint8Array | undefined },
  { members, holders }: { readonly members: readonly PeerId[]; readonly holders: Set<PeerId> },
  deps: NotifyDeps,
  signal: AbortSignal,
): Promise<UnpinResult> {
  const out = { gone: [], kept: [], away: [], held: [] } as {
    [K in keyof UnpinResult]: PeerId[];
  };
  const notify = async (peer: PeerId): Promise<keyof UnpinResult | undefined> => {
    const limit = deadline(deps.clock, NOTIFY_MS, signal);
    const presumed = (group: keyof UnpinResult) => (holders.has(peer) ? group : undefined);
    try {
      if (request.statement === undefined) {
        if (request.list === undefined) return presumed('kept');
        const has = await holds(peer, request.list, deps, limit.signal);
        if (has === undefined) return presumed('away');
        return has ? 'kept' : undefined;
      }
      return (await deps.client.sendStatement(peer, request.statement, limit.signal))
        ? 'kept'
        : presumed('gone');
    } catch {
      return presumed('away');
    } finally {
      limit.end();
    }
  };
  const responses = await Promise.all(
    members.map(async (peer) => [peer, await notify(peer)] as const),
  );
  for (const [peer, group] of responses) if (group !== undefined) out[group].push(peer);
  return out;
}

/**
 * Checks whether a member has the content by requesting its last byte.
 * @returns undefined if the member does not respond.
 */
async function holds(
  peer: PeerId,
  bytes: Uint8Array,
  { client, own }: NotifyDeps,
  signal: AbortSignal,
): Promise<boolean | undefined> {
  const list = decodeBlockList(bytes);
  const last = list.chunks.length - 1;
  const block = partialBlock(list.chunks[last] ?? '', chunkSize(list, last));
  const known = await own(block.cid);
  if (known !== undefined) {
    block.filled = known.length - 1;
    block.bytes.set(known.subarray(0, block.filled));
  }
  const result = await client.fetchBlocks(peer, [block], async () => {}, signal);
  return result === 'silent' ? undefined : result === 'done' || result === 'busy';
}
