/**
 * Runs gossipsub's heartbeat only while there is gossip. The heartbeat maintains the mesh, advertises
 * recent messages and expires caches. The library runs it, and the decay of peer scores, on two
 * timers of its own that wake an idle process twice a second. A longer interval would instead keep
 * messages and penalties for longer, and delay the recovery of lost messages.
 * @module
 */
import { coarseClock } from '../../base/coarse-clock.ts';
import { errorText } from '../../base/errors.ts';
import { REPORT_IT } from '../../base/hints.ts';
import type { Env } from '../../base/ports.ts';
import { Timer } from '../../base/task.ts';
import type { GossipInternals } from './gossip-internals.ts';

/** Gossipsub's default, on which its other intervals are based. */
const INTERVAL_MS = 1_000;
/** Heartbeats after the last frame. A message leaves gossipsub's cache after five. */
const TRAILING_BEATS = 6;

/** The longest delay of a Node.js timer, 25 days. As `decayInterval`, it disables the score timer. */
export const NEVER_MS = 2 ** 31 - 1;

/** Construct it before gossipsub starts, and call `start` afterwards. */
export class GossipHeartbeat {
  readonly #pubsub: GossipInternals;
  readonly #log: Env['log'];
  readonly #timer: Timer;
  #beatsLeft = 0;
  #isRunning = false;

  constructor(pubsub: GossipInternals, { clock, log }: Pick<Env, 'clock' | 'log'>) {
    this.#pubsub = pubsub;
    this.#pubsub.runHeartbeat = () => {};
    this.#log = log;
    this.#timer = new Timer(coarseClock(clock));
  }

  start(): void {
    this.#isRunning = true;
    this.wake();
  }

  stop(): void {
    this.#isRunning = false;
    this.#timer.clear();
  }

  /** Call for each message that is published and each frame that arrives. */
  wake(): void {
    this.#beatsLeft = TRAILING_BEATS;
    if (this.#isRunning && !this.#timer.isPending) this.#timer.set(INTERVAL_MS, () => this.#beat());
  }

  #beat(): void {
    if (--this.#beatsLeft > 0) this.#timer.set(INTERVAL_MS, () => this.#beat());
    this.#pubsub.score.background();
    this.#pubsub.heartbeat().catch((thrown: unknown) => {
      this.#log.warn({ error: errorText(thrown), hint: REPORT_IT }, 'gossip maintenance failed');
    });
  }
}
