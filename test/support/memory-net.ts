/**
 * Several services in one process: `Direct` and `Gossip` with faults on demand. It is apart from the
 * simulated networks because time goes on by itself here, so that a test can await a service.
 */
import type { PeerId } from '../../src/base/brands.ts';
import { BzzzError, toBzzzError } from '../../src/base/errors.ts';
import { type Carrier, Endpoint, type Frame } from '../sim/endpoint.ts';
import { steadyClock } from './steady-clock.ts';

export interface SeenFrame extends Frame {
  /** undefined for gossip. */
  readonly to: PeerId | undefined;
}

/** What happens to a frame: it passes, it is lost, or others take its place. */
export type Tamper = (frame: SeenFrame) => 'pass' | 'drop';

/** Nobody waits for what this process says. */
function quietly(node: Endpoint | undefined, frame: Frame): void {
  node?.handleRequest(frame).catch((error: unknown) => {
    if (toBzzzError(error).code === 'INTERNAL') throw error;
  });
}

export class MemoryNet {
  readonly frames: SeenFrame[] = [];
  tamper: Tamper = () => 'pass';
  /** What a frame takes, in ms; 0 is the next turn of the event loop. */
  delayMs = 0;
  /** What it takes longer from and to single hosts, in ms. */
  readonly far = new Map<PeerId, number>();
  readonly #nodes = new Map<PeerId, Endpoint>();
  /** Second processes of an identity; each hears what the first one hears. */
  readonly #twins = new Map<PeerId, Endpoint>();
  readonly #cut = new Set<string>();

  /** As a ping would measure it. */
  roundTrip(a: PeerId, b: PeerId): number {
    return 2 * this.#wayMs(a, b);
  }

  #wayMs(a: PeerId, b: PeerId): number {
    return this.delayMs + Math.max(this.far.get(a) ?? 0, this.far.get(b) ?? 0);
  }

  /** A fresh endpoint of `peer`; what an earlier one had registered is gone, as after a restart. */
  join(peer: PeerId): Endpoint {
    const node = this.#endpoint(peer);
    const former = this.#nodes.has(peer);
    this.#nodes.set(peer, node);
    if (former) this.#tell(peer, false);
    this.#tell(peer, true);
    return node;
  }

  /**
   * Another process with the identity of `peer`, as a copied data directory makes one. Both send,
   * both hear everything, requests too; who asks gets the answer of the first.
   */
  joinTwin(peer: PeerId): Endpoint {
    const node = this.#endpoint(peer);
    this.#twins.set(peer, node);
    return node;
  }

  leaveTwin(peer: PeerId): void {
    this.#twins.delete(peer);
  }

  /** Brings a frame to `to` as if `from` had sent it now; answers and refusals go nowhere. */
  inject(frame: SeenFrame & { readonly to: PeerId }): void {
    for (const node of [this.#nodes.get(frame.to), this.#twins.get(frame.to)]) {
      node?.note(frame);
      quietly(node, frame);
    }
  }

  /** The peer is gone: SIGKILL. */
  leave(peer: PeerId): void {
    if (this.#nodes.delete(peer)) this.#tell(peer, false);
  }

  /** Cuts, or mends, the way between two peers. A cut cable closes no stream: nobody is told. */
  cut(a: PeerId, b: PeerId, apart = true): void {
    for (const pair of [`${a} ${b}`, `${b} ${a}`]) {
      if (apart) this.#cut.add(pair);
      else this.#cut.delete(pair);
    }
    if (!apart && this.#nodes.has(a)) this.#tell(a, true, b);
  }

  /** Streams of `peer` came up or closed: both ends hear of it in the next turn. */
  #tell(peer: PeerId, live: boolean, only?: PeerId): void {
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
    const lives = this.#nodes.get(from) === self || this.#twins.get(from) === self;
    if (!lives || this.#cut.has(`${from} ${to}`)) return undefined;
    return this.#nodes.get(to);
  }

  #later(from: PeerId, to: PeerId, arrive: () => void): void {
    const ms = this.#wayMs(from, to);
    if (ms === 0) setImmediate(arrive);
    else steadyClock.after(ms, arrive);
  }

  /** Writes a frame down. @returns whether it passes. */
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
      quietly(this.#twins.get(to), frame);
      const answer = await other.handleRequest(frame);
      if (this.#wayMs(self, to) > 0) await new Promise<void>((ok) => this.#later(to, self, ok));
      return answer;
    };
    const note: Carrier['note'] = (to, topic, body) => {
      if (this.#reach(self, to, node) === undefined) return false;
      const frame = { from: self, to, topic, body: new Uint8Array(body) };
      if (!this.#passes(frame)) return true;
      this.#later(self, to, () => {
        this.#reach(self, to, node)?.note(frame);
        this.#twins.get(to)?.note(frame);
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
