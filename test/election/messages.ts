/** Builders for roster changes and election messages in tests. */
import type { Epoch, PeerId, Term } from '../../src/base/brands.ts';
import type { Message, RosterPosition } from '../../src/election/machine/types.ts';
import type { Change, EntryBody } from '../../src/roster/entry.ts';

export const term = (n: number): Term => n as Term;
export const epoch = (n: number): Epoch => n as Epoch;
export const peer = (name: string): PeerId => name as PeerId;

export const admit = (name: string): Change => ({
  kind: 'admit',
  peer: peer(name),
  role: 'persistent',
  noVoter: false,
});
export const remove = (name: string): Change => ({
  kind: 'remove',
  peer: peer(name),
  reason: 'removed',
});
export const promote = (name: string): Change => ({ kind: 'promote', peer: peer(name) });
export const demote = (name: string): Change => ({ kind: 'demote', peer: peer(name) });

/** The roster position of `new Cluster('ABC')` before the first election. */
const THREE: RosterPosition = { rosterTerm: term(0), epoch: epoch(4) };

export const preVote = (n: number, position: Partial<RosterPosition> = {}): Message => ({
  type: 'pre-vote',
  term: term(n),
  ...THREE,
  ...position,
});

export const vote = (
  n: number,
  extra: Partial<RosterPosition & { transfer: boolean }> = {},
): Message => ({
  type: 'vote',
  term: term(n),
  transfer: false,
  ...THREE,
  ...extra,
});

export const beat = (
  n: number,
  extra: Partial<RosterPosition & { round: number }> = {},
): Message => ({
  type: 'beat',
  term: term(n),
  round: 1,
  ...THREE,
  ...extra,
});

export const beatReply = (
  n: number,
  round: number,
  position: Partial<RosterPosition> = {},
): Message => ({
  type: 'beat-reply',
  term: term(n),
  round,
  ...THREE,
  ...position,
});

export const stand = (n: number): Message => ({ type: 'stand', term: term(n) });

export const proposal = (n: number, body: EntryBody): Message => ({
  type: 'propose',
  term: term(n),
  body,
});

type Reply<T extends Message['type']> = Extract<Message, { type: T }>;

export const preVoteReply = (
  n: number,
  refusal: Reply<'pre-vote-reply'>['refusal'],
  position: Partial<RosterPosition> = {},
): Message => ({ type: 'pre-vote-reply', term: term(n), refusal, ...THREE, ...position });

export const voteReply = (
  n: number,
  signed: Uint8Array | null,
  extra: Partial<Reply<'vote-reply'>> = {},
): Message => ({
  type: 'vote-reply',
  term: term(n),
  refusal: null,
  vote: signed,
  accepted: null,
  ...THREE,
  ...extra,
});

export const proposeReply = (
  n: number,
  hash: Uint8Array,
  signature: Uint8Array | null,
  position: Partial<RosterPosition> = {},
): Message => ({
  type: 'propose-reply',
  term: term(n),
  hash,
  signature,
  standing: { ...THREE, ...position },
});
