/**
 * Adapts the session store and the keyring to the lookups that the audit log needs: who requested a
 * session (a run of a threshold protocol), and for which key and message.
 * @module
 */
import type { KeyId, PeerId, SessionId } from '../base/brands.ts';
import { toHex } from '../base/bytes.ts';
import { toBzzzError } from '../base/errors.ts';
import type { SessionResponse } from '../mpc/api/responses.ts';
import type { Keyring } from '../mpc/keys/keyring.ts';
import { isSigning, keyNameOf, proposalType } from '../mpc/proposal.ts';
import type { SessionStore } from '../mpc/sessions/store.ts';
import { optionFields, optionsOf } from '../mpc/signing-options.ts';
import type { Proposal } from '../mpc/types.ts';
import type { SessionMetadata } from './event-mapping.ts';
import type { KeyDirectory } from './key-references.ts';

/** Creates a lookup of session metadata, which returns undefined for an unknown session. */
export const sessionMetadata =
  ({
    sessions,
    keyring,
    self,
  }: {
    readonly sessions: Pick<SessionStore, 'get'>;
    readonly keyring: Pick<Keyring, 'byId'>;
    readonly self: PeerId;
  }) =>
  (sessionId: string): SessionMetadata | undefined => {
    const known = sessions.get(sessionId as SessionId);
    if (known === undefined) return undefined;
    const { proposal } = known.signed;
    const { proposer, keyId = known.view.keyId } = proposal;
    const { purpose }: Proposal & { purpose?: string } = proposal;
    const items = isSigning(known.signed) ? known.signed.proposal.items : [];
    const only = items.length === 1 ? items[0] : undefined;
    return {
      action: proposalType(proposal).auditAction,
      requester: proposer === self ? 'self' : proposer,
      ...(!known.participating && proposer !== self && { isObserved: true }),
      key: keyNameOf(known.signed, keyring),
      keyId,
      purpose: purpose === '' ? undefined : purpose,
      ...(only && { messageHash: toHex(only.messageHash), ...optionFields(optionsOf(only)) }),
      ...(items.length > 1 && { items: items.length }),
      meta: known.meta,
      ...known.client,
    };
  };

/**
 * @param session finds a session or a proposed change to a key by its id. It throws NOT_FOUND or
 * CONFLICT unless exactly one matches.
 */
export const keyDirectory = (
  keyring: Pick<Keyring, 'byId' | 'byName' | 'list'>,
  session: (id: string) => Pick<SessionResponse, 'key' | 'keyId'>,
): KeyDirectory => ({
  byNameOrId(reference) {
    const byId = keyring.byId(reference as KeyId);
    return (byId === undefined ? keyring.byName(reference) : [byId]).map(({ key }) => key);
  },
  all: () => keyring.list().map(({ key }) => key),
  ofSession(id) {
    try {
      const { key: name, keyId } = session(id);
      return { ...(name === undefined ? {} : { name }), ...(keyId === undefined ? {} : { keyId }) };
    } catch (thrown) {
      if (['NOT_FOUND', 'CONFLICT'].includes(toBzzzError(thrown).code)) return undefined;
      throw thrown;
    }
  },
});
