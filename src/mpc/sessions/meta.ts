/**
 * The `meta` of a signing session on the wire. Earlier releases refuse signing proposals with
 * unknown fields, so it travels beside the proposal. The proposer signs it together with the session
 * id: a holder that relays the proposal can drop the note, but cannot change or invent one.
 *
 * A key proposal has its `meta` as a field.
 * @module
 */
import type { SessionId } from '../../base/brands.ts';
import { decode, encode, field, wireObject } from '../../base/codec.ts';
import { openEnvelope } from '../../base/envelope.ts';
import { BzzzError, textOf } from '../../base/errors.ts';
import type { Logger, Signer } from '../../base/ports.ts';
import { metaSchema } from '../proposal.ts';
import type { SealedProposal } from '../types.ts';

/** The longest note with its envelope. */
export const SEALED_META_BYTES = 1_024;

const payloadSchema = wireObject({ sid: field.hash<SessionId>(), meta: metaSchema });

const domainOf = ({ proposal }: SealedProposal): string => `bzzz/${proposal.clusterId}/meta/1`;

export const sealMeta = (meta: string, session: SealedProposal, signer: Signer): Uint8Array =>
  signer.seal(domainOf(session), encode({ sid: session.sid, meta }));

/**
 * @returns undefined if there is no valid note. An invalid one is logged and ignored, so that a
 *   relaying holder cannot use it to have the request refused.
 */
export function openMeta(
  envelope: Uint8Array | undefined,
  session: SealedProposal,
  logger: Logger,
): string | undefined {
  if (envelope === undefined) return undefined;
  try {
    const { signer, payload } = openEnvelope(domainOf(session), envelope);
    const { sid, meta } = decode('meta', payloadSchema, payload, SEALED_META_BYTES);
    if (signer === session.proposal.proposer && sid === session.sid) return meta;
    throw new BzzzError('BAD_MESSAGE', 'the note belongs to another host or session');
  } catch (thrown) {
    logger.info({ sessionId: session.sid, error: textOf(thrown) }, 'ignored an invalid meta');
    return undefined;
  }
}
