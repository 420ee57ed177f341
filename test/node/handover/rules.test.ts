/** The rules of a handover and of the wait before a removal, in virtual time. */
import { setImmediate } from 'node:timers/promises';
import { beforeEach, describe, expect, it } from 'vitest';
import type { PeerId } from '../../../src/base/brands.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import { pause } from '../../../src/base/pause.ts';
import { Handover, type Send } from '../../../src/node/handover/handover.ts';
import { keysLosingThreshold } from '../../../src/node/handover/losses.ts';
import {
  awaitHandover,
  copyFromAll,
  type Push,
  renewHandover,
} from '../../../src/node/handover/removal-wait.ts';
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
      canBeRemovedBy: (requesters) => new Set(requesters).size >= 2,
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
    await expect(second).rejects.toMatchObject({
      code: 'DRAINING',
      message: 'this host was removed from the cluster',
    });
  });

  it('refuses writes from the final pass for the second host that wants to remove it', async () => {
    const refusals: boolean[] = [];
    const handover: Handover = leaving(async () => void refusals.push(handover.refusesWrites), [A]);
    await handover.run({ signal, requestedBy: A }, async () => {
      await handover.run({ signal, requestedBy: B }, async () => {
        await expect(handover.guardWrite(never)).rejects.toMatchObject({ code: 'DRAINING' });
      });
      expect(await handover.guardWrite(async () => 'stored')).toBe('stored');
    });
    expect(refusals).toEqual([false, false, false, true]);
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
  const elapsed = (): number => clock.now() / 1_000;
  const deps = (connected = (): PeerId[] => [B, TARGET]) => ({ clock, log, connected });

  /** @returns the seconds that the wait took, and its result or the code of its error. */
  async function wait(push: Push, connected?: () => PeerId[]): Promise<unknown[]> {
    const outcome = awaitHandover(deps(connected), TARGET, push, signal, () => {}).catch(
      ({ code }: BzzzError) => code,
    );
    return [await seconds(outcome), await outcome];
  }

  it('does not wait if it is offline', async () => {
    expect(await wait(never, () => [B])).toEqual([0, false]);
  });

  it('waits as long as its handover makes progress', async () => {
    const push = async () => ({ isDone: elapsed() >= 200, sentBytes: elapsed() * 16_384 });
    expect(await wait(push)).toEqual([200, true]);
  });

  it('waits for release 0.7, which reports no progress', async () => {
    expect(await wait(async () => ({ isDone: elapsed() >= 200 }))).toEqual([200, true]);
  });

  it('fails if the handover stalls', async () => {
    expect(await wait(async () => ({ isDone: false, sentBytes: 9 }))).toEqual([63, 'TIMEOUT']);
  });

  it('fails with the handover, unless the host turns out to be offline', async () => {
    const push = () => Promise.reject(new BzzzError('TOO_LARGE', 'no space'));
    expect(await wait(push, () => (elapsed() < 2 ? [TARGET] : []))).toEqual([2, false]);
    expect(await wait(push)).toEqual([3, 'TOO_LARGE']);
  });

  it('keeps the handover alive through failures, until the approval ends', async () => {
    let renewals = 0;
    const push = () => Promise.reject(new Error(`failure ${++renewals}`));
    await seconds(renewHandover(deps(), TARGET, push, signal, () => elapsed() <= 30));
    expect(renewals).toBe(30);
  });

  it('waits while this host catches up, and ten seconds more', async () => {
    const copied = copyFromAll(
      deps(),
      A,
      async (_peer, _source, until, onReport) => {
        while (!until.aborted) {
          onReport({ isDone: false, storedBytes: Math.min(40, elapsed()) * 16_384 });
          await pause(clock, 1_000, until);
        }
      },
      signal,
      () => {},
    );
    expect(await seconds(copied)).toBe(50);
  });
});

it.each([
  ['a spare holder remains', [A], [A, B, C], [A, B, C], false],
  ['a dead spare holder goes', [A], [A, B, C], [B, C], false],
  ['two holders go together', [A, B], [A, B, C], [A, B, C], true],
  ['the spare holder was removed before', [A], [A, B], [A, B], true],
  ['the spare holder is offline', [A], [A, B, C], [A, B], true],
  ['a dead holder could still return', [A], [A, B], [B], true],
  ['the threshold is lost already', [A], [A], [A], false],
])('counts the holders of a 2-of-3 key if %s', (_, departing, members, online, isLost) => {
  const keys = [{ name: 'release', threshold: 2, holders: [A, B, C] }];
  expect(keysLosingThreshold(keys, departing, { members, online })).toEqual(isLost ? keys : []);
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
