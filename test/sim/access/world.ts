/** Hosts that run the real `AccessLists`, on a network that delivers requests in any order. */
import { setImmediate } from 'node:timers/promises';
import { createReplica } from '../../../src/access/replication/replica.ts';
import { AccessLists, type AccessListsDeps } from '../../../src/access/replication/service.ts';
import { loadReplica, rowsOf } from '../../../src/access/replication/store.ts';
import type { PeerId } from '../../../src/base/brands.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import type { DirectHandler } from '../../../src/base/ports.ts';
import { CLUSTER } from '../../access/support.ts';
import { memoryKeyValue, quietLogger, testClock } from '../../support/world.ts';
import type { Rng } from '../random.ts';
import { Violation } from '../violation.ts';

export interface Host {
  readonly id: PeerId;
  readonly name: string;
  disk: Map<string, Uint8Array>;
  /** Undefined while the host is down. The faulty host has only a handler. */
  lists?: AccessLists | undefined;
  handler?: DirectHandler | undefined;
  digest?: string | undefined;
  isIsolated: boolean;
}

export const NO_STATS = { removals: 0, attacks: 0, restores: 0, joins: 0, merges: 0 };

/** Returns false if a host refuses. Any other error is a bug. */
export const succeeds = (work: Promise<unknown>): Promise<boolean> =>
  work.then(
    () => true,
    (error: unknown) => {
      if (error instanceof BzzzError && error.code !== 'INTERNAL') return false;
      throw error;
    },
  );

export class World {
  readonly rng: Rng;
  readonly clock = testClock();
  readonly lines: string[] = [];
  readonly stats = { ...NO_STATS };
  /** The honest members. */
  hosts: Host[] = [];
  faulty: Host | undefined;
  /** The users that no honest host may serve. */
  readonly banned = new Set(['intruder']);
  /** A host that missed a removal and is cut off, which is outside the guarantee. */
  excused: Host | undefined;
  #inFlight: (() => unknown)[] = [];
  #created = 0;

  constructor(rng: Rng) {
    this.rng = rng;
  }

  get members(): readonly Host[] {
    return this.faulty === undefined ? this.hosts : [...this.hosts, this.faulty];
  }

  newHost(): Host {
    const name = 'abcdefghijkmnopqrstuvwxyz'[this.#created++]!;
    return { id: `12D3KooW${name.repeat(44)}` as PeerId, name, disk: new Map(), isIsolated: false };
  }

  /** Isolation never separates a host from the faulty one. */
  #reach(from: Host, peer: PeerId): Host | undefined {
    const to = this.members.find(({ id }) => id === peer);
    const isCut = to !== this.faulty && (from.isIsolated || to?.isIsolated);
    return to?.handler && !isCut ? to : undefined;
  }

  async start(host: Host, invitation?: AccessListsDeps['invitation']): Promise<void> {
    await this.stop(host);
    this.lines.push(`${host.name} starts`);
    host.lists = await AccessLists.open({
      clusterId: CLUSTER,
      clock: this.clock,
      log: quietLogger,
      kv: memoryKeyValue(host.disk),
      invitation,
      direct: {
        handle(_topic, handler) {
          host.handler = handler;
        },
        request: async (peer, _topic, body) => {
          await this.#travel();
          const response = await this.#reach(host, peer)?.handler?.(host.id, body);
          await this.#travel();
          if (response === undefined) throw new BzzzError('PEER_UNREACHABLE', 'no response');
          return response;
        },
        connected: () => this.members.flatMap(({ id }) => (this.#reach(host, id) ? id : [])),
      },
      peers: () => this.members.flatMap(({ id }) => (id === host.id ? [] : id)),
      ownAddress: () => undefined,
      announce: (digest) => this.announce(host, digest),
      announced: (peer) => this.members.find(({ id }) => id === peer)?.digest,
    });
    host.lists.onChange(() => {
      const { mode, current } = host.lists ?? {};
      this.lines.push(`${host.name} is ${mode} at ${current?.hash.slice(0, 6)}`);
    });
    host.lists.start();
    await this.#settle();
  }

  async stop(host: Host): Promise<void> {
    if (host.lists) this.lines.push(`${host.name} stops`);
    await host.lists?.stop();
    host.lists = host.handler = undefined;
  }

  /** Replaces a host's disk by an earlier copy, as `bzzz restore` does. */
  async restore(host: Host, copy: ReadonlyMap<string, Uint8Array>): Promise<void> {
    await this.stop(host);
    this.lines.push(`${host.name} is restored`);
    this.stats.restores++;
    host.disk = new Map(copy);
    const kv = memoryKeyValue(host.disk);
    const stored = await loadReplica(kv, CLUSTER);
    const state = createReplica({ ...stored, suspension: { cause: 'restore' } }, []);
    await kv.batch(rowsOf({ state, adopted: [] }));
    await this.start(host);
  }

  announce(host: Host, digest = host.digest): void {
    host.digest = digest;
    for (const other of this.hosts) this.#inFlight.push(() => other.lists?.poll(host.id));
  }

  membersChanged(): void {
    for (const { lists } of this.hosts) lists?.membersChanged();
  }

  #travel(): Promise<void> {
    return new Promise((arrive) => this.#inFlight.push(arrive));
  }

  /** Delivers up to `limit` messages. Without a limit, the network must fall silent. */
  async deliver(limit?: number): Promise<void> {
    await this.#settle();
    for (let n = 0; this.#inFlight.length > 0 && n !== limit; n++) {
      if (n > 5_000) throw new Violation('LOOP', 'the hosts never stop asking each other');
      this.#inFlight.splice(this.rng.below(this.#inFlight.length), 1)[0]!();
      await this.#settle();
    }
  }

  /** Lets the startup timeout pass. */
  async wait(): Promise<void> {
    this.lines.push('ten seconds pass');
    this.clock.advance(10_000);
    await this.#settle();
  }

  /** Starts and reconnects all hosts, and lets them finish. */
  async heal(): Promise<void> {
    this.lines.push('the network heals');
    for (const host of this.hosts) host.isIsolated = false;
    for (const host of this.hosts) if (host.lists === undefined) await this.start(host);
    await this.deliver();
    for (const host of this.members) this.announce(host);
    await this.deliver();
    await this.wait();
    await this.deliver();
  }

  async #settle(): Promise<void> {
    await setImmediate();
    for (const host of this.hosts) {
      if (host === this.excused || host.lists?.mode !== 'serving') continue;
      const user = host.lists.serving().users.find(({ name }) => this.banned.has(name));
      if (user) throw new Violation('AUTHORIZED', `host ${host.name} serves ${user.name}`);
    }
  }
}
