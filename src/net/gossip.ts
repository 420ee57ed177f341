/**
 * Broadcasts short signed messages to all members over gossipsub. Delivery is best effort, so
 * nothing may depend on a message arriving. This wrapper drops messages from non-members, and
 * rate-limits each peer before verifying signatures, so that a flood costs the sender more than the
 * receiver.
 * @module
 */

import {
  type GossipSub,
  type Message,
  type SignedMessage,
  TopicValidatorResult,
} from '@libp2p/gossipsub';
import type { PeerId as LibPeerId } from '@libp2p/interface';
import { BoundedMap } from '../base/bounded-map.ts';
import type { PeerId } from '../base/brands.ts';
import type { Topic } from '../base/budgets.ts';
import { assert, BzzzError, errorText, isBadMessage } from '../base/errors.ts';
import { REPORT_IT } from '../base/hints.ts';
import { LIMITS } from '../base/limits.ts';
import type { Clock, Gossip } from '../base/ports.ts';
import { checkTopic, type PeerDispatcher } from '../system/limits/peer-dispatcher.ts';
import { runAs } from '../system/limits/sender.ts';
import type { NetEnv } from './common/env.ts';
import { GossipHeartbeat } from './wire/gossip-heartbeat.ts';
import { type GossipInternals, internalsOf, type Rpc } from './wire/gossip-internals.ts';
import { shedLowPriority } from './wire/low-priority-gossip.ts';
import { GOSSIP_TOPICS, type ProtocolNames } from './wire/protocols.ts';
import { tooLong } from './wire/too-long.ts';

export interface GossipDeps extends NetEnv {
  readonly self: LibPeerId;
  readonly pubsub: GossipSub;
  readonly names: ProtocolNames;
  readonly dispatcher: PeerDispatcher;
  readonly isMember: (peer: PeerId) => boolean;
  /** Disconnects a flooding peer. */
  readonly disconnect: (peer: PeerId, reason: string) => void;
  /** Records an invalid message against the member that published or forwarded it. */
  readonly onInvalid: (peer: PeerId, reason: BzzzError) => void;
}

/** Gives a topic low priority (see wire/low-priority-gossip.ts). */
export interface LowPriority {
  /**
   * Whether to ignore a message as outdated. It is not charged to its author, because any member
   * could have replayed it.
   */
  readonly isStale: (from: PeerId, body: Uint8Array) => boolean;
}

/** Counts of messages that reached no handler. */
export interface GossipCounters {
  rejected: number;
  ignored: number;
  flooded: number;
}

/** Messages and control entries allowed per peer per second. The excess is dropped unverified. */
const RPC_BUDGET = 1_000;
/** A peer is disconnected after this many consecutive seconds over budget. */
const MAX_STRIKES = 3;
const PENALTY = { weight: -10, decayPerSecond: 0.2, zeroBelow: 0.1 };

/** A peer's use of its budget in one second. */
interface RateWindow {
  readonly second: number;
  spent: number;
  readonly strikes: number;
}

/** Implements the {@link Gossip} port. */
export class GossipService implements Gossip {
  readonly #deps: GossipDeps;
  readonly #internals: GossipInternals;
  readonly #penalties: FloodPenalties;
  readonly #handlers = new Map<string, (from: PeerId, body: Uint8Array) => void>();
  /** The low-priority topics, by their name in gossipsub. */
  readonly #lowPriority = new Map<string, LowPriority>();
  readonly #onMessage = (event: CustomEvent<Message>): void => this.#received(event.detail);
  readonly counters: GossipCounters = { rejected: 0, ignored: 0, flooded: 0 };
  /** When each peer's last complete frame arrived, on the monotonic clock. */
  readonly #frames = new Map<string, number>();
  /** The number of frames received from all peers. */
  framesReceived = 0;
  readonly #heartbeat: GossipHeartbeat;
  #started = false;

  constructor(deps: GossipDeps) {
    this.#deps = deps;
    this.#internals = internalsOf(deps.pubsub);
    this.#penalties = new FloodPenalties(deps.clock);
    this.#heartbeat = new GossipHeartbeat(this.#internals, deps);
    const isLowPriority = ({ topic }: { readonly topic: string }) => this.#lowPriority.has(topic);
    shedLowPriority(this.#internals, deps, isLowPriority);
    installRateLimit(deps, this.counters, this.#penalties, isLowPriority, (peer, rpc) => {
      this.framesReceived++;
      this.#heartbeat.wake();
      this.#frames.set(peer, deps.clock.now());
      this.#checkTopics(peer as PeerId, rpc);
    });
    const { score } = this.#internals;
    const reject = score.rejectInvalidMessage.bind(score);
    score.rejectInvalidMessage = (from, topic) => {
      // The forwarder is at fault, because an honest peer verifies before it forwards.
      this.#reject(from as PeerId, `invalid signature on gossip topic ${topic}`);
      reject(from, topic);
    };
    deps.pubsub.addEventListener('message', this.#onMessage);
  }

  /** Call after the libp2p host has started. Gossipsub rejects subscriptions before that. */
  start(): void {
    this.#started = true;
    this.#heartbeat.start();
    for (const name of this.#handlers.keys()) this.#deps.pubsub.subscribe(name);
  }

  stop(): void {
    this.#started = false;
    this.#heartbeat.stop();
    this.#deps.pubsub.removeEventListener('message', this.#onMessage);
  }

  /** Resolves once the message is handed to the connected peers, even if there are none. */
  async publish(topic: string, body: Uint8Array): Promise<void> {
    await this.broadcast(topic, body);
  }

  /** Like {@link publish}, but returns the peers to which the message was handed. */
  async broadcast(topic: string, body: Uint8Array): Promise<readonly PeerId[]> {
    if (body.length > LIMITS.gossipBytes) {
      throw tooLong(topic, body, LIMITS.gossipBytes);
    }
    if (!this.#started) return [];
    this.#heartbeat.wake();
    const { recipients } = await this.#deps.pubsub.publish(this.#deps.names.topic(topic), body);
    return recipients.map((peer) => peer.toString() as PeerId);
  }

  subscribe(
    topic: Topic,
    accept: (from: PeerId, body: Uint8Array) => boolean,
    handler: (from: PeerId, body: Uint8Array) => void,
    lowPriority?: LowPriority,
  ): void {
    checkTopic(topic);
    assert(GOSSIP_TOPICS.includes(topic), `${topic} must be listed in GOSSIP_TOPICS`);
    const { pubsub, names } = this.#deps;
    const name = names.topic(topic);
    if (this.#handlers.has(name))
      throw new BzzzError('INTERNAL', `${topic} already has a subscriber`);
    this.#handlers.set(name, handler);
    if (lowPriority !== undefined) this.#lowPriority.set(name, lowPriority);
    pubsub.topicValidators.set(name, (_source, message) => this.#validate(topic, message, accept));
    if (this.#started) pubsub.subscribe(name);
  }

  /**
   * When the peer's last complete gossipsub frame arrived. The caller uses this to detect an
   * inbound stream that gossipsub has stopped reading.
   */
  lastFrame(peer: string): number | undefined {
    return this.#frames.get(peer);
  }

  /** The penalty for a peer's recent flooding, which gossipsub adds to the peer's score. */
  score(peer: PeerId): number {
    return this.#penalties.score(peer);
  }

  /** Drops peers that are no longer members. */
  retain(isMember: (peer: PeerId) => boolean): void {
    for (const peer of this.#frames.keys()) {
      if (!isMember(peer as PeerId)) this.#frames.delete(peer);
    }
  }

  /**
   * Removes outbound streams that were reset before gossipsub attached its close listener.
   * Gossipsub would otherwise keep writing to them forever. It opens a new stream when the gate's
   * next sweep reports the member again.
   */
  dropDeadStreams(): void {
    const { streamsOutbound } = this.#internals;
    for (const [peer, { rawStream }] of streamsOutbound) {
      if (rawStream.status !== 'open') streamsOutbound.delete(peer);
    }
  }

  /** Whether gossipsub has a stream on which it can send to the peer. */
  hasStream(peer: PeerId): boolean {
    return this.#internals.streamsOutbound.has(peer);
  }

  /** Counts a message on an unsubscribed topic as a violation. Gossipsub only ignores it. */
  #checkTopics(peer: PeerId, { messages }: Rpc): void {
    const foreign = messages.find(({ topic }) => !this.#handlers.has(topic));
    if (foreign !== undefined) this.#reject(peer, `unknown gossip topic ${foreign.topic}`);
  }

  #reject(peer: PeerId, reason: string): void {
    this.counters.rejected++;
    this.#deps.log.warn({ peer, reason: reason.slice(0, 200) }, 'dropped invalid gossip message');
    this.#deps.onInvalid(peer, new BzzzError('BAD_MESSAGE', reason.slice(0, 200)));
  }

  #validate(topic: Topic, message: Message, accept: (from: PeerId, body: Uint8Array) => boolean) {
    if (message.type !== 'signed' || message.data.length > LIMITS.gossipBytes) {
      this.counters.rejected++;
      return TopicValidatorResult.Reject;
    }
    const from = authorOf(message);
    // The author is not a member as far as we know. Ignore the message without penalizing the
    // forwarder, whose list of members may be newer than ours.
    if (!this.#deps.isMember(from)) {
      this.counters.ignored++;
      return TopicValidatorResult.Ignore;
    }
    if (this.#lowPriority.get(message.topic)?.isStale(from, message.data) === true) {
      this.counters.ignored++;
      return TopicValidatorResult.Ignore;
    }
    try {
      if (!this.#deps.dispatcher.admit(from, topic, message.data)) {
        this.counters.flooded++;
        return TopicValidatorResult.Ignore;
      }
      if (runAs(from, () => accept(from, message.data))) return TopicValidatorResult.Accept;
    } catch (thrown) {
      // An oversized message is rejected below, like any other invalid one.
      if (!isBadMessage(thrown)) throw thrown;
    }
    // Blame the author, not the forwarder, whose release may consider the message valid.
    this.#reject(from, `malformed message on gossip topic ${message.topic}`);
    return TopicValidatorResult.Reject;
  }

  #received(message: Message): void {
    const handler = this.#handlers.get(message.topic);
    if (handler === undefined || message.type !== 'signed') return;
    const from = authorOf(message);
    const handle = () => handler(from, new Uint8Array(message.data));
    this.#deps.dispatcher.schedule(from, handle).catch((thrown: unknown) => {
      const { topic } = message;
      this.#deps.log.error(
        { topic, error: errorText(thrown), hint: REPORT_IT },
        'failed to handle a gossip message',
      );
    });
  }
}

const authorOf = (message: SignedMessage): PeerId => message.from.toString() as PeerId;

/**
 * Counts each peer's frames that were dropped for flooding, with the weight and decay of gossipsub's
 * own behavior penalty (see the 1.1 specification). Gossipsub ignores a peer while the count is 3
 * or more.
 */
class FloodPenalties {
  readonly #clock: Clock;
  readonly #counts = new BoundedMap<string, { count: number; second: number }>(
    LIMITS.rosterMembers,
  );

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  add(peer: string): void {
    this.#counts.set(peer, { count: this.#countOf(peer) + 1, second: secondOf(this.#clock) });
  }

  score(peer: string): number {
    return PENALTY.weight * this.#countOf(peer) ** 2;
  }

  #countOf(peer: string): number {
    const last = this.#counts.get(peer);
    if (last === undefined) return 0;
    const count = last.count * PENALTY.decayPerSecond ** (secondOf(this.#clock) - last.second);
    return count < PENALTY.zeroBelow ? 0 : count;
  }
}

const secondOf = (clock: Clock): number => Math.floor(clock.now() / 1_000);

/**
 * Wraps gossipsub's RPC handler with a per-peer rate limit that applies before verification.
 * Low-priority messages have a limit of their own, so they cannot crowd out the others.
 */
function installRateLimit(
  deps: GossipDeps,
  counters: GossipCounters,
  penalties: FloodPenalties,
  isLowPriority: (message: { readonly topic: string }) => boolean,
  arrived: (peer: string, rpc: Rpc) => void,
): void {
  const internals = internalsOf(deps.pubsub);
  const process = internals.handleReceivedRpc.bind(deps.pubsub);
  const admitNormal = rateLimit(deps, counters);
  const admitLow = rateLimit(deps, counters);
  internals.handleReceivedRpc = async (from, rpc) => {
    const peer = from.toString();
    arrived(peer, rpc);
    const low = { subscriptions: [], messages: rpc.messages.filter(isLowPriority) };
    const normal = { ...rpc, messages: rpc.messages.filter((one) => !isLowPriority(one)) };
    if (low.messages.length === 0 || weight(normal) > 1) {
      if (admitNormal(peer, normal)) await process(from, normal);
      else penalties.add(peer);
    }
    // No penalty: after a pause of this host, an honest relay's backlog arrives all at once.
    if (low.messages.length > 0 && admitLow(peer, low)) await process(from, low);
  };
}

/** Returns a function that charges an RPC to its peer, and returns false above the budget. */
function rateLimit(
  deps: GossipDeps,
  counters: GossipCounters,
): (peer: string, rpc: Rpc) => boolean {
  const windows = new BoundedMap<string, RateWindow>(LIMITS.rosterMembers);
  return (peer, rpc) => {
    const second = secondOf(deps.clock);
    const old = windows.get(peer);
    const window =
      old?.second === second ? old : { second, spent: 0, strikes: nextStrikes(old, second) };
    windows.set(peer, window);

    window.spent += weight(rpc);
    if (window.spent <= RPC_BUDGET) return true;
    counters.flooded++;
    if (window.strikes >= MAX_STRIKES)
      deps.disconnect(peer as PeerId, 'gossip rate limit exceeded');
    return false;
  };
}

/** The number of consecutive seconds over budget, up to the one before `second`. */
function nextStrikes(old: RateWindow | undefined, second: number): number {
  if (old === undefined || old.second !== second - 1 || old.spent <= RPC_BUDGET) return 0;
  return old.strikes + 1;
}

function weight(rpc: Rpc): number {
  let sum = 1 + rpc.messages.length + rpc.subscriptions.length;
  for (const list of Object.values(rpc.control ?? {})) {
    if (!Array.isArray(list)) continue;
    sum += list.length;
    for (const entry of list) {
      const ids: unknown = (entry as { messageIDs?: unknown }).messageIDs;
      if (Array.isArray(ids)) sum += ids.length;
    }
  }
  return sum;
}
