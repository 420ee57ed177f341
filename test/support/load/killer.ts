/**
 * Kills and restarts daemons at random, but never more at once than the key's threshold tolerates.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Rng } from '../../sim/random.ts';
import { type TestNode, until } from '../cluster.ts';

export interface KillerOptions {
  readonly nodes: readonly TestNode[];
  readonly victims: readonly TestNode[];
  /** The maximum number of daemons that are down or still reconnecting. */
  readonly atOnce: number;
  readonly rng: Rng;
  /** Mean time from reconnection to the next kill, and from a kill to the restart. */
  readonly everyMs: number;
  readonly awayMs: number;
}

/** One kill. Times are Unix time in ms. */
export interface Kill {
  readonly name: string;
  readonly at: number;
  /** When the daemon had restarted and reconnected. */
  readonly backAt: number;
}

/**
 * Runs `atOnce` loops. Each kills a daemon, restarts it, waits until it has reconnected, and
 * repeats.
 */
export class Killer {
  readonly #options: KillerOptions;
  readonly #held = new Set<TestNode>();
  readonly #loops: Promise<void>[];
  readonly #stop = new AbortController();
  readonly #failed: unknown[] = [];
  readonly #kills: Kill[] = [];

  constructor(options: KillerOptions) {
    this.#options = options;
    this.#loops = Array.from({ length: options.atOnce }, () =>
      this.#work().catch((thrown: unknown) => void this.#failed.push(thrown)),
    );
  }

  get kills(): readonly Kill[] {
    return this.#kills;
  }

  /**
   * Resolves when every daemon is ready.
   * @throws if one failed to start.
   */
  async stop(): Promise<void> {
    this.#stop.abort();
    await Promise.all(this.#loops);
    if (this.#failed.length > 0) throw new Error('a daemon is not back', { cause: this.#failed });
  }

  async #work(): Promise<void> {
    const { victims, rng, everyMs, awayMs } = this.#options;
    for (;;) {
      // The limit ensures that a short run has a kill.
      await this.#pause(Math.min(rng.exponential(everyMs), 3 * everyMs));
      if (this.#stop.signal.aborted) return;
      const victim = rng.pick(victims.filter((node) => !this.#held.has(node)));
      this.#held.add(victim);
      const at = Date.now();
      await victim.kill('SIGKILL');
      await this.#pause(rng.exponential(awayMs));
      await victim.start();
      const others = () => this.#options.nodes.filter((node) => !this.#held.has(node));
      await until(`${victim.name} is connected`, () => isConnected(victim, others()), 240_000);
      this.#kills.push({ name: victim.name, at, backAt: Date.now() });
      this.#held.delete(victim);
    }
  }

  /** Sleeps, but returns early on stop. */
  async #pause(ms: number): Promise<void> {
    await sleep(ms, undefined, { signal: this.#stop.signal }).catch((thrown: unknown) => {
      if (!this.#stop.signal.aborted) throw thrown;
    });
  }
}

/**
 * Returns true if the node is connected to all `others`.
 * @throws with the missing names otherwise.
 */
export async function isConnected(node: TestNode, others: readonly TestNode[]): Promise<boolean> {
  const peers = await node.get<{ peerId: string; connected: boolean }[]>('/v1/peers');
  const missing = others.filter(
    ({ peerId }) =>
      peerId !== node.peerId && !peers.some((peer) => peer.connected && peer.peerId === peerId),
  );
  if (missing.length === 0) return true;
  throw new Error(`no connection with ${missing.map(({ name }) => name).join()}`);
}
