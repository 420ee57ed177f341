/** The production cluster of the guides, with a backend that creates an ECDSA key per customer. */

import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { existsSync, globSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../src/daemon/connector.ts';
import type { KeyView } from '../src/mpc/api/responses.ts';
import { until } from '../test/support/cluster.ts';
import { type Machine, Machines } from '../test/support/guide-machines.ts';
import { HOSTS, setUpProduction, untilSettled } from '../test/support/guide-procedures.ts';
import { cpuOf } from './cpu.ts';
import { report, round } from './stats.ts';

const TIMEOUT_MS = 3_600_000;
const CONCURRENT_KEYS = 4;
/** The hosts are at rest if together they use at most `cpuMs` in a period. */
const REST = { periodMs: 3_000, cpuMs: 180 };
/** A prime, so that consecutive signatures visit every key before they repeat one. */
const STRIDE = 7_919;

const nameOf = (index: number): string => `customer-${index}`;

/** The daemon checks the modes of its directories, which `cp -a` preserves. */
const copy = (from: string, to: string): void => void execFileSync('cp', ['-aT', from, to]);

export class WalletCluster {
  readonly machines: Machines;
  /** The number of customers' keys. */
  keys = 0;
  #signatures = 0;
  /** When the last key was requested. */
  #requestedAtMs = 0;
  #connection: ReturnType<typeof connect> | undefined;

  private constructor(machines: Machines) {
    this.machines = machines;
  }

  static async start(): Promise<WalletCluster> {
    return new WalletCluster(await Machines.start(HOSTS));
  }

  get hosts(): readonly Machine[] {
    return this.machines.hosts.filter(({ running }) => running);
  }

  get #client(): ReturnType<typeof connect> {
    const laptop = this.machines.get('laptop');
    // The library remembers the names of keys there.
    process.env.XDG_STATE_HOME = join(laptop.home, 'shop');
    this.#connection ??= connect({ tokens: [laptop.read('shop.login')], backend: 'real' });
    return this.#connection;
  }

  /**
   * Sets up the cluster with `count` keys, and restarts it.
   * @param cache a directory that keeps the machines' files for later runs.
   */
  async fill(count: number, cache: string | undefined): Promise<void> {
    const { machines } = this;
    const isCached = cache !== undefined && existsSync(join(cache, 'listen.json'));
    if (!isCached) await this.#setUp(count);
    await Promise.all(machines.hosts.map((host) => host.kill('SIGTERM')));
    if (isCached) await this.#load(cache);
    else if (cache !== undefined) this.#save(cache);
    this.keys = count;
    await Promise.all(machines.hosts.map((host) => host.start()));
    await untilSettled(machines);
    await this.untilAtRest();
  }

  async #setUp(count: number): Promise<void> {
    await setUpProduction(this.machines);
    await this.machines.follow('laptop$ bzzz user add shop --may keys:customer- --out shop.login');
    const work = async (): Promise<void> => {
      while (this.keys < count) {
        if (this.keys % 100 === 0)
          report('wallet-fill', { keys: this.keys, cpu_s: round(cpuOf(this.hosts) / 1_000) });
        const index = this.keys++;
        // Creation is idempotent, and a stall of the machine must not end a long run.
        await this.createKey(index).catch(async (error: unknown) => {
          report('wallet-retry', { index, error: String(error) });
          await until(nameOf(index), () => this.createKey(index).then(() => true), 300_000, 3_000);
        });
      }
    };
    await Promise.all(Array.from({ length: CONCURRENT_KEYS }, work));
    await this.untilSaved();
  }

  #save(cache: string): void {
    mkdirSync(cache, { recursive: true });
    for (const name of [...HOSTS, 'laptop']) copy(this.machines.get(name).home, join(cache, name));
    const addresses = this.machines.hosts.map(({ name, env }) => [name, env.BZZZ_LISTEN]);
    writeFileSync(join(cache, 'listen.json'), JSON.stringify(Object.fromEntries(addresses)));
  }

  async #load(cache: string): Promise<void> {
    const addresses = JSON.parse(readFileSync(join(cache, 'listen.json'), 'utf8'));
    for (const name of [...HOSTS, 'laptop']) {
      const machine = this.machines.get(name);
      await machine.wipe();
      copy(join(cache, name), machine.home);
      machine.setEnv({ BZZZ_LISTEN: addresses[name] });
    }
  }

  async createKey(index = this.keys++): Promise<void> {
    this.#requestedAtMs = Date.now();
    await this.#client.createKey(nameOf(index), { suite: 'ecdsa-secp256k1' });
  }

  async sign(): Promise<void> {
    const name = nameOf((this.#signatures++ * STRIDE) % this.keys);
    await this.#client.sign(name, randomBytes(110), { hash: 'keccak256' });
  }

  /** Waits for the end of the running background work. */
  async untilAtRest(): Promise<void> {
    const isAtRest = async (): Promise<boolean> => {
      const before = cpuOf(this.hosts);
      await sleep(REST.periodMs);
      return cpuOf(this.hosts) - before <= REST.cpuMs;
    };
    await until('the hosts are at rest', isAtRest, TIMEOUT_MS, 0);
  }

  /** Waits until each host's automatic snapshot is newer than the last key, and the hosts are at rest. */
  async untilSaved(): Promise<void> {
    const hasSaved = ({ dataDir }: Machine): boolean =>
      globSync(join(dataDir, 'snapshots/*.snap')).some(
        (file) => statSync(file).birthtimeMs > this.#requestedAtMs,
      );
    await until('automatic snapshots', () => this.hosts.every(hasSaved), TIMEOUT_MS, 500);
    await this.untilAtRest();
  }

  /** Polls one key at a time, so that the cost of polling does not depend on their number. */
  async untilHeldBy(host: Machine): Promise<void> {
    for (let i = 0; i < this.keys; i++) {
      const isHeld = async (): Promise<boolean> => {
        const { status, redundancy } = await host.get<KeyView>(`/v1/keys/${nameOf(i)}`);
        return status === 'active' && redundancy?.protection?.state === 'protected';
      };
      await until(`${host.name} holds ${nameOf(i)}`, isHeld, TIMEOUT_MS, 1_000);
    }
  }

  async stop(): Promise<void> {
    await this.#connection?.close();
    await this.machines.stop();
  }
}
