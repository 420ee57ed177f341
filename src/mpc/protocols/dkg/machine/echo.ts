/**
 * Echo broadcast for round 1 of the DKG. Each participant signs the hashes of all round 1 messages
 * that it received, and nobody continues until all echoes match. Otherwise a dealer could send
 * different commitments to different participants. This provides the broadcast channel that eprint
 * 2020/852 assumes (figure 1, round 1, step 4: "Every P_i broadcasts C_i, σ_i to all other
 * participants").
 *
 * If two echoes differ, both participants forward the disputed round 1 message as they received it.
 * If its dealer signed two versions, everyone now has proof. A participant that lied in its echo
 * has no matching message to forward, so the session expires and nobody is blamed.
 * @module
 */
import { equalBytes } from '../../../../base/bytes.ts';
import { allRound1 } from './attestation.ts';
import { complain } from './complaint.ts';
import { type OpenedMessage, pack } from './messages.ts';
import {
  dealersOf,
  emit,
  enterPhase,
  header,
  indexOf,
  othersOf,
  peerOf,
  type StepContext,
  sendParties,
  sign,
} from './step-context.ts';

/** Sends our echo once all round 1 messages have arrived, and checks any echoes that came early. */
export function beginEcho(context: StepContext): void {
  const hashes = (allRound1(context) ?? []).map(({ hash }) => hash);
  enterPhase(context, 'echo');
  sendParties(context, pack('echo', sign(context, 'echo', { ...header(context), hashes })));
  for (const message of context.state.echoes.values()) dispute(context, message);
}

export function onEcho(context: StepContext, message: OpenedMessage<'echo'>): void {
  const { state } = context;
  const author = indexOf(context, message.author);
  if (author === 0 || author === state.index) return;
  const known = state.echoes.get(author);
  if (known !== undefined) {
    if (equalBytes(known.bytes, message.bytes)) return;
    complain(context, author, 'two-echo', [known.envelope, message.envelope]);
    return;
  }
  if (!['accepting', 'round1', 'echo'].includes(state.phase)) return;
  if (message.payload.hashes.length !== dealersOf(context).length) return;
  state.echoes.set(author, message);
  if (state.phase === 'echo') dispute(context, message);
}

/** Forwards each round 1 message that the other participant's echo disagrees with. */
function dispute(context: StepContext, message: OpenedMessage<'echo'>): void {
  for (const index of differences(context, message)) {
    const mine = context.state.round1.get(index);
    if (mine === undefined) continue;
    emit(context, 'dispute', { with: message.author, about: peerOf(context, index) });
    sendParties(context, pack('round1', mine.envelope));
  }
}

/** Returns the dealers whose round 1 hash differs in the other participant's echo. */
function differences(context: StepContext, { payload }: OpenedMessage<'echo'>): readonly number[] {
  return dealersOf(context).filter((dealer, i) => {
    const mine = context.state.round1.get(dealer);
    const theirs = payload.hashes[i];
    return mine === undefined || theirs === undefined || !equalBytes(mine.hash, theirs);
  });
}

/**
 * Returns the participants whose echo is missing or differs. Round 1 is agreed when there are none.
 */
export const disagreeing = (context: StepContext): readonly number[] =>
  othersOf(context).filter((index) => {
    const message = context.state.echoes.get(index);
    return message === undefined || differences(context, message).length > 0;
  });
