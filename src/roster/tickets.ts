/**
 * Tickets for an invitation string that lets several hosts join the cluster. A ticket admits one
 * host, and consists of a token signed by the inviting host plus the token's secret key. Each host
 * gets an ordinary single-use token, so that members running any release accept it. The ids and
 * keys of additional tickets are derived from the first ticket, so the invitation string needs only
 * one extra signature per host.
 * @module
 */
import type { ClusterId, PeerId } from '../base/brands.ts';
import { taggedHash, taggedHashHex } from '../base/bytes.ts';
import { encode } from '../base/codec.ts';
import { assembleEnvelope, signatureOf } from '../base/envelope.ts';
import type { Signer } from '../base/ports.ts';
import { openToken, publicKeyOf, signToken, type Token } from './invitation-token.ts';

export interface Ticket {
  readonly token: Token;
  /** The token in the issuer's signed envelope, as sent in the join request. */
  readonly signedToken: Uint8Array;
  /** A 32-byte Ed25519 seed. Anyone who has it can use the token. */
  readonly secret: Uint8Array;
}

/** Returns the token id of the ticket at `index`, given the id of any ticket in the same string. */
export const ticketId = (id: Uint8Array, index: number): Uint8Array =>
  Uint8Array.of(...id.subarray(0, -1), index);

/** Derives the token and secret of the ticket at `index`, which is 0 for the first host. */
function ticketParts(first: Token, secret: Uint8Array, index: number) {
  if (index === 0) return { token: first, secret };
  const own = taggedHash('bzzz/invitation-secret/1', secret, Uint8Array.of(index));
  const id = ticketId(first.id, index);
  return { token: { ...first, id, publicKey: publicKeyOf(own) }, secret: own };
}

/**
 * Creates and signs one ticket per host.
 * @param common the fields that all tokens share.
 * @param id 16 random bytes. With several hosts, the last byte is replaced by the ticket's index.
 * @param secret 32 random bytes.
 */
export function issueTickets(
  issuer: Signer,
  common: Omit<Token, 'v' | 'id' | 'publicKey'>,
  { id, secret, hosts }: { id: Uint8Array; secret: Uint8Array; hosts: number },
): readonly [Ticket, ...Ticket[]] {
  const firstId = hosts === 1 ? id : ticketId(id, 0);
  const first: Token = { v: 1, ...common, id: firstId, publicKey: publicKeyOf(secret) };
  const issue = (index: number): Ticket => {
    const parts = ticketParts(first, secret, index);
    return { ...parts, signedToken: signToken(issuer, parts.token) };
  };
  return [issue(0), ...Array.from({ length: hosts - 1 }, (_, i) => issue(i + 1))];
}

/**
 * Returns a ticket's signature, the only part of an additional ticket that the invitation string
 * stores.
 */
export const ticketSignature = ({ signedToken }: Ticket): Uint8Array => signatureOf(signedToken);

/**
 * Reconstructs and verifies the additional tickets.
 * @throws BAD_MESSAGE if a signature is not the issuer's for the token at that index.
 */
export const openFurther = (
  clusterId: ClusterId,
  first: Ticket,
  signatures: readonly Uint8Array[],
): readonly Ticket[] =>
  signatures.map((signature, i) => {
    const { token, secret } = ticketParts(first.token, first.secret, i + 1);
    const signedToken = assembleEnvelope(first.signedToken, { payload: encode(token), signature });
    return { token: openToken(clusterId, signedToken).token, signedToken: signedToken, secret };
  });

/** Returns the hex prefix that the token ids of all tickets in one invitation string share. */
export const seriesOf = (id: string): string => id.slice(0, -2);

/**
 * Returns the index of the ticket that a host tries first. It depends on the peer id, so that hosts
 * that share an invitation string rarely try the same ticket.
 */
export const firstTicketIndex = (peer: PeerId, tickets: number): number =>
  Number.parseInt(taggedHashHex('bzzz/invitation-place/1', peer).slice(0, 8), 16) % tickets;
