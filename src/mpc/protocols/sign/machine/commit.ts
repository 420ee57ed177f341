/**
 * A holder's first round (RFC 9591 §5.1): it commits to a nonce pair for one attempt of one driver.
 * The pair serves no other attempt.
 * @module
 */
import { BzzzError } from '../../../../base/errors.ts';
import { type Context, canSign, send, sendSealed, setTimer, slotName } from './draft.ts';
import { type MessageOf, type Received, sealMessage } from './messages.ts';
import { slotOf } from './package.ts';
import type { SignedCommitment } from './types.ts';
import type { Slot } from './vault.ts';

/** Answers a driver: a repeated request gets the same commitment, a later attempt a new one. */
export function onCommitRequest(
  context: Context,
  received: Received<MessageOf<'commitRequest'>>,
): void {
  const { state } = context;
  const { author } = received;
  const slot = slotOf(received);
  if (state.supersededBy !== undefined) {
    send(context, [author], { kind: 'superseded', by: state.supersededBy });
    return;
  }
  if (!canSign(context)) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `${author} asked for this host's part of a signature too early, or too late`,
      {
        why: 'its operator has not agreed yet, or this host is out of the session',
      },
    );
  }
  const known = state.vault.commitmentFor(slot);
  if (known !== undefined) {
    sendSealed(context, [author], known);
    return;
  }
  if (!state.vault.isOpen(slot)) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `${author} asks too late: its attempt ${slotName(slot)} is over`,
    );
  }
  const commitment = makeCommitment(context, slot);
  if (commitment !== undefined) sendSealed(context, [author], commitment.envelope);
  noteProgress(context, slot, 'request');
}

/** Draws nonces for a slot and keeps them in the vault. @returns undefined without a share. */
export function makeCommitment({ state, deps }: Context, slot: Slot): SignedCommitment | undefined {
  const { start, sid } = state.session;
  if (start.share === undefined) return undefined;
  const { nonces, commitment } = deps.suite.commit(start.share, deps.random);
  const { hiding, binding, index } = commitment;
  const holderBoot = start.boot;
  const envelope = sealMessage(
    sid,
    { kind: 'commitment', ...slot, holderBoot, hiding, binding },
    deps,
  );
  state.vault.put({ slot, nonces, commitment, envelope });
  return { author: deps.self, index, holderBoot, hiding, binding, envelope };
}

/**
 * Restarts the wait before the next holder takes over, because a driver made progress. Each step
 * counts once, and each driver has a limited number of them: a faulty driver could otherwise hold
 * everybody until the deadline.
 */
export function noteProgress(context: Context, slot: Slot, step: string): void {
  const { state, deps } = context;
  if (state.session.rank === 0 || state.drive !== undefined || slot.driver === deps.self) return;
  const steps = state.progress.get(slot.driver) ?? new Set<string>();
  const name = `${slotName(slot)}/${step}`;
  if (steps.has(name) || steps.size >= deps.timing.patienceSteps) return;
  state.progress.set(slot.driver, new Set([...steps, name]));
  setTimer(context, 'takeover', state.turn * deps.timing.rankMs);
}
