/** Bugs that the simulator of access lists must detect, each with a seed that does. */
const REPLICA = 'src/access/replication/replica.ts';
const LIST = 'src/access/list.ts';

const mutant = (
  name: string,
  seed: number,
  file: string,
  snippet: string,
  replacement: string,
) => ({
  name,
  seed,
  edit: { file, snippet, replacement },
});

export const ACCESS_MUTANTS = [
  mutant(
    'a list is judged by its own administrators',
    1,
    LIST,
    'signersOf(parent.list, next)',
    'signersOf(next.list, next)',
  ),
  mutant(
    'an addition passes as a removal',
    4,
    LIST,
    'equalBytes(encode(kept), encode(next.users))',
    'true',
  ),
  mutant(
    'a starting host does not wait',
    2,
    REPLICA,
    'stored.current === undefined ? [] : peers',
    '[]',
  ),
  mutant(
    'a starting host takes the first offer',
    325,
    REPLICA,
    'if (state.awaited.length > 0) return unchanged(state);',
    '',
  ),
  mutant(
    'a host serves despite rival offers',
    63,
    REPLICA,
    'state.offers.size > 0 || isOutvoted(state)',
    'isOutvoted(state)',
  ),
  mutant(
    'naming a parent counts as a merge',
    42,
    REPLICA,
    '|| follows(tip, list)',
    '|| list.list.parents.includes(tip.hash)',
  ),
  mutant('a host with rival offers accepts changes', 42, REPLICA, '|| offers.size > 0)', ')'),
  mutant(
    'a host serves against the majority',
    6,
    REPLICA,
    'state.offers.size > 0 || isOutvoted(state)',
    'state.offers.size > 0',
  ),
  mutant('restored hosts vouch for each other', 2, REPLICA, '!isSuspended && head', 'head'),
  mutant(
    'half of the members can vouch',
    16,
    REPLICA,
    'current.hash) > peers.length',
    'current.hash) >= peers.length',
  ),
  mutant(
    'a new host trusts an old invitation',
    2,
    REPLICA,
    'inviter?.head === current.hash && !inviter.isSuspended',
    "suspension.cause === 'invitation'",
  ),
];
