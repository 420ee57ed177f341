/**
 * Discovers bootstrap peers through DNS. `srv:NAME` in a peer list refers to the SRV records of
 * `_bzzz._tcp.NAME`.
 *
 * After a power cut the DNS server may come up later than this host, and its records may change.
 * The lookup therefore runs in the background, and repeats for as long as any member is
 * unreachable.
 * @module
 */

import { resolveSrv } from 'node:dns/promises';
import { toBzzzError } from '../src/base/errors.ts';
import type { Clock, Logger } from '../src/base/ports.ts';
import { Task, type TaskContext } from '../src/base/task.ts';
import { type BootstrapPeer, parseBootstrapPeer } from './peer-address.ts';

interface SrvRecord {
  readonly name: string;
  readonly port: number;
  readonly priority?: number;
  readonly weight?: number;
}

/** The signature of `resolveSrv` in `node:dns`. */
export type ResolveSrv = (name: string) => Promise<readonly SrvRecord[]>;

export interface SrvDiscoveryDeps {
  readonly clock: Clock;
  readonly log: Logger;
  /** Whether any member is unreachable. */
  readonly isNeeded: () => boolean;
  /** Called after each round of lookups, with all peers found so far. */
  readonly onPeers: (peers: readonly BootstrapPeer[]) => void;
  /** @default node:dns */
  readonly resolve?: ResolveSrv | undefined;
}

const INTERVAL_MS = 10_000;
/** Maximum number of records per name. */
const MAX_RECORDS = 64;

/** A lower priority and a higher weight are better (RFC 2782). */
const byPreference = (a: SrvRecord, b: SrvRecord): number =>
  (a.priority ?? 0) - (b.priority ?? 0) || (b.weight ?? 0) - (a.weight ?? 0);

export class SrvDiscovery {
  readonly #names: readonly string[];
  readonly #deps: SrvDiscoveryDeps;
  readonly #found = new Map<string, readonly BootstrapPeer[]>();
  /** Names whose failure has already been logged. */
  readonly #failing = new Set<string>();
  /** Names whose excess records have already been logged. */
  readonly #truncated = new Set<string>();
  readonly #task: Task;

  constructor(names: readonly string[], deps: SrvDiscoveryDeps) {
    this.#names = names;
    this.#deps = deps;
    this.#task = new Task(deps.clock, (context) => this.#run(context));
  }

  start(): void {
    if (this.#names.length > 0) this.#task.start();
  }

  stop(): void {
    void this.#task.stop();
  }

  async #run({ signal, sleep }: TaskContext): Promise<void> {
    const { isNeeded, onPeers } = this.#deps;
    do {
      if (!isNeeded()) continue;
      await Promise.all(this.#names.map((name) => this.#lookUp(name)));
      if (!signal.aborted) onPeers([...this.#found.values()].flat());
    } while (await sleep(INTERVAL_MS));
  }

  /** If the lookup fails, the name's previous result is kept. */
  async #lookUp(name: string): Promise<void> {
    const { log, resolve = resolveSrv } = this.#deps;
    try {
      const all = await resolve(`_bzzz._tcp.${name}`);
      const records = all.toSorted(byPreference).slice(0, MAX_RECORDS);
      if (all.length > MAX_RECORDS && !this.#truncated.has(name)) {
        this.#truncated.add(name);
        log.warn(
          {
            entry: `srv:${name}`,
            ignored: all.length - MAX_RECORDS,
            hint: `publish at most ${MAX_RECORDS} records`,
          },
          'too many SRV records; ignored the least preferred ones',
        );
      }
      const peers = records.map((record) =>
        parseBootstrapPeer(`${record.name.replace(/\.$/, '')}:${record.port}`),
      );
      this.#found.set(name, peers);
      this.#failing.delete(name);
    } catch (thrown) {
      if (this.#failing.has(name)) return;
      this.#failing.add(name);
      const { message: reason } = toBzzzError(thrown, 'BAD_CONFIG');
      log.warn(
        {
          entry: `srv:${name}`,
          reason,
          hint: 'check the DNS name in BZZZ_DHT_BOOTSTRAP_NODES',
        },
        'no bootstrap hosts found in DNS; retrying',
      );
    }
  }
}
