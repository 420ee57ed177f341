/**
 * Key histories that no host creates any more, but that stay valid because they are signed.
 *
 * - Release 0.1 reshared without the operators' consents, so such a link has no change in the
 *   certificate. It leaves a gap: the next change does not apply to the configuration before it.
 * - Before release 0.4, holders did not confirm the changes that they applied.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import type { KeyConfig } from '../types.ts';

/** The configuration after a reshare that has no change. Its link has no rules, so they stay. */
export const afterUnrecordedReshare = (
  before: KeyConfig,
  { threshold, parties, requesters }: Pick<KeyConfig, 'threshold' | 'parties' | 'requesters'>,
): KeyConfig => ({ ...before, threshold, parties, requesters });

/**
 * Whether a host that first learns of a key accepts a change that has expired and is unconfirmed.
 * Nobody can confirm it once too many of its holders have left. The host then accepts it anyway,
 * unless its own share is at risk.
 * @param before the configuration before the change.
 */
export function needsNoConfirmation(
  { parties, threshold }: KeyConfig,
  self: PeerId,
  members: ReadonlyMap<PeerId, unknown>,
): boolean {
  const left = parties.filter(({ peerId, role }) => role === 'persistent' && members.has(peerId));
  return left.length < threshold && parties.every(({ peerId }) => peerId !== self);
}
