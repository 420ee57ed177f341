/**
 * Signs and verifies the *origin* of a session: who made the request, and how long the client
 * waits. A request can span many sessions, so its deadline is not that of a session.
 *
 * A proposal of version 1 has an origin only if the caller is a user, or if the key is a managed CA. It
 * travels next to the proposal, like the note in meta.ts. A host that relays the proposal can drop the origin, but cannot alter it.
 * A user's proposal therefore has a flag, which makes it invalid without the origin.
 * @module
 */
import { z } from 'zod';
import type { PeerId, SessionId } from '../../base/brands.ts';
import { decode, encode, field, wireObject } from '../../base/codec.ts';
import { openEnvelope } from '../../base/envelope.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Logger, Signer } from '../../base/ports.ts';
import { OPERATION_ID } from '../../base/token-text.ts';
import { type Attribution, reportedUser } from '../policy/guard.ts';
import type { Origin, SignedProposal } from '../types.ts';
import { callerSchema } from './approver.ts';

/** Maximum size of an origin including its envelope. */
export const SIGNED_ORIGIN_BYTES = 1_024;

export const originFields = {
  by: callerSchema,
  remainingMs: z.int().min(0).max(LIMITS.signRequestMs),
};

export const operationIdSchema = z.string().regex(OPERATION_ID).exactOptional();

const payloadSchema = wireObject({
  sid: field.hash<SessionId>(),
  ...originFields,
  claimHash: field.bytes(32).exactOptional(),
});

/** Who asked for a signature, according to another host. It must never decide anything. */
export interface ClientClaim extends Partial<Attribution> {
  /** The caller on the requesting host, such as `token ci`. */
  readonly claimedClient: string;
  /** The host that passed the claim on and could have altered it, if it was not the requester. */
  readonly relayedBy?: PeerId;
  /** Correlates the hosts' audit entries. */
  readonly operationId?: string | undefined;
}

/** Describes a caller whom the proposer has named under its signature. */
export const claimOf = (by: string, operationId?: string): ClientClaim => ({
  claimedClient: by,
  ...reportedUser(by),
  operationId,
});

/**
 * Reads the caller that a signing proposal of version 1 names for the audit log.
 * @param client is used if there is no origin. It is unsigned, which saves a signature and a
 * verification, so only the connection to `from` authenticates it. It cannot name a user.
 * @returns undefined if the caller is missing or malformed.
 */
export function clientClaim(
  client: string | undefined,
  from: PeerId,
  { proposal }: SignedProposal,
  origin?: Origin,
): ClientClaim | undefined {
  if (origin !== undefined) return claimOf(origin.by);
  const { data: claimedClient } = callerSchema.safeParse(client);
  if (claimedClient === undefined || reportedUser(claimedClient)) return undefined;
  return from === proposal.proposer ? { claimedClient } : { claimedClient, relayedBy: from };
}

const domainOf = ({ proposal }: SignedProposal): string => `bzzz/${proposal.clusterId}/origin/1`;

export const signOrigin = (origin: Origin, session: SignedProposal, signer: Signer): Uint8Array =>
  signer.seal(domainOf(session), encode({ sid: session.sid, ...origin }));

/** Returns undefined if the origin is missing or invalid. An invalid origin is logged. */
export function openOrigin(
  envelope: Uint8Array | undefined,
  session: SignedProposal,
  log: Logger,
): Origin | undefined {
  if (envelope === undefined) return undefined;
  try {
    const { signer, payload } = openEnvelope(domainOf(session), envelope);
    const { sid, ...origin } = decode('origin', payloadSchema, payload, SIGNED_ORIGIN_BYTES);
    if (signer === session.proposal.proposer && sid === session.sid) return origin;
    throw new BzzzError('BAD_MESSAGE', 'request origin belongs to a different host or session');
  } catch (thrown) {
    const fields = { sessionId: session.sid, error: errorText(thrown) };
    log.info(fields, 'ignored invalid request origin');
    return undefined;
  }
}
