/**
 * Binds the owners' recovery list in `--recovery-list` to the hosts of a snapshot, which may be older
 * than the list. Pure.
 * @module
 */
import type { SnapshotContents } from '../../backup/snapshot/read.ts';
import type { PeerId } from '../../base/brands.ts';
import { joinNames } from '../../base/counted.ts';
import { ADD_LINES_COMMAND } from '../../base/hints.ts';
import {
  type RecoveryEntry,
  type RecoveryLine,
  sharesKey,
} from '../../mpc/protection/recovery-list.ts';
import { admittedAs, resolveLines } from '../../node/recovery-names.ts';
import { isPeerId, matchesMember } from '../../roster/reference.ts';

export interface BoundList {
  readonly list: readonly RecoveryEntry[];
  readonly warnings: readonly string[];
  /** Set if the roster gives a line to another host than the seal does. */
  readonly conflict?: string | undefined;
  /** The persistent members that the list omits, if any. */
  readonly unlisted?: string | undefined;
}

/**
 * @param sealed the list in the restored host's own seal.
 * @throws BAD_REQUEST or CONFLICT for an ambiguous name.
 */
export function bindOwnList(
  lines: readonly RecoveryLine[],
  sealed: readonly RecoveryEntry[],
  { chain: { view }, nameOf }: Pick<SnapshotContents, 'chain' | 'nameOf'>,
): BoundList {
  const members = [...view.members.values()];
  const everyone = [...members, ...view.formerMembers.values()];
  const sealedFor = (line: RecoveryLine | RecoveryEntry): PeerId | undefined =>
    sealed.find((one) => sharesKey(one, line))?.peerId;
  const known: RecoveryLine[] = [];
  const later: string[] = [];
  for (const line of lines) {
    const { host } = line;
    const hosts =
      admittedAs(host, view).length || Number(isPeerId(host) || matchesMember(everyone, host));
    const renamed = sealedFor(line);
    if (known.filter((one) => one.host === host).length < hosts) known.push(line);
    else if (renamed !== undefined) known.push({ ...line, host: renamed });
    else later.push(host);
  }
  const list = resolveLines(known, sealed, view, members);
  const moved = list.find((one) => (sealedFor(one) ?? one.peerId) !== one.peerId);
  const unlisted = members
    .filter(
      ({ role, peerId }) => role === 'persistent' && !list.some((one) => one.peerId === peerId),
    )
    .map(({ peerId }) => `${nameOf(peerId)} (${peerId})`);
  return {
    list,
    warnings: [
      later.length > 0 &&
        `the snapshot has no host for the lines of ${joinNames(later)}; if they joined later, run \`${ADD_LINES_COMMAND}\` once the daemon has started`,
    ].filter((text) => text !== false),
    unlisted: unlisted.length > 0 ? joinNames(unlisted) : undefined,
    conflict:
      moved &&
      `it gives your line for ${nameOf(moved.peerId)} to ${moved.peerId}, but this host had listed that key for ${sealedFor(moved)}`,
  };
}
