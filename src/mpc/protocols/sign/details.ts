/**
 * The parts of a signing session's items that only the holders get: the messages, and the *details*,
 * which are the callers, notes and evidence. The proposal has the hashes of both, so a host that
 * relays it can alter nothing.
 * @module
 */
import { z } from 'zod';
import type { PeerId } from '../../../base/brands.ts';
import { equalBytes, sha256, toHex } from '../../../base/bytes.ts';
import { decode, encode, field, wireObject } from '../../../base/codec.ts';
import { BzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import type { Logger } from '../../../base/ports.ts';
import { CLAIM_BYTES } from '../../policy/authority.ts';
import { preimageHash } from '../../policy/preimage.ts';
import { metaSchema } from '../../proposal.ts';
import { evidenceSchema } from '../../runtime/users.ts';
import { DETAILS_BYTES, type ProposeBody } from '../../runtime/wire.ts';
import { callerSchema } from '../../sessions/approver.ts';
import { claimOf, operationIdSchema, originFields } from '../../sessions/origin.ts';
import type { RegisterOptions } from '../../sessions/store.ts';
import { optionsOf } from '../../signing-options.ts';
import type { SignedProposal, SignProposal } from '../../types.ts';
import type { ReceivedItem, SentItem } from './item-types.ts';
import { readSingleItem } from './legacy.ts';

const detailsSchema = wireObject({
  items: z
    .array(
      wireObject({
        by: callerSchema,
        remainingMs: originFields.remainingMs,
        meta: metaSchema.exactOptional(),
        operationId: operationIdSchema,
        /** An index into `evidence`. One signed request may cover several items. */
        evidence: field.uint.exactOptional(),
        shownHash: field.bytes(32).exactOptional(),
        claim: field.bytesUpTo(CLAIM_BYTES).exactOptional(),
      }),
    )
    .max(LIMITS.sharesPerSession),
  evidence: z.array(evidenceSchema).max(LIMITS.sharesPerSession),
});

/** Returns the fields that carry the items in a proposal's frame. */
export function writeItems(
  items: readonly SentItem[],
): Pick<ProposeBody, 'messages' | 'preimages'> & { readonly details: Uint8Array } {
  const statements = [...new Set(items.flatMap(({ evidence }) => evidence ?? []))];
  const details = encode({
    items: items.map(
      ({ origin: { by, remainingMs }, meta, operationId, evidence, shown, claim }) => ({
        by,
        remainingMs,
        ...(meta !== undefined && { meta }),
        ...(operationId && { operationId }),
        ...(evidence && { evidence: statements.indexOf(evidence) }),
        ...(shown && { shownHash: preimageHash(shown) }),
        ...(claim && { claim }),
      }),
    ),
    evidence: statements,
  });
  const messages = items.flatMap(({ message }) => (message === null ? [] : [message]));
  const shared = items.map(({ shown }) => shown ?? null);
  const preimages = shared.map((shown, i) => (shared.indexOf(shown) === i ? shown : null));
  return {
    details,
    ...(messages.length > 0 && { messages }),
    ...(preimages.some(Boolean) && { preimages }),
  };
}

/**
 * Reads the items of a proposal. The caller must compare the messages with their hashes.
 * @throws BAD_MESSAGE if the details are malformed, or are not those that the proposer signed.
 */
export function receiveItems(
  from: PeerId,
  signed: SignedProposal<SignProposal>,
  body: ProposeBody,
  log: Logger,
): readonly ReceivedItem[] {
  const { items, detailsHash } = signed.proposal;
  if (detailsHash === undefined) return [readSingleItem(from, signed, body, log)];
  const { details, messages, preimages } = body;
  const altered = (): BzzzError =>
    new BzzzError('BAD_MESSAGE', `signing request from ${from} does not match its proposal`);
  if (details === undefined || !equalBytes(sha256(details), detailsHash)) throw altered();
  if ([messages, preimages].some((list) => list && list.length > items.length)) throw altered();
  const read = decode('signing request', detailsSchema, details, DETAILS_BYTES);
  const known = new Map<string, Uint8Array>();
  return items.map((proposed, position) => {
    const item = read.items[position];
    const hash = item?.shownHash && toHex(item.shownHash);
    const sent = preimages?.[position];
    if (sent) known.set(toHex(preimageHash(sent)), sent);
    const shown = hash === undefined ? undefined : known.get(hash);
    if (item === undefined || !isHashOf(sent ?? shown, item.shownHash)) throw altered();
    const { by, remainingMs, meta, operationId, claim } = item;
    const origin = { by, remainingMs, ...(claim && { claimHash: sha256(claim) }) };
    return {
      message: messages?.[position] ?? null,
      shown,
      options: optionsOf(proposed),
      origin,
      client: claimOf(by, operationId),
      meta,
      evidence: item.evidence === undefined ? undefined : read.evidence[item.evidence],
      claim,
    };
  });
}

/** True if both are missing, or if they match. */
export const isHashOf = (bytes: Uint8Array | undefined, hash: Uint8Array | undefined): boolean =>
  bytes && hash ? equalBytes(preimageHash(bytes), hash) : bytes === hash;

/** Returns what the record of a session says about its items. */
export function recordedOf(
  items: readonly Pick<ReceivedItem, 'meta' | 'client'>[],
): Pick<RegisterOptions, 'meta' | 'notes' | 'client'> {
  const [first, second] = items;
  if (second === undefined) return { meta: first?.meta, client: first?.client };
  return items.some(({ meta }) => meta !== undefined)
    ? { notes: items.map(({ meta }) => meta ?? null) }
    : {};
}
