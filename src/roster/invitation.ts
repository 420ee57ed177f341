/**
 * The invitation string. `bzzz invite` prints it, and `bzzz join` on another host needs nothing
 * else to join the cluster. The string contains a secret and must never be logged.
 *
 * The format is `"bzzz1" + base32(payload || checksum)`. The checksum, the first 4 bytes of a
 * tagged SHA-256, detects truncation and typos. Base32 is case-insensitive and can be selected with
 * a double click.
 *
 * The payload is the DAG-CBOR map `{v, genesis, token, secret, checkpoint, addresses, further?,
 * accessList?, hardened?, name?, members?}`. The genesis is the first record of the cluster's membership log, and the checkpoint
 * identifies the log's newest entry. The token, signed by the inviting host, and its secret form a
 * ticket, which admits one host. `further` holds one signature for each additional ticket (see
 * tickets.ts). `name` and `members` only help to find the cluster.
 * @module
 */
import { multiaddr } from '@multiformats/multiaddr';
import { base32 } from 'multiformats/bases/base32';
import { z } from 'zod';
import type { PeerId } from '../base/brands.ts';
import { equalBytes, taggedHash, toBase32 } from '../base/bytes.ts';
import { decode, encode, field, wireObject } from '../base/codec.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { withoutSpace } from '../base/file-text.ts';
import { LIMITS } from '../base/limits.ts';
import type { Checkpoint } from './chain.ts';
import { rosterField } from './fields.ts';
import { decodeGenesis, type Genesis } from './genesis.ts';
import { openToken, publicKeyOf } from './invitation-token.ts';
import { openFurther, type Ticket, ticketSignature } from './tickets.ts';

/** A member and its multiaddrs, best first and without the peer id. */
export interface Contact {
  readonly peerId: PeerId;
  readonly addrs: readonly string[];
}

/**
 * A decoded invitation whose parts are known to be consistent. It is also the first host's ticket.
 */
export interface Invitation extends Ticket {
  readonly genesis: Genesis;
  readonly issuer: PeerId;
  /** Tickets for additional hosts. They differ from the first only in id and secret. */
  readonly further: readonly Ticket[];
  /**
   * The newest entry of the issuer's membership log. A joining host accepts only a log that
   * contains this entry.
   */
  readonly checkpoint: Checkpoint;
  /** The issuer's multiaddrs, best first. */
  readonly addresses: readonly string[];
  /** For messages only, because nothing authenticates it. */
  readonly issuerName?: string | undefined;
  /** Other members, which forward the join request if the new host cannot reach the issuer. */
  readonly members?: readonly Contact[] | undefined;
  /** The hash of the issuer's access list, which the joining host takes as its first. */
  readonly accessList?: string | undefined;
  /** Whether the new host needs the approval of two hosts. */
  readonly hardened?: boolean | undefined;
}

const PREFIX = 'bzzz1';
const CHECKSUM_BYTES = 4;
const ADDRESS_BYTES = 256;
const ADDRESSES_PER_MEMBER = 2;
/** Members choose their own addresses, which must not make an invitation invalid or long. */
const MEMBER_ADDRESS = /^\/(?:ip[46]|dns[46]?)\/[\w.:-]{1,100}\/tcp\/\d+$/;
/** A Linux terminal cuts a pasted line after this many characters. */
const LINE_CHARACTERS = 4_095;

const invitationSchema = wireObject({
  v: z.literal(1),
  genesis: field.bytesUpTo(LIMITS.genesisBytes),
  token: field.bytesUpTo(LIMITS.invitationBytes),
  secret: field.bytes(32),
  checkpoint: wireObject({ epoch: field.epoch, head: rosterField.hash }),
  addresses: z.array(field.bytesUpTo(ADDRESS_BYTES)).max(LIMITS.invitationAddresses),
  further: z
    .array(field.bytes(64))
    .min(1)
    .max(LIMITS.invitationHosts - 1)
    .exactOptional(),
  accessList: field.hash().exactOptional(),
  hardened: z.literal(true).exactOptional(),
  name: rosterField.memberName.exactOptional(),
  members: z
    .array(
      z.tuple([
        rosterField.peerId,
        z.array(field.bytesUpTo(ADDRESS_BYTES)).max(ADDRESSES_PER_MEMBER),
      ]),
    )
    .max(LIMITS.invitationMembers)
    .exactOptional(),
});

const checksum = (bytes: Uint8Array): Uint8Array =>
  taggedHash('bzzz/invitation-checksum/1', bytes).subarray(0, CHECKSUM_BYTES);

/**
 * Encodes an invitation, with at most {@link LIMITS.invitationAddresses} distinct addresses. Other
 * members are omitted if the string would not fit in a terminal's line.
 * @throws BAD_USAGE if an address is invalid.
 */
export function encodeInvitation(
  parts: Omit<Invitation, 'token' | 'issuer' | 'further'>,
  further: readonly Ticket[] = [],
): string {
  const addresses = [...new Set(parts.addresses)].slice(0, LIMITS.invitationAddresses);
  const name = rosterField.memberName.safeParse(parts.issuerName).data;
  const members = usableContacts(parts.members ?? []).map(({ peerId, addrs }) => [
    peerId,
    addrs.map(addressBytes),
  ]);
  const bytes = encode({
    v: 1,
    genesis: parts.genesis.bytes,
    token: parts.signedToken,
    secret: parts.secret,
    checkpoint: parts.checkpoint,
    addresses: addresses.map(addressBytes),
    ...(further.length === 0 ? {} : { further: further.map(ticketSignature) }),
    ...(name && { name }),
    ...(members.length > 0 && { members }),
    ...(parts.accessList && { accessList: parts.accessList }),
    ...(parts.hardened && { hardened: true }),
  });
  const text = PREFIX + toBase32(Buffer.concat([bytes, checksum(bytes)]));
  if (text.length <= LINE_CHARACTERS || members.length === 0) return text;
  return encodeInvitation({ ...parts, members: [] }, further);
}

const usableContacts = (all: readonly Contact[]): readonly Contact[] =>
  all
    .map(({ peerId, addrs }) => ({
      peerId,
      addrs: addrs.filter((addr) => MEMBER_ADDRESS.test(addr)).slice(0, ADDRESSES_PER_MEMBER),
    }))
    .filter(({ addrs }) => addrs.length > 0)
    .slice(0, LIMITS.invitationMembers);

const addressText = (bytes: Uint8Array): string => multiaddr(bytes).toString();

function addressBytes(address: string): Uint8Array {
  try {
    const { bytes } = multiaddr(address);
    if (bytes.length <= ADDRESS_BYTES) return bytes;
  } catch {
    // Fall through to the error below, which names the address.
  }
  throw new BzzzError('BAD_USAGE', `cannot use address "${address}" in an invitation`, {
    hint: 'set BZZZ_ANNOUNCE_ADDRS or BZZZ_LISTEN to a valid address, such as /ip4/192.168.1.10/tcp/4750',
  });
}

/**
 * Parses a string that an operator pasted.
 * @throws INVALID_INVITATION with a reason that never contains the secret.
 */
export function parseInvitation(text: string): Invitation {
  const bytes = unwrap(text);
  try {
    return readInvitation(bytes);
  } catch (thrown) {
    const { message } = toBzzzError(thrown, 'INVALID_INVITATION');
    throw invalid(message);
  }
}

/** Verifies the prefix and checksum, and returns the DAG-CBOR payload. */
function unwrap(text: string): Uint8Array {
  const packed = withoutSpace(text).toLowerCase();
  if (packed === '') throw invalid('the invitation is empty');
  if (packed.startsWith('bzzz-link1'))
    throw invalid('this is a login link for users; a host needs the output of `bzzz invite`');
  if (packed.startsWith('bzzz-join1'))
    throw invalid('this is a join token for `bzzz session join TOKEN`');
  if (!packed.startsWith(PREFIX)) {
    throw invalid(
      `an invitation must start with ${PREFIX} (to read it from a file, run \`bzzz join - < FILE\`)`,
    );
  }
  const body = packed.slice(PREFIX.length);
  // 8 characters of base32 carry 5 bytes.
  if (body.length > Math.ceil(((LIMITS.invitationBytes + CHECKSUM_BYTES) * 8) / 5)) {
    throw invalid('the invitation is too long');
  }
  const badCharacter = /[^a-z2-7]/.exec(body)?.[0];
  if (badCharacter !== undefined)
    throw invalid(`the invitation contains the invalid character ${JSON.stringify(badCharacter)}`);
  let all: Uint8Array;
  try {
    all = base32.baseDecode(body);
  } catch {
    throw invalid('the invitation is truncated'); // not a valid base32 length
  }
  const bytes = all.subarray(0, -CHECKSUM_BYTES);
  const damaged =
    all.length <= CHECKSUM_BYTES ||
    toBase32(all) !== body ||
    !equalBytes(all.subarray(-CHECKSUM_BYTES), checksum(bytes));
  if (damaged) throw invalid('checksum mismatch: the invitation is truncated or was modified');
  return bytes;
}

function readInvitation(bytes: Uint8Array): Invitation {
  const parts = decode('invitation', invitationSchema, bytes, LIMITS.invitationBytes);
  const genesis = decodeGenesis(parts.genesis);
  const { token, issuer } = openToken(genesis.clusterId, parts.token);
  if (!equalBytes(publicKeyOf(parts.secret), token.publicKey)) {
    throw new BzzzError('INVALID_INVITATION', "the invitation's secret does not match its token");
  }
  const { checkpoint, secret, accessList, hardened } = parts;
  const ticket = { token, signedToken: parts.token, secret };
  const further = openFurther(genesis.clusterId, ticket, parts.further ?? []);
  const addresses = parts.addresses.map(addressText);
  const members = parts.members?.map(([peerId, addrs]) => ({
    peerId,
    addrs: addrs.map(addressText),
  }));
  return {
    ...ticket,
    genesis,
    issuer,
    checkpoint,
    addresses,
    further,
    accessList,
    hardened,
    issuerName: parts.name,
    members: members && usableContacts(members),
  };
}

const invalid = (why: string): BzzzError =>
  new BzzzError('INVALID_INVITATION', 'invalid invitation', { why });
