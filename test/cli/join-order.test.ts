import { expect, it } from 'vitest';
import { orderWarnings } from '../../src/cli/commands/setup-choices.ts';

const lines = ['attic', 'cellar', 'office'].map((host) => ({
  host,
  recipient: host,
  passKey: host,
}));

it.each([
  [['attic', 'cellar'], []],
  [[], []],
  [['attic', 'office'], [expect.stringContaining('expects cellar')]],
])('warns only about a skipped host, once the list has %j', (joined: string[], expected) => {
  const hosts = joined.map((name) => ({ name, peerId: name, recipient: name, passKey: name }));
  const waiting = lines.filter(({ host }) => !joined.includes(host));
  expect(orderWarnings(lines, { hosts, waiting })).toEqual(expected);
});
