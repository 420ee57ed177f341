/** Example and property tests for the planner of voter promotions and demotions. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Epoch, PeerId } from '../../../src/base/brands.ts';
import { planVoters, type VoterFacts } from '../../../src/election/machine/voters.ts';
import { type Change, majority } from '../../../src/roster/entry.ts';
import type { Role } from '../../../src/roster/types.ts';

const EPOCH = 9 as Epoch;
const MINUTE = 60_000;

interface Host {
  readonly name: string;
  readonly role?: Role;
  readonly noVoter?: boolean;
  readonly wasDemoted?: boolean;
  readonly wasLeftOut?: boolean;
  /** Undefined if the host is connected. */
  readonly awayMs?: number;
  /** How many epochs its roster is behind. */
  readonly behind?: number;
}

interface World {
  /** The first is the leader. */
  readonly voters: readonly string[];
  readonly hosts: readonly Host[];
  readonly target?: number;
  readonly maxVoters?: number;
}

const host = (name: string, extra: Partial<Host> = {}): Host => ({ name, ...extra });
const hosts = (names: string): Host[] => [...names].map((name) => host(name));
const peer = (name: string): PeerId => name as PeerId;

function factsOf({ voters, hosts: all, target, maxVoters = 7 }: World): VoterFacts {
  const byName = new Map(all.map((one) => [one.name, one]));
  return {
    self: peer(voters[0] ?? ''),
    voters: voters.map(peer),
    members: all.map(
      ({ name, role = 'persistent', noVoter = false, wasDemoted = false, wasLeftOut = false }) => ({
        peerId: peer(name),
        role,
        noVoter,
        wasDemoted,
        wasLeftOut,
      }),
    ),
    connected: new Set(all.filter((one) => one.awayMs === undefined).map(({ name }) => peer(name))),
    epochOf: (who) => (EPOCH - (byName.get(who)?.behind ?? 0)) as Epoch,
    epoch: EPOCH,
    absentMs: (who) => byName.get(who)?.awayMs ?? 0,
    maxVoters,
    ...(target === undefined ? {} : { target }),
  };
}

const text = (change: Change | undefined): string => {
  if (change === undefined) return '-';
  if (change.kind !== 'promote' && change.kind !== 'demote') throw new Error(change.kind);
  return `${change.kind === 'promote' ? '+' : '-'}${change.peer}`;
};
const plan = (world: World): string => text(planVoters(factsOf(world)));

const applied = (world: World, change: Change): World => {
  if (change.kind === 'promote') return { ...world, voters: [...world.voters, change.peer] };
  if (change.kind !== 'demote') throw new Error(`not a change of voters: ${change.kind}`);
  return { ...world, voters: world.voters.filter((name) => name !== change.peer) };
};

/** Applies planned changes until none is left. Returns every state, including the first. */
function run(first: World): readonly World[] {
  const worlds = [first];
  for (let world = first; ;) {
    const change = planVoters(factsOf(world));
    if (change === undefined) return worlds;
    world = applied(world, change);
    worlds.push(world);
    if (worlds.length > 40) throw new Error('it does not come to an end');
  }
}
const path = (world: World): string =>
  run(world)
    .map(({ voters }) => voters.join(''))
    .join(' ');

const LOST = 11 * MINUTE;
const LATE = 9 * MINUTE;

describe('adding voters', () => {
  it('goes from 1 to 3 to 5 and no further', () => {
    expect(path({ voters: ['a'], hosts: hosts('abcdefgh') })).toBe('a ab abc abcd abcde');
    expect(path({ voters: ['a'], hosts: hosts('abc') })).toBe('a ab abc');
    expect(path({ voters: ['a'], hosts: hosts('abcde'), target: 3 })).toBe('a ab abc');
    expect(path({ voters: ['a'], hosts: hosts('abcde'), target: 4 })).toBe('a ab abc');
    expect(path({ voters: ['a'], hosts: hosts('abcde'), maxVoters: 4 })).toBe('a ab abc');
    expect(path({ voters: ['a'], hosts: hosts('abcdefgh'), target: 7 })).toContain('abcdefg');
  });

  it('does not begin if it would end with an even number', () => {
    expect(plan({ voters: ['a'], hosts: hosts('ab') })).toBe('-');
    expect(plan({ voters: ['a', 'b', 'c'], hosts: hosts('abcd') })).toBe('-');
  });

  it('completes a step that an operator began', () => {
    expect(plan({ voters: ['a', 'b'], hosts: hosts('abc') })).toBe('+c');
    expect(plan({ voters: ['a', 'b', 'c', 'd'], hosts: hosts('abcde') })).toBe('+e');
  });

  it('chooses a member that was demoted only when there is no other', () => {
    const demoted = host('b', { wasDemoted: true });
    expect(plan({ voters: ['a', 'c'], hosts: [host('a'), demoted, ...hosts('cd')] })).toBe('+d');
    expect(plan({ voters: ['a', 'c'], hosts: [host('a'), demoted, host('c')] })).toBe('+b');
  });

  it.each<[string, Partial<Host>]>([
    ['a delegate', { role: 'delegate' }],
    ['a temporary member', { role: 'temporary' }],
    ['an observer', { role: 'observer' }],
    ['one that opted out', { noVoter: true }],
    ['one that a recovery left out', { wasLeftOut: true }],
    ['one that is disconnected', { awayMs: 1 }],
    ['one whose roster is old', { behind: 2 }],
  ])('ignores %s', (_what, extra) => {
    expect(plan({ voters: ['a'], hosts: [...hosts('ab'), host('c', extra)] })).toBe('-');
    expect(plan({ voters: ['a', 'b'], hosts: [...hosts('ab'), host('c', extra)] })).toBe('-');
    const all = [...hosts('ab'), host('c', extra), host('d')];
    expect(path({ voters: ['a'], hosts: all })).toBe('a ab abd');
  });
});

it('a member whose epoch is unknown is not promoted', () => {
  const facts = factsOf({ voters: ['a'], hosts: hosts('abc') });
  expect(text(planVoters(facts))).toBe('+b');
  expect(planVoters({ ...facts, epochOf: () => undefined })).toBeUndefined();
});

it('a member one epoch behind is promoted only to get from an even to an odd number of voters', () => {
  const all = [...hosts('ab'), host('c', { behind: 1 })];
  expect(plan({ voters: ['a'], hosts: all })).toBe('-');
  expect(plan({ voters: ['a', 'b'], hosts: all })).toBe('+c');
});

describe('replacing lost voters', () => {
  const away = (awayMs: number) => [...hosts('abcd'), host('e', { awayMs })];
  const five = ['a', 'b', 'c', 'd', 'e'];

  it('waits for the grace period, and for a replacement', () => {
    const spare = host('f');
    expect(plan({ voters: five, hosts: [...away(LATE), spare] })).toBe('-');
    expect(plan({ voters: five, hosts: away(LOST) })).toBe('-');
    expect(plan({ voters: five, hosts: [...away(LOST), spare] })).toBe('+f');
  });

  it('promotes the replacement before it demotes the lost voter', () => {
    expect(path({ voters: five, hosts: [...away(LOST), ...hosts('fgh')] })).toBe(
      'abcde abcdef abcdf',
    );
    const three = [...hosts('ab'), host('c', { awayMs: LOST }), host('d')];
    expect(path({ voters: ['a', 'b', 'c'], hosts: three })).toBe('abc abcd abd');
  });

  it('demotes first if the cluster allows no more voters', () => {
    expect(path({ voters: five, hosts: [...away(LOST), ...hosts('fgh')], maxVoters: 5 })).toBe(
      'abcde abcd abcdf',
    );
  });

  it('replaces several, starting with the one disconnected longest', () => {
    const all = [
      ...hosts('abc'),
      host('d', { awayMs: LOST }),
      host('e', { awayMs: 2 * LOST }),
      ...hosts('fg'),
    ];
    expect(path({ voters: five, hosts: all })).toBe('abcde abcdef abcdf abcdfg abcfg');
  });

  it('demotes to reach an odd number if no member can be promoted', () => {
    const lost = [...hosts('abc'), host('d', { awayMs: LOST })];
    expect(path({ voters: ['a', 'b', 'c', 'd'], hosts: lost })).toBe('abcd abc');
    const late = [...hosts('abc'), host('d', { awayMs: LATE })];
    expect(plan({ voters: ['a', 'b', 'c', 'd'], hosts: late })).toBe('-');
    expect(plan({ voters: ['a', 'b', 'c', 'd'], hosts: hosts('abcd') })).toBe('-');
  });

  it('adds no voter above the goal', () => {
    const six = [...five, 'f'];
    const all = [...away(LOST), ...hosts('fg')];
    expect(plan({ voters: six, hosts: all })).toBe('-e');
    expect(plan({ voters: six, hosts: hosts('abcdefg') })).toBe('-');
  });

  it('keeps an odd number above the goal, which an operator chose', () => {
    const all = [...hosts('ab'), host('c', { awayMs: LOST }), ...hosts('de')];
    const three = { voters: ['a', 'b', 'c'], hosts: all, target: 1 };
    expect(plan({ ...three, maxVoters: 3 })).toBe('-');
    expect(plan({ ...three, maxVoters: 7 })).toBe('-');
  });

  it('uses the configured grace period', () => {
    const facts = factsOf({ voters: five, hosts: [...away(1_001), host('f')] });
    expect(text(planVoters({ ...facts, graceMs: 1_001 }))).toBe('-');
    expect(text(planVoters({ ...facts, graceMs: 1_000 }))).toBe('+f');
  });
});

describe('no change', () => {
  it('is planned without a majority, or on a node that is not a voter', () => {
    const gone = { awayMs: LOST };
    const all = [host('a'), host('b'), host('c', gone), host('d', gone), ...hosts('ef')];
    expect(plan({ voters: ['a', 'b', 'c', 'd'], hosts: all })).toBe('-');
    expect(plan({ voters: ['a', 'c'], hosts: all })).toBe('-');
    const facts = factsOf({ voters: ['a'], hosts: hosts('abc') });
    expect(planVoters({ ...facts, self: peer('b') })).toBeUndefined();
  });

  it('is planned against the leader itself', () => {
    const all = [host('a', { awayMs: LOST }), ...hosts('bcd')];
    expect(plan({ voters: ['a', 'b', 'c'], hosts: all })).toBe('-');
    expect(plan({ voters: ['a', 'b', 'c', 'd'], hosts: all })).toBe('-');
  });
});

describe('starting from any roster', () => {
  const NAMES = [...'abcdefghijkl'];
  const rarely = fc.constantFrom(false, false, false, true);
  const anyHost = (name: string): fc.Arbitrary<Host> =>
    fc
      .record({
        role: fc.constantFrom<Role>('persistent', 'persistent', 'persistent', 'delegate'),
        noVoter: rarely,
        awayMs: fc.constantFrom(undefined, undefined, undefined, 1, LATE, LOST, 2 * LOST),
        behind: fc.constantFrom(0, 0, 0, 1, 2),
      })
      .map(({ awayMs, ...rest }) => host(name, awayMs === undefined ? rest : { ...rest, awayMs }));
  const anyWorld: fc.Arbitrary<World> = fc
    .record({
      hosts: fc.tuple(...NAMES.map(anyHost)),
      count: fc.integer({ min: 1, max: 8 }),
      target: fc.constantFrom(1, 2, 3, 4, 5, 5, 5, 6, 7, 8),
      spareSeats: fc.integer({ min: 0, max: 3 }),
    })
    .map(({ hosts: all, count, target, spareSeats }) => ({
      hosts: all,
      voters: NAMES.slice(0, count),
      target,
      maxVoters: count + spareSeats,
    }));
  const isAway = ({ hosts: all }: World, name: string): boolean =>
    all.find((one) => one.name === name)?.awayMs !== undefined;
  const here = (world: World): number =>
    world.voters.filter((name, i) => i === 0 || !isAway(world, name)).length;
  const hasMajority = (world: World): boolean => here(world) >= majority(world.voters.length);

  it('the plan terminates, and a majority of the voters stays connected throughout', async () => {
    let moved = 0;
    await fc.assert(
      fc.property(anyWorld, (first) => {
        const worlds = run(first);
        if (worlds.length > 1) moved++;
        for (const [i, world] of worlds.entries()) {
          if (i > 0) expect(hasMajority(world)).toBe(true);
          expect(world.voters[0]).toBe('a');
          expect(new Set(world.voters).size).toBe(world.voters.length);
          expect(world.voters.length).toBeLessThanOrEqual(first.maxVoters ?? 0);
          expect(here(world)).toBeGreaterThanOrEqual(here(first));
        }
        if (worlds.length > 1) expect(hasMajority(first)).toBe(true);
        const last = worlds.at(-1) ?? first;
        // A plan that starts with an odd number of voters never ends with an even one.
        if (first.voters.length % 2 === 1) expect(last.voters.length % 2).toBe(1);
      }),
      { numRuns: 1_000 },
    );
    expect(moved).toBeGreaterThan(100);
  });

  it('the same holds while hosts connect and disconnect', async () => {
    const step = fc.tuple(...NAMES.map(anyHost));
    await fc.assert(
      fc.property(anyWorld, fc.array(step, { minLength: 1, maxLength: 12 }), (first, outages) => {
        let world = first;
        for (const now of outages) {
          world = { ...world, hosts: now };
          const change = planVoters(factsOf(world));
          if (change === undefined) continue;
          expect(hasMajority(world)).toBe(true);
          const next = applied(world, change);
          expect(hasMajority(next)).toBe(true);
          // Only connected members are promoted, and only lost voters are demoted.
          const subject = now.find(({ name }) => name === ('peer' in change ? change.peer : ''));
          expect(subject?.awayMs ?? 0).toSatisfy((ms: number) =>
            change.kind === 'promote' ? ms === 0 : ms > 10 * MINUTE,
          );
          world = next;
        }
      }),
      { numRuns: 500 },
    );
  });
});
