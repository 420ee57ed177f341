/**
 * Finds and describes encrypted files that have lost their readers. Nothing is re-encrypted when a
 * host leaves, so its identity key may be the only key to a file. Pure.
 * @module
 */

import type { PeerId } from '../../base/brands.ts';
import { counted } from '../../base/counted.ts';
import { OFF_CLUSTER } from '../../base/hints.ts';

/**
 * Whether no member can read a file.
 * @param without if it is not empty, selects only the files of these hosts, as if they had left.
 */
export const isUnreadable = (
  readers: readonly PeerId[],
  isMember: (host: PeerId) => boolean,
  without: readonly string[] = [],
): boolean =>
  readers.every((host) => without.includes(host) || !isMember(host)) &&
  (without.length === 0 || readers.some((host) => without.includes(host)));

export const unreadableText = (count: number): string =>
  `${counted(count, 'file is', 'files are')} encrypted only for hosts that are no longer members`;

export const DECRYPT_OFFLINE = `decrypt with a reader's recovery key and a snapshot ${OFF_CLUSTER} (see \`bzzz offline unseal --help\`)`;
