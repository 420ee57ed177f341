/** The republisher's schedule, on the test clock. */
import { describe, expect, it } from 'vitest';
import { Republisher } from '../../src/dht/anti-entropy/republish.ts';
import { quietLogger, testClock, testRandom } from '../support/world.ts';

const TIMING = { intervalMs: 1_000_000, soonMs: 1_000 };
const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

describe('the republisher', () => {
  /** @param byte the value of every random byte: 0 for the shortest delays, 255 for the longest. */
  function setup(
    runBatch: (from: string) => Promise<string | undefined>,
    byte = 0,
    pauseRatio = 0,
  ) {
    const clock = testClock();
    const random = {
      ...testRandom('republish'),
      bytes: (n: number) => new Uint8Array(n).fill(byte),
    };
    const batches: string[] = [];
    const republisher = new Republisher(
      { ...TIMING, pauseRatio },
      {
        clock,
        random,
        log: quietLogger,
        runBatch(from) {
          batches.push(from);
          return runBatch(from);
        },
      },
    );
    const advance = async (ms: number): Promise<void> => {
      await settle();
      clock.advance(ms);
      await settle();
    };
    republisher.start();
    return { republisher, batches, advance };
  }
  const oneBatch = async () => undefined;
  const twoBatches = async (from: string) => (from === '' ? 'a' : undefined);

  it.each([
    [10, 100, 'never'],
    [200, 800, 'never'],
    [30_000, 3_000, 'never'],
    [200, 100, 'before'],
    [200, 100, 'during'],
  ])(
    'follows a batch of %i ms with a pause of %i ms (passSoon: %s)',
    async (batchMs, pauseMs, when) => {
      const first = Promise.withResolvers<string>();
      const { republisher, batches, advance } = setup(
        async (from) => (from === '' ? first.promise : undefined),
        0,
        4,
      );
      if (when === 'before') republisher.passSoon();
      await advance(TIMING.soonMs);
      if (when === 'during') republisher.passSoon();
      await advance(batchMs);
      first.resolve('a');
      await advance(pauseMs - 1);
      expect(batches).toEqual(['']);
      await advance(1);
      expect(batches).toEqual(['', 'a']);
    },
  );

  it.each([
    [0, 1_000, 900_000],
    [255, 2_000, 1_100_000],
  ])(
    'with random bytes of %i, runs after %i ms and then every %i ms',
    async (byte, firstMs, intervalMs) => {
      const { batches, advance } = setup(oneBatch, byte);
      await advance(firstMs - 1);
      expect(batches).toHaveLength(0);
      await advance(1);
      await advance(intervalMs - 1);
      expect(batches).toHaveLength(1);
      await advance(2);
      expect(batches).toHaveLength(2);
    },
  );

  it('pauses between the batches of a pass', async () => {
    const { batches, advance } = setup(twoBatches);
    await advance(1_000);
    await advance(99);
    expect(batches).toEqual(['']);
    await advance(1);
    expect(batches).toEqual(['', 'a']);
  });

  it('runs no further batch after it is stopped', async () => {
    const { republisher, batches, advance } = setup(twoBatches);
    await advance(1_000);
    await republisher.stop();
    republisher.passSoon();
    await advance(10_000_000);
    expect(batches).toEqual(['']);
  });

  it('waits for the next interval after a batch fails', async () => {
    const { batches, advance } = setup(() => Promise.reject(new Error('disk')));
    await advance(1_000);
    await advance(899_999);
    expect(batches).toHaveLength(1);
    await advance(1);
    expect(batches).toHaveLength(2);
  });

  it('does not let further calls of passSoon postpone a pass', async () => {
    const { republisher, batches, advance } = setup(oneBatch);
    await advance(1_000);
    republisher.passSoon();
    await advance(999);
    republisher.passSoon();
    await advance(0);
    expect(batches).toHaveLength(1);
    await advance(1);
    expect(batches).toHaveLength(2);
    await advance(10_000);
    expect(batches).toHaveLength(2);
  });

  it('keeps running passes while a host reconnects more often than the delay', async () => {
    const { republisher, batches, advance } = setup(oneBatch);
    for (let i = 0; i < 10; i++) {
      republisher.passSoon();
      await advance(500);
    }
    expect(batches).toHaveLength(5);
  });

  it('finishes a running pass and then runs one more after passSoon', async () => {
    const { republisher, batches, advance } = setup(twoBatches);
    await advance(1_000);
    republisher.passSoon();
    republisher.passSoon();
    await advance(100);
    await advance(999);
    expect(batches).toEqual(['', 'a']);
    for (const ms of [1, 100, 10_000]) await advance(ms);
    expect(batches).toEqual(['', 'a', '', 'a']);
  });
});
