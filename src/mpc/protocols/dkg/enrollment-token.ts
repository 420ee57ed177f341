/**
 * The enrollment token. When peer discovery fails, the host that proposes a new key issues this
 * token. An operator copies it to other hosts, so that they can dial the proposer and become
 * participants. The token contains the proposer's addresses and the key's parameters, signed by the
 * proposer. It is not secret: only members can use it, and the Noise handshake authenticates them.
 *
 * The text is `bzzz-join1` followed by the base32 of a signed envelope. The payload is
 * `tokenSchema` in DAG-CBOR.
 * @module
 */
import { base32 } from 'multiformats/bases/base32';
import { z } from 'zod';
import type { ClusterId, PeerId } from '../../../base/brands.ts';
import { fromHex, toBase32, toHex } from '../../../base/bytes.ts';
import { decode, encode, field, wireObject } from '../../../base/codec.ts';
import { openEnvelope } from '../../../base/envelope.ts';
import { BzzzError } from '../../../base/errors.ts';
import { withoutSpace } from '../../../base/file-text.ts';
import { LIMITS } from '../../../base/limits.ts';
import type { Signer } from '../../../base/ports.ts';
import { JTI_BYTES } from '../../runtime/wire.ts';

const PREFIX = 'bzzz-join1';
/**
 * The cluster id is in the payload and not in this signature domain, so that a token from another
 * cluster gets a specific error.
 */
const DOMAIN = 'bzzz/gathering/1';
const ADDRESS_BYTES = 256;
export const MAX_TOKEN_LENGTH = 6_000;

const tokenSchema = wireObject({
  v: z.literal(1),
  clusterId: field.bytes(32),
  /** The random id of the enrollment. */
  jti: field.bytes(JTI_BYTES),
  name: field.text(LIMITS.nameBytes),
  suite: field.text(32),
  threshold: z.int().min(2).max(LIMITS.parties),
  parties: z.int().min(2).max(LIMITS.parties),
  /** How long the proposer waits, counted from when it signed the token. */
  ttlMs: z.int().min(1).max(LIMITS.sessionTtlMs),
  addresses: z.array(field.text(ADDRESS_BYTES)).max(LIMITS.invitationAddresses).readonly(),
});

type TokenPayload = Readonly<z.infer<typeof tokenSchema>>;

export interface EnrollmentToken extends Omit<TokenPayload, 'v' | 'clusterId'> {
  /** The host that signed the token and waits for participants. */
  readonly proposer: PeerId;
}

/** Signs a token and returns its text. */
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
 * Parses and verifies a pasted token.
 * @throws BAD_MESSAGE if it is malformed, truncated or altered; UNAUTHORISED if it belongs to
 * another cluster.
 */
export function openEnrollmentToken(text: string, clusterId: ClusterId): EnrollmentToken {
  const { signer, payload } = openEnvelope(DOMAIN, unwrap(text));
  const signed = decode('join token', tokenSchema, payload, MAX_TOKEN_LENGTH);
  const { v: _v, clusterId: cluster, ...token } = signed;
  if (toHex(cluster) !== clusterId) {
    throw new BzzzError('UNAUTHORISED', 'the join token is for a different cluster', {
      why: `the token is for cluster ${toHex(cluster)}, but this host belongs to ${clusterId}`,
      hint: 'run the command on a host in the cluster that issued the token',
    });
  }
  return { ...token, proposer: signer };
}

function unwrap(text: string): Uint8Array {
  const packed = withoutSpace(text).toLowerCase();
  if (!packed.startsWith(PREFIX)) throw invalidToken(`the token must start with ${PREFIX}`);
  if (packed.length > MAX_TOKEN_LENGTH) throw invalidToken('the token is too long');
  const body = packed.slice(PREFIX.length);
  try {
    const bytes = base32.baseDecode(body);
    if (toBase32(bytes) === body) return bytes;
  } catch {
    // The decoder's error names a character, which would not help the operator.
  }
  throw invalidToken('the token is truncated or was modified');
}

const invalidToken = (why: string): BzzzError =>
  new BzzzError('BAD_MESSAGE', 'invalid join token', {
    why,
    hint: 'copy the entire token that `bzzz key create` printed',
  });
