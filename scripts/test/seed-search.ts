/** Runs the simulators in turn, each on a batch of random seeds, and collects the seeds that fail. */
import { spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { COMPILE_CACHE } from '../../test/support/compile-cache.ts';
import { root } from '../root.ts';

export interface Search {
  /** The name that `npm run sim` takes. */
  readonly simulator: string;
  readonly flags?: readonly string[];
  /** The number of seeds that take about 20 seconds. */
  readonly batch: number;
  /** The seeds to choose from. The default is all of them. */
  readonly range?: readonly [number, number];
}

const ALL = [1, 2 ** 31] as const;
/** Seeds above a million add users to the lifecycle simulator, and purges to that of versions. */
const LOW = [1, 1_000_001] as const;
const HIGH = [1_000_001, 2 ** 31] as const;
/** Only half of the later seeds of the lifecycle simulator have users. */
const GUARDED = [1_000_001, 10_000_000] as const;

export const SEARCHES: readonly Search[] = [
  { simulator: 'access', batch: 100 },
  { simulator: 'ca', batch: 20 },
  { simulator: 'election', batch: 2_000 },
  { simulator: 'election', batch: 1_000, flags: ['--hardened'] },
  { simulator: 'keys', batch: 400 },
  { simulator: 'keys-cluster', batch: 6 },
  { simulator: 'lifecycle', batch: 60, range: LOW },
  { simulator: 'lifecycle', batch: 60, range: GUARDED },
  { simulator: 'messages', batch: 1, flags: ['--long'] },
  { simulator: 'roster', batch: 400 },
  { simulator: 'sessions', batch: 200 },
  { simulator: 'sessions', batch: 200, flags: ['--ecdsa'] },
  { simulator: 'spending', batch: 20 },
  { simulator: 'versions', batch: 200, range: LOW },
  { simulator: 'versions', batch: 200, range: HIGH },
];

/** A batch that takes this long has a seed that never ends. */
const HANG_MS = 5 * 60_000;

/** Matches a simulator's report of a violation, and the command that repeats it. */
const VIOLATION = /^(seed \d+: .*)$[\s\S]*?^(npm run sim .*)$/m;

export class SeedSearch {
  /** The number of seeds that passed, by simulator. */
  readonly passed = new Map<string, number>();
  /** Each has the violation and the command that repeats it. */
  readonly failures: string[] = [];
  readonly #searches: readonly Search[];
  readonly #print: (line: string) => void;
  readonly #hangMs: number;
  #turn = 0;

  constructor(searches: readonly Search[], print: (line: string) => void, hangMs = HANG_MS) {
    this.#hangMs = hangMs;
    this.#searches = searches;
    this.#print = print;
  }

  /** Runs batches until the signal aborts. Call it once for each core. */
  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const search = this.#searches[this.#turn++ % this.#searches.length];
      if (search === undefined) return;
      await this.#runBatch(search, signal);
    }
  }

  async #runBatch(search: Search, signal: AbortSignal): Promise<void> {
    const { simulator, flags = [], batch, range: [first, end] = ALL } = search;
    const name = [simulator, ...flags].join(' ');
    const seeds = ['--seeds', `${batch}`, '--from', `${randomInt(first, end - batch + 1)}`];
    const command = `npm run sim -- ${name} ${seeds.join(' ')}`;
    this.#print(command);
    // A separate process group keeps Ctrl-C from ending the batch, which would look like a crash.
    const child = spawn(process.execPath, ['scripts/sim.ts', simulator, ...flags, ...seeds], {
      cwd: root,
      env: { ...process.env, ...COMPILE_CACHE },
      stdio: ['ignore', 'pipe', 'inherit'],
      detached: true,
      timeout: this.#hangMs,
      killSignal: 'SIGKILL',
    });
    const stop = (): void => void child.kill('SIGKILL');
    signal.addEventListener('abort', stop);
    const [output, [code]] = await Promise.all([text(child.stdout), once(child, 'close')]);
    signal.removeEventListener('abort', stop);

    const [, violation, repeat] = VIOLATION.exec(output) ?? [];
    // The summary comes before the failing seed, which the simulator first runs again for its trace.
    const hasViolations = /[1-9]\d* violations$/m.test(output);
    if (code === 0) this.passed.set(name, (this.passed.get(name) ?? 0) + batch);
    else if (violation !== undefined) this.#fail(`${name}, ${violation}\n  ${repeat}`);
    else if (hasViolations || !signal.aborted) this.#fail(`${name} did not finish\n  ${command}`);
  }

  #fail(failure: string): void {
    this.failures.push(failure);
    this.#print(`FAIL ${failure}`);
  }
}
