import { expect, it } from 'vitest';
import { linkOf } from '../../../src/cli/commands/users/run-change.ts';
import { trustedLink, witnessesOf } from '../../../src/client/known-hosts.ts';
import type { Login } from '../../../src/client/node/login.ts';
import { admin, firstList } from '../../access/support.ts';

const hostsNamed = (names: readonly string[]) =>
  names.map((name) => ({ name, peerId: `id of ${name}`, pin: `pin of ${name}` }));

function hostsInLink(linked: readonly string[], known: readonly string[]) {
  const login = { linkedHosts: hostsNamed(linked), link: { hosts: hostsNamed(known) } };
  return linkOf(login as unknown as Login, firstList([admin('ann')])).hosts;
}

const namesInLink = (linked: readonly string[], known: readonly string[]): readonly string[] =>
  hostsInLink(linked, known).map(({ name }) => name);

it("gives a new user only the administrator's witnesses", () => {
  const linked = ['attic', 'cellar', 'office'];
  expect(namesInLink(linked, [...linked, 'extra'])).toEqual(linked);
  expect(namesInLink([...linked, 'shed'], [...linked, 'extra'])).toEqual(linked);
});

it("leaves no room in a new user's link for a host that has replaced a witness", () => {
  const known = ['attic', 'cellar', 'extra'];
  const hosts = hostsInLink(['attic', 'cellar', 'office'], known);
  // Even the removed host itself is no witness if it returns.
  const later = hostsNamed([...known, 'office']) as unknown as typeof hosts;
  expect(witnessesOf(hosts, later).map(({ name }) => name)).toEqual(['attic', 'cellar']);
});

it('fills up a link that has fewer than three hosts', () => {
  const known = ['attic', 'cellar', 'office', 'extra'];
  expect(namesInLink(['attic'], known)).toEqual(['attic', 'cellar', 'office']);
});

it("gives hosts the names in the administrator's link, whatever a majority calls them", () => {
  const [attic, cellar, office] = hostsNamed(['attic', 'cellar', 'office']);
  const swapped = [{ ...attic, name: 'office' }, cellar, { ...office, name: 'attic' }];
  const login = { linkedHosts: [attic, cellar, office], link: { hosts: swapped } };
  expect(trustedLink(login as unknown as Login).hosts).toEqual([attic, cellar, office]);
});
