/**
 * The commitment round that precedes round 1 when an ECDSA key or a decryption key is generated.
 * Each dealer first broadcasts a hash of its round 1 message, and reveals the message only once it
 * has the hashes of all dealers.
 *
 * Without this round, the last dealer could choose its contribution after seeing the sum P of the
 * others. It would pick a and b, set r = x(aG + bP) and s = r/b, and deal the secret (as - h)/r.
 * Then (r, s) is a valid signature of a digest h of its choice, which no holder agreed to. A
 * Schnorr challenge includes the public key, so FROST keys do not need the round. Neither does a
 * reshare, which cannot change the key.
 *
 * No such attack on a decryption key is known, but the proof of TDH2 assumes a key that no dealer
 * has influenced. ../commit-support.ts decides whether the round runs for such a key.
 *
 * The hashes need no echo broadcast of their own. The first honest participant to reveal its
 * message already has every dealer's hash, and the echo of round 1 ensures that all participants
 * use the messages that it accepted.
 * @module
 */
import { equalBytes } from '../../../../base/bytes.ts';
import { assert } from '../../../../base/errors.ts';
import { complain } from './complaint.ts';
import { commitHash, type OpenedMessage, pack } from './messages.ts';
import {
  dealersOf,
  emit,
  enterPhase,
  header,
  indexOf,
  type StepContext,
  sendParties,
  sign,
} from './step-context.ts';
import type { Round1Entry } from './types.ts';

/** Broadcasts the hash of this dealer's round 1 message. */
export function beginCommit(context: StepContext, own: Round1Entry): void {
  const { signed, index } = context.state;
  const hash = commitHash(signed.sid, index, own);
  enterPhase(context, 'commit');
  sendParties(context, pack('commit', sign(context, 'commit', { ...header(context), hash })));
}

/** Records a dealer's hash. Only its first hash counts. */
export function onCommit(context: StepContext, message: OpenedMessage<'commit'>): void {
  const { state } = context;
  const dealer = indexOf(context, message.author);
  if (state.phase !== 'accepting' && state.phase !== 'commit') return;
  if (!state.dealing.commitsFirst || !missingCommits(context).includes(dealer)) return;
  state.commits.set(dealer, message);
  checkRevealed(context, dealer);
}

/** Returns the other dealers whose hash has not arrived. */
export const missingCommits = (context: StepContext): readonly number[] =>
  dealersOf(context).filter((i) => i !== context.state.index && !context.state.commits.has(i));

/** Sends this dealer's round 1 message. The timer of the commitment round keeps running. */
export function reveal(context: StepContext): void {
  const { state } = context;
  const own = state.round1.get(state.index);
  assert(own !== undefined, 'a dealer must have its round 1 message');
  state.phase = 'round1';
  emit(context, 'phase', { phase: state.phase });
  sendParties(context, pack('round1', own.envelope));
}

/**
 * Blames a dealer whose round 1 message does not match its hash. The two can arrive in either
 * order, so this is called for both.
 */
export function checkRevealed(context: StepContext, dealer: number): void {
  const { signed, commits, round1 } = context.state;
  const [commit, revealed] = [commits.get(dealer), round1.get(dealer)];
  if (commit === undefined || revealed === undefined) return;
  if (equalBytes(commit.payload.hash, commitHash(signed.sid, dealer, revealed))) return;
  complain(context, dealer, 'commit', [commit.envelope, revealed.envelope]);
}
