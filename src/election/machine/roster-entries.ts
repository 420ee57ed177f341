/**
 * Certifies entries of the roster, the cluster's membership log. Each entry starts a new epoch and
 * is chosen by one instance of single-decree Paxos. The leader is the proposer, its term is the
 * ballot, and the voters are the acceptors. An entry is certified when a majority has signed it
 * under one ballot. A new leader first re-proposes any entry that its predecessor may have
 * certified (the inherited entry), so two entries for one epoch are never both certified (invariant
 * E8 in src/INVARIANTS.md).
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
import type { EntryBody } from '../../roster/entry.ts';
import { tally } from '../../roster/tally.ts';
import { brokenRule, hasAccepted, nextEpoch } from './rules.ts';
import {
  ignore,
  isMajority,
  isVoter,
  ownPosition,
  persist,
  refuse,
  type StepContext,
  send,
} from './step-context.ts';
import type { ElectionInput, Leader, Message, PendingChange, PendingProposal } from './types.ts';

type MessageOf<T extends Message['type']> = Extract<Message, { type: T }>;

// -- leader (proposer)

/** Queues a requested change. */
export function onChangeRequest(
  step: StepContext,
  input: Extract<ElectionInput, { type: 'propose' }>,
): void {
  const { state } = step;
  const { id, change, invitationId, endorsements, time } = input;
  if (state.role !== 'leader') {
    refuse(step, id, new BzzzError('NOT_LEADER', 'this host is not the leader'));
    return;
  }
  if (state.pendingChanges.length >= LIMITS.rosterQueue) {
    const message = `too many pending membership changes (${state.pendingChanges.length})`;
    refuse(step, id, new BzzzError('BUSY', message, { hint: 'try again in a moment' }));
    return;
  }
  step.state = {
    ...state,
    pendingChanges: [...state.pendingChanges, { id, change, invitationId, endorsements, time }],
  };
  proposeNext(step);
}

/**
 * Drops a request whose caller has stopped waiting. If its change has already been proposed, the
 * change may still be certified.
 */
export function onAbandon(step: StepContext, id: string): void {
  const { state } = step;
  if (state.role !== 'leader') return;
  const { proposal } = state;
  const open = proposal?.id === id ? { ...proposal, id: undefined } : proposal;
  const pendingChanges = state.pendingChanges.filter((request) => request.id !== id);
  step.state = { ...state, proposal: open, pendingChanges };
}

/** Proposes the entry for the next epoch, if one is waiting and it is safe to do so. */
export function proposeNext(step: StepContext): void {
  const { context } = step;
  for (;;) {
    const { state } = step;
    if (state.role !== 'leader') return;
    const { term, accepted } = state.hard;
    // Wait until the outcome of the pending proposal has been reported to its requester, even if
    // the roster has already reached that proposal's epoch.
    if (state.proposal !== null) return;
    // During a transfer, a new entry could leave the successor with an old roster (Ongaro 2014,
    // §3.10).
    if (state.transfer !== null) return;
    if (hasAccepted(accepted, term, nextEpoch(context.roster.epoch))) return;
    if (!isEpochCommitted(step, state)) return;
    if (state.inherited?.body.epoch === nextEpoch(context.roster.epoch)) {
      startProposal(step, state, undefined, state.inherited.body);
      return;
    }
    const [request, ...pendingChanges] = state.pendingChanges;
    if (request === undefined) return;
    step.state = { ...state, pendingChanges };
    const body = buildBody(step, state, request);
    if (body !== undefined) {
      startProposal(step, { ...state, pendingChanges }, request.id, body);
      return;
    }
  }
}

/** Handles a voter's reply to the pending proposal (Paxos phase 2b). */
export function onSignature(
  step: StepContext,
  from: PeerId,
  reply: MessageOf<'propose-reply'>,
): void {
  const { state, context } = step;
  if (state.role !== 'leader' || reply.term !== state.hard.term) return;
  const { proposal } = state;
  if (proposal === null || proposal.certified || reply.signature === null) return;
  if (!equalBytes(reply.hash, proposal.hash)) return;
  try {
    const signer = context.crypto.openSignature(proposal.body, state.hard.term, reply.signature);
    if (signer !== from)
      throw new BzzzError('BAD_MESSAGE', `the response from ${from} is signed by ${signer}`);
    if (!isVoter(step, from))
      throw new BzzzError('BAD_MESSAGE', `${from} signed a membership change but is not a voter`);
  } catch (thrown) {
    if (!(thrown instanceof BzzzError)) throw thrown;
    ignore(step, from, reply.type, thrown.message);
    return;
  }
  const signatures = new Map(proposal.signatures).set(from, reply.signature);
  recordSignatures(step, state, { ...proposal, signatures });
}

/** Completes the pending proposal if the roster has reached its epoch. */
export function finishProposal(step: StepContext, state: Leader): Leader {
  const { proposal } = state;
  if (proposal === null || proposal.body.epoch > step.context.roster.epoch) return state;
  report(step, proposal);
  return { ...state, proposal: null };
}

function report(step: StepContext, proposal: PendingProposal): void {
  const { epoch, head } = step.context.roster;
  if (proposal.id === undefined) return;
  const { id, body, hash, certified } = proposal;
  // If the roster's newest entry has the proposal's epoch, compare their hashes. If the roster has
  // moved further, the entry of that epoch counts as ours only if we certified it.
  const same = body.epoch === epoch ? equalBytes(head, hash) : certified;
  if (same) {
    step.effects.push({ type: 'done', id, epoch: body.epoch });
    return;
  }
  const message = 'another leader committed a different entry for this roster epoch';
  refuse(step, id, new BzzzError('LEADERSHIP_LOST', message));
}

/** Resends the pending proposal to the voters that have not signed. Called with each heartbeat. */
export function resendProposal(step: StepContext, state: Leader): void {
  const { roster, self } = step.context;
  const { proposal } = state;
  if (proposal === null || proposal.certified) return;
  const { body } = proposal;
  for (const voter of roster.voters) {
    if (voter === self || proposal.signatures.has(voter)) continue;
    send(step, voter, { type: 'propose', term: state.hard.term, body });
  }
}

/** Whether a majority of the voters has acknowledged the leader's epoch in the current term. */
function isEpochCommitted({ context }: StepContext, state: Leader): boolean {
  const { roster, self } = context;
  const isUpToDate = (voter: PeerId): boolean =>
    voter === self || (state.acks.get(voter)?.epoch ?? -1) >= roster.epoch;
  return tally(roster.voters, isUpToDate) === 'won';
}

function startProposal(
  step: StepContext,
  state: Leader,
  id: string | undefined,
  body: EntryBody,
): void {
  const { crypto, self } = step.context;
  const { term } = state.hard;
  persist(step, { ...state.hard, accepted: { ballot: term, body } });
  const signature = crypto.signEntry(body, term);
  const proposal: PendingProposal = {
    id,
    body,
    hash: crypto.hash(body),
    certified: false,
    signatures: new Map([[self, signature]]),
  };
  const next: Leader = { ...state, hard: step.state.hard, proposal };
  resendProposal(step, next);
  recordSignatures(step, next, proposal);
}

/** Records the collected signatures, and appends the entry once a majority has signed. */
function recordSignatures(step: StepContext, state: Leader, round: PendingProposal): void {
  const { body, signatures } = round;
  const certified = isMajority(step, signatures);
  step.state = { ...state, proposal: { ...round, certified } };
  if (!certified) return;
  const { crypto } = step.context;
  const entry = crypto.assemble(body, state.hard.term, [...signatures.values()]);
  step.effects.push({ type: 'append', entry });
}

/**
 * Builds the entry for a request. If the membership rules forbid it, or it is not a valid entry,
 * refuses the request instead.
 */
function buildBody(
  step: StepContext,
  state: Leader,
  request: PendingChange,
): EntryBody | undefined {
  const { roster, crypto } = step.context;
  const { id, change, invitationId, endorsements, time } = request;
  const body: EntryBody = {
    v: 1,
    epoch: nextEpoch(roster.epoch),
    term: state.hard.term,
    prev: roster.head,
    change,
    ...(invitationId === undefined ? {} : { invitationId }),
    ...(endorsements && { endorsements }),
    time,
  };
  try {
    roster.check(change, invitationId, endorsements);
    // Hashing validates the whole body, whose schema is stricter than the request's. If signing
    // were the first to notice, its exception would stop the machine.
    crypto.hash(body);
    return body;
  } catch (thrown) {
    if (!(thrown instanceof BzzzError)) throw thrown;
    refuse(step, id, thrown);
    return undefined;
  }
}

// -- voter (acceptor)

/** Signs a valid proposal and replies. The caller has checked that `from` is the current leader. */
export function onPropose(step: StepContext, from: PeerId, request: MessageOf<'propose'>): void {
  const { crypto } = step.context;
  const { body, term } = request;
  const hash = crypto.hash(body);
  const reason = reasonNotToSign(step, hash, body);
  if (reason !== undefined) ignore(step, from, request.type, reason);
  const { hard } = step.state;
  const known = hasAccepted(hard.accepted, term, body.epoch);
  if (reason === undefined && !known) persist(step, { ...hard, accepted: { ballot: term, body } });
  const signature = reason === undefined ? crypto.signEntry(body, term) : null;
  const position = ownPosition(step);
  send(step, from, { type: 'propose-reply', term, hash, signature, standing: position });
}

function reasonNotToSign(step: StepContext, hash: Uint8Array, body: EntryBody): string | undefined {
  const { context, state } = step;
  const { roster, crypto } = context;
  const { accepted, term } = state.hard;
  if (!isVoter(step)) return 'this host is not a voter';
  if (body.epoch !== nextEpoch(roster.epoch))
    return `the entry has epoch ${body.epoch}, but the roster is at epoch ${roster.epoch}`;
  if (!equalBytes(body.prev, roster.head)) return "the entry does not extend this host's roster";
  if (body.term > term) return `the entry has term ${body.term}, but the current term is ${term}`;
  const other = accepted !== null && hasAccepted(accepted, term, body.epoch);
  if (other && !equalBytes(crypto.hash(accepted.body), hash))
    return 'this host has already signed a different entry';
  return brokenRule(roster, body);
}
