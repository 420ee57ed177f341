/** Tests that a name or abbreviated id never resolves to the wrong member. */
import { describe, expect, it } from 'vitest';
import { resolveMember, shortNameOf } from '../../src/roster/reference.ts';
import { PEER_A, PEER_B } from '../api/fake-node.ts';

/** A peer id that shares its first 11 and last 6 characters with PEER_B. */
const TWIN = `${PEER_B.slice(0, 11)}${'9'.repeat(PEER_B.length - 17)}${PEER_B.slice(-6)}`;

const MEMBERS = [
  { peerId: PEER_A, name: 'node-10' },
  { peerId: PEER_B, name: 'shelf', formerName: 'vm' },
];

describe('resolveMember', () => {
  it.each([
    [PEER_A, PEER_A],
    ['node-10', PEER_A],
    [PEER_A.slice(0, 9), PEER_A],
    [`${PEER_A.slice(0, 8)}..${PEER_A.slice(-6)}`, PEER_A],
    ['shelf', PEER_B],
    ['vm', PEER_B],
  ])('resolves %s', (who, peer) => {
    expect(resolveMember(MEMBERS, who)).toBe(peer);
  });

  it('returns a full peer id unchecked', () => {
    expect(resolveMember(MEMBERS, TWIN)).toBe(TWIN);
  });

  it.each([
    ['a part of a name', 'node-1'],
    ['the prefix that all ids share', '12D3KooW'],
    ['nothing', ''],
    ['a suffix without dots', PEER_A.slice(-6)],
    ['an unknown abbreviated id', '12D3KooW..111111'],
    ['an abbreviated id that is too short', `12D3KooW..${PEER_A.slice(-3)}`],
    ['a name in the wrong case', 'Shelf'],
  ])('finds no member for %s', (_name, who) => {
    expect(() => resolveMember(MEMBERS, who)).toThrow(
      expect.objectContaining({
        code: 'NOT_FOUND',
        hint: expect.stringContaining('roster --full'),
      }),
    );
  });

  it.each([
    ['a prefix of two ids', PEER_B.slice(0, 10)],
    ['the abbreviation of two ids', `${PEER_B.slice(0, 8)}..${PEER_B.slice(-6)}`],
    ['a name shared by two members', 'shelf'],
    ['a former name shared by two members', 'vm'],
  ])('rejects %s as ambiguous and lists both members', (_name, who) => {
    const members = [...MEMBERS, { peerId: TWIN, name: 'shelf', formerName: 'vm' }];
    expect(() => resolveMember(members, who)).toThrow(
      expect.objectContaining({ code: 'CONFLICT', why: `${PEER_B} ${TWIN}` }),
    );
  });

  it.each([
    ['a part of its id', PEER_A.slice(0, 12)],
    ['its shortened id', `${PEER_A.slice(0, 8)}..${PEER_A.slice(-6)}`],
    ['its name', 'node-10'],
  ])('rejects a name that imitates another member by %s', (_what, name) => {
    expect(() => resolveMember([...MEMBERS, { peerId: TWIN, name }], name)).toThrow(
      expect.objectContaining({ code: 'CONFLICT' }),
    );
  });
});

it('shortNameOf returns a string that resolves to the same member', () => {
  expect(shortNameOf(MEMBERS, PEER_B)).toBe('shelf');
  const twins = [...MEMBERS, { peerId: TWIN, name: 'shelf' }];
  expect(shortNameOf(twins, PEER_B)).toBe(PEER_B);
  expect(shortNameOf([...MEMBERS, { peerId: TWIN, name: 'vm' }], TWIN)).toBe(TWIN);
  expect(shortNameOf([{ peerId: PEER_A }], PEER_A)).toBe(PEER_A);
});
