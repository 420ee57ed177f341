/** When requests begin on a host that has more to do than it can. */
import { setImmediate } from 'node:timers/promises';
import { beforeEach, describe, expect, it } from 'vitest';
import { LONGEST_MS, PARALLEL, Turns } from '../../src/api/turns.ts';
import { type TestClock, testClock } from '../support/world.ts';

const QUICK_MS = 1;
const SLOW_MS = 50;

let clock: TestClock;
/** How long a turn of the event loop takes. */
let turnMs: number;
let turns: Turns;
/** Requests that have begun, in order, and what ends each. */
let begun: Map<number, () => void>;

beforeEach(() => {
  clock = testClock();
  turnMs = SLOW_MS;
  turns = new Turns({ clock, nextTurn: async () => clock.advance(turnMs) });
  begun = new Map();
});

interface Asked {
  readonly leave: () => void;
  /** The code of its error; undefined when it was answered. */
  readonly end: Promise<unknown>;
}

function ask(name: number): Asked {
  const client = new AbortController();
  const end = turns
    .run(client.signal, () => new Promise<void>((done) => void begun.set(name, done)))
    .then(
      () => undefined,
      (thrown: unknown) => (thrown as { code?: string }).code ?? thrown,
    );
  return { leave: () => client.abort('gone'), end };
}

async function askMany(count: number): Promise<Asked[]> {
  const all: Asked[] = [];
  for (let name = 0; name < count; name++) {
    all.push(ask(name));
    await setImmediate();
  }
  return all;
}

/** Lets some time pass in steps, as the line looks for room now and then. */
async function pass(ms = 100): Promise<void> {
  for (let passed = 0; passed < ms; passed += 20) {
    clock.advance(20);
    await setImmediate();
  }
}

const names = (): number[] => [...begun.keys()];
/** The requests that begin at once while the event loop is slow. */
const FIRST = Array.from({ length: PARALLEL }, (_, name) => name);

describe('requests', () => {
  it('all begin at once while the event loop is quick', async () => {
    turnMs = QUICK_MS;
    await askMany(50);
    expect(begun.size).toBe(50);
  });

  it('wait while it is slow and enough are in work, and the newest begins first', async () => {
    await askMany(PARALLEL + 3);
    expect(names()).toEqual(FIRST);
    begun.get(0)?.();
    await pass();
    expect(names()).toEqual([...FIRST, PARALLEL + 2]);
  });

  it('begin when it is quick again', async () => {
    await askMany(PARALLEL + 3);
    turnMs = QUICK_MS;
    await pass();
    expect(begun.size).toBe(PARALLEL + 3);
  });

  it('never begin when their client is gone', async () => {
    const early = ask(-1);
    early.leave();
    expect(await early.end).toBe('gone');
    const waiting = (await askMany(PARALLEL + 1)).at(-1);
    waiting?.leave();
    expect(await waiting?.end).toBe('gone');
    turnMs = QUICK_MS;
    await pass();
    expect(names()).toEqual(FIRST);
  });

  it('are refused with BUSY when newer ones have taken their turn for too long', async () => {
    const oldest = (await askMany(PARALLEL + 1)).at(-1);
    for (let newer = 1; clock.now() <= LONGEST_MS; newer++) {
      ask(PARALLEL + newer);
      await setImmediate();
      [...begun.values()][newer - 1]?.();
      await pass();
    }
    expect(names()).not.toContain(PARALLEL);
    expect(await oldest?.end).toBe('BUSY');
  });

  it('that wait for people or hosts do not keep others from beginning', async () => {
    await askMany(PARALLEL + 1);
    expect(begun.size).toBe(PARALLEL);
    await pass(LONGEST_MS);
    expect(begun.size).toBe(PARALLEL + 1);
  });
});
