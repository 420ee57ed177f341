/**
 * FROST round one on a holder of a key share (RFC 9591 §5.1). The holder generates a nonce pair for
 * one attempt of one coordinator and replies with its commitment. The pair is never used for
 * another attempt. A slot identifies an attempt by its coordinator and the coordinator's counters.
 * @module
 */

import { BzzzError } from '../../../../base/errors.ts';
import { type MessageOf, type Received, signMessage } from './messages.ts';
import { slotOf } from './package.ts';
import type { Slot } from './session-nonces.ts';
import {
  canSign,
  frostSuite,
  type StepContext,
  send,
  sendSigned,
  setTimer,
  slotName,
} from './step-context.ts';
import type { SignedCommitment } from './types.ts';

/**
 * Handles a coordinator's request, unless this host has yielded to another session.
 * @param respond {@link sendCommitment}, or its counterpart for ECDSA.
 * @throws BAD_MESSAGE if this host cannot sign.
 */
export function onCommitRequest(
  context: StepContext,
  received: Received<MessageOf<'commitRequest'>>,
  respond: (context: StepContext, slot: Slot) => void,
): void {
  const { state } = context;
  const { author } = received;
  if (state.supersededBy !== undefined) {
    send(context, [author], { kind: 'superseded', by: state.supersededBy });
    return;
  }
  if (!canSign(context)) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `${author} requested a commitment, but this host cannot sign at this point`,
      {
        why: 'this host has no share, or has left the session',
      },
    );
  }
  respond(context, slotOf(received));
}

/** A repeated request gets the same commitment; a later attempt gets a new one. */
export function sendCommitment(context: StepContext, slot: Slot): void {
  const { state } = context;
  const { coordinator: author } = slot;
  const known = state.sessionNonces.commitmentFor(slot);
  if (known !== undefined) {
    sendSigned(context, [author], known);
    return;
  }
  if (!state.sessionNonces.isOpen(slot)) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `${author} requested a commitment for attempt ${slotName(slot)}, which has ended`,
    );
  }
  const commitment = makeCommitment(context, slot);
  if (commitment !== undefined) sendSigned(context, [author], commitment.envelope);
  noteProgress(context, slot, 'request');
}

/**
 * Generates and keeps the nonces for a slot. Returns their commitment, or undefined without a key
 * share.
 */
export function makeCommitment(
  { state, deps }: StepContext,
  slot: Slot,
): SignedCommitment | undefined {
  const { start, sid } = state.session;
  if (start.share === undefined) return undefined;
  const { nonces, commitment } = frostSuite(deps).commit(start.share, deps.random);
  const { hiding, binding, index } = commitment;
  const { coordinator, boot, counter } = slot;
  const holderBoot = start.boot;
  const envelope = signMessage(
    sid,
    { kind: 'commitment', driver: coordinator, boot, counter, holderBoot, hiding, binding },
    deps,
  );
  state.sessionNonces.put({ slot, nonces, commitment, envelope });
  return { author: deps.self, index, holderBoot, hiding, binding, envelope };
}

/**
 * Restarts the takeover timer because a coordinator made progress. When that timer fires, this
 * holder becomes a coordinator itself. Each `step` of an attempt restarts it only once, and each
 * coordinator gets a limited number of restarts. Otherwise a faulty coordinator could stall the
 * session until its deadline.
 */
export function noteProgress(context: StepContext, slot: Slot, step: string): void {
  const { state, deps } = context;
  if (
    state.session.rank === 0 ||
    state.coordination !== undefined ||
    slot.coordinator === deps.self
  )
    return;
  const steps = state.progress.get(slot.coordinator) ?? new Set<string>();
  const name = `${slotName(slot)}/${step}`;
  if (steps.has(name) || steps.size >= deps.timing.maxProgressSteps) return;
  state.progress.set(slot.coordinator, new Set([...steps, name]));
  setTimer(context, 'takeover', state.takeoverRank * deps.timing.takeoverMs);
}
