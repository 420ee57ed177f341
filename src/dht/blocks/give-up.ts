/**
 * The network part of `bzzz rm`: tells every member that this node gave up a content, and collects
 * which of them have deleted it.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { deadline } from '../../base/deadline.ts';
import type { Clock } from '../../base/ports.ts';
import { type BlockClient, partialBlock } from './client.ts';
import { chunkSize, decodeBlockList } from './list.ts';

/** The result of giving up a content, by member. */
export interface GivenUp {
  /** Members that deleted it, possibly including this node. */
  readonly gone: readonly PeerId[];
  /** Members that keep it because another member stored it as well. */
  readonly kept: readonly PeerId[];
  /** Members that keep it because their version does not support removal. */
  readonly old: readonly PeerId[];
  /** Holders that cannot be reached; they delete it when they are back. */
  readonly away: readonly PeerId[];
  /**
   * For an orphaned content (retention.ts): members that keep it until their operators give it up
   * as well, including those that cannot be reached.
   */
  readonly held: readonly PeerId[];
}

export interface NotifyDeps {
  readonly client: Pick<BlockClient, 'sendStatement' | 'fetchBlocks'>;
  readonly clock: Clock;
  readonly supportsRemoval: (peer: PeerId) => boolean;
  /** Reads a block of this node. */
  readonly own: (cid: string) => Promise<Uint8Array | undefined>;
}

/** Time for one member to answer. A slower one learns of the removal at its next hourly check. */
const NOTIFY_MS = 10_000;

/**
 * Never rejects.
 * @param request without a statement, members are only asked whether they have the content.
 * @param peers `members` are all other members, `holders` those that probably have the content.
 */
export async function notifyMembers(
  request: { readonly statement: Uint8Array | undefined; readonly list: Uint8Array | undefined },
  { members, holders }: { readonly members: readonly PeerId[]; readonly holders: Set<PeerId> },
  deps: NotifyDeps,
  signal: AbortSignal,
): Promise<GivenUp> {
  const out = { gone: [], kept: [], old: [], away: [], held: [] } as {
    [K in keyof GivenUp]: PeerId[];
  };
  const ask = async (peer: PeerId): Promise<keyof GivenUp | undefined> => {
    const limit = deadline(deps.clock, NOTIFY_MS, signal);
    const presumed = (what: keyof GivenUp) => (holders.has(peer) ? what : undefined);
    try {
      if (request.statement === undefined || !deps.supportsRemoval(peer)) {
        if (request.list === undefined) return presumed('old');
        const has = await holds(peer, request.list, deps, limit.signal);
        if (has === undefined) return presumed('away');
        if (has) return deps.supportsRemoval(peer) ? 'kept' : 'old';
        return undefined;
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
  const answers = await Promise.all(members.map(async (peer) => [peer, await ask(peer)] as const));
  for (const [peer, what] of answers) if (what !== undefined) out[what].push(peer);
  return out;
}

/** Requests the last byte of a content. @returns undefined if the member does not answer. */
async function holds(
  peer: PeerId,
  bytes: Uint8Array,
  { client, own }: NotifyDeps,
  signal: AbortSignal,
): Promise<boolean | undefined> {
  const list = decodeBlockList(bytes);
  const last = list.chunks.length - 1;
  const piece = partialBlock(list.chunks[last] ?? '', chunkSize(list, last));
  const known = await own(piece.cid);
  if (known !== undefined) {
    piece.filled = known.length - 1;
    piece.bytes.set(known.subarray(0, piece.filled));
  }
  const ending = await client.fetchBlocks(peer, [piece], async () => {}, signal);
  return ending === 'silent' ? undefined : ending === 'done' || ending === 'busy';
}
