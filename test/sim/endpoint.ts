/**
 * The `Direct` and `Gossip` ports of one process on a test network. Both the simulated network and
 * `support/memory-net.ts` use it. A network supplies a `Carrier` for outgoing messages, and calls
 * the methods of `Endpoint` for incoming ones.
 */
import type { PeerId } from '../../src/base/brands.ts';
import { BzzzError, toBzzzError } from '../../src/base/errors.ts';
import { LIMITS } from '../../src/base/limits.ts';
import type { Direct, DirectHandler, Gossip, NoteHandler } from '../../src/base/ports.ts';

/** An incoming message. */
export interface Frame {
  readonly from: PeerId;
  readonly topic: string;
  readonly body: Uint8Array;
}

export interface Carrier extends Pick<Direct, 'note' | 'connected'>, Pick<Gossip, 'publish'> {
  /** Resolves to the response of the remote handler. */
  deliver(
    to: PeerId,
    topic: string,
    body: Uint8Array,
    ttlMs: number,
  ): Promise<Uint8Array | undefined>;
}

export class Endpoint {
  readonly direct: Direct;
  readonly gossip: Gossip;
  readonly #handlers = new Map<string, DirectHandler>();
  readonly #notes = new Map<string, NoteHandler>();
  readonly #watchers = new Set<(peer: PeerId, live: boolean) => void>();
  readonly #subscriptions = new Map<string, Parameters<Gossip['subscribe']>>();

  constructor(carrier: Carrier) {
    this.direct = {
      send: async (to, topic, body, ttlMs = LIMITS.directTtlMs) => {
        await carrier.deliver(to, topic, body, ttlMs).catch((error: unknown) => {
          // `send` reports only an unreachable peer, not a failure of its handler.
          if (toBzzzError(error).code === 'PEER_UNREACHABLE') throw error;
        });
      },
      request: async (to, topic, body, timeoutMs = LIMITS.directRequestMs) =>
        (await carrier.deliver(to, topic, body, timeoutMs)) ?? new Uint8Array(),
      handle: (topic, handler) => void this.#handlers.set(topic, handler),
      note: carrier.note,
      onNote: (topic, handler) => void this.#notes.set(topic, handler),
      connected: carrier.connected,
      onPeer: (watcher) => {
        this.#watchers.add(watcher);
        return () => void this.#watchers.delete(watcher);
      },
    };
    this.gossip = {
      publish: carrier.publish,
      subscribe: (...args) => void this.#subscriptions.set(args[0], args),
    };
  }

  /**
   * Delivers a request.
   * @throws BAD_MESSAGE if its topic has no handler.
   */
  async handleRequest({ from, topic, body }: Frame): Promise<Uint8Array | undefined> {
    const handler = this.#handlers.get(topic);
    if (handler === undefined) throw new BzzzError('BAD_MESSAGE', `no handler for ${topic}`);
    return handler(from, new Uint8Array(body));
  }

  note({ from, topic, body }: Frame): void {
    this.#notes.get(topic)?.(from, new Uint8Array(body));
  }

  /** Delivers a gossip message. */
  deliverGossip({ from, topic, body }: Frame): void {
    const [, accept, handler] = this.#subscriptions.get(topic) ?? [];
    if (accept?.(from, body)) handler?.(from, body);
  }

  /** Reports that a peer has connected or disconnected. */
  notifyPeer(peer: PeerId, live: boolean): void {
    for (const watch of this.#watchers) watch(peer, live);
  }
}
