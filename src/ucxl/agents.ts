/**
 * The *agent* is the first part of a UCXL address (`ucxl://agent:role@project:task/path`), and
 * determines who may write there. Agents of nodes (`n-...`) and signing keys (`g-...`) are
 * self-certifying: they are derived from a hash, so nobody else can claim them. This file derives
 * those agents and checks write permission.
 * @module
 */
import { peerIdFromString } from '@libp2p/peer-id';
import type { PeerId } from '../base/brands.ts';
import { fromHex, sha256, toBase32 } from '../base/bytes.ts';
import { BzzzError } from '../base/errors.ts';
import { type Address, series } from './address.ts';
import { parse } from './parse.ts';

const LIST_IDS_HINT = 'run `bzzz roster --full` to list the peer IDs of all hosts';
/** An alias for this node's own agent, accepted in addresses that an operator types. */
const SELF = 'self';
/** The agent under which every member but an observer may write. */
const SHARED = 'shared';

/** 160 bits are 32 base32 characters, which fit the 63-character limit for an agent. */
const AGENT_HASH_BYTES = 20;

/**
 * Returns a node's agent: `n-` plus the first 20 bytes, in base32, of the SHA-256 of its 32-byte
 * Ed25519 public key.
 * @throws BAD_MESSAGE unless `peer` is the id of an Ed25519 key.
 */
export function selfAgent(peer: PeerId): string {
  return `n-${toBase32(sha256(ed25519KeyOf(peer)).subarray(0, AGENT_HASH_BYTES))}`;
}

/**
 * Returns a key's agent: `g-` plus the first 20 bytes of its id in base32.
 * @param keyId 64 hex digits.
 */
export function keyAgent(keyId: string): string {
  const bytes = fromHex(keyId);
  if (bytes?.length !== 32)
    throw new BzzzError('BAD_MESSAGE', 'invalid key ID: expected 64 hex digits');
  return `g-${toBase32(bytes.subarray(0, AGENT_HASH_BYTES))}`;
}

/** Whether several members may write at this address. */
export const isShared = ({ agent }: Address): boolean => agent === SHARED;

/**
 * Replaces the agent `self` with `own` in an address or a pattern.
 * @throws INVALID_ADDRESS if the result is too long.
 */
export function expandSelf<A extends Address>(address: A, own: string): A {
  if (address.agent !== SELF) return address;
  const expanded = { ...address, agent: own };
  // Validate again, because the expanded address is longer.
  parse(series(expanded));
  return expanded;
}

/**
 * Requires the agent to be this node's own or `shared`. All other agents belong to other nodes, to
 * keys or to protocols.
 * @throws REFUSED_BY_POLICY.
 */
export function requireWritable(address: Address, own: string): void {
  if (address.agent === own || address.agent === SHARED) return;
  throw new BzzzError(
    'REFUSED_BY_POLICY',
    `this host is not allowed to write as agent ${address.agent}`,
    {
      why: `this host can only write as "${SELF}" (${own}) or "${SHARED}"`,
      hint: `use an address that starts with ucxl://${SELF}: or ucxl://${SHARED}:`,
      details: { agent: address.agent, own },
    },
  );
}

export const observerError = (at: string): BzzzError =>
  new BzzzError('REFUSED_BY_POLICY', `an observer cannot change the shared file ${at}`, {
    hint: `write through another host, or use an address that starts with ucxl://${SELF}:`,
  });

/**
 * Whether a member's versions under an agent are valid. This ignores roles, because stored histories
 * can contain versions of observers. Hosts refuse new ones on arrival (versions/sync/ingest.ts).
 */
export const mayWriteAs = (peer: PeerId, agent: string): boolean =>
  agent === SHARED || agent === selfAgent(peer);

/**
 * Extracts the 32-byte public key from a peer id.
 * @throws BAD_MESSAGE unless it is an Ed25519 key.
 */
export function ed25519KeyOf(peer: PeerId): Uint8Array {
  try {
    const { publicKey } = peerIdFromString(peer);
    if (publicKey?.type === 'Ed25519') return publicKey.raw;
  } catch (cause) {
    throw new BzzzError('BAD_MESSAGE', `invalid peer ID ${JSON.stringify(peer)}`, {
      why: 'a peer ID starts with 12D3KooW',
      hint: LIST_IDS_HINT,
      cause,
    });
  }
  throw new BzzzError('BAD_MESSAGE', `unsupported peer ID ${peer}`, {
    why: 'the peer ID must contain an Ed25519 key',
    hint: LIST_IDS_HINT,
  });
}
