/**
 * An in-process implementation of `Direct` and `Gossip` with fault injection. Unlike the simulated
 * networks it runs in real time, so a test can simply await a service.
 */
import type { PeerId } from '../../src/base/brands.ts';
import { BzzzError, toBzzzError } from '../../src/base/errors.ts';
import { type Carrier, Endpoint, type Frame } from '../sim/endpoint.ts';
import { steadyClock } from './steady-clock.ts';

export interface SeenFrame extends Frame {
  /** Undefined for gossip. */
  readonly to: PeerId | undefined;
}

/** Decides whether a frame is delivered or dropped. It may also inject other frames. */
export type Tamper = (frame: SeenFrame) => 'pass' | 'drop';

/** Delivers a request and discards the response. */
function quietly(node: Endpoint | undefined, frame: Frame): void {
  node?.handleRequest(frame).catch((error: unknown) => {
    if (toBzzzError(error).code === 'INTERNAL') throw error;
  });
}

export class MemoryNet {
  readonly frames: SeenFrame[] = [];
  tamper: Tamper = () => 'pass';
  /** One-way latency. With 0, a frame arrives in the next turn of the event loop. */
  delayMs = 0;
  /** Additional latency to and from individual hosts, in ms. */
  readonly far = new Map<PeerId, number>();
  readonly #nodes = new Map<PeerId, Endpoint>();
  /** Second processes with the same identity. Each receives everything that the first one does. */
  readonly #duplicates = new Map<PeerId, Endpoint>();
  readonly #cut = new Set<string>();

  /** Returns the round-trip time in ms. */
  roundTrip(a: PeerId, b: PeerId): number {
    return 2 * this.#latencyMs(a, b);
  }

  #latencyMs(a: PeerId, b: PeerId): number {
    return this.delayMs + Math.max(this.far.get(a) ?? 0, this.far.get(b) ?? 0);
  }

  /** Creates a new endpoint for `peer`. Its earlier handlers are discarded, as after a restart. */
  join(peer: PeerId): Endpoint {
    const node = this.#endpoint(peer);
    const former = this.#nodes.has(peer);
    this.#nodes.set(peer, node);
    if (former) this.#notify(peer, false);
    this.#notify(peer, true);
    return node;
  }

  /**
   * Adds a second process with the identity of `peer`, as if its data directory had been copied.
   * Both send and receive everything, including requests. A requester gets the first process's
   * response.
   */
  joinTwin(peer: PeerId): Endpoint {
    const node = this.#endpoint(peer);
    this.#duplicates.set(peer, node);
    return node;
  }

  leaveTwin(peer: PeerId): void {
    this.#duplicates.delete(peer);
  }

  /** Delivers a frame to `to` as if `from` had sent it. Responses and errors are discarded. */
  inject(frame: SeenFrame & { readonly to: PeerId }): void {
    for (const node of [this.#nodes.get(frame.to), this.#duplicates.get(frame.to)]) {
      node?.note(frame);
      quietly(node, frame);
    }
  }

  /** Removes the peer, as if it had been killed. */
  leave(peer: PeerId): void {
    if (this.#nodes.delete(peer)) this.#notify(peer, false);
  }

  /**
   * Cuts or restores the link between two peers. A cut closes no stream, so neither peer is
   * notified.
   */
  cut(a: PeerId, b: PeerId, apart = true): void {
    for (const pair of [`${a} ${b}`, `${b} ${a}`]) {
      if (apart) this.#cut.add(pair);
      else this.#cut.delete(pair);
    }
    if (!apart && this.#nodes.has(a)) this.#notify(a, true, b);
  }

  /**
   * Notifies both ends, in the next turn of the event loop, that `peer` connected or disconnected.
   */
  #notify(peer: PeerId, live: boolean, only?: PeerId): void {
    const self = this.#nodes.get(peer);
    for (const [other, node] of this.#nodes) {
      if (other === peer || (only !== undefined && other !== only)) continue;
      if (this.#cut.has(`${peer} ${other}`)) continue;
      setImmediate(() => {
        node.notifyPeer(peer, live);
        self?.notifyPeer(other, live);
      });
    }
  }

  #reach(from: PeerId, to: PeerId, self: Endpoint): Endpoint | undefined {
    const isAlive = this.#nodes.get(from) === self || this.#duplicates.get(from) === self;
    if (!isAlive || this.#cut.has(`${from} ${to}`)) return undefined;
    return this.#nodes.get(to);
  }

  #later(from: PeerId, to: PeerId, arrive: () => void): void {
    const ms = this.#latencyMs(from, to);
    if (ms === 0) setImmediate(arrive);
    else steadyClock.after(ms, arrive);
  }

  /**
   * Records a frame.
   * @returns whether to deliver it.
   */
  #passes(frame: SeenFrame): boolean {
    this.frames.push(frame);
    return this.tamper(frame) === 'pass';
  }

  #endpoint(self: PeerId): Endpoint {
    const deliver: Carrier['deliver'] = async (to, topic, body) => {
      const frame = { from: self, to, topic, body: new Uint8Array(body) };
      await new Promise<void>((resolve) => this.#later(self, to, resolve));
      const other = this.#reach(self, to, node);
      if (other === undefined || !this.#passes(frame)) {
        throw new BzzzError('PEER_UNREACHABLE', `${to} cannot be reached`);
      }
      quietly(this.#duplicates.get(to), frame);
      const response = await other.handleRequest(frame);
      if (this.#latencyMs(self, to) > 0) await new Promise<void>((ok) => this.#later(to, self, ok));
      return response;
    };
    const note: Carrier['note'] = (to, topic, body) => {
      if (this.#reach(self, to, node) === undefined) return false;
      const frame = { from: self, to, topic, body: new Uint8Array(body) };
      if (!this.#passes(frame)) return true;
      this.#later(self, to, () => {
        this.#reach(self, to, node)?.note(frame);
        this.#duplicates.get(to)?.note(frame);
      });
      return true;
    };
    const connected = (): readonly PeerId[] =>
      [...this.#nodes.keys()].filter(
        (peer) => peer !== self && this.#reach(self, peer, node) !== undefined,
      );
    const publish: Carrier['publish'] = async (topic, body) => {
      const frame = { from: self, to: undefined, topic, body: new Uint8Array(body) };
      if (!this.#passes(frame)) return;
      for (const peer of connected()) {
        const other = this.#nodes.get(peer);
        this.#later(self, peer, () => other?.deliverGossip(frame));
      }
    };
    const node: Endpoint = new Endpoint({ deliver, note, connected, publish });
    return node;
  }
}
