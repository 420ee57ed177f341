/**
 * Describes a signing session for the API: its requests, signers and refusals.
 * @module
 */

import type { PeerId } from '../../../base/brands.ts';
import { toHex } from '../../../base/bytes.ts';
import type { SessionResponse } from '../../api/responses.ts';
import { reportedUser } from '../../policy/guard.ts';
import { requestTagOf } from '../../proposal.ts';
import { requestIdsOf } from '../../request-id.ts';
import type { SessionDescription } from '../../runtime/kind.ts';
import { describeKeySession } from '../../runtime/kind.ts';
import type { PartyState, SessionView } from '../../sessions/fold.ts';
import { isResultNote } from '../../sessions/fold.ts';
import { optionFields, optionsOf } from '../../signing-options.ts';
import type { SignedProposal, SignProposal } from '../../types.ts';
import type { SignContext } from './context.ts';
import type { Refusal } from './machine/messages.ts';
import type { SigningSession } from './session.ts';

/** @param session undefined if the session is not active on this host. */
export function describeSigning(
  signed: SignedProposal<SignProposal>,
  view: SessionView,
  session: SigningSession | undefined,
  context: SignContext,
): SessionDescription {
  const { sid, proposal } = signed;
  const { deps, results } = context;
  const key = deps.keyring.byId(proposal.keyId)?.key;
  const requestIds = requestIdsOf(proposal);
  const notes = deps.sessions.get(sid)?.notes;
  const items = proposal.items.map((item, i) => ({
    messageHash: toHex(item.messageHash),
    ...optionFields(optionsOf(item)),
    requestId: requestIds[i] ?? '',
    ...(notes?.[i] && { meta: notes[i] }),
  }));
  const signers = requestIds.map((id) => results.signersOf(sid, id)).find(Boolean);
  return {
    ...describeKeySession(proposal.keyId, key),
    purpose: proposal.purpose,
    requester: proposal.proposer,
    ...(items.length > 1
      ? { items }
      : { ...items[0], askId: requestTagOf(proposal), ...callerOf(session) }),
    ...refusalsOf(new Map(session?.items.flatMap((item) => [...session.refusalsOf(item)]))),
    // If a session ends quickly, only its proposer sends events. The result still names all
    // signers, and so does the proposer's event.
    completedBy:
      (view.state === 'completed' ? signers : undefined) ?? reportedSigners(signed, view, context),
  };
}

/** Names the caller of a session's only item, if it is a user or the key is a managed CA. */
function callerOf(
  session: SigningSession | undefined,
): Pick<SessionResponse, 'requestedBy' | 'deadline'> {
  const [item] = session?.items ?? [];
  const by = item?.content.origin?.by;
  if (!session || !item || !by || !(reportedUser(by) || session.key.ca)) return {};
  return { requestedBy: by, deadline: session.deadlineOf(item) };
}

/**
 * The signers that the proposer's event or unverified result names. No signature backs that claim, so
 * it must not overrule a holder's own report that it refused or failed, or this host's knowledge that
 * it took no part.
 */
function reportedSigners(
  { sid, proposal }: SignedProposal<SignProposal>,
  view: SessionView,
  { deps, self }: SignContext,
): readonly PeerId[] {
  if (view.state !== 'completed') return [];
  const report = view.events.find(
    ({ event }) =>
      (event.author === proposal.proposer && event.kind === 'completed') ||
      (event.author === self && isResultNote(event)),
  );
  const tookPart = deps.sessions.get(sid)?.participating === true;
  return (report?.event.data.signers ?? []).filter(
    (peer) => OPEN.has(view.parties.get(peer)) && (peer !== self || tookPart),
  );
}

/** The states in which a holder of a key share may still sign. */
const OPEN: ReadonlySet<unknown> = new Set<PartyState>(['invited', 'joined', 'running']);

function refusalsOf(refusals: ReadonlyMap<PeerId, Refusal>): Pick<SessionResponse, 'refusals'> {
  if (refusals.size === 0) return {};
  return {
    refusals: [...refusals].map(([peerId, { rule, reason }]) => ({
      peerId,
      ...(rule === undefined ? {} : { rule }),
      ...(reason === undefined ? {} : { reason }),
    })),
  };
}
