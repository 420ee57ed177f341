/**
 * The version simulator's network. Requests and responses can be delayed, duplicated or lost. The
 * caller sees only a timeout, and cannot tell which happened.
 */
import { BzzzError, toBzzzError } from '../../../src/base/errors.ts';
import { Endpoint, type Frame } from '../endpoint.ts';
import { LinkModel } from '../link-model.ts';
import type { Host } from './host.ts';
import type { Process } from './process.ts';
import type { World } from './world.ts';

const LONGEST_MS = 4_000;

export class Network extends LinkModel<Host> {
  readonly #world: World;

  constructor(world: World) {
    super(world, LONGEST_MS);
    this.#world = world;
  }

  // -- connections

  /** Cuts the directed links that `isCut` selects, and restores all others. */
  cut(isCut: (from: Host, to: Host) => boolean, noticed: boolean): void {
    const { hosts } = this.#world;
    for (const a of hosts) {
      for (const b of hosts) {
        const apart = a !== b && isCut(a, b);
        this.setCut(a, b, apart);
        if (apart && noticed) this.disconnect(a, b);
      }
    }
    for (const host of hosts) this.connectAll(host);
  }

  /** Closes a connection, and notifies both ends. */
  disconnect(a: Host, b: Host): void {
    if (!this.isOpen(a, b)) return;
    this.setOpen(a, b, false);
    this.#notify(a, b, false);
  }

  /** Drops the connections of the host's previous process, and reconnects. */
  begin(host: Host): void {
    for (const other of this.#world.hosts) this.disconnect(host, other);
    this.connectAll(host);
  }

  connectAll(host: Host): void {
    const { rng, hosts } = this.#world;
    for (const other of hosts) {
      if (other !== host) this.#world.at(rng.between(0, 1_000), () => this.#connect(host, other));
    }
  }

  #connect(a: Host, b: Host): void {
    const serve = a.process?.service !== undefined && b.process?.service !== undefined;
    if (!serve || !this.passes(a, b) || this.isOpen(a, b)) return;
    this.setOpen(a, b, true);
    this.#notify(a, b, true);
  }

  #notify(a: Host, b: Host, live: boolean): void {
    a.process?.endpoint.notifyPeer(b.id, live);
    b.process?.endpoint.notifyPeer(a.id, live);
  }

  // -- requests

  /** Creates a process's network endpoint. The process may crash at any call. */
  endpointOf(process: Process): Endpoint {
    const { hosts } = this.#world;
    const { host } = process;
    return new Endpoint({
      note: () => false,
      publish: async () => {},
      connected: () => hosts.filter((other) => this.isOpen(host, other)).map(({ id }) => id),
      deliver: async (to, topic, body, ttlMs) => {
        if (process.dies('request')) return process.lives().then(() => undefined);
        const target = hosts.find(({ id }) => id === to);
        if (target === undefined) throw new BzzzError('PEER_UNREACHABLE', `${to} is nobody`);
        const response = await this.#transmit(
          process,
          target,
          { from: host.id, topic, body },
          ttlMs,
        );
        if (process.dies('answered')) return process.lives().then(() => undefined);
        return response;
      },
    });
  }

  #transmit(
    source: Process,
    target: Host,
    frame: Frame,
    ttlMs: number,
  ): Promise<Uint8Array | undefined> {
    return new Promise((resolve, reject) => {
      const late = source.later(ttlMs, () =>
        reject(new BzzzError('TIMEOUT', `${target.name} did not answer`)),
      );
      const back = (callback: () => void): void => {
        if (this.isCut(target, source.host) || this.loses()) return;
        source.later(this.delay(), () => {
          late();
          callback();
        });
      };
      const arrive = async (): Promise<void> => {
        const { process } = target;
        if (process?.service === undefined || this.isCut(source.host, target)) return;
        try {
          const response = await process.endpoint.handleRequest(frame);
          if (!process.dies('answer')) back(() => resolve(response));
        } catch (thrown) {
          back(() => reject(toBzzzError(thrown)));
        }
      };
      for (const ms of this.deliveries()) this.#world.at(ms, () => void arrive());
    });
  }
}
