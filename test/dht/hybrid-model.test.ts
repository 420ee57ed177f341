/**
 * Model-based test of the hybrid store under random faults, crashes and concurrent writes. No
 * acknowledged write may be lost, no acknowledgement may overstate the replicas, and all members
 * must converge once the network recovers.
 */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { outcomeOf, quorumSizes } from '../../src/dht/quorum.ts';
import type { PutOutcome } from '../../src/dht/store.ts';
import { type Mode, OTHERS, SELF } from './fake-kad.ts';
import { type HybridFixture, hybridFixture, settle } from './hybrid-support.ts';
import { seqOf, sequence } from './support.ts';

type Command =
  | { readonly do: 'put'; readonly key: number; readonly wait: boolean; readonly hasty: boolean }
  | { readonly do: 'mode'; readonly mode: Mode }
  | { readonly do: 'latency'; readonly ms: number }
  | { readonly do: 'turn'; readonly ms: number }
  | { readonly do: 'crash' };

const KEYS = ['a', 'b', 'c', 'd'];
const MODES: readonly Mode[] = ['up', 'down', 'silent', 'gone'];
const command: fc.Arbitrary<Command> = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({
      do: fc.constant('put' as const),
      key: fc.nat(KEYS.length - 1),
      wait: fc.boolean(),
      hasty: fc.boolean(),
    }),
  },
  {
    weight: 3,
    arbitrary: fc.record({ do: fc.constant('mode' as const), mode: fc.constantFrom(...MODES) }),
  },
  {
    weight: 1,
    arbitrary: fc.record({ do: fc.constant('latency' as const), ms: fc.constantFrom(0, 30, 700) }),
  },
  {
    weight: 4,
    arbitrary: fc.record({
      do: fc.constant('turn' as const),
      ms: fc.integer({ min: 1, max: 6_000 }),
    }),
  },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('crash' as const) }) },
);

/** One run: successive instances of the store on the same disk and network. */
class History {
  at: HybridFixture;
  /** For each key, the highest sequence number written and the highest acknowledged. */
  readonly #given = KEYS.map(() => 0);
  readonly #acked = KEYS.map(() => 0);
  #incarnation = 0;

  constructor(at: HybridFixture) {
    this.at = at;
  }

  async run(step: Command): Promise<void> {
    if (step.do === 'mode') this.at.network.mode = step.mode;
    if (step.do === 'latency') this.at.network.latencyMs = step.ms;
    if (step.do === 'turn') await this.at.advance(step.ms, 250);
    if (step.do === 'crash') await this.#crash();
    if (step.do === 'put') await this.#put(step);
  }

  async #put({ key, wait, hasty }: Extract<Command, { readonly do: 'put' }>): Promise<void> {
    const name = KEYS[key]!;
    const seq = ++this.#given[key]!;
    const incarnation = this.#incarnation;
    const options = hasty ? { timeoutMs: 40 } : {};
    const put = this.at.store.put('n', name, sequence(name, seq), options);
    const verified = put.then((outcome) => {
      // Ignore results from an instance that has crashed.
      if (incarnation === this.#incarnation) this.#verify(key, seq, outcome);
    });
    if (!wait) return void verified;
    for (let i = 0; i < 40 && (await pending(verified)); i++) await this.at.advance(100);
  }

  #verify(key: number, seq: number, outcome: PutOutcome): void {
    const name = `n/${KEYS[key]}`;
    this.#acked[key] = Math.max(this.#acked[key]!, seq);
    const stored = this.at.map.get(`journal!${name}`);
    expect(seqOf(stored!), `${name} journalled`).toBeGreaterThanOrEqual(seq);
    for (const holder of outcome.holders.filter((peer) => peer !== SELF)) {
      const held = this.at.network.held.get(holder)?.get(name);
      expect(seqOf(held!), `${name} held`).toBeGreaterThanOrEqual(seq);
    }
    expect(outcome).toEqual(outcomeOf(quorumSizes(5, 5), SELF, outcome.holders));
  }

  /** Discards everything in memory. The disk and the network survive. */
  async #crash(): Promise<void> {
    this.#incarnation++;
    const { mode } = this.at.network;
    this.at = await hybridFixture({}, this.at);
    this.at.network.mode = mode;
    await this.checkJournal();
  }

  async checkJournal(): Promise<void> {
    for (const [key, name] of KEYS.entries()) {
      if (this.#acked[key] === 0) continue;
      const found = await this.at.store.get('n', name, { localOnly: true });
      expect(seqOf(found!.value!), `n/${name} kept`).toBeGreaterThanOrEqual(this.#acked[key]!);
    }
  }

  async heal(): Promise<void> {
    this.at.network.mode = 'up';
    this.at.network.latencyMs = 0;
    await this.at.advance(120_000, 1_000);
    await this.checkJournal();
    expect([this.at.store.hasFallenBack, this.at.dht.backlog]).toEqual([false, 0]);
    expect(this.at.events.filter(({ type }) => type === 'dead_letter')).toEqual([]);
    for (const [key, name] of KEYS.entries()) {
      if (this.#acked[key] === 0) continue;
      const seqs = this.at.network.valuesOf(`n/${name}`).map(seqOf);
      expect(seqs, `n/${name} replicated`).toHaveLength(OTHERS.length);
      expect(Math.min(...seqs)).toBeGreaterThanOrEqual(this.#acked[key]!);
    }
    await this.at.stop();
  }
}

async function pending(work: Promise<unknown>): Promise<boolean> {
  const mark = {};
  return (await Promise.race([work, settle().then(() => mark)])) === mark;
}

it('under random faults, acknowledged writes are accurate, durable and eventually replicated', async () => {
  const schedule = fc.array(command, { minLength: 5, maxLength: 60 });
  await fc.assert(
    fc.property(schedule, async (steps) => {
      const history = new History(await hybridFixture());
      for (const step of steps) await history.run(step);
      await history.heal();
    }),
    { numRuns: 60 },
  );
});
