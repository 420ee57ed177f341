/**
 * Signed statements on whether a member wants a large content kept. A member makes one when it
 * stores a content, and another one when it gives the content up. Members pass statements on to
 * holders; the newest of each member counts. Pure.
 *
 * The *owner* is the member that first asked this node to hold the content.
 *
 * | statements about a content   | it is held for                                | new holders |
 * | ---------------------------- | --------------------------------------------- | ----------- |
 * | none                         | its owner                                     | accept it   |
 * | some members want it         | these, and the owner if it made no statement  | accept it   |
 * | some gave it up, none wants  | the owner if it made no statement, else nobody | refuse it  |
 *
 * So no member can give up a content for another. A reference count would not work: holders that
 * ask each other would never bring it to zero. Hosts of the first release make no statements, so
 * the content that they store is kept. Statements of removed hosts stay valid, but each operator
 * may delete their content from the own host (retention.ts).
 * @module
 */
import { CID } from 'multiformats/cid';
import { z } from 'zod';
import type { ClusterId, PeerId } from '../../base/brands.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { openEnvelope } from '../../base/envelope.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Signer } from '../../base/ports.ts';
import { blockLink } from './list.ts';

/** The statement of one member about one content. */
export interface KeepStatement {
  /** Pin of the content. */
  readonly root: string;
  readonly by: PeerId;
  /** True if the member wants the content kept, false if it gave it up. */
  readonly keep: boolean;
  /** Wall clock of the member in ms, always higher than in its previous statement. */
  readonly at: number;
  /** The signed form. */
  readonly bytes: Uint8Array;
}

// Strict, because all versions have to read a signed statement alike.
const schema = z.strictObject({
  v: z.literal(1),
  root: blockLink,
  keep: z.boolean(),
  at: field.uint,
});

const domain = (clusterId: ClusterId): string => `bzzz/${clusterId}/content/1`;

/** Signs a statement of this node. */
export function sealStatement(
  clusterId: ClusterId,
  signer: Signer,
  said: Pick<KeepStatement, 'root' | 'keep' | 'at'>,
): KeepStatement {
  const payload = encode({ v: 1, ...said, root: CID.parse(said.root) });
  return { ...said, by: signer.peerId, bytes: signer.seal(domain(clusterId), payload) };
}

/** @throws BAD_MESSAGE. */
export function openStatement(clusterId: ClusterId, bytes: Uint8Array): KeepStatement {
  const { signer: by, payload } = openEnvelope(domain(clusterId), bytes);
  const { root, keep, at } = decode('wish', schema, payload, LIMITS.pinStatementBytes);
  return { root: root.toString(), by, keep, at, bytes };
}

/**
 * The members for which a content is held; see the table above.
 * @param statements the newest one of each member.
 * @param owner the member that first asked this node to hold it, if this node has it.
 */
export function heldFor(statements: readonly KeepStatement[], owner?: PeerId): readonly PeerId[] {
  const keepers = statements.filter(({ keep }) => keep).map(({ by }) => by);
  return owner === undefined || statements.some(({ by }) => by === owner)
    ? keepers
    : [...keepers, owner];
}

/** Whether there are statements about a content, and all of them give it up. */
export const isGivenUp = (statements: readonly KeepStatement[]): boolean =>
  statements.length > 0 && statements.every(({ keep }) => !keep);
