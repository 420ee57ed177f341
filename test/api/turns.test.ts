/** Load shedding: when requests start on an overloaded host. */
import { setImmediate } from 'node:timers/promises';
import { beforeEach, describe, expect, it } from 'vitest';
import { LONGEST_MS, PARALLEL, Turns } from '../../src/api/turns.ts';
import { type TestClock, testClock } from '../support/world.ts';

const QUICK_MS = 1;
const SLOW_MS = 50;

let clock: TestClock;
/** The duration of one iteration of the event loop. */
let turnMs: number;
let turns: Turns;
/** The requests that have started, in order, each with the function that finishes it. */
let begun: Map<number, () => void>;

beforeEach(() => {
  clock = testClock();
  turnMs = SLOW_MS;
  turns = new Turns({ clock, nextTurn: async () => clock.advance(turnMs) });
  begun = new Map();
});

interface Asked {
  readonly leave: () => void;
  /** Resolves to the error code, or to undefined on success. */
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

/** Advances the clock in steps, because the queue polls for capacity. */
async function pass(ms = 100): Promise<void> {
  for (let passed = 0; passed < ms; passed += 20) {
    clock.advance(20);
    await setImmediate();
  }
}

const names = (): number[] => [...begun.keys()];
/** The requests that start at once while the event loop lags. */
const FIRST = Array.from({ length: PARALLEL }, (_, name) => name);

describe('requests', () => {
  it('all start at once while the event loop is fast', async () => {
    turnMs = QUICK_MS;
    await askMany(50);
    expect(begun.size).toBe(50);
  });

  it('queue while the event loop lags, and start newest first', async () => {
    await askMany(PARALLEL + 3);
    expect(names()).toEqual(FIRST);
    begun.get(0)?.();
    await pass();
    expect(names()).toEqual([...FIRST, PARALLEL + 2]);
  });

  it('start when the lag ends', async () => {
    await askMany(PARALLEL + 3);
    turnMs = QUICK_MS;
    await pass();
    expect(begun.size).toBe(PARALLEL + 3);
  });

  it('never start if their client has disconnected', async () => {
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

  it('fail with BUSY if newer ones keep them queued for too long', async () => {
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

  it('that run for a long time stop blocking others', async () => {
    await askMany(PARALLEL + 1);
    expect(begun.size).toBe(PARALLEL);
    await pass(LONGEST_MS);
    expect(begun.size).toBe(PARALLEL + 1);
  });
});
