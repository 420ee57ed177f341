/**
 * Tests the runner of the election machine: input order, late timers, queue limits and failures.
 */
import { beforeEach, describe, expect, it } from 'vitest';
import { millis, type PeerId, type Term } from '../../src/base/brands.ts';
import { type ActorDeps, ElectionActor } from '../../src/election/actor.ts';
import type { ElectionEffect, ElectionInput, Message } from '../../src/election/machine/types.ts';
import { createElectionCrypto, rosterFacts } from '../../src/election/machine-adapters.ts';
import { INITIAL_HARD_STATE } from '../../src/election/store.ts';
import type { Chain } from '../../src/roster/chain.ts';
import { ada, admit, ben, chainWith, cyd, promote } from '../roster/support.ts';
import { type TestClock, testClock } from '../support/world.ts';
import { TIMING } from './service-lab.ts';

const three = [admit(ben), admit(cyd), promote(ben), promote(cyd)] as const;

let clock: TestClock;
/** How long the event loop was blocked, which makes the clock run ahead of its timers. */
let behind: number;
let chain: Chain;
let turns: (() => void)[];
let writes: { resolve: () => void; reject: (error: Error) => void }[];
let recorded: string[];
let crashes: unknown[];
let actor: ElectionActor;

const settle = async (): Promise<void> => {
  for (let i = 0; i < 5; i++) await Promise.resolve();
};

/** Creates ben's actor. The test controls when writes and event loop iterations complete. */
function make(): ElectionActor {
  const word = (effect: ElectionEffect): string =>
    effect.type === 'send' ? `${effect.message.type} to ${effect.to.slice(-4)}` : effect.type;
  const deps: ActorDeps = {
    clock: { ...clock, now: () => millis(clock.now() + behind) },
    nextTurn: () => new Promise((resolve) => turns.push(resolve)),
    facts: rosterFacts(() => chain),
    context: (roster) => ({
      self: ben.peerId,
      now: millis(clock.now() + behind),
      wallMs: 0,
      random: () => 0,
      timing: TIMING,
      roster,
      crypto: createElectionCrypto(chain.view.clusterId, ben),
      ranking: roster.voters,
      roundTripMs: 0,
      graceMs: 0,
    }),
    perform: (effect) => {
      recorded.push(word(effect));
      if (effect.type !== 'persist') return undefined;
      return new Promise<undefined>((resolve, reject) => {
        writes.push({ resolve: () => resolve(undefined), reject });
      });
    },
    onCrash: (error) => void crashes.push(error),
  };
  return new ElectionActor(INITIAL_HARD_STATE, deps);
}

beforeEach(() => {
  clock = testClock();
  behind = 0;
  chain = chainWith(three);
  turns = [];
  writes = [];
  recorded = [];
  crashes = [];
  actor = make();
});

const from = (peer: PeerId, message: Message): ElectionInput => ({
  type: 'message',
  from: peer,
  message,
});
const beat = (term: number, round: number): ElectionInput => {
  const { term: rosterTerm, epoch } = chain.view;
  return from(ada.peerId, { type: 'beat', term: term as Term, round, rosterTerm, epoch });
};

/** Completes the event loop iterations that are currently awaited. */
async function turn(): Promise<number> {
  const due = turns.splice(0);
  for (const resolve of due) resolve();
  await settle();
  return due.length;
}

async function written(): Promise<void> {
  for (const { resolve } of writes.splice(0)) resolve();
  await settle();
}

async function led(): Promise<void> {
  actor.start();
  actor.feed(beat(1, 1));
  await written();
  recorded = [];
}

const preVotes = (): number => recorded.filter((word) => word.startsWith('pre-vote')).length;

describe('the election actor', () => {
  it('sends nothing before the state it depends on is on disk (E2)', async () => {
    actor.start();
    actor.feed(beat(1, 1));
    await settle();
    expect(recorded).toEqual(['persist']);
    await written();
    expect(recorded).toEqual(['persist', 'leader', `beat-reply to ${ada.peerId.slice(-4)}`]);
  });

  it('handles no other input during a write', async () => {
    actor.start();
    actor.feed(beat(1, 1));
    actor.feed(beat(2, 2));
    await settle();
    expect(recorded).toEqual(['persist']);
    expect(actor.waiting).toBe(1);
    await written();
    expect(recorded.filter((word) => word === 'persist')).toHaveLength(2);
    expect(recorded.at(-1)).toBe('persist');
    await written();
    expect(recorded.at(-1)).toMatch(/^beat-reply/);
  });

  it('does nothing before it is started', async () => {
    actor.feed(beat(1, 1));
    clock.advance(5_000);
    await turn();
    expect(recorded).toEqual([]);
    actor.start();
    expect(recorded).toEqual(['persist']);
  });

  it('campaigns after the election timeout and one event loop iteration', async () => {
    await led();
    clock.advance(TIMING.timeoutMs + 3 * TIMING.staggerMs);
    expect(preVotes()).toBe(0);
    expect(await turn()).toBe(1);
    expect(preVotes()).toBe(2);
  });

  it('does not campaign if its own event loop delayed the heartbeat (E7)', async () => {
    await led();
    clock.advance(TIMING.timeoutMs + 3 * TIMING.staggerMs);
    actor.feed(beat(1, 2));
    await turn();
    expect(preVotes()).toBe(0);
    // The timeout restarts at the heartbeat.
    clock.advance(TIMING.timeoutMs + 3 * TIMING.staggerMs);
    await turn();
    expect(preVotes()).toBe(2);
  });

  it('waits several event loop iterations if the timer was late', async () => {
    await led();
    behind = 10_000;
    clock.advance(TIMING.timeoutMs + 3 * TIMING.staggerMs);
    expect([await turn(), await turn()]).toEqual([1, 1]);
    expect(preVotes()).toBe(0);
    actor.feed(beat(1, 2));
    expect([await turn(), await turn()]).toEqual([1, 0]);
    expect(preVotes()).toBe(0);
  });

  it('handles a tick after the inputs that are already queued', async () => {
    await led();
    actor.feed(beat(2, 2));
    actor.feed(beat(2, 3));
    clock.advance(TIMING.timeoutMs + 3 * TIMING.staggerMs);
    await turn();
    expect(preVotes()).toBe(0);
    await written();
    expect(preVotes()).toBe(0);
    expect(recorded.filter((word) => word.startsWith('beat-reply'))).toHaveLength(2);
  });

  it('handles a roster change before all other inputs', async () => {
    actor.start();
    const message = from(cyd.peerId, { type: 'stand', term: 1 as Term });
    chain = chainWith([admit(ben)]);
    actor.feed(message);
    expect(recorded).toEqual(['ignored']);
    chain = chainWith(three);
    actor.checkRoster();
    actor.feed(beat(1, 1));
    await written();
    expect(recorded.at(-1)).toMatch(/^beat-reply/);
  });

  it('bounds queued messages, but still accepts local requests (P3)', async () => {
    actor.start();
    actor.feed(beat(1, 1));
    for (let i = 0; i < 1_500; i++) actor.feed(beat(1, 2 + i));
    expect(actor.waiting).toBe(1_024);
    expect(actor.dropped).toBe(476);
    expect(actor.feed({ type: 'campaign', trigger: 'manual' })).toBe(true);
    await written();
    expect(actor.waiting).toBe(0);
  });

  it('stops when a write fails, and sends nothing that depends on it', async () => {
    actor.start();
    actor.feed(beat(1, 1));
    actor.feed(beat(1, 2));
    for (const { reject } of writes.splice(0)) reject(new Error('EIO'));
    await settle();
    expect(crashes).toEqual([new Error('EIO')]);
    expect(recorded).toEqual(['persist']);
    expect(actor.feed(beat(1, 3))).toBe(false);
    clock.advance(60_000);
    await turn();
    expect(recorded).toEqual(['persist']);
  });

  it('waits for the pending write when it closes, and stops its timer', async () => {
    actor.start();
    actor.feed(beat(1, 1));
    let closed = false;
    const closing = actor.close().then(() => {
      closed = true;
    });
    await settle();
    expect(closed).toBe(false);
    await written();
    await closing;
    clock.advance(60_000);
    await turn();
    expect(recorded).toEqual(['persist']);
    expect(crashes).toEqual([]);
  });

  it('uses a single timer, however many heartbeats arrive', async () => {
    let armed = 0;
    const { after } = clock;
    clock = {
      ...clock,
      after: (ms, fn) => {
        armed++;
        return after(ms, fn);
      },
    };
    actor = make();
    await led();
    const before = armed;
    for (let i = 0; i < 100; i++) actor.feed(beat(1, 2 + i));
    expect(armed - before).toBeLessThanOrEqual(1);
  });
});
