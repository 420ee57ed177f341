/**
 * Load shedding for gossip topics whose traffic comes from applications. Gossipsub has no
 * priorities, and these topics share each connection with announcements and elections. Their
 * messages are therefore:
 *
 * - dropped instead of queued for a peer that does not keep up.
 * - relayed at a limited rate, so an honest host stays within its peers' rate limit however many
 *   others flood.
 * - kept out of the message cache, so they are never advertised (IHAVE) or requested (IWANT).
 *   Gossipsub would penalize a relay for a requested message that the receiver then sheds.
 * @module
 */
import type { GossipSub } from '@libp2p/gossipsub';
import type { Clock } from '../../base/ports.ts';
import { type Rate, TokenBuckets } from '../../base/token-buckets.ts';

/** Authors send to every connected member themselves, so relaying only covers broken links. */
const RELAY_RATE: Rate = { burst: 100, everyMs: 20 };
/** A stream with more unsent bytes than this is congested. It holds one host's largest burst. */
const BACKLOG_BYTES = 1_048_576;

interface RawMessage {
  readonly topic: string;
}

/** Private members of gossipsub. The library's version is pinned. */
interface GossipInternals {
  readonly streamsOutbound: Map<string, { readonly rawStream: { writeBufferLength: number } }>;
  readonly mcache: { put(id: unknown, message: RawMessage, isValidated: boolean): boolean };
  forwardMessage(id: string, message: RawMessage, ...rest: unknown[]): void;
  sendRpc(peer: string, rpc: { readonly messages: readonly RawMessage[] }): boolean;
}

/** @param isLowPriority selects the messages to which the rules apply. */
export function shedLowPriority(
  pubsub: GossipSub,
  clock: Pick<Clock, 'now'>,
  isLowPriority: (message: RawMessage) => boolean,
): void {
  const internals = pubsub as unknown as GossipInternals;
  const { mcache, streamsOutbound } = internals;

  const send = internals.sendRpc.bind(pubsub);
  internals.sendRpc = (peer, rpc) => {
    const backlog = streamsOutbound.get(peer)?.rawStream.writeBufferLength ?? 0;
    return backlog > BACKLOG_BYTES && rpc.messages.some(isLowPriority) ? false : send(peer, rpc);
  };

  const forward = internals.forwardMessage.bind(pubsub);
  const bucket = new TokenBuckets(1);
  internals.forwardMessage = (id, message, ...rest) => {
    if (isLowPriority(message) && bucket.take('relay', RELAY_RATE, clock.now()) > 0) return;
    forward(id, message, ...rest);
  };

  const put = mcache.put.bind(mcache);
  mcache.put = (id, message, isValidated) =>
    !isLowPriority(message) && put(id, message, isValidated);
}
