/**
 * Chaos for the soak test: restarts, kills and freezes daemons and changes the leader at random. It
 * never takes down more daemons than the cluster tolerates, and never the spared one.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { toBzzzError } from '../../src/base/errors.ts';
import { pickWeighted, type Rng } from '../../test/sim/random.ts';
import { type TestNode, until } from '../../test/support/cluster.ts';
import { leaderOf } from '../../test/support/election.ts';
import { isConnected } from '../../test/support/load/killer.ts';

const DISRUPTIONS = ['restart', 'kill', 'freeze', 'leader'] as const;
type Disruption = (typeof DISRUPTIONS)[number];

const WEIGHTS: readonly (readonly [Disruption, number])[] = [
  ['restart', 3],
  ['kill', 3],
  ['freeze', 2],
  ['leader', 2],
];

export interface ChaosOptions {
  readonly nodes: readonly TestNode[];
  /** The daemon that is never disrupted, so that its memory can be tracked over the entire run. */
  readonly spared: TestNode;
  readonly atOnce: number;
  /** The mean pause between disruptions, in each of the `atOnce` loops. */
  readonly everyMs: number;
  readonly rng: Rng;
  readonly log: (text: string) => void;
}

/** The mean and maximum time that a daemon is down or frozen. */
const AWAY_MS = 4_000;
const LONGEST_MS = 30_000;
const BACK_MS = 120_000;

export class Chaos {
  readonly counts: Record<Disruption, number> = { restart: 0, kill: 0, freeze: 0, leader: 0 };
  /** Reports of daemons that did not come back and leaders that did not hand over. */
  readonly complaints: string[] = [];
  readonly #options: ChaosOptions;
  readonly #held = new Set<TestNode>();
  readonly #over = new AbortController();
  readonly #loops: readonly Promise<void>[];

  constructor(options: ChaosOptions) {
    this.#options = options;
    this.#loops = Array.from({ length: options.atOnce }, () => this.#work());
  }

  isHeld(node: TestNode): boolean {
    return this.#held.has(node);
  }

  /** Resolves when every daemon is back or has timed out. */
  async stop(): Promise<void> {
    this.#over.abort();
    await Promise.all(this.#loops);
  }

  async #work(): Promise<void> {
    const { everyMs, rng } = this.#options;
    for (;;) {
      await this.#pause(rng.exponential(everyMs));
      if (this.#over.signal.aborted) return;
      const disruption = pickWeighted(rng, WEIGHTS);
      this.counts[disruption]++;
      try {
        if (disruption === 'leader') await this.#changeLeader();
        else await this.#disrupt(disruption);
      } catch (thrown) {
        const why =
          thrown instanceof Error && thrown.cause !== undefined ? `: ${thrown.cause}` : '';
        this.complaints.push(`${disruption}: ${toBzzzError(thrown).message}${why}`);
      }
    }
  }

  async #disrupt(disruption: Exclude<Disruption, 'leader'>): Promise<void> {
    const { nodes, spared, rng, log } = this.#options;
    const victim = rng.pick(nodes.filter((node) => node !== spared && !this.#held.has(node)));
    const awayMs = Math.min(LONGEST_MS, rng.exponential(AWAY_MS));
    log(`${disruption} ${victim.name} for ${(awayMs / 1_000).toFixed(1)} s`);
    this.#held.add(victim);
    const isFrozen = disruption === 'freeze';
    await victim.kill(isFrozen ? 'SIGSTOP' : disruption === 'kill' ? 'SIGKILL' : 'SIGTERM');
    await this.#pause(awayMs);
    if (isFrozen) await victim.kill('SIGCONT');
    else victim.spawn();
    const others = () => nodes.filter((node) => !this.#held.has(node));
    await until(`${victim.name} is back`, () => isConnected(victim, others()), BACK_MS, 200);
    // Only a daemon that came back is released. One that did not still counts against `atOnce`.
    this.#held.delete(victim);
  }

  async #changeLeader(): Promise<void> {
    const { spared, log } = this.#options;
    const { term, peerId } = await leaderOf(spared);
    log(`another leader after ${peerId.slice(-6)} in term ${term}`);
    try {
      await spared.post('/v1/leader/transfer', {}, 20_000);
    } catch (thrown) {
      // The term may have just started, or the leader may have just been killed.
      log(`the leader stays: ${toBzzzError(thrown).message}`);
    }
  }

  /** Sleeps, but returns early on stop. */
  async #pause(ms: number): Promise<void> {
    await sleep(ms, undefined, { signal: this.#over.signal }).catch((thrown: unknown) => {
      if (!this.#over.signal.aborted) throw thrown;
    });
  }
}
