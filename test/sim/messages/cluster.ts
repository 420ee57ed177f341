/**
 * Real nodes in this process, on loopback and on one virtual clock: two honest voters, and the faulty
 * member `mallory`. It records the handlers that the nodes register, so that a generated message can
 * be passed to them directly. Rate limits and disconnects would otherwise keep most messages out.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { type AddressInfo, Server, Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { PeerId } from '../../../src/base/brands.ts';
import type { Topic } from '../../../src/base/budgets.ts';
import { errorText } from '../../../src/base/errors.ts';
import type { DirectHandler } from '../../../src/base/ports.ts';
import { DirectService } from '../../../src/net/direct/direct.ts';
import { GossipService } from '../../../src/net/gossip.ts';
import { ProtocolViolations } from '../../../src/net/members/violations.ts';
import type { Role } from '../../../src/roster/types.ts';
import { initNode, joinNode } from '../../../src/storage/setup.ts';
import { approve, type Host, startHost } from '../../budget/world.ts';
import { testClock } from '../../support/world.ts';
import { Violation } from '../violation.ts';

/** The virtual clock advances this much per tick, regardless of real time. */
const TICK_MS = 5;
/** While the test waits and the event loop is idle, the clock runs this much faster. */
const FAST_FORWARD = 20;
/** How long the test waits before it speeds up the clock. */
const PATIENCE_MS = 150;
/** A service has stopped if it does not work within this virtual time. */
const LIVENESS_MS = 120_000;

const SETTINGS = { BZZZ_AUTO_PROMOTE: 'false' };

/** Sees the real traffic between the nodes, and may replace it. */
export interface Tap {
  request(from: PeerId, topic: Topic, body: Uint8Array): Uint8Array;
  response(by: PeerId, topic: Topic, body: Uint8Array): Uint8Array;
}

/** The handlers of each `DirectService` and `GossipService`. */
const registered = new WeakMap<object, Map<Topic, DirectHandler>>();
let current: Cluster | undefined;

function register(service: object, topic: Topic, handler: DirectHandler): void {
  registered.set(service, (registered.get(service) ?? new Map()).set(topic, handler));
}

const tapped = (from: PeerId, topic: Topic, body: Uint8Array): Uint8Array =>
  current?.tap.request(from, topic, body) ?? body;

const { handle, onNote } = DirectService.prototype;
const { subscribe } = GossipService.prototype;

DirectService.prototype.handle = function (topic, handler) {
  register(this, topic, handler);
  handle.call(this, topic, async (from, body) => {
    const response = await handler(from, tapped(from, topic, body));
    const host = current?.hosts.find(({ node }) => node.network.direct === this);
    return response && host ? current?.tap.response(host.peerId, topic, response) : response;
  });
};

DirectService.prototype.onNote = function (topic, handler) {
  register(this, topic, async (from, body) => void handler(from, body));
  onNote.call(this, topic, (from, body) => handler(from, tapped(from, topic, body)));
};

GossipService.prototype.subscribe = function (topic, accept, handler, lowPriority) {
  const deliver = (from: PeerId, body: Uint8Array): undefined =>
    void (accept(from, body) && handler(from, body));
  register(this, topic, async (from, body) => deliver(from, body));
  const receive = (from: PeerId, body: Uint8Array): void => {
    const changed = tapped(from, topic, body);
    if (changed === body) handler(from, body);
    else deliver(from, changed);
  };
  subscribe.call(this, topic, accept, receive, lowPriority);
};

// A faulty member could avoid the penalties by sending slowly.
ProtocolViolations.prototype.recordInvalid = () => {};
ProtocolViolations.prototype.recordFault = () => {};

// A generated message may contain an address. The nodes must connect only to each other.
const ownPorts = new Set<number>();
const { listen } = Server.prototype;
const { connect } = Socket.prototype;

Server.prototype.listen = function (this: Server, ...args: unknown[]) {
  this.once('listening', () => {
    const { port } = this.address() as AddressInfo;
    ownPorts.add(port);
    this.once('close', () => ownPorts.delete(port));
  });
  return Reflect.apply(listen, this, args);
};

Socket.prototype.connect = function (this: Socket, ...args: unknown[]) {
  const { path, host, port } = args.flat()[0] as { path?: string; host?: string; port?: number };
  const isOwn = path ? current?.owns(path) : host === '127.0.0.1' && ownPorts.has(Number(port));
  if (isOwn) return Reflect.apply(connect, this, args);
  return this.destroy(Object.assign(new Error('not a test node'), { code: 'ECONNREFUSED' }));
};

export class Cluster {
  readonly clock = testClock(Date.now());
  readonly tap: Tap;
  /** The running hosts. */
  readonly hosts: Host[] = [];
  /** The logs of the honest hosts, including those from before a restart. */
  readonly logs: string[][] = [];
  #root = '';
  readonly #waits = new Set<{ readonly since: number }>();
  #utilization = performance.eventLoopUtilization();
  readonly #ticks = setInterval(() => this.#tick(), TICK_MS);

  readonly #speed: number;

  /** @param speed how much faster the clock runs while the test waits and the event loop is busy. */
  constructor(tap: Tap, speed = 1) {
    this.#speed = speed;
    this.tap = tap;
    current = this;
  }

  get ada(): Host {
    return this.#host('ada');
  }

  get ben(): Host {
    return this.#host('ben');
  }

  get mallory(): Host {
    return this.#host('mallory');
  }

  async start(role: Role): Promise<void> {
    this.#root = await mkdtemp(join(tmpdir(), 'bzzz-messages-'));
    await initNode(join(this.#root, 'ada'), 'lab', 'ada');
    await this.#run('ada');
    await this.until('ada leads', () => this.ada.node.leadership.election.isLeader);
    await this.join('ben', 'persistent');
    await this.join('mallory', role);
    await this.until('all hosts know each other', () =>
      this.hosts.every(({ node: { network } }) => {
        const known = network.direct.connected().filter((peer) => network.announcer.latest(peer));
        return known.length === this.hosts.length - 1;
      }),
    );
  }

  async restart(name: string): Promise<void> {
    const host = this.#host(name);
    this.hosts.splice(this.hosts.indexOf(host), 1);
    await this.patiently('stopping a host', host.stop());
    await this.#run(name);
  }

  async stop(): Promise<void> {
    for (const host of this.hosts.toReversed())
      await this.patiently('stopping a host', host.stop());
    clearInterval(this.#ticks);
    await rm(this.#root, { recursive: true, force: true, maxRetries: 5 });
  }

  owns(path: string): boolean {
    return path.startsWith(this.#root);
  }

  handlerOf({ node: { network } }: Host, topic: Topic): DirectHandler | undefined {
    return registered.get(network.direct)?.get(topic) ?? registered.get(network.gossip)?.get(topic);
  }

  /**
   * Waits for work that may be waiting for a timeout.
   * @throws a violation if it does not end in time.
   */
  async patiently<T>(what: string, work: Promise<T>): Promise<T> {
    const wait = { since: this.clock.now() };
    const late = Promise.withResolvers<never>();
    const cancel = this.clock.after(LIVENESS_MS, () =>
      late.reject(new Violation('LIVENESS', `${what} does not end`)),
    );
    this.#waits.add(wait);
    try {
      return await Promise.race([work, late.promise]);
    } finally {
      this.#waits.delete(wait);
      cancel();
    }
  }

  pause(ms: number): Promise<void> {
    return this.patiently('a pause', new Promise((resolve) => void this.clock.after(ms, resolve)));
  }

  /**
   * Repeats an attempt until it neither throws nor returns false.
   * @throws a violation if it does not succeed in time.
   */
  async until(what: string, attempt: () => unknown): Promise<void> {
    const end = this.clock.now() + LIVENESS_MS;
    for (let pauseMs = 10; ; pauseMs = Math.min(1.5 * pauseMs, 5_000)) {
      const outcome = Promise.resolve()
        .then(attempt)
        .then((result) => result === false && 'not so', errorText);
      const failure = await this.patiently(what, outcome);
      if (failure === false) return;
      if (this.clock.now() > end) throw new Violation('LIVENESS', `${what}: ${failure}`);
      await this.pause(pauseMs);
    }
  }

  #tick(): void {
    const { utilization } = performance.eventLoopUtilization(this.#utilization);
    this.#utilization = performance.eventLoopUtilization();
    const isWaiting = [...this.#waits].some(({ since }) => this.clock.now() - since > PATIENCE_MS);
    const speed = utilization < 0.5 ? FAST_FORWARD : this.#speed;
    this.clock.advance(isWaiting ? speed * TICK_MS : TICK_MS);
  }

  #host(name: string): Host {
    const host = this.hosts.find(({ dir }) => dir === join(this.#root, name));
    if (host === undefined) throw new Error(`${name} is not running`);
    return host;
  }

  async #run(name: string): Promise<void> {
    const host = await startHost(join(this.#root, name), name, this.clock, SETTINGS);
    this.hosts.push(host);
    if (name !== 'mallory') this.logs.push(host.lines);
  }

  async join(name: string, role: Role): Promise<void> {
    const { invitation } = await this.ada.call<{ invitation: string }>('POST', '/v1/invitations', {
      role,
    });
    const { peerId } = await joinNode(join(this.#root, name), invitation);
    if (name !== 'ben') await approve(this.ben, 'admit', peerId);
    await this.#run(name);
    await this.until(`${name} is ready`, () => this.#host(name).node.unready().length === 0);
  }
}
