/**
 * What a holder checks before it gets a message above 1 MiB, and where it gets it.
 * @module
 */
import type { PeerId } from '../../../base/brands.ts';
import { BzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { decodeMessageList } from '../../../dht/blocks/list.ts';
import { checkSize } from '../../policy/policy.ts';
import type { KeyInfo } from '../../types.ts';

/**
 * Holders read a short message whole, and say what it is. In pieces it would pass for one that they
 * cannot read.
 * @throws REFUSED_BY_POLICY, BAD_MESSAGE.
 */
export function checkLength(key: KeyInfo, list: Uint8Array): void {
  const { size } = decodeMessageList(list);
  if (size <= LIMITS.signMessageBytes) {
    throw new BzzzError('BAD_MESSAGE', `a message of ${size} bytes came in pieces`);
  }
  checkSize(key, size);
}

/** Whom this host asks for the pieces: some hosts first, then the other holders. */
export const sourcesOf = (
  first: readonly PeerId[],
  { parties }: KeyInfo,
  self: PeerId,
): readonly PeerId[] =>
  [...new Set([...first, ...parties.map(({ peerId }) => peerId)])].filter((peer) => peer !== self);
