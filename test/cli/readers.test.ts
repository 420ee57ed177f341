/** Resolves the reader list of `put --for` to peer ids. */
import { describe, expect, it } from 'vitest';
import { resolveReaders } from '../../src/cli/commands/content/readers.ts';
import { PEER_A, PEER_B } from '../api/fake-node.ts';

const PEER_C = '12D3KooWJWoaqZhDaoEFshF7Rh1bpY9ohihFhzcW6d69Lr2NASuq';
const NON_MEMBER = '12D3KooWK99VoVxNE7XzyBwXEzW7xhK7Gpv85r9F3V3fyKSUKPH5';
const MEMBERS = [
  { peerId: PEER_A, name: 'attic', role: 'persistent', voter: true, since: 0 },
  { peerId: PEER_B, name: 'cellar', role: 'persistent', voter: true, since: 1 },
  { peerId: PEER_C, name: 'shelf', role: 'observer', voter: false, since: 2 },
] as const;
const called = (...words: string[]) => resolveReaders(MEMBERS, PEER_A, words);

describe('the readers', () => {
  it.each([
    [['self'], [PEER_A]],
    [['cellar'], [PEER_A, PEER_B]],
    [
      [PEER_B, 'cellar', '..TsMz9n'],
      [PEER_A, PEER_B],
    ],
    [['observer'], [PEER_A, PEER_C]],
    [['persistent'], [PEER_A, PEER_B]],
    [
      ['persistent', 'shelf'],
      [PEER_A, PEER_B, PEER_C],
    ],
  ])('%j resolve to the named hosts and this host', (words, peers) => {
    expect(called(...words)).toEqual([...peers].sort());
  });

  it('are everybody for `all`', () => {
    expect(called('all')).toBe('all');
  });

  it.each([
    [['all', 'cellar'], 'BAD_USAGE'],
    [['celar'], 'NOT_FOUND'],
    [['delegate'], 'NOT_FOUND'],
    [[NON_MEMBER], 'NOT_FOUND'],
  ])('%j are refused', (words, code) => {
    expect(() => called(...words)).toThrow(expect.objectContaining({ code }));
  });

  it.each(['all', 'self', 'observer'])('are ambiguous if a host is named %s', (name) => {
    const members = [...MEMBERS, { ...MEMBERS[1], peerId: NON_MEMBER, name }];
    expect(() => resolveReaders(members, PEER_A, [name])).toThrow(
      expect.objectContaining({ code: 'CONFLICT' }),
    );
  });
});
