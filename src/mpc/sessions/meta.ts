/**
 * Signs and verifies the `meta` of a signing session, which is the requester's free-text note.
 *
 * With a proposal of version 1, the note is sent next to it, in an envelope of its own. The proposer signs it together
 * with the session id, so a host that relays the proposal can drop the note, but cannot alter or
 * forge it. Key generation proposals carry `meta` as an ordinary field.
 * @module
 */
import type { SessionId } from '../../base/brands.ts';
import { decode, encode, field, wireObject } from '../../base/codec.ts';
import { openEnvelope } from '../../base/envelope.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import type { Logger, Signer } from '../../base/ports.ts';
import { metaSchema } from '../proposal.ts';
import type { SignedProposal } from '../types.ts';

/** Maximum size of a note including its envelope. */
export const SIGNED_META_BYTES = 1_024;

const payloadSchema = wireObject({ sid: field.hash<SessionId>(), meta: metaSchema });

const domainOf = ({ proposal }: SignedProposal): string => `bzzz/${proposal.clusterId}/meta/1`;

export const signMeta = (meta: string, session: SignedProposal, signer: Signer): Uint8Array =>
  signer.seal(domainOf(session), encode({ sid: session.sid, meta }));

/**
 * Returns the note, or undefined if it is missing or invalid. An invalid note is logged and
 * ignored. Otherwise a relaying host could get the request rejected by attaching an invalid note.
 */
export function openMeta(
  envelope: Uint8Array | undefined,
  session: SignedProposal,
  log: Logger,
): string | undefined {
  if (envelope === undefined) return undefined;
  try {
    const { signer, payload } = openEnvelope(domainOf(session), envelope);
    const { sid, meta } = decode('meta', payloadSchema, payload, SIGNED_META_BYTES);
    if (signer === session.proposal.proposer && sid === session.sid) return meta;
    throw new BzzzError('BAD_MESSAGE', 'meta note belongs to a different host or session');
  } catch (thrown) {
    log.info({ sessionId: session.sid, error: errorText(thrown) }, 'ignored invalid meta note');
    return undefined;
  }
}
