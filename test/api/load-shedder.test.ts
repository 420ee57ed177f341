/** Load shedding: when requests start on an overloaded host. */
import { setImmediate } from 'node:timers/promises';
import { beforeEach, describe, expect, it } from 'vitest';
import { LAG_CONCURRENCY, LoadShedder, QUEUE_TIMEOUT_MS } from '../../src/api/load-shedder.ts';
import { type TestClock, testClock } from '../support/world.ts';

const QUICK_MS = 1;
const SLOW_MS = 50;
const STALLED_MS = 400;

let clock: TestClock;
/** The duration of one iteration of the event loop. */
let turnMs: number;
let shedder: LoadShedder;
/** The requests that have started, in order, each with the function that finishes it. */
let started: Map<number, () => void>;

beforeEach(() => {
  clock = testClock();
  turnMs = SLOW_MS;
  shedder = new LoadShedder({ clock, nextTurn: async () => clock.advance(turnMs) });
  started = new Map();
});

interface Asked {
  readonly leave: () => void;
  /** Resolves to the error code, or to undefined on success. */
  readonly end: Promise<unknown>;
}

function ask(name: number): Asked {
  const client = new AbortController();
  const end = shedder
    .run(client.signal, () => new Promise<void>((done) => void started.set(name, done)))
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
  }
  await setImmediate();
  return all;
}

/** Advances the clock in steps, because the queue polls for capacity. */
async function pass(ms = 100): Promise<void> {
  for (let passed = 0; passed < ms; passed += 20) {
    clock.advance(20);
    await setImmediate();
  }
}

const names = (): number[] => [...started.keys()];
/** The requests that start at once while the event loop lags. */
const FIRST = Array.from({ length: LAG_CONCURRENCY }, (_, name) => name);

describe('requests', () => {
  it('all start at once while the event loop is fast', async () => {
    turnMs = QUICK_MS;
    await askMany(2 * LAG_CONCURRENCY);
    expect(started.size).toBe(2 * LAG_CONCURRENCY);
  });

  it('queue while the event loop lags, and start newest first', async () => {
    await askMany(LAG_CONCURRENCY + 3);
    expect(names()).toEqual(FIRST);
    started.get(0)?.();
    await pass();
    expect(names()).toEqual([...FIRST, LAG_CONCURRENCY + 2]);
  });

  it('start as a batch when a batch ends', async () => {
    await askMany(LAG_CONCURRENCY + 100);
    for (const name of FIRST.slice(0, 64)) started.get(name)?.();
    await pass(20);
    expect(started.size).toBe(LAG_CONCURRENCY + 64);
  });

  it('still start as a batch after a single stall', async () => {
    turnMs = STALLED_MS;
    await askMany(64);
    expect(started.size).toBe(64);
  });

  it('run one at a time while the lag keeps endangering heartbeats, and together after that', async () => {
    turnMs = STALLED_MS;
    for (let stall = 0; stall < 6; stall++)
      await shedder.run(new AbortController().signal, async () => {});
    await askMany(64);
    expect(names()).toEqual([0]);
    started.get(0)?.();
    await pass(20);
    expect(names()).toEqual([0, 63]);
    turnMs = SLOW_MS;
    await pass(400);
    expect(started.size).toBe(64);
  });

  it('start when the lag ends', async () => {
    await askMany(LAG_CONCURRENCY + 3);
    turnMs = QUICK_MS;
    await pass();
    expect(started.size).toBe(LAG_CONCURRENCY + 3);
  });

  it('never start if their client has disconnected', async () => {
    const early = ask(-1);
    early.leave();
    expect(await early.end).toBe('gone');
    const waiting = (await askMany(LAG_CONCURRENCY + 1)).at(-1);
    waiting?.leave();
    expect(await waiting?.end).toBe('gone');
    turnMs = QUICK_MS;
    await pass();
    expect(names()).toEqual(FIRST);
  });

  it('fail with BUSY if newer ones keep them queued for too long', async () => {
    const oldest = (await askMany(LAG_CONCURRENCY + 1)).at(-1);
    for (let name = LAG_CONCURRENCY + 1; clock.now() <= QUEUE_TIMEOUT_MS;) {
      for (const _ of FIRST) ask(name++);
      await setImmediate();
      for (const finish of started.values()) finish();
      await pass();
    }
    expect(names()).not.toContain(LAG_CONCURRENCY);
    expect(await oldest?.end).toBe('BUSY');
  });

  it('that run for a long time stop blocking others', async () => {
    await askMany(LAG_CONCURRENCY + 1);
    expect(started.size).toBe(LAG_CONCURRENCY);
    await pass(QUEUE_TIMEOUT_MS);
    expect(started.size).toBe(LAG_CONCURRENCY + 1);
  });
});

it('rejects the queued requests when it is closed', async () => {
  const queued = (await askMany(LAG_CONCURRENCY + 2)).slice(LAG_CONCURRENCY);
  const reason = new Error('closed');
  shedder.close(reason);
  const ends = Promise.all(queued.map(({ end }) => end));
  expect(await Promise.race([ends, setImmediate()])).toEqual([reason, reason]);
  expect(started.size).toBe(LAG_CONCURRENCY);
});
