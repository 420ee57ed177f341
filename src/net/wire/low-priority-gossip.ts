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
import type { PeerId } from '@libp2p/interface';
import { equalBytes } from '../../base/bytes.ts';
import type { Clock } from '../../base/ports.ts';
import { type Rate, TokenBuckets } from '../../base/token-buckets.ts';
import type { GossipInternals, RawMessage } from './gossip-internals.ts';

/** Authors send to every connected member themselves, so relaying only covers broken links. */
const RELAY_RATE: Rate = { burst: 100, everyMs: 20 };
/** A stream with more unsent bytes than this is congested. It holds one host's largest burst. */
const BACKLOG_BYTES = 1_048_576;

/** @param isLowPriority selects the messages to which the rules apply. */
export function shedLowPriority(
  pubsub: GossipInternals,
  { self, clock }: { readonly self: PeerId; readonly clock: Pick<Clock, 'now'> },
  isLowPriority: (message: RawMessage) => boolean,
): void {
  const { mcache, streamsOutbound } = pubsub;
  const selfBytes = self.toMultihash().bytes;
  const bucket = new TokenBuckets(1);
  /** A relayed message takes one token, however many peers it is sent to. */
  const verdicts = new WeakMap<RawMessage, boolean>();
  const isWithinRate = (message: RawMessage): boolean => {
    if (message.from !== undefined && equalBytes(message.from, selfBytes)) return true;
    return verdicts.getOrInsertComputed(
      message,
      () => bucket.take('relay', RELAY_RATE, clock.now()) === 0,
    );
  };

  const send = pubsub.sendRpc.bind(pubsub);
  pubsub.sendRpc = (peer, rpc) => {
    const low = rpc.messages.filter(isLowPriority);
    if (low.length === 0) return send(peer, rpc);
    const backlog = streamsOutbound.get(peer)?.rawStream.writeBufferLength ?? 0;
    return backlog <= BACKLOG_BYTES && low.every(isWithinRate) && send(peer, rpc);
  };

  const put = mcache.put.bind(mcache);
  mcache.put = (id, message, isValidated) =>
    !isLowPriority(message) && put(id, message, isValidated);
}
