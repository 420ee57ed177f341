/**
 * The genesis: the first record of the roster, a cluster's membership log. `bzzz init` creates it,
 * and its hash is the cluster id. Every protocol id, topic, mDNS tag and signature domain contains
 * that id, so one cluster's messages and signatures are never valid in another (domain separation).
 * @module
 */
import { z } from 'zod';
import type { ClusterId, PeerId } from '../base/brands.ts';
import { taggedHash, toBase32, toHex } from '../base/bytes.ts';
import { decode, encode, field } from '../base/codec.ts';
import { BzzzError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import { isClusterName, rosterField } from './fields.ts';

/**
 * Limits that all nodes must apply identically, or their rosters would diverge. They are fixed in
 * the genesis because the constants in `LIMITS` may differ between software versions.
 */
export interface Policy {
  readonly maxMembers: number;
  readonly maxVoters: number;
}

/** A decoded genesis, and the values derived from its bytes. */
export interface Genesis {
  readonly name: string;
  /** 16 random bytes, so that two clusters with the same name and founder have different ids. */
  readonly salt: Uint8Array;
  /** The first member, and initially the only voter. */
  readonly founder: PeerId;
  readonly founderName?: string;
  readonly policy: Policy;
  readonly bytes: Uint8Array;
  /** 32 bytes. The roster's first entry refers to this hash as its predecessor. */
  readonly hash: Uint8Array;
  readonly clusterId: ClusterId;
  /** A short form of the cluster id: base32 of the first 15 bytes of the hash, 24 characters. */
  readonly tag: string;
}

const genesisSchema = z.strictObject({
  v: z.literal(1),
  name: rosterField.clusterName,
  salt: field.bytes(16),
  founder: rosterField.peerId,
  founderName: rosterField.memberName.exactOptional(),
  policy: z.strictObject({
    maxMembers: z.int().min(1).max(LIMITS.rosterMembers),
    maxVoters: z.int().min(1).max(LIMITS.parties),
  }),
});

const TAG_BYTES = 15;
export const DEFAULT_POLICY: Policy = { maxMembers: LIMITS.rosterMembers, maxVoters: 5 };

export interface GenesisOptions {
  readonly name: string;
  /** 16 random bytes. */
  readonly salt: Uint8Array;
  readonly founder: PeerId;
  readonly founderName?: string;
}

/** @throws BAD_USAGE if the cluster name or the founder's name is invalid. */
export function createGenesis(options: GenesisOptions): Genesis {
  if (!isClusterName(options.name)) {
    throw new BzzzError('BAD_USAGE', `invalid cluster name "${options.name}"`, {
      why: `the name must be 1 to ${LIMITS.nameBytes} characters (a-z, 0-9, _ or -) and start with a letter or digit; "any" is reserved`,
      hint: 'choose a short name such as `lab`, because it appears in every UCXL address',
    });
  }
  assertMemberName(options.founderName);
  const { name, salt, founder, founderName } = options;
  const fields = { v: 1, name, salt, founder, policy: DEFAULT_POLICY };
  return decodeGenesis(encode(founderName === undefined ? fields : { ...fields, founderName }));
}

/** @throws BAD_MESSAGE. */
export function decodeGenesis(bytes: Uint8Array): Genesis {
  const { v: _, ...fields } = decode('genesis', genesisSchema, bytes, LIMITS.genesisBytes);
  const hash = taggedHash('bzzz/genesis/1', bytes);
  return {
    ...fields,
    bytes: new Uint8Array(bytes),
    hash,
    clusterId: toHex(hash) as ClusterId,
    tag: toBase32(hash.subarray(0, TAG_BYTES)),
  };
}

/** @throws BAD_USAGE unless `name` is absent or a valid host name. */
export function assertMemberName(name: string | undefined): void {
  if (name === undefined || rosterField.memberName.safeParse(name).success) return;
  throw new BzzzError('BAD_USAGE', `invalid host name "${name}"`, {
    why: `the name must be 1 to ${LIMITS.nameBytes} characters (letters, digits, ".", "_" or "-") and start with a letter or digit`,
    hint: 'set BZZZ_NODE_NAME to a valid host name',
  });
}
