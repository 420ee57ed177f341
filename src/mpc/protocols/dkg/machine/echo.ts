/**
 * The echo: each party signs the hashes of all first-round messages that it received, and nobody
 * continues until all echoes are equal. Without it a dealer could send different commitments to
 * different parties. eprint 2020/852, figure 1, round 1, step 4 requires a broadcast ("Every P_i
 * broadcasts C_i, σ_i to all other participants"); the echo turns separate messages into one.
 *
 * Where two echoes differ, both parties pass on the signed message that they hold. If its dealer
 * signed two, everybody now has the proof. If a party only claims to have received another one, it
 * cannot show it: the session expires, and nobody is blamed.
 * @module
 */
import { equalBytes } from '../../../../base/bytes.ts';
import { allRound1 } from './attestation.ts';
import { complain } from './complaint.ts';
import {
  type Draft,
  dealersOf,
  enterPhase,
  event,
  head,
  indexOf,
  othersOf,
  peerOf,
  seal,
  sendParties,
} from './draft.ts';
import { type OpenedMessage, pack } from './messages.ts';

/** All first-round messages are here: sends the echo, and compares the echoes that came early. */
export function beginEcho(draft: Draft): void {
  const hashes = (allRound1(draft) ?? []).map(({ hash }) => hash);
  enterPhase(draft, 'echo');
  sendParties(draft, pack('echo', seal(draft, 'echo', { ...head(draft), hashes })));
  for (const message of draft.state.echoes.values()) dispute(draft, message);
}

/** Another party's echo. */
export function onEcho(draft: Draft, message: OpenedMessage<'echo'>): void {
  const { state } = draft;
  const author = indexOf(draft, message.author);
  if (author === 0 || author === state.index) return;
  const known = state.echoes.get(author);
  if (known !== undefined) {
    if (equalBytes(known.bytes, message.bytes)) return;
    complain(draft, author, 'two-echo', [known.envelope, message.envelope]);
    return;
  }
  if (!['accepting', 'round1', 'echo'].includes(state.phase)) return;
  if (message.payload.hashes.length !== dealersOf(draft).length) return;
  state.echoes.set(author, message);
  if (state.phase === 'echo') dispute(draft, message);
}

/** Passes on each first-round message of which the other party has a different one. */
function dispute(draft: Draft, message: OpenedMessage<'echo'>): void {
  for (const index of differences(draft, message)) {
    const mine = draft.state.round1.get(index);
    if (mine === undefined) continue;
    event(draft, 'dispute', { with: message.author, about: peerOf(draft, index) });
    sendParties(draft, pack('round1', mine.envelope));
  }
}

/** Dealers whose first-round message has another hash in the other party's echo. */
function differences(draft: Draft, { payload }: OpenedMessage<'echo'>): readonly number[] {
  return dealersOf(draft).filter((dealer, i) => {
    const mine = draft.state.round1.get(dealer);
    const theirs = payload.hashes[i];
    return mine === undefined || theirs === undefined || !equalBytes(mine.hash, theirs);
  });
}

/** Parties whose echo is missing or differs. The first round is agreed on when there are none. */
export const disagreeing = (draft: Draft): readonly number[] =>
  othersOf(draft).filter((index) => {
    const message = draft.state.echoes.get(index);
    return message === undefined || differences(draft, message).length > 0;
  });
