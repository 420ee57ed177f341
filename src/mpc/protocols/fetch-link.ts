/**
 * Handles a proposal that does not say which shares it uses (`link`). Version 0.3 omits that field
 * if it lacks the receiver's announcement. The field can become required in the release after 0.4.
 * @module
 */
import type { PeerId, SessionId } from '../../base/brands.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import { checkSender, ensureKey } from '../runtime/admit.ts';
import type { RepairProposal, SignProposal } from '../types.ts';
import type { ProtocolContext } from './context.ts';

/**
 * Asks the sender of a proposal for its link.
 * @returns undefined for epoch 0, which has only one set of shares.
 * @throws BUSY if the sender does not report it; the errors of `ensureKey` and `checkSender`.
 */
export async function fetchLink(
  from: PeerId,
  proposal: SignProposal | RepairProposal,
  context: ProtocolContext,
): Promise<SessionId | undefined> {
  if (proposal.keyEpoch === 0) return undefined;
  const { key } = await ensureKey(from, proposal, context);
  checkSender(from, proposal.proposer, key.parties);
  try {
    return await context.states.linkOf(key.keyId, from);
  } catch (thrown) {
    // The sender chooses the error, so it must not pass for this host's own refusal.
    throw new BzzzError(
      'BUSY',
      `${from} has not reported which shares of key ${key.name} it uses`,
      {
        why: errorText(thrown),
        hint: 'retry in a few seconds',
      },
    );
  }
}
