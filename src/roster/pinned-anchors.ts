/**
 * Pins the trust anchors of the first invitation that a host uses with a hardened cluster, until
 * the host is admitted. The inviter can keep the signed request that names genuine anchors. It could
 * otherwise give the host forged ones in a second invitation, and then have the first request endorsed.
 * @module
 */

import { z } from 'zod';
import { field } from '../base/codec.ts';
import type { KeyValue } from '../base/ports.ts';
import { messageCodec } from '../base/rpc.ts';
import { rosterField } from './fields.ts';
import type { Invitation } from './invitation.ts';
import type { Anchors } from './join-wire.ts';
import type { RosterService } from './service.ts';

const ROW = 'anchors';

const rowSchema = z.object({
  checkpoint: z.object({ epoch: field.epoch, head: rosterField.hash }),
  accessList: field.hash().exactOptional(),
});
const codec = messageCodec<Omit<Anchors, 'latest'>>('pinned anchors', rowSchema, 256);

/**
 * Returns the invitation to use: a later one contributes only its tickets and addresses.
 * @throws BAD_MESSAGE if the row is corrupt; DISK_FAILED.
 */
export async function withPinnedAnchors(
  store: KeyValue,
  invitation: Invitation | undefined,
): Promise<Invitation | undefined> {
  const row = invitation && (await store.get(ROW));
  if (invitation === undefined || row === undefined) return invitation;
  const { checkpoint, accessList } = codec.decode(row);
  return { ...invitation, checkpoint, accessList, hardened: true };
}

/**
 * Pins an invitation's anchors, unless some are pinned. Call it before the host signs a request, but
 * after the roster has accepted the checkpoint, or an invitation from a fork could never be replaced.
 * @throws DISK_FAILED.
 */
export async function pinAnchors(
  store: KeyValue,
  invitation: Invitation | undefined,
  { status, view }: Pick<RosterService, 'status' | 'view'>,
): Promise<void> {
  const isHardened = view.hardenedAt !== undefined;
  if (!invitation || !(invitation.hardened || isHardened) || (await store.get(ROW))) return;
  // The host may be a member, even if it was told of its removal. No endorser would check the list.
  const accessList = isHardened && status !== 'stranger' ? undefined : invitation.accessList;
  const anchors = { checkpoint: invitation.checkpoint, ...(accessList && { accessList }) };
  await store.put(ROW, codec.encode(anchors), { sync: true });
}

/**
 * Unpins the anchors once no request that names them can be endorsed any more: the host has reached
 * the checkpoint, and is a member or was removed after it.
 */
export async function unpinAnchors(
  store: KeyValue,
  roster: Pick<RosterService, 'self' | 'status' | 'checkpointReached' | 'chain'>,
): Promise<void> {
  const { self, status, checkpointReached, chain } = roster;
  const row = checkpointReached && status !== 'stranger' ? await store.get(ROW) : undefined;
  if (row === undefined) return;
  const removedAt = chain.membership.removed.get(self) ?? 0;
  if (status === 'member' || removedAt > codec.decode(row).checkpoint.epoch)
    await store.del(ROW, { retry: true });
}
