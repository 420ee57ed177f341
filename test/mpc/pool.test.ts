/**
 * Contract tests for the party pool, run against both the real pool and the fake that other tests
 * use.
 */
import { describe, expect, it } from 'vitest';
import type { Epoch, PeerId } from '../../src/base/brands.ts';
import { type AnnouncedParty, createPool, type PartyPool } from '../../src/mpc/pool.ts';
import type { Member, RosterView } from '../../src/roster/types.ts';
import { staticPool } from '../support/static-pool.ts';

const party = (name: string, change: Partial<AnnouncedParty> = {}): AnnouncedParty => ({
  peerId: name as PeerId,
  role: 'persistent',
  ready: true,
  draining: false,
  suites: ['ed25519'],
  fresh: true,
  ...change,
});

interface Made {
  readonly pool: PartyPool;
  set(parties: readonly AnnouncedParty[]): void;
}

function gossiped(): Made {
  let parties: readonly AnnouncedParty[] = [];
  const listeners = new Set<() => void>();
  const roster = (): RosterView => {
    const members = parties.map(({ peerId, role }): [PeerId, Member] => [
      peerId,
      { peerId, role, voter: false, noVoter: false, since: 0 as Epoch },
    ]);
    return { members: new Map(members) } as unknown as RosterView;
  };
  const view = {
    parties: () => parties,
    watch: (listener: () => void) => {
      listeners.add(listener);
      return () => void listeners.delete(listener);
    },
    discoveryError: () => undefined,
  };
  const set = (next: readonly AnnouncedParty[]): void => {
    parties = next;
    for (const listener of listeners) listener();
  };
  return { pool: createPool(view, roster), set };
}

function fixed(): Made {
  const pool = staticPool([]);
  return { pool, set: (parties) => pool.set(parties) };
}

it('a pool reports a discovery failure until discovery recovers', () => {
  const pool = staticPool([]);
  const over = createPool(
    { parties: () => [], watch: pool.watch, discoveryError: pool.discoveryError },
    () => {
      throw new Error('the roster says nothing about that');
    },
  );
  for (const why of ['nobody answers', undefined]) {
    pool.fail(why);
    expect([pool.discoveryError(), over.discoveryError()]).toEqual([why, why]);
  }
});

describe.each([
  ['gossip', gossiped],
  ['static', fixed],
])('the %s pool', (_, make) => {
  it('lists all members, but only available ones that support the suite are eligible', () => {
    const { pool, set } = make();
    set([
      party('a'),
      party('b', { fresh: false }),
      party('c', { ready: false }),
      party('d', { draining: true }),
      party('e', { suites: ['p256'] }),
    ]);
    expect(pool.list().map(({ peerId }) => peerId)).toEqual(['a', 'b', 'c', 'd', 'e']);
    expect(pool.eligible('ed25519').map(({ peerId }) => peerId)).toEqual(['a']);
    expect(pool.eligible('p256').map(({ peerId }) => peerId)).toEqual(['e']);
  });

  it('returns the eligible members of one role, persistent by default', () => {
    const { pool, set } = make();
    set([
      party('a'),
      party('b', { role: 'delegate' }),
      party('c', { role: 'temporary' }),
      party('d', { role: 'observer' }),
    ]);
    const of = (role?: AnnouncedParty['role']) =>
      pool.eligible('ed25519', role).map(({ peerId }) => peerId);
    expect([of(), of('delegate'), of('temporary')]).toEqual([['a'], ['b'], ['c']]);
  });

  it('calls a listener after every change until the listener is removed', () => {
    const { pool, set } = make();
    let calls = 0;
    const stop = pool.watch(() => calls++);
    set([party('a')]);
    set([]);
    stop();
    set([party('b')]);
    expect(calls).toBe(2);
    expect(pool.list()).toHaveLength(1);
  });
});
