/** Tests the election's persistence: the hard state, the term fence and the term history. */
import { beforeAll, describe, expect, it } from 'vitest';
import type { Epoch, PeerId, Term } from '../../src/base/brands.ts';
import { encode } from '../../src/base/codec.ts';
import { LIMITS } from '../../src/base/limits.ts';
import type { KeyValue } from '../../src/base/ports.ts';
import { TermHistory } from '../../src/election/history.ts';
import { TERM_MARGIN, withoutImpossibleTerm } from '../../src/election/legacy.ts';
import type { HardState } from '../../src/election/machine/types.ts';
import { INITIAL_HARD_STATE, loadHardState, saveHardState } from '../../src/election/store.ts';
import { TermFence } from '../../src/election/term-fence.ts';
import { storeWithPowerCut } from '../sim/disk.ts';
import { memoryKeyValue, quietLogger, testClock, testSigner } from '../support/world.ts';

let ada: PeerId;
let ben: PeerId;
const term = (n: number): Term => n as Term;

beforeAll(async () => {
  ada = (await testSigner('ada')).peerId;
  ben = (await testSigner('ben')).peerId;
});

const hardOf = (over: Partial<HardState> = {}): HardState => ({
  term: term(4),
  votedFor: ada,
  accepted: {
    ballot: term(4),
    body: {
      v: 1,
      epoch: 3 as Epoch,
      term: term(2),
      prev: new Uint8Array(32).fill(1),
      change: { kind: 'promote', peer: ben },
      time: 5,
    },
  },
  ...over,
});

describe('the stored election state', () => {
  it('is restored with and without a vote or an entry', async () => {
    const map = new Map<string, Uint8Array>();
    const store = memoryKeyValue(map);
    expect(await loadHardState(store)).toEqual(INITIAL_HARD_STATE);
    const ahead = hardOf({ ahead: 7 as Epoch });
    for (const hard of [hardOf(), hardOf({ votedFor: null }), hardOf({ accepted: null }), ahead]) {
      await saveHardState(store, hard);
      expect(await loadHardState(memoryKeyValue(map))).toEqual(hard);
    }
  });

  it.each<[string, Partial<HardState>]>([
    ['a vote and an entry', {}],
    ['an epoch ahead', { ahead: 7 as Epoch }],
    ['a branch', { branch: 2 }],
  ])('survives a power failure with %s (E2, E3)', async (_, fields) => {
    const { kv, losePower } = storeWithPowerCut();
    await saveHardState(kv, hardOf(fields));
    losePower();
    expect(await loadHardState(kv)).toEqual(hardOf(fields));
  });

  it('prevents startup if it is corrupted, so that the node cannot vote twice', async () => {
    const bytes = encode({ v: 2, term: 4, votedFor: ada, accepted: null });
    const flipped = new Uint8Array(bytes);
    flipped[0] = 0xff;
    for (const damaged of [
      flipped,
      bytes.subarray(0, -1),
      new Uint8Array(),
      encode({ v: 2, term: 4, votedFor: ada }),
      encode({ v: 2, term: -4, votedFor: ada, accepted: null }),
    ]) {
      const store = memoryKeyValue(new Map([['hard', damaged]]));
      await expect(loadHardState(store)).rejects.toMatchObject({
        code: 'DISK_FAILED',
        why: expect.stringContaining('vote twice'),
      });
    }
  });

  it('is not changed if it is from a newer version', async () => {
    const store = memoryKeyValue(new Map([['hard', encode({ v: 3, terms: [] })]]));
    await expect(loadHardState(store)).rejects.toMatchObject({ code: 'SCHEMA_TOO_NEW' });
  });
});

describe('an impossibly high stored term', () => {
  const made = term(Number.MAX_SAFE_INTEGER);
  const known = { rosterTerm: term(7), leaderTerms: [term(9), term(8)], isVoter: true };

  it('is replaced by a term above all in which the host may have voted', () => {
    const hard = hardOf({ term: made, votedFor: ada });
    const repaired = withoutImpossibleTerm(hard, known);
    expect(repaired).toEqual({
      term: 9 + TERM_MARGIN,
      votedFor: null,
      accepted: hard.accepted,
    });
    const observer = withoutImpossibleTerm(hard, { ...known, isVoter: false });
    expect(observer).toMatchObject({ term: 9, votedFor: null });
  });

  it('is kept if the roster has entries of such terms', () => {
    const hard = hardOf({ term: made });
    expect(withoutImpossibleTerm(hard, { ...known, rosterTerm: LIMITS.term as Term })).toBe(hard);
    const accepted = { ballot: LIMITS.term as Term, body: hardOf().accepted!.body };
    const signed = hardOf({ term: made, accepted });
    expect(withoutImpossibleTerm(signed, known)).toBe(signed);
  });

  it('is kept if it is an ordinary term', () => {
    const hard = hardOf({ term: term(LIMITS.term - 1) });
    expect(withoutImpossibleTerm(hard, known)).toBe(hard);
  });
});

describe('the term fence', () => {
  it('rises by a few steps at most, and ignores a stored term that is too high', async () => {
    const map = new Map<string, Uint8Array>();
    const fence = await TermFence.open(memoryKeyValue(map), term(3));
    for (const far of [4 + LIMITS.termStep, Number.MAX_SAFE_INTEGER]) {
      await expect(fence.check(term(far))).rejects.toMatchObject({ code: 'NOT_LEADER' });
    }
    expect(fence.term).toBe(3);
    await fence.check(term(3 + LIMITS.termStep));
    map.set('fence', encode({ v: 1, term: Number.MAX_SAFE_INTEGER }));
    expect((await TermFence.open(memoryKeyValue(map), term(3))).term).toBe(3);
  });

  it('accepts the highest term and rejects lower ones, even after a restart (E5)', async () => {
    const map = new Map<string, Uint8Array>();
    const fence = await TermFence.open(memoryKeyValue(map), term(3));
    await fence.check(term(3));
    await expect(fence.check(term(2))).rejects.toMatchObject({
      code: 'STALE_TERM',
      details: { term: 2, highest: 3 },
    });
    await fence.check(term(5));
    await expect(fence.check(term(4))).rejects.toMatchObject({ code: 'STALE_TERM' });
    const again = await TermFence.open(memoryKeyValue(map), term(3));
    expect(again.term).toBe(5);
    await expect(again.check(term(4))).rejects.toMatchObject({ code: 'STALE_TERM' });
  });

  it('is lowered when the machine leaves a leaderless term, and stays so after a restart', async () => {
    const map = new Map<string, Uint8Array>();
    const fence = await TermFence.open(memoryKeyValue(map), term(2));
    await fence.check(term(9));
    await fence.lower(term(3));
    expect(fence.term).toBe(3);
    expect((await TermFence.open(memoryKeyValue(map), term(3))).term).toBe(3);
  });

  it('keeps its term through a power failure (E5)', async () => {
    const { kv, losePower } = storeWithPowerCut();
    const fence = await TermFence.open(kv, term(2));
    await fence.check(term(9));
    losePower();
    expect((await TermFence.open(kv, term(2))).term).toBe(9);
    await fence.lower(term(3));
    losePower();
    expect((await TermFence.open(kv, term(2))).term).toBe(3);
  });

  it('adopts the term of the machine', async () => {
    const fence = await TermFence.open(memoryKeyValue(), term(0));
    fence.observe(term(6));
    fence.observe(term(5));
    expect(fence.term).toBe(6);
    await expect(fence.check(term(5))).rejects.toMatchObject({ code: 'STALE_TERM' });
  });

  it('refuses a message if a newer leader appears during the write', async () => {
    let written: () => void = () => undefined;
    const store: KeyValue = {
      ...memoryKeyValue(),
      put: () =>
        new Promise<void>((resolve) => {
          written = resolve;
        }),
    };
    const fence = await TermFence.open(store, term(1));
    const [older, newer] = [fence.check(term(2)), fence.check(term(3))];
    const refused = expect(older).rejects.toMatchObject({ code: 'STALE_TERM' });
    await Promise.resolve();
    fence.observe(term(3));
    written();
    await refused;
    await newer;
    expect(fence.term).toBe(3);
  });

  it('prevents startup if it is corrupted', async () => {
    const store = memoryKeyValue(new Map([['fence', Uint8Array.of(1, 2)]]));
    await expect(TermFence.open(store, term(1))).rejects.toMatchObject({ code: 'DISK_FAILED' });
  });
});

describe('the term history', () => {
  const open = (map: Map<string, Uint8Array>, clock = testClock(1_000)) =>
    TermHistory.open({ store: memoryKeyValue(map), clock, log: quietLogger });

  it("keeps the trigger that a term's own leader reported", async () => {
    const map = new Map<string, Uint8Array>();
    const history = await open(map);
    history.begin({ leader: ben, term: term(3) }, 'start');
    history.setReportedTrigger({ leader: ada, term: term(3) }, 'manual');
    history.setReportedTrigger({ leader: ben, term: term(3) }, 'closed');
    history.end();
    history.begin({ leader: ben, term: term(3) }, 'start');
    await history.flush();
    const again = await open(map);
    expect(again.records).toMatchObject([{ trigger: 'start', reported: 'closed' }]);
  });

  it('lists leaders with times and reasons, newest first, also after a restart', async () => {
    const map = new Map<string, Uint8Array>();
    const clock = testClock(1_000);
    const history = await open(map, clock);
    history.begin({ leader: ada, term: term(1) }, 'start');
    clock.advance(50);
    history.end();
    history.end();
    clock.advance(50);
    history.begin({ leader: ben, term: term(3) }, 'closed');
    const reported = [
      { term: 3, leader: ben, since: 1_100, until: null, trigger: 'closed' },
      { term: 1, leader: ada, since: 1_000, until: 1_050, trigger: 'start' },
    ];
    expect(history.records).toEqual(reported);
    await history.flush();
    clock.advance(400);
    const again = await open(map, clock);
    expect(again.records).toEqual([{ ...reported[0], until: 1_500 }, reported[1]]);
    again.begin({ leader: ben, term: term(3) }, 'start');
    expect(again.records).toEqual(reported);
  });

  it('reopens the record of a leader that was only disconnected', async () => {
    const clock = testClock(1_000);
    const history = await open(new Map(), clock);
    history.begin({ leader: ada, term: term(1) }, 'start');
    clock.advance(50);
    history.end();
    history.begin({ leader: ada, term: term(1) }, 'timeout');
    expect(history.records).toEqual([
      { term: 1, leader: ada, since: 1_000, until: null, trigger: 'start' },
    ]);
  });

  it('is bounded in memory and on disk', async () => {
    const map = new Map<string, Uint8Array>();
    const history = await open(map);
    for (let n = 1; n <= 300; n++) history.begin({ leader: ada, term: term(n) }, 'timeout');
    await history.flush();
    expect(history.records).toHaveLength(256);
    expect(map.size).toBe(256);
    expect((await open(map)).records[0]?.term).toBe(300);
  });

  it('skips a corrupted record, and tolerates a failing disk', async () => {
    const map = new Map([['0000000001', Uint8Array.of(9)]]);
    expect((await open(map)).records).toEqual([]);
    const failing: KeyValue = {
      ...memoryKeyValue(),
      batch: () => Promise.reject(new Error('no space')),
    };
    const warned: string[] = [];
    const logger = {
      ...quietLogger,
      warn: (_fields: object, message: string) => void warned.push(message),
    };
    const history = await TermHistory.open({
      store: failing,
      clock: testClock(),
      log: logger,
    });
    history.begin({ leader: ada, term: term(1) }, 'start');
    await history.flush();
    expect(history.records).toHaveLength(1);
    expect(warned).toHaveLength(1);
  });
});
