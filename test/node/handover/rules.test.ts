/** The rules of a handover and of the wait before a removal, in virtual time. */
import { setImmediate } from 'node:timers/promises';
import { beforeEach, describe, expect, it } from 'vitest';
import type { PeerId } from '../../../src/base/brands.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import { pause } from '../../../src/base/pause.ts';
import { Handover, type Send } from '../../../src/node/handover/handover.ts';
import { type RemovalWaitDeps, waitForData } from '../../../src/node/handover/removal-wait.ts';
import { LeasedRuns } from '../../../src/node/handover/requests.ts';
import { quietLogger as log, type TestClock, testClock } from '../../support/world.ts';

const [A, B, C, TARGET] = ['a', 'b', 'c', 'target'] as [PeerId, PeerId, PeerId, PeerId];
const MIB = 1_048_576;
const { signal } = new AbortController();
const never = (): Promise<never> => new Promise(() => {});
let clock: TestClock;
beforeEach(() => {
  clock = testClock();
});

/** Advances the clock until `work` ends. @returns the whole seconds that it took. */
async function seconds(work: Promise<unknown>): Promise<number> {
  const start = clock.now();
  let isDone = false;
  void Promise.allSettled([work]).then(() => {
    isDone = true;
  });
  for (await setImmediate(); !isDone; await setImmediate()) {
    if (clock.now() - start > 600_000) throw new Error('the work does not end');
    clock.advance(250);
  }
  await work;
  return Math.floor((clock.now() - start) / 1_000);
}

describe('a host that leaves', () => {
  const leaving = (send: Send, peers = [A, B, C], isMember = () => true): Handover =>
    new Handover({
      clock,
      log,
      stores: [{ what: 'files', handOver: async (pass) => void (await pass.toEach(send)) }],
      direct: { connected: () => peers, onPeer: () => () => {} },
      isMember,
      hasLeft: () => false,
    });
  const leave = (handover: Handover, until = signal) =>
    handover.run({ signal: until }, async () => {});

  /** The first copy to C takes two minutes. */
  function slowCopy(bytesPerSecond: number): Send {
    let left = 120;
    return async (peer, until, onSent) => {
      for (; peer === C && left > 0 && !until.aborted; left--) {
        await pause(clock, 1_000);
        onSent(bytesPerSecond);
      }
    };
  }

  it('waits as long as a member makes progress', async () => {
    expect(await seconds(leave(leaving(slowCopy(MIB))))).toBe(120);
  });

  it('gives up a silent member once, and not again in the final pass', async () => {
    expect(await seconds(leave(leaving(async (peer) => (peer === C ? never() : undefined))))).toBe(
      15,
    );
  });

  it('gives up a slow member only if two others have everything', async () => {
    expect(await seconds(leave(leaving(slowCopy(16_384))))).toBeLessThan(20);
    expect(await seconds(leave(leaving(slowCopy(16_384), [A, C])))).toBe(120);
  });

  it('refuses writes in the final pass, and accepts them again if nobody has space', async () => {
    const refusals: boolean[] = [];
    const handover: Handover = leaving(async () => {
      refusals.push(handover.refusesWrites);
      if (handover.refusesWrites) throw new BzzzError('TOO_LARGE', 'the store is full');
    }, [A]);
    const error = { code: 'TOO_LARGE', hint: expect.stringContaining('--force') };
    await expect(leave(handover)).rejects.toMatchObject(error);
    expect(refusals).toEqual([false, true]);
    expect(await handover.guardWrite(async () => 'stored')).toBe('stored');
  });

  it('acknowledges no write that the final pass may have missed', async () => {
    let isMember = true;
    const handover = leaving(
      async () => {},
      [A],
      () => isMember,
    );
    const [during, after] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const [first, second] = [during, after].map(({ promise }) =>
      handover.guardWrite(() => promise),
    );
    await handover.run({ signal }, async () => {
      const unsent = { code: 'DRAINING', details: { sent: false } };
      await expect(handover.guardWrite(never)).rejects.toMatchObject(unsent);
      during.resolve();
      await expect(first).rejects.toMatchObject({ code: 'DRAINING' });
      isMember = false;
    });
    after.resolve();
    await expect(second).rejects.toMatchObject({ code: 'DRAINING' });
  });

  it('accepts writes again when its client goes away', async () => {
    const client = new AbortController();
    const handover: Handover = leaving(async () => {
      if (!handover.refusesWrites) return;
      client.abort(new Error('gone'));
      await never();
    });
    await expect(leave(handover, client.signal)).rejects.toThrow('gone');
    expect(handover.refusesWrites).toBe(false);
  });
});

describe('the removal of a host', () => {
  const wait = (deps: Partial<RemovalWaitDeps>, large: Partial<RemovalWaitDeps['large']> = {}) => {
    const all: RemovalWaitDeps = {
      self: A,
      clock,
      log,
      connected: () => [B, TARGET],
      isLearner: () => false,
      pull: never,
      push: never,
      large: {
        absent: async () => ['root'],
        onlyOn: async () => [],
        fetch: never,
        receivedBytes: () => 0,
        ...large,
      },
      ...deps,
    };
    return seconds(waitForData(all, TARGET, signal, () => {}));
  };
  const elapsed = (): number => clock.now() / 1_000;

  it('does not wait if it is offline, or has handed over', async () => {
    expect(await wait({ connected: () => [B] })).toBe(0);
    expect(await wait({ pull: async () => {}, push: async () => {} })).toBe(0);
  });

  it('waits three seconds for a silent host, if the others lack nothing', async () => {
    expect(await wait({})).toBe(3);
  });

  it('waits while large content arrives, and ten seconds more', async () => {
    const receivedBytes = (): number => Math.min(elapsed(), 50) * MIB;
    expect(await wait({}, { onlyOn: async (_, roots) => roots, receivedBytes })).toBe(60);
  });

  it('does not wait for content that arrives a byte at a time', async () => {
    expect(await wait({}, { onlyOn: async (_, roots) => roots, receivedBytes: elapsed })).toBe(10);
  });

  it('does not wait for content that arrives at the minimum rate of other transfers', async () => {
    const receivedBytes = (): number => elapsed() * 8_192;
    expect(await wait({}, { onlyOn: async (_, roots) => roots, receivedBytes })).toBe(10);
  });

  it('does not count content that the host stops claiming as progress', async () => {
    const roots = Array.from({ length: 100 }, (_, n) => `root ${n}`);
    const onlyOn = async () => roots.slice(Math.floor(elapsed()));
    expect(await wait({}, { absent: async () => roots, onlyOn })).toBe(10);
  });

  const copying = (stored: () => number): Partial<RemovalWaitDeps> => ({
    async pull(_peer, _source, until, onReport) {
      while (!until.aborted) {
        onReport({ isDone: false, storedBytes: stored() });
        await pause(clock, 1_000, until);
      }
    },
  });

  it('waits while this host catches up as a learner', async () => {
    const growing = copying(() => Math.min(40, elapsed()) * MIB);
    expect(await wait({ ...growing, isLearner: () => true })).toBe(50);
  });

  it('does not wait for the progress that another member reports', async () => {
    expect(await wait(copying(() => elapsed() * MIB))).toBe(3);
  });

  it('keeps the host from accepting writes after the wait, and reports a failed handover', async () => {
    const signals: AbortSignal[] = [];
    const large = {
      absent: async () => [],
      onlyOn: async () => [],
      fetch: never,
      receivedBytes: () => 0,
    };
    const deps = { self: A, clock, log, connected: () => [TARGET], isLearner: () => false, large };
    const isHandedOver = (push: RemovalWaitDeps['push']) =>
      waitForData({ ...deps, pull: async () => {}, push }, TARGET, signal, () => {});
    expect(await isHandedOver(async (_, until) => void signals.push(until))).toBe(true);
    expect(signals[0]?.aborted).toBe(false);
    expect(await isHandedOver(() => Promise.reject(new Error('failed')))).toBe(false);
  });
});

describe('work for a peer', () => {
  it('ends when its sender stops asking, or asks for another', async () => {
    const runs = new LeasedRuns(clock);
    const signals: AbortSignal[] = [];
    const ask = (id: string) =>
      seconds(
        runs.poll(A, id, (until) => {
          signals.push(until);
          return never();
        }),
      );
    for (let i = 0; i < 30; i++) await ask('first');
    await ask('second');
    expect(signals.map(({ aborted }) => aborted)).toEqual([true, false]);
    clock.advance(6_000);
    expect(signals[1]?.aborted).toBe(true);
  });
});
