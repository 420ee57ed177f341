/** The witnesses of a hardened link follow the cluster, while one host lies and another lags. */
import { expect, it } from 'vitest';
import type { HostAddress } from '../../src/access/types.ts';
import type { PeerId } from '../../src/base/brands.ts';
import {
  followedHosts,
  type HostReport,
  type LearnedHosts,
  withoutObservers,
  witnessesOf,
} from '../../src/client/known-hosts.ts';

const host = (id: string): HostAddress => ({
  peerId: id as PeerId,
  name: `host-${id}`,
  pin: `${id.repeat(43)}=`,
  endpoints: [`${id}.lab:4750`],
});
const hosts = (ids: string): readonly HostAddress[] => [...ids].map(host);
const linkOf = (ids: string): LearnedHosts => ({
  linked: hosts(ids),
  known: hosts(ids),
  former: [],
});

/** The same report from each of the senders. */
const say = (
  senders: string,
  view: string | readonly HostAddress[],
  removed = '',
): HostReport[] => {
  const all = typeof view === 'string' ? hosts(view) : view;
  return [...senders].map((from) => ({ from, hosts: all, members: all, removed: [...removed] }));
};

const witnesses = ({ linked, known }: LearnedHosts): string =>
  witnessesOf(linked, withoutObservers(known))
    .map(({ peerId }) => peerId)
    .sort()
    .join('');

/** The hosts may respond in any order. */
function poll(state: LearnedHosts, ...groups: readonly HostReport[][]): LearnedHosts {
  const next = followedHosts(state, groups.flat());
  expect(witnesses(followedHosts(state, groups.flat().reverse()))).toBe(witnesses(next));
  return next;
}

it('replaces every host in turn, whatever one host reports meanwhile', () => {
  const lies = (liar: string, members: string, removed: string): HostReport[][] => [
    [],
    say(liar, `${members}xy`, removed),
    say(liar, `${liar}xy`, members.replace(liar, '')),
    say(liar, members + removed),
    say(
      liar,
      hosts(members).map((one) => ({ ...one, pin: host('x').pin })),
      removed,
    ),
  ];
  let state = linkOf('abc');
  for (const [members, removed] of [
    ['abcd', ''],
    ['bcd', 'a'],
    ['bcde', 'a'],
    ['cde', 'ab'],
    ['cdef', 'ab'],
    ['def', 'abc'],
    ['efg', 'abcd'],
  ] as const) {
    const senders = state.known.map(({ peerId }) => peerId).join('');
    for (const liar of senders) {
      for (const lie of lies(liar, members, removed)) {
        expect(followedHosts(state, lie)).toEqual(state);
        const honest = say(senders.replace(liar, ''), members, removed);
        expect(witnesses(poll(state, lie, honest))).toBe(members);
      }
    }
    state = poll(state, say(senders, members, removed));
  }
  expect(state.linked).toEqual(hosts('efg'));
});

it('counts neither a host that is no witness, nor one that is not hardened', () => {
  const crowded = { ...linkOf('abc'), known: hosts('abcxy') };
  expect(witnesses(poll(crowded, say('axy', 'abcxy')))).toBe('abc');
  const ordinary = say('bc', 'abcx').map(({ removed: _, ...report }) => report);
  expect(witnesses(poll(linkOf('abc'), say('a', 'abcx'), ordinary))).toBe('abc');
});

it('is not set back by a lying and an outdated host together', () => {
  const state = poll(linkOf('abc'), say('ab', 'abd', 'c'));
  const setBack = poll(state, say('a', 'abc', 'd'), say('b', 'abc'));
  expect(setBack.linked).toEqual(hosts('abd'));
  expect(witnesses(setBack)).not.toContain('c');
});

it('keeps the place of a removed witness until two witnesses name a successor', () => {
  const two = poll(linkOf('abc'), say('ab', 'ab', 'c'));
  expect([witnesses(two), two.linked.length]).toEqual(['ab', 3]);
  expect(witnesses(poll(two, say('a', 'abx', 'c')))).toBe('ab');
  expect(poll(two, say('ab', 'abd', 'c')).linked).toEqual(hosts('abd'));
});

it('follows a new TLS key, and leaves out observers', () => {
  const repinned = [...hosts('ab'), { ...host('c'), pin: host('z').pin }];
  const reports = say('ab', [...repinned, { ...host('o'), observer: true }]);
  expect(poll(linkOf('abc'), reports).linked).toEqual(repinned);
});

it("gives no host a witness's name until that witness is removed", () => {
  const names = ({ linked }: LearnedHosts) => linked.map(({ name }) => name);
  const named = (id: string, name: string): HostAddress => ({ ...host(id), name });
  const successor = named('d', 'host-c');
  const both = poll(linkOf('abc'), say('ab', [named('a', 'host-b'), ...hosts('bc'), successor]));
  expect(names(both)).toEqual(['host-a', 'host-b', 'host-c', 'd']);
  const after = poll(both, say('abd', [...hosts('ab'), successor], 'c'));
  expect(after.linked).toEqual([...hosts('ab'), successor]);
});
