import { expect, it } from 'vitest';
import { linkOf } from '../../../src/cli/commands/users/run-change.ts';
import type { Login } from '../../../src/client/node/login.ts';
import { admin, firstList } from '../../access/support.ts';

const hostsNamed = (names: readonly string[]) =>
  names.map((name) => ({ name, peerId: `id of ${name}`, pin: `pin of ${name}` }));

function namesInLink(linked: readonly string[], known: readonly string[]): readonly string[] {
  const login = { linkedHosts: hostsNamed(linked), link: { hosts: hostsNamed(known) } };
  return linkOf(login as unknown as Login, firstList([admin('ann')])).hosts.map(({ name }) => name);
}

it("gives a new user only the administrator's witnesses", () => {
  const linked = ['attic', 'cellar', 'office'];
  expect(namesInLink(linked, [...linked, 'extra'])).toEqual(linked);
  expect(namesInLink(linked, ['attic', 'cellar', 'extra'])).toEqual(['attic', 'cellar']);
});

it('fills up a link that has fewer than three hosts', () => {
  const known = ['attic', 'cellar', 'office', 'extra'];
  expect(namesInLink(['attic'], known)).toEqual(['attic', 'cellar', 'office']);
});
