import { expect, it } from 'vitest';
import type { Link } from '../../src/access/link.ts';
import type { SnapshotContents } from '../../src/backup/snapshot/read.ts';
import { differenceFromLink } from '../../src/cli/commands/snapshot-login.ts';
import { withPlaceholders } from '../../src/client/known-hosts.ts';

const host = (name: string, peerId = name.toUpperCase(), role = 'persistent') => ({
  name,
  peerId,
  role,
});
const [attic, cellar, office] = [host('attic'), host('cellar'), host('office')];
const link = {
  clusterId: 'ours',
  hardened: true,
  hosts: [attic, cellar, office],
} as unknown as Link;

function snapshot(hosts = [attic, cellar, office], view = {}, sealed: string[] = []) {
  const members = new Map(hosts.map((one) => [one.peerId, one]));
  return {
    chain: { view: { clusterId: 'ours', hardenedAt: 1, members, ...view } },
    hostSeals: new Map(sealed.map((peerId) => [peerId, {}])),
    nameOf: (peerId: string) => members.get(peerId)?.name,
  } as unknown as SnapshotContents;
}

it.each([
  ['the same hosts', snapshot()],
  ['an observer', snapshot([attic, cellar, office, host('loft', 'X', 'observer')])],
])('accepts a snapshot with %s', (_, found) => {
  expect(differenceFromLink(found, link)).toBeUndefined();
});

it.each([
  ['cluster ID is theirs', snapshot(undefined, { clusterId: 'theirs' })],
  ['lacks your host office', snapshot([attic, cellar])],
  ['x (CELLAR) as cellar', snapshot([attic, host('x', 'CELLAR', 'temporary'), office])],
  ['not hardened', snapshot(undefined, { hardenedAt: undefined })],
  ['not know its member cellar (X)', snapshot([attic, host('cellar', 'X')])],
  [
    'not know its member office (X)',
    snapshot([attic, host('office', 'X', 'temporary')], {}, ['X']),
  ],
  ['cellar (ATTIC) as attic', snapshot([host('cellar', 'ATTIC'), office])],
])('refuses a snapshot: %s', (text, found) => {
  expect(differenceFromLink(found, link)).toContain(text);
});

it('refuses a removed host, although it keeps its place in the link', () => {
  const hosts = withPlaceholders(link.hosts.slice(0, 2), link.hosts.slice(2));
  expect(differenceFromLink(snapshot(), { ...link, hosts })).toContain('office (OFFICE)');
});

it('allows renamed hosts in an ordinary cluster', () => {
  const found = snapshot([host('loft', 'ATTIC'), cellar, office], { hardenedAt: undefined });
  expect(differenceFromLink(found, { ...link, hardened: false })).toBeUndefined();
});
