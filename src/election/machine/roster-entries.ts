/**
 * Certifies roster entries with single-decree Paxos, one instance per epoch (roster version). The
 * leader is the proposer, its term is the ballot, and the voters are the acceptors. An entry is
 * certified when a majority has signed it under one ballot. A new leader first re-proposes any
 * entry that its predecessor may have certified, so two entries for one epoch are never both
 * certified (E8).
 *
 * | the leader, when                             | action                                      |
 * | -------------------------------------------- | ------------------------------------------- |
 * | a majority has its epoch, nothing is pending | propose the inherited entry or next request |
 * | a voter's signature arrives                  | record it                                   |
 * | a majority has signed                        | append the entry                            |
 * | its roster has reached the new epoch         | report `done`, send the entry to all        |
 *
 * | a voter, when the proposal                   | reply                                       |
 * | -------------------------------------------- | ------------------------------------------- |
 * | has a lower term                             | its own term, no signature                  |
 * | is not for its roster's next epoch           | its own epoch, no signature                 |
 * | differs from one it signed in this ballot    | no signature                                |
 * | breaks the membership rules                  | no signature                                |
 * | passes all checks                            | a signature, after persisting the entry     |
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { equalBytes } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { type EntryBody, majority } from '../../roster/entry.ts';
import { isTaken, nextEpoch } from './rules.ts';
import {
  ignore,
  isMajority,
  isVoter,
  ownPosition,
  persist,
  refuse,
  send,
  type Turn,
} from './turn.ts';
import type { ElectionInput, EntryRound, Leader, Message, PendingChange } from './types.ts';

type Of<T extends Message['type']> = Extract<Message, { type: T }>;

// -- leader (proposer)

/** Queues a requested change. */
export function onChangeRequest(
  turn: Turn,
  input: Extract<ElectionInput, { type: 'propose' }>,
): void {
  const { state } = turn;
  const { id, change, invitationId, time } = input;
  if (state.role !== 'leader') {
    refuse(turn, id, new BzzzError('NOT_LEADER', 'this host does not lead'));
    return;
  }
  if (state.pendingChanges.length >= LIMITS.rosterQueue) {
    const message = `${state.pendingChanges.length} roster changes wait already`;
    refuse(turn, id, new BzzzError('BUSY', message, { hint: 'try again in a moment' }));
    return;
  }
  turn.state = {
    ...state,
    pendingChanges: [...state.pendingChanges, { id, change, invitationId, time }],
  };
  proposeNext(turn);
}

/**
 * Drops a request whose caller has stopped waiting. If already proposed, it may still be certified.
 */
export function onAbandon(turn: Turn, id: string): void {
  const { state } = turn;
  if (state.role !== 'leader') return;
  const { gathering } = state;
  const open = gathering?.id === id ? { ...gathering, id: undefined } : gathering;
  const pendingChanges = state.pendingChanges.filter((wish) => wish.id !== id);
  turn.state = { ...state, gathering: open, pendingChanges };
}

/** Proposes the entry for the next epoch, if one is waiting and it is safe to do so. */
export function proposeNext(turn: Turn): void {
  const { context } = turn;
  for (;;) {
    const { state } = turn;
    if (state.role !== 'leader') return;
    const { term, accepted } = state.hard;
    // The pending proposal must be reported first, even if the roster has reached its epoch.
    if (state.gathering !== null) return;
    // During a transfer, a new entry could leave the successor with an old roster (Ongaro 2014,
    // §3.10).
    if (state.transfer !== null) return;
    if (isTaken(accepted, term, nextEpoch(context.roster.epoch))) return;
    if (!isEpochSettled(turn, state)) return;
    if (state.inherited?.body.epoch === nextEpoch(context.roster.epoch)) {
      startRound(turn, state, undefined, state.inherited.body);
      return;
    }
    const [wish, ...pendingChanges] = state.pendingChanges;
    if (wish === undefined) return;
    turn.state = { ...state, pendingChanges };
    const body = buildBody(turn, state, wish);
    if (body !== undefined) {
      startRound(turn, { ...state, pendingChanges }, wish.id, body);
      return;
    }
  }
}

/** Handles a voter's reply to the pending proposal (Paxos phase 2b). */
export function onSignature(turn: Turn, from: PeerId, reply: Of<'propose-reply'>): void {
  const { state, context } = turn;
  if (state.role !== 'leader' || reply.term !== state.hard.term) return;
  const { gathering } = state;
  if (gathering === null || gathering.certified || reply.signature === null) return;
  if (!equalBytes(reply.hash, gathering.hash)) return;
  try {
    const signer = context.seals.openSignature(gathering.body, state.hard.term, reply.signature);
    if (signer !== from)
      throw new BzzzError('BAD_MESSAGE', `the answer of ${from} is signed by ${signer}`);
    if (!isVoter(turn, from))
      throw new BzzzError('BAD_MESSAGE', `${from} signed a change of the roster, but is no voter`);
  } catch (thrown) {
    if (!(thrown instanceof BzzzError)) throw thrown;
    ignore(turn, from, reply.type, thrown.message);
    return;
  }
  const signatures = new Map(gathering.signatures).set(from, reply.signature);
  completeRound(turn, state, { ...gathering, signatures });
}

/** Completes the pending proposal if the roster has reached its epoch. */
export function finishRound(turn: Turn, state: Leader): Leader {
  const { gathering } = state;
  if (gathering === null || gathering.body.epoch > turn.context.roster.epoch) return state;
  report(turn, gathering);
  return { ...state, gathering: null };
}

function report(turn: Turn, gathering: EntryRound): void {
  const { epoch, head } = turn.context.roster;
  if (gathering.id === undefined) return;
  const { id, body, hash, certified } = gathering;
  // If the head has this epoch, compare hashes. If the roster is further on, the entry was ours
  // only if we certified it.
  const same = body.epoch === epoch ? equalBytes(head, hash) : certified;
  if (same) {
    turn.effects.push({ type: 'done', id, epoch: body.epoch });
    return;
  }
  const message = 'another leader made an entry of this epoch';
  refuse(turn, id, new BzzzError('LEADERSHIP_LOST', message));
}

/** Resends the pending proposal to the voters that have not signed. Called with each heartbeat. */
export function repeatProposal(turn: Turn, state: Leader): void {
  const { roster, self } = turn.context;
  const { gathering } = state;
  if (gathering === null || gathering.certified) return;
  const { body } = gathering;
  for (const voter of roster.voters) {
    if (voter === self || gathering.signatures.has(voter)) continue;
    send(turn, voter, { type: 'propose', term: state.hard.term, body });
  }
}

/** Whether a majority of the voters has acknowledged the leader's epoch in the current term. */
function isEpochSettled({ context }: Turn, state: Leader): boolean {
  const { roster, self } = context;
  const there = roster.voters.filter(
    (voter) => voter === self || (state.acks.get(voter)?.epoch ?? -1) >= roster.epoch,
  );
  return there.length >= majority(roster.voters.length);
}

function startRound(turn: Turn, state: Leader, id: string | undefined, body: EntryBody): void {
  const { seals, self } = turn.context;
  const { term } = state.hard;
  persist(turn, { ...state.hard, accepted: { ballot: term, body } });
  const signature = seals.signEntry(body, term);
  const gathering: EntryRound = {
    id,
    body,
    hash: seals.hash(body),
    certified: false,
    signatures: new Map([[self, signature]]),
  };
  const next: Leader = { ...state, hard: turn.state.hard, gathering };
  repeatProposal(turn, next);
  completeRound(turn, next, gathering);
}

/** Records the collected signatures, and appends the entry once a majority has signed. */
function completeRound(turn: Turn, state: Leader, round: EntryRound): void {
  const { body, signatures } = round;
  const certified = isMajority(turn, signatures.size);
  turn.state = { ...state, gathering: { ...round, certified } };
  if (!certified) return;
  const { seals } = turn.context;
  const entry = seals.assemble(body, state.hard.term, [...signatures.values()]);
  turn.effects.push({ type: 'append', entry });
}

/**
 * Builds the entry for a request. If the membership rules forbid it, refuses the request instead.
 */
function buildBody(turn: Turn, state: Leader, wish: PendingChange): EntryBody | undefined {
  const { roster } = turn.context;
  const { id, change, invitationId, time } = wish;
  try {
    roster.check(change, invitationId);
  } catch (thrown) {
    if (!(thrown instanceof BzzzError)) throw thrown;
    refuse(turn, id, thrown);
    return undefined;
  }
  const { term } = state.hard;
  const body = { v: 1, epoch: nextEpoch(roster.epoch), term, prev: roster.head, change } as const;
  return { ...body, ...(invitationId === undefined ? {} : { invitationId }), time };
}

// -- voter (acceptor)

/** Signs a valid proposal and replies. The caller has checked that `from` is the current leader. */
export function onPropose(turn: Turn, from: PeerId, ask: Of<'propose'>): void {
  const { seals } = turn.context;
  const { body, term } = ask;
  const hash = seals.hash(body);
  const reason = reasonNotToSign(turn, hash, body);
  if (reason !== undefined) ignore(turn, from, ask.type, reason);
  const { hard } = turn.state;
  const known = isTaken(hard.accepted, term, body.epoch);
  if (reason === undefined && !known) persist(turn, { ...hard, accepted: { ballot: term, body } });
  const signature = reason === undefined ? seals.signEntry(body, term) : null;
  const standing = ownPosition(turn);
  send(turn, from, { type: 'propose-reply', term, hash, signature, standing });
}

function reasonNotToSign(turn: Turn, hash: Uint8Array, body: EntryBody): string | undefined {
  const { context, state } = turn;
  const { roster, seals } = context;
  const { accepted, term } = state.hard;
  if (!isVoter(turn)) return 'this host is no voter';
  if (body.epoch !== nextEpoch(roster.epoch)) return `epoch ${body.epoch} after ${roster.epoch}`;
  if (!equalBytes(body.prev, roster.head)) return 'it does not follow the head';
  if (body.term > term) return `term ${body.term} in term ${term}`;
  const other = accepted !== null && isTaken(accepted, term, body.epoch);
  if (other && !equalBytes(seals.hash(accepted.body), hash)) return 'another one is signed';
  try {
    roster.check(body.change, body.invitationId);
    return undefined;
  } catch (thrown) {
    if (thrown instanceof BzzzError) return thrown.message;
    throw thrown;
  }
}
