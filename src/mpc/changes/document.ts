/**
 * Changes of keys as the control socket shows them, among the sessions.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import type { ErrorShape } from '../../base/errors.ts';
import type { KeyChangeView, SessionResponse } from '../api/documents.ts';
import { CONSENT_TTL_MS } from '../certificate/consents.ts';
import type { PendingChange, Progress } from './pending-change.ts';

/** A change in the form of a session. */
export type ChangeSession = SessionResponse & { readonly change: KeyChangeView };

const STATES = { open: 'proposed', agreed: 'ready', done: 'completed', over: 'failed' } as const;

const iso = (ms: number): string => new Date(ms).toISOString();

/** @param name of the key; @param trouble why new shares were not made yet. */
export function changeSession(
  { change, before, consents, denials, opener, sinceMs }: PendingChange,
  progress: Progress,
  name: string,
  self: PeerId,
  trouble?: ErrorShape,
): ChangeSession {
  const said = (peer: PeerId): KeyChangeView['answer'] => {
    if (consents.has(peer)) return 'approved';
    return denials.has(peer) ? 'denied' : 'waiting';
  };
  const holder = before.parties.find(({ peerId }) => peerId === self)?.role === 'persistent';
  const reason = progress.state === 'over' ? progress.reason : trouble?.message;
  return {
    // Other rules and retirements have this kind too: clients know no kind of their own for them.
    sessionId: change.id,
    kind: 'reshare',
    state: STATES[progress.state],
    keyId: change.keyId,
    key: name,
    initiator: opener,
    attempt: 0,
    ...(progress.state === 'open' ? { waitingFor: progress.waitingFor } : {}),
    parties: before.parties.map((party) => ({ ...party, state: said(party.peerId) })),
    createdAt: iso(sinceMs),
    expiresAt: iso(sinceMs + CONSENT_TTL_MS),
    ...(progress.state === 'over'
      ? { error: { code: 'REFUSED_BY_POLICY', message: progress.reason } }
      : {}),
    change: {
      state: progress.state,
      key: name,
      before,
      after: change.terms,
      answer: holder ? said(self) : 'none',
      waitingFor: progress.state === 'open' ? progress.waitingFor : [],
      needs: progress.state === 'open' ? progress.needs : 0,
      ...(reason === undefined ? {} : { reason }),
    },
    events: [],
  };
}
