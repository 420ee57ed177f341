/**
 * A simplified DHT for signature results and key certificates. Each host keeps the records that it
 * published or received, and can read those of reachable hosts. The real DHT has its own tests.
 */
import type { RecordsPort } from '../../../src/mpc/runtime/ports.ts';
import { NO_PACKS } from '../../support/world.ts';
import type { Cluster } from './cluster.ts';
import type { Host } from './host.ts';
import type { Process } from './process.ts';

export class Records {
  readonly #world: Cluster;
  readonly #stores = new Map<Host, Map<string, Set<string>>>();

  constructor(world: Cluster) {
    this.#world = world;
  }

  port(process: Process): RecordsPort {
    const { host } = process;
    const publish = async (address: string, bytes: Uint8Array): Promise<void> => {
      await process.passes('write');
      const hex = Buffer.from(bytes).toString('hex');
      this.#keep(host, address, hex);
      this.#spreadIfDiverged(host, address);
      for (const other of this.#reachable(process)) {
        other.process?.later(this.#world.rng.between(1, 20), () => {
          this.#keep(other, address, hex);
          this.#spreadIfDiverged(other, address);
        });
      }
    };
    return {
      publish,
      complete: publish,
      packs: NO_PACKS,
      reachesAllMembers: () => true,
      keep: async (address, bytes) => {
        await process.passes('write');
        const stored = [...this.#at(host, address)];
        if (stored.length === 0) this.#keep(host, address, Buffer.from(bytes).toString('hex'));
        return stored.map(bytesOf);
      },
      candidates: async (address, where) => {
        await process.lives();
        const from = where === 'local' ? [host] : [host, ...this.#reachable(process)];
        if (where === 'anywhere') {
          await new Promise<void>((resolve) => process.later(2, resolve));
        }
        const all = new Set(from.flatMap((one) => [...this.#at(one, address)]));
        return [...all].map(bytesOf);
      },
    };
  }

  /** Anti-entropy between two hosts that connect: each gets the other's records. */
  sync(a: Host, b: Host): void {
    for (const [from, to] of [
      [a, b],
      [b, a],
    ] as const) {
      for (const [address, all] of this.#stores.get(from) ?? []) {
        for (const hex of all) this.#keep(to, address, hex);
      }
    }
  }

  /** Returns the records that these hosts have at an address. */
  of(hosts: readonly Host[], address: string): readonly Uint8Array[] {
    return hosts.flatMap((host) => [...this.#at(host, address)].map(bytesOf));
  }

  /** Like the real store, a host that has merged different results replicates their union. */
  #spreadIfDiverged(host: Host, address: string): void {
    const all = this.#at(host, address);
    if (all.size < 2 || host.process === undefined || !address.endsWith('/result')) return;
    for (const other of this.#reachable(host.process)) {
      for (const hex of all) this.#keep(other, address, hex);
    }
  }

  #reachable({ host, deps }: Process): readonly Host[] {
    const connected = deps?.direct.connected() ?? [];
    return this.#world.list.filter((other) => {
      return other !== host && other.runs && connected.includes(other.id);
    });
  }

  #at(host: Host, address: string): ReadonlySet<string> {
    return this.#stores.get(host)?.get(address) ?? new Set();
  }

  #keep(host: Host, address: string, hex: string): void {
    const store = this.#stores.get(host) ?? new Map<string, Set<string>>();
    store.set(address, new Set(store.get(address)).add(hex));
    this.#stores.set(host, store);
  }
}

const bytesOf = (hex: string): Uint8Array => new Uint8Array(Buffer.from(hex, 'hex'));
