/**
 * Keep statements: signed, last-writer-wins statements of whether a member wants large content
 * kept. A member signs one when it stores content and another when it *unpins* the content, that
 * is, releases it for deletion. Members forward statements to the *holders*, the members with a
 * replica, and each member's newest statement counts. Pure.
 *
 * The *owner* is the member that first asked this node to hold the content.
 *
 * | known statements       | the content is held for                               | new holders |
 * | ---------------------- | ----------------------------------------------------- | ----------- |
 * | none                   | the owner                                             | accept it   |
 * | at least one says keep | their signers, and the owner if it signed nothing     | accept it   |
 * | all say unpin          | the owner if it signed nothing, and otherwise nobody  | refuse it   |
 *
 * No member can therefore unpin content on behalf of another. Reference counting would not work,
 * because holders ask each other to hold content and the count would never reach zero. The statements
 * of hosts that have left the cluster stay valid, but each operator may delete those hosts' content
 * from their own host (retention.ts).
 * @module
 */
import { CID } from 'multiformats/cid';
import { z } from 'zod';
import type { ClusterId, PeerId } from '../../base/brands.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { type OpenedEnvelope, openEnvelope, readStoredEnvelope } from '../../base/envelope.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Signer } from '../../base/ports.ts';
import { blockLink } from './list.ts';

export interface KeepStatement {
  /** The CID of the content's block list. */
  readonly root: string;
  readonly by: PeerId;
  /** True if the member wants the content kept, false if it has unpinned it. */
  readonly keep: boolean;
  /** The member's wall clock in ms. Always greater than in its previous statement. */
  readonly at: number;
  /** The signed envelope. */
  readonly bytes: Uint8Array;
}

// The schema is strict, because all versions must interpret a signed statement in the same way.
const schema = z.strictObject({
  v: z.literal(1),
  root: blockLink,
  keep: z.boolean(),
  at: field.uint,
});

const domain = (clusterId: ClusterId): string => `bzzz/${clusterId}/content/1`;

/** Signs a statement of this node. */
export function signStatement(
  clusterId: ClusterId,
  signer: Signer,
  fields: Pick<KeepStatement, 'root' | 'keep' | 'at'>,
): KeepStatement {
  const payload = encode({ v: 1, ...fields, root: CID.parse(fields.root) });
  return { ...fields, by: signer.peerId, bytes: signer.seal(domain(clusterId), payload) };
}

/** @throws BAD_MESSAGE. */
export const openStatement = (clusterId: ClusterId, bytes: Uint8Array): KeepStatement =>
  statementOf(bytes, openEnvelope(domain(clusterId), bytes));

/**
 * Parses a statement from this node's own store, where it was put after it had been verified.
 * @throws BAD_MESSAGE.
 */
export const readStoredStatement = (clusterId: ClusterId, bytes: Uint8Array): KeepStatement =>
  statementOf(bytes, readStoredEnvelope(domain(clusterId), bytes));

function statementOf(bytes: Uint8Array, { signer: by, payload }: OpenedEnvelope): KeepStatement {
  const { root, keep, at } = decode(
    'retention statement',
    schema,
    payload,
    LIMITS.pinStatementBytes,
  );
  return { root: root.toString(), by, keep, at, bytes };
}

/**
 * Returns the members for which content is held; see the table above.
 * @param statements each member's newest statement.
 * @param owner the member that first asked this node to hold the content, if this node has it.
 */
export function heldFor(statements: readonly KeepStatement[], owner?: PeerId): readonly PeerId[] {
  const keepers = statements.filter(({ keep }) => keep).map(({ by }) => by);
  return owner === undefined || statements.some(({ by }) => by === owner)
    ? keepers
    : [...keepers, owner];
}

/** Whether there is at least one statement and all statements unpin the content. */
export const isUnpinned = (statements: readonly KeepStatement[]): boolean =>
  statements.length > 0 && statements.every(({ keep }) => !keep);
