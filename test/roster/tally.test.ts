import { expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { awaitVotes, hasMajority, tally } from '../../src/roster/tally.ts';

const hosts = (names: string) => [...names] as PeerId[];

it.each([
  ['', 'lost'],
  ['y', 'won'],
  ['?', 'pending'],
  ['n', 'lost'],
  ['y?', 'pending'],
  ['yn', 'lost'],
  ['yy?', 'won'],
  ['yn?', 'pending'],
  ['nn?', 'lost'],
  ['yy??', 'pending'],
  ['yynn', 'lost'],
  ['yyynn', 'won'],
])('counts the votes %j as %s', (votes, outcome) => {
  const voters = hosts('01234'.slice(0, votes.length));
  expect(tally(voters, (voter) => ({ y: true, n: false })[votes[+voter]!])).toBe(outcome);
});

it('does not count hosts that are not voters', () => {
  expect(hasMajority(hosts('abc'), new Set(hosts('axyz')))).toBe(false);
});

function poll() {
  const voters = hosts('abc');
  const replies = voters.map(() => Promise.withResolvers<boolean | undefined>());
  const interruption = Promise.withResolvers<void>();
  const result = awaitVotes(
    new Map(voters.map((voter, i) => [voter, replies[i]!.promise])),
    (votes) => tally(voters, (voter) => votes.get(voter)) !== 'pending',
    interruption.promise,
  );
  const reply = (...votes: (boolean | undefined)[]) => {
    for (const [i, vote] of votes.entries()) replies[i]!.resolve(vote);
  };
  return { result, reply, interrupt: interruption.resolve };
}

it('stops waiting once the vote is decided', async () => {
  const { result, reply } = poll();
  reply(true, true);
  expect([...(await result).keys()]).toEqual(['a', 'b']);
});

it('waits for every response while the vote is open', async () => {
  const { result, reply } = poll();
  reply(undefined, true);
  setImmediate(() => reply(undefined, true, false));
  expect([...(await result).values()]).toEqual([true, false]);
});

it('stops waiting when it is interrupted', async () => {
  const { result, interrupt } = poll();
  interrupt();
  expect((await result).size).toBe(0);
});
