/**
 * Relates shares to links, the signed records of a key's generations of shares. Only shares of one
 * link can be combined, so receipts, backups and recoveries all identify a share by its link.
 * @module
 */
import type { PeerId, SessionId } from '../../base/brands.ts';
import { equalBytes } from '../../base/bytes.ts';
import { field, wireObject } from '../../base/codec.ts';
import type { KeyShare, Sharing } from '../../threshold/types.ts';
import { threshold } from '../key-config.ts';
import type { KeyInfo } from '../types.ts';
import type { KeyEntry, Keyring } from './keyring.ts';

/** Identifies a link. A `KeyInfo` has these fields. */
export interface LinkRef {
  /** The session that dealt the shares. */
  readonly sid: SessionId;
  readonly epoch: number;
  readonly threshold: number;
}

export const linkRefSchema = wireObject({
  sid: field.hash<SessionId>(),
  epoch: field.uint,
  threshold,
});

/** Drops all other fields, for a message or a database row. */
export const linkRef = ({ sid, epoch, threshold }: LinkRef): LinkRef => ({ sid, epoch, threshold });

/** Equal for two reports only if they agree on all fields. */
export const linkId = ({ sid, epoch, threshold }: LinkRef): string =>
  `${sid} ${epoch} ${threshold}`;

/** The key at the other links that this host has applied, newest first. A link may appear twice. */
export function earlierLinks(
  { key, earlierEpochs }: KeyEntry,
  keyring: Pick<Keyring, 'formerStates'>,
): readonly KeyInfo[] {
  const former = keyring.formerStates(key.keyId).map((state) => state.key);
  return [...former, ...earlierEpochs].sort((a, b) => b.epoch - a.epoch);
}

/**
 * Whether a share matches its verifying share in the link that `key` describes.
 * @param holder if given, the share must also be this host's.
 * @throws SHARE_CORRUPT if the share is not a valid scalar.
 */
export function matchesLink(
  share: KeyShare,
  key: KeyInfo,
  suite: Sharing,
  holder?: PeerId,
): boolean {
  const expected = key.verifyingShares[share.index - 1];
  if (holder !== undefined && key.parties[share.index - 1]?.peerId !== holder) return false;
  return expected !== undefined && equalBytes(suite.verifyingShareOf(share), expected);
}
