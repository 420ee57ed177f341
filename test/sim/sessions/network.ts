/**
 * The simulated network of the session simulator: streams and gossip between processes. As in the
 * real transport, a `Direct` message is retransmitted until its TTL expires, while lost notes and
 * gossip stay lost.
 */
import type { PeerId } from '../../../src/base/brands.ts';
import { BzzzError, toBzzzError } from '../../../src/base/errors.ts';
import { openProposal } from '../../../src/mpc/proposal.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import { type Carrier, Endpoint, type Frame } from '../endpoint.ts';
import { LinkModel } from '../link-model.ts';
import type { Cluster } from './cluster.ts';
import type { Host } from './host.ts';
import type { Process } from './process.ts';

export interface Sent extends Frame {
  readonly to: PeerId;
}

/** A message in flight, until it is acknowledged or its TTL expires. */
interface InFlight {
  readonly source: Process;
  readonly frame: Sent;
  readonly responded: (target: Process, response: Uint8Array | undefined) => void;
  readonly failed: (target: Process, error: BzzzError) => void;
  /** Called on timeout, or if the receiver died before it responded. */
  readonly lost: () => void;
  /** The processes that have received the message, for deduplication. */
  readonly receivedBy: Set<Process>;
  over: boolean;
}

const REPLAY_BUFFER = 150;

const pairOf = (a: Host, b: Host): string => `${a.name} ${b.name}`;

export class Network extends LinkModel<Host> {
  /** Recently sent frames, oldest first, for replay faults. */
  readonly frames: Sent[] = [];
  readonly #world: Cluster;
  /** Unacknowledged messages. They are retransmitted whenever a stream opens. */
  #inFlight: InFlight[] = [];
  /** When the latest message between two peers arrives, in each direction. */
  readonly #arrivals = new Map<string, number>();
  /** The streams whose first host has died without the second noticing. */
  readonly #stale = new Set<string>();

  constructor(world: Cluster) {
    super(world);
    this.#world = world;
  }

  // Links

  /** Cuts each direction for which `shouldCut` returns true, and heals all others. */
  cut(shouldCut: (from: number, to: number) => boolean, noticed: boolean): void {
    const { machines } = this.#world;
    for (const [i, a] of machines.entries()) {
      for (const [j, b] of machines.entries()) {
        const apart = a !== b && shouldCut(i, j);
        this.setCut(a, b, apart);
        if (apart && noticed) this.disconnect(a, b);
      }
    }
    for (const host of machines) this.connectAll(host);
  }

  heal(): void {
    this.cut(() => false, false);
    this.#flush();
  }

  /** Closes the stream between two hosts and notifies both. */
  disconnect(a: Host, b: Host): void {
    if (!this.isOpen(a, b)) return;
    this.setOpen(a, b, false);
    this.#notify(a, b, false);
  }

  connectAll(host: Host): void {
    const { rng, machines } = this.#world;
    for (const other of machines) {
      if (other !== host && other.id !== host.id) this.#connect(host, other, rng.between(0, 40));
    }
  }

  #connect(a: Host, b: Host, after: number): void {
    this.#world.at(after, () => {
      if (!a.up || !b.up || !this.passes(a, b)) return;
      const hasRestarted = [this.#stale.delete(pairOf(a, b)), this.#stale.delete(pairOf(b, a))];
      if (!this.isOpen(a, b)) {
        this.setOpen(a, b, true);
        this.#notify(a, b, true);
      } else {
        if (hasRestarted[0]) this.#notifyRestart(b, a);
        if (hasRestarted[1]) this.#notifyRestart(a, b);
      }
      this.#world.records.sync(a, b);
      this.#flush();
    });
  }

  #notify(a: Host, b: Host, live: boolean): void {
    for (const [self, other] of [
      [a, b],
      [b, a],
    ] as const) {
      const { process } = self;
      process?.later(this.#world.rng.between(0, 10), () => {
        process.endpoint.notifyPeer(other.id, live);
        if (live) process.party?.peerConnected(other.id);
      });
    }
  }

  #notifyRestart({ process }: Host, restarted: Host): void {
    process?.later(0, () => {
      for (const live of [false, true]) process.endpoint.notifyPeer(restarted.id, live);
    });
  }

  /** Closes a dead process's streams. If `noticed` is false, its peers still consider them open. */
  died(host: Host, noticed: boolean): void {
    for (const other of this.#world.machines) {
      if (other !== host && noticed) this.disconnect(host, other);
      else this.#stale.add(pairOf(host, other));
    }
  }

  // Messages

  /** Creates a process's network endpoint. Every call on it is a possible crash point. */
  endpointOf(process: Process): Endpoint {
    const { host } = process;
    const world = this.#world;
    const send = (to: PeerId, topic: string, body: Uint8Array): Sent => {
      const frame = { from: host.id, to, topic, body: body.slice() };
      world.onSend(process, frame);
      return frame;
    };
    const deliver: Carrier['deliver'] = async (to, topic, body, ttlMs) => {
      if (process.dies('send')) return process.lives().then(() => undefined);
      if (topic === TOPICS.nonces && !world.plan.pools) {
        throw new BzzzError('PEER_UNREACHABLE', 'this seed disables preprocessing');
      }
      const { body: sent, round } = world.tamper(process, to, topic, body);
      const diesInRound = (): boolean => {
        if (round === undefined || !process.dies(round)) return false;
        world.onRoundCrash(round);
        return true;
      };
      if (sent === undefined || diesInRound()) return process.lives().then(() => undefined);
      const frame = send(to, topic, sent);
      this.#remember(frame);
      const response = this.#transmit(process, frame, ttlMs);
      if (process.dies('sent') || diesInRound()) return process.lives().then(() => undefined);
      return response;
    };
    const note: Carrier['note'] = (to, topic, body) => {
      if (process.dies('send')) return false;
      const frame = send(to, topic, body);
      for (const target of this.#targets(process, to)) {
        if (!this.loses()) target.later(this.delay(), () => target.endpoint.note(frame));
      }
      return true;
    };
    const publish: Carrier['publish'] = async (topic, body) => {
      await process.passes('send');
      const frame = { from: host.id, topic, body: body.slice() };
      for (const other of world.machines) {
        const target = other.process;
        if (target === undefined || target === process) continue;
        if (!world.rng.chance(world.plan.gossip) || this.loses()) continue;
        if (!this.isCut(host, other))
          target.later(this.delay(), () => target.endpoint.deliverGossip(frame));
      }
    };
    const connected = (): readonly PeerId[] => {
      const others = world.machines.filter((other) => other !== host && this.isOpen(host, other));
      return [...new Set(others.map(({ id }) => id))];
    };
    const endpoint = new Endpoint({ deliver, note, publish, connected });
    const { request } = endpoint.direct;
    endpoint.direct.request = async (...args) => {
      if (process.dies('request')) return process.lives().then(() => new Uint8Array());
      const response = await request(...args);
      if (process.dies('asked')) return process.lives().then(() => new Uint8Array());
      return response;
    };
    return endpoint;
  }

  /** Delivers an old frame again. */
  replay(frame: Sent): void {
    for (const { id, process } of this.#world.machines) {
      if (id !== frame.to) continue;
      process?.later(
        this.delay(),
        () => void process.endpoint.handleRequest(frame).catch(() => {}),
      );
    }
  }

  #remember(frame: Sent): void {
    this.frames.push(frame);
    if (this.frames.length > REPLAY_BUFFER) this.frames.shift();
  }

  #targets(source: Process, to: PeerId): readonly Process[] {
    return this.#world.machines.flatMap((host) => {
      const { process } = host;
      const heard = host.id === to && process !== undefined && !this.isCut(source.host, host);
      return heard ? [process] : [];
    });
  }

  #transmit(source: Process, frame: Sent, ttlMs: number): Promise<Uint8Array | undefined> {
    return new Promise((resolve, reject) => {
      const message: InFlight = {
        source,
        frame,
        receivedBy: new Set(),
        over: false,
        responded: (target, response) => this.#respond(message, target, () => resolve(response)),
        failed: (target, error) => this.#respond(message, target, () => reject(error)),
        lost: () => {
          if (message.over) return;
          message.over = true;
          reject(new BzzzError('PEER_UNREACHABLE', `${frame.to} did not answer`));
        },
      };
      source.later(ttlMs, message.lost);
      this.#inFlight.push(message);
      this.#try(message);
    });
  }

  #try(message: InFlight): void {
    if (message.over || message.source.dead) return;
    for (const target of this.#targets(message.source, message.frame.to)) {
      if (message.receivedBy.has(target)) continue;
      if (this.loses()) {
        // The stream was reset. Unacknowledged messages are retransmitted on the next one.
        message.source.later(200, () => this.#try(message));
        continue;
      }
      const times = this.doubles() ? 2 : 1;
      for (let i = 0; i < times; i++) {
        target.later(this.#delayOf(message.frame), () => {
          if (i === 0 && message.receivedBy.has(target)) return;
          message.receivedBy.add(target);
          this.#receive(message, target);
        });
      }
    }
  }

  #delayOf({ from, to }: Sent): number {
    const { now, plan } = this.#world;
    const delay = this.delay();
    if (!plan.isOrdered) return delay;
    const arrival = Math.max(now + delay, (this.#arrivals.get(from + to) ?? 0) + 0.001);
    this.#arrivals.set(from + to, arrival);
    return arrival - now;
  }

  #receive(message: InFlight, target: Process): void {
    this.#world.deliver(target, message.frame).then(
      (response) => {
        if (target.dies('answer')) return;
        this.#noteRefusal(message, response);
        message.responded(target, response);
      },
      (thrown: unknown) => message.failed(target, toBzzzError(thrown)),
    );
  }

  #noteRefusal({ source, frame }: InFlight, response: Uint8Array | undefined): void {
    if (frame.topic !== TOPICS.propose || response === undefined) return;
    if (wire.readProposeResponse(response) === undefined) return;
    const { sid } = openProposal(wire.readPropose(frame.body).proposal, this.#world.clusterId);
    source.refusals.add(`${sid} ${frame.to}`);
  }

  /** Delivers a response, retransmitting it until it arrives. */
  #respond(message: InFlight, target: Process, callback: () => void): void {
    if (this.isCut(target.host, message.source.host) || this.loses()) {
      if (!message.over) target.later(200, () => this.#respond(message, target, callback));
      return;
    }
    message.source.later(this.delay(), () => {
      if (message.over) return;
      message.over = true;
      callback();
    });
  }

  #flush(): void {
    this.#inFlight = this.#inFlight.filter(({ over, source }) => !over && !source.dead);
    for (const message of this.#inFlight) {
      const { receivedBy } = message;
      if (receivedBy.size > 0 && [...receivedBy].every(({ dead }) => dead)) message.lost();
      else this.#try(message);
    }
  }
}
