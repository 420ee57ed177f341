/**
 * The token that an operator copies to other hosts, so that they join a key that waits for its
 * parties. It names the proposer, its addresses and the terms. It is not secret: only a member can
 * use it, and Noise authenticates members.
 *
 * ```
 * "bzzz-join1" base32( envelope of DAG-CBOR{v, clusterId, jti, name, suite, threshold, parties,
 *                                           ttlMs, addresses} )
 * ```
 * @module
 */
import { base32 } from 'multiformats/bases/base32';
import { z } from 'zod';
import type { ClusterId, PeerId } from '../../../base/brands.ts';
import { fromHex, toBase32, toHex } from '../../../base/bytes.ts';
import { decode, encode, field, wireObject } from '../../../base/codec.ts';
import { openEnvelope } from '../../../base/envelope.ts';
import { BzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import type { Signer } from '../../../base/ports.ts';
import { JTI_BYTES } from '../../runtime/wire.ts';

const PREFIX = 'bzzz-join1';
/**
 * The cluster is in the payload, not in the domain, so a token of another cluster is recognised.
 */
const DOMAIN = 'bzzz/gathering/1';
const ADDRESS_BYTES = 256;
/** Longest text of a token. */
export const MAX_TOKEN_LENGTH = 6_000;

const tokenSchema = wireObject({
  v: z.literal(1),
  clusterId: field.bytes(32),
  /** Names the gathering; drawn by its proposer. */
  jti: field.bytes(JTI_BYTES),
  name: field.text(LIMITS.nameBytes),
  suite: field.text(32),
  threshold: z.int().min(2).max(LIMITS.parties),
  parties: z.int().min(2).max(LIMITS.parties),
  /** How long the proposer waits, from when it signed this. */
  ttlMs: z.int().min(1).max(LIMITS.sessionTtlMs),
  addresses: z.array(field.text(ADDRESS_BYTES)).max(LIMITS.invitationAddresses).readonly(),
});

type TokenPayload = Readonly<z.infer<typeof tokenSchema>>;

/** The content of a token. */
export interface EnrollmentToken extends Omit<TokenPayload, 'v' | 'clusterId'> {
  /** The host that signed it, and waits. */
  readonly proposer: PeerId;
}

/** Signs a token. @returns its text. */
export function signEnrollmentToken(
  clusterId: ClusterId,
  { addresses, ...token }: Omit<EnrollmentToken, 'proposer'>,
  signer: Signer,
): string {
  const usable = addresses.filter((addr) => addr.length <= ADDRESS_BYTES);
  const signed: TokenPayload = {
    v: 1,
    clusterId: new Uint8Array(fromHex(clusterId) ?? []),
    ...token,
    addresses: usable.slice(0, LIMITS.invitationAddresses),
  };
  return PREFIX + toBase32(signer.seal(DOMAIN, encode(signed)));
}

/**
 * Reads a pasted token; spaces and line breaks inside are ignored.
 * @throws BAD_MESSAGE: no token, cut off or altered; UNAUTHORISED: of another cluster.
 */
export function openEnrollmentToken(text: string, clusterId: ClusterId): EnrollmentToken {
  const { signer, payload } = openEnvelope(DOMAIN, unwrap(text));
  const signed = decode('join token', tokenSchema, payload, MAX_TOKEN_LENGTH);
  const { v: _v, clusterId: cluster, ...token } = signed;
  if (toHex(cluster) !== clusterId) {
    throw new BzzzError('UNAUTHORISED', 'the token is of another cluster', {
      why: `it is for ${toHex(cluster)}, and this host belongs to ${clusterId}`,
      hint: 'run the command on a host of the cluster that waits',
    });
  }
  return { ...token, proposer: signer };
}

function unwrap(text: string): Uint8Array {
  const packed = text.replace(/\s+/g, '').toLowerCase();
  if (!packed.startsWith(PREFIX)) throw invalidToken(`it does not begin with ${PREFIX}`);
  if (packed.length > MAX_TOKEN_LENGTH) throw invalidToken('it is too long');
  const body = packed.slice(PREFIX.length);
  try {
    const bytes = base32.baseDecode(body);
    if (toBase32(bytes) === body) return bytes;
  } catch {
    // The library's message about a letter would not help the operator.
  }
  throw invalidToken('it is cut off or was altered');
}

const invalidToken = (why: string): BzzzError =>
  new BzzzError('BAD_MESSAGE', 'this is not a valid join token', {
    why,
    hint: 'copy the whole text that was printed when the key was asked for',
  });
