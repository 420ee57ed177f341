/**
 * Typed access to the private members of gossipsub. No other module may name one without declaring
 * it here. The library's version is pinned, and a node does not start if a member is missing.
 * @module
 */
import type { GossipSub } from '@libp2p/gossipsub';
import type { PeerId, Stream } from '@libp2p/interface';
import { assert } from '../../base/errors.ts';

/** A message as it is on the wire. Nothing in it has been verified. */
export interface RawMessage {
  readonly topic: string;
  readonly from?: Uint8Array;
}

/** One frame of a gossip stream. */
export interface Rpc {
  readonly messages: readonly RawMessage[];
  readonly subscriptions: readonly unknown[];
  readonly control?: Readonly<Record<string, readonly unknown[]>>;
}

/** The members that are not `readonly` are replaced at run time. */
export interface GossipInternals {
  /** Processes a decoded frame, before any signature in it is verified. */
  handleReceivedRpc: (from: PeerId, rpc: Rpc) => Promise<void>;
  /** Sends a frame with a published or relayed message. Returns false if it was not sent. */
  sendRpc: (peer: string, rpc: Rpc) => boolean;
  readonly streamsOutbound: Map<string, { readonly rawStream: Stream }>;
  /** The cache from which messages are advertised (IHAVE) and served (IWANT). */
  readonly mcache: { put: (id: unknown, message: RawMessage, isValidated: boolean) => boolean };
  /** The callback of the library's heartbeat timer, which also sets the timer again. */
  runHeartbeat: () => void;
  readonly heartbeat: () => Promise<void>;
  readonly score: {
    /** Decays the peers' scores. */
    readonly background: () => void;
    /** Called for a message without a valid signature. */
    rejectInvalidMessage: (from: string, topic: string) => void;
  };
}

/** @throws INTERNAL if `pubsub` is an unsupported version of gossipsub. */
export function internalsOf(pubsub: GossipSub): GossipInternals {
  const internals = pubsub as unknown as GossipInternals;
  const methods = {
    handleReceivedRpc: internals.handleReceivedRpc,
    sendRpc: internals.sendRpc,
    'streamsOutbound.get': internals.streamsOutbound?.get,
    'mcache.put': internals.mcache?.put,
    runHeartbeat: internals.runHeartbeat,
    heartbeat: internals.heartbeat,
    'score.background': internals.score?.background,
    'score.rejectInvalidMessage': internals.score?.rejectInvalidMessage,
  };
  for (const [name, method] of Object.entries(methods)) {
    assert(typeof method === 'function', `gossipsub must have the method ${name}`);
  }
  return internals;
}
