/**
 * Round 2 of the DKG (eprint 2020/852, figure 1, steps 1 and 2). Each dealer privately sends each
 * receiver a subshare, which is the dealer's polynomial evaluated at the receiver's index.
 *
 * A subshare stays secret unless it is invalid, in which case its receiver publishes it as
 * evidence.
 * @module
 */

import { reveal, Secret } from '../../../../threshold/secret.ts';
import { complain } from './complaint.ts';
import { type OpenedMessage, pack } from './messages.ts';
import {
  dealersOf,
  enterPhase,
  header,
  indexOf,
  peerOf,
  receivesShare,
  type StepContext,
  sendTo,
  sign,
} from './step-context.ts';
import type { ReceivedSubshare } from './types.ts';

/** Sends our subshares once round 1 is agreed, and verifies any that arrived early. */
export function beginRound2(context: StepContext): void {
  const { state } = context;
  enterPhase(context, 'round2');
  const { secret, round1, dealing } = state;
  // Step 1: "Each P_i securely sends to each other participant P_l a secret share (l, f_i(l)),
  // deleting f_i and each share afterward". The node's streams between peers are encrypted.
  const subshares = secret === undefined ? [] : dealing.subshares(secret, round1);
  for (const [receiver, subshare] of subshares) {
    if (receiver === state.index) continue;
    const envelope = sign(context, 'round2', { ...header(context), receiver, subshare });
    sendTo(context, peerOf(context, receiver), pack('round2', envelope));
    subshare.wipe();
  }
  for (const [dealer, received] of state.round2) verify(context, dealer, received);
}

/** Accepts the first subshare from each dealer that is addressed to this participant. */
export function onRound2(context: StepContext, message: OpenedMessage<'round2'>): void {
  const { state } = context;
  using subshare = message.payload.subshare;
  const dealer = indexOf(context, message.author);
  if (!dealersOf(context).includes(dealer) || dealer === state.index) return;
  if (message.payload.receiver !== state.index || state.round2.has(dealer)) return;
  if (!['accepting', 'round1', 'echo', 'round2'].includes(state.phase)) return;
  const received = { subshare: subshare.copy(), envelope: new Secret(message.envelope) };
  state.round2.set(dealer, received);
  if (state.phase === 'round2') verify(context, dealer, received);
}

function verify(
  context: StepContext,
  dealer: number,
  { subshare, envelope }: ReceivedSubshare,
): void {
  const { deps, state } = context;
  const round1 = state.round1.get(dealer);
  if (state.phase !== 'round2' || round1 === undefined) return;
  // Step 2: "Each P_i verifies their shares [...], aborting if the check fails."
  if (deps.suite.verifySubshare(round1.commitments, state.index, subshare)) return;
  complain(context, dealer, 'subshare', [round1.envelope, reveal(envelope)]);
}

/**
 * Returns the dealers whose subshare has not arrived. A participant that gets no share, such as a
 * departing holder in a reshare, waits for none.
 */
export const missingRound2 = (context: StepContext): readonly number[] =>
  receivesShare(context)
    ? dealersOf(context).filter((i) => i !== context.state.index && !context.state.round2.has(i))
    : [];
