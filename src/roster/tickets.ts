/**
 * The tokens of one invitation, each with its secret. An invitation for several hosts has as many
 * ordinary tokens, so that voters of every version take them. They differ in id and key, which
 * follow from the first token and its secret: the string needs only a signature for each further
 * host.
 * @module
 */
import type { ClusterId, PeerId } from '../base/brands.ts';
import { taggedHash, toHex, utf8Bytes } from '../base/bytes.ts';
import { encode } from '../base/codec.ts';
import { assembleEnvelope, signatureOf } from '../base/envelope.ts';
import type { Signer } from '../base/ports.ts';
import { openToken, publicKeyOf, sealToken, type Token } from './invitation-token.ts';

/** Admits one host. */
export interface Ticket {
  readonly token: Token;
  /** `token` as the issuer signed it, for the join request. */
  readonly sealedToken: Uint8Array;
  /** Ed25519 seed, 32 bytes. Anybody who has it can use the token. */
  readonly secret: Uint8Array;
}

/** @param place 0 for the first host. */
function ticketParts(first: Token, secret: Uint8Array, place: number) {
  if (place === 0) return { token: first, secret };
  const own = taggedHash('bzzz/invitation-secret/1', secret, Uint8Array.of(place));
  const id = Uint8Array.of(...first.id.subarray(0, -1), place);
  return { token: { ...first, id, publicKey: publicKeyOf(own) }, secret: own };
}

/**
 * @param common what the tokens have in common.
 * @param id 16 random bytes. The last one numbers the hosts if there are several.
 * @param secret 32 random bytes.
 */
export function sealTickets(
  issuer: Signer,
  common: Omit<Token, 'v' | 'id' | 'publicKey'>,
  { id, secret, hosts }: { id: Uint8Array; secret: Uint8Array; hosts: number },
): readonly [Ticket, ...Ticket[]] {
  const firstId = hosts === 1 ? id : Uint8Array.of(...id.subarray(0, -1), 0);
  const first: Token = { v: 1, ...common, id: firstId, publicKey: publicKeyOf(secret) };
  const seal = (place: number): Ticket => {
    const parts = ticketParts(first, secret, place);
    return { ...parts, sealedToken: sealToken(issuer, parts.token) };
  };
  return [seal(0), ...Array.from({ length: hosts - 1 }, (_, i) => seal(i + 1))];
}

/** What the string has of a further ticket. */
export const ticketSignature = ({ sealedToken }: Ticket): Uint8Array => signatureOf(sealedToken);

/** @throws BAD_MESSAGE: a signature is not the issuer's for the token of its place. */
export const openFurther = (
  clusterId: ClusterId,
  first: Ticket,
  signatures: readonly Uint8Array[],
): readonly Ticket[] =>
  signatures.map((signature, i) => {
    const { token, secret } = ticketParts(first.token, first.secret, i + 1);
    const sealedToken = assembleEnvelope(first.sealedToken, { payload: encode(token), signature });
    return { token: openToken(clusterId, sealedToken).token, sealedToken, secret };
  });

/** The invitations of one string have this in common, as hex. */
export const seriesOf = (id: string): string => id.slice(0, -2);

/** Where a host begins, so that hosts with the same string seldom try the same token. */
export const firstPlace = (peer: PeerId, tickets: number): number =>
  Number.parseInt(toHex(taggedHash('bzzz/invitation-place/1', utf8Bytes(peer))).slice(0, 8), 16) %
  tickets;
