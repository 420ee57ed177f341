/**
 * Fault injection for the soak test: restarts, kills and freezes daemons and changes the leader at
 * random. It never takes down more daemons than the cluster tolerates, and never the stable one.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { toBzzzError } from '../../src/base/errors.ts';
import { pickWeighted, type Rng } from '../../test/sim/random.ts';
import { type TestNode, until } from '../../test/support/cluster.ts';
import { leaderOf } from '../../test/support/election.ts';
import { isConnected } from '../../test/support/load/killer.ts';

const FAULTS = ['restart', 'kill', 'freeze', 'leader'] as const;
type Fault = (typeof FAULTS)[number];

const WEIGHTS: readonly (readonly [Fault, number])[] = [
  ['restart', 3],
  ['kill', 3],
  ['freeze', 2],
  ['leader', 2],
];

export interface ChaosOptions {
  readonly nodes: readonly TestNode[];
  /** The daemon that is never taken down, so that its memory can be tracked over the entire run. */
  readonly stable: TestNode;
  /** The number of fault loops. Each takes down one daemon at a time. */
  readonly maxDown: number;
  /** The mean pause between faults in each loop. */
  readonly intervalMs: number;
  readonly rng: Rng;
  readonly log: (text: string) => void;
}

/** The mean and maximum time that a daemon is down or frozen. */
const MEAN_DOWN_MS = 4_000;
const MAX_DOWN_MS = 30_000;
/** The time that a daemon has to reconnect to the others. */
const RECOVERY_TIMEOUT_MS = 120_000;

export class Chaos {
  readonly counts: Record<Fault, number> = { restart: 0, kill: 0, freeze: 0, leader: 0 };
  /** The errors of faults after which a daemon did not reconnect or no leader was found. */
  readonly errors: string[] = [];
  readonly #options: ChaosOptions;
  readonly #down = new Set<TestNode>();
  readonly #stopping = new AbortController();
  readonly #loops: readonly Promise<void>[];

  constructor(options: ChaosOptions) {
    this.#options = options;
    this.#loops = Array.from({ length: options.maxDown }, () => this.#loop());
  }

  isDown(node: TestNode): boolean {
    return this.#down.has(node);
  }

  /** Resolves when every daemon has recovered or has timed out. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    await Promise.all(this.#loops);
  }

  async #loop(): Promise<void> {
    const { intervalMs, rng } = this.#options;
    for (;;) {
      await this.#pause(rng.exponential(intervalMs));
      if (this.#stopping.signal.aborted) return;
      const fault = pickWeighted(rng, WEIGHTS);
      this.counts[fault]++;
      try {
        if (fault === 'leader') await this.#changeLeader();
        else await this.#takeDown(fault);
      } catch (thrown) {
        const cause =
          thrown instanceof Error && thrown.cause !== undefined ? `: ${thrown.cause}` : '';
        this.errors.push(`${fault}: ${toBzzzError(thrown).message}${cause}`);
      }
    }
  }

  async #takeDown(fault: Exclude<Fault, 'leader'>): Promise<void> {
    const { nodes, stable, rng, log } = this.#options;
    const victim = rng.pick(nodes.filter((node) => node !== stable && !this.#down.has(node)));
    const downMs = Math.min(MAX_DOWN_MS, rng.exponential(MEAN_DOWN_MS));
    log(`${fault} ${victim.name} for ${(downMs / 1_000).toFixed(1)} s`);
    this.#down.add(victim);
    const isFrozen = fault === 'freeze';
    await victim.kill(isFrozen ? 'SIGSTOP' : fault === 'kill' ? 'SIGKILL' : 'SIGTERM');
    await this.#pause(downMs);
    if (isFrozen) await victim.kill('SIGCONT');
    else victim.spawn();
    const others = () => nodes.filter((node) => !this.#down.has(node));
    await until(
      `${victim.name} reconnects`,
      () => isConnected(victim, others()),
      RECOVERY_TIMEOUT_MS,
      200,
    );
    // A daemon that fails to reconnect stays marked as down.
    this.#down.delete(victim);
  }

  async #changeLeader(): Promise<void> {
    const { stable, log } = this.#options;
    // Another fault may have just caused an election.
    const { term, peerId } = await until('a leader', () => leaderOf(stable), RECOVERY_TIMEOUT_MS);
    log(`transfer leadership from ${peerId.slice(-6)} in term ${term}`);
    try {
      await stable.post('/v1/leader/transfer', {}, 20_000);
    } catch (thrown) {
      // The term may have just started, or the leader may have just been killed.
      log(`failed to transfer leadership: ${toBzzzError(thrown).message}`);
    }
  }

  /** Sleeps, but returns early on stop. */
  async #pause(ms: number): Promise<void> {
    await sleep(ms, undefined, { signal: this.#stopping.signal }).catch((thrown: unknown) => {
      if (!this.#stopping.signal.aborted) throw thrown;
    });
  }
}
