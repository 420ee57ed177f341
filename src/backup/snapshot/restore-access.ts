/**
 * Decides which access lists a host gets from a snapshot. The host that saved it may have been
 * compromised, so the trust anchor is the list in the restored host's own seal. The snapshot's lists
 * count only if the anchor names them by hash, or if they validly follow it. Pure.
 * @module
 */

import { INSTALL_LIST } from '../../access/advice.ts';
import { decodeSignedList, type SignedList, whyNotSuccessor } from '../../access/list.ts';
import type { ClusterId } from '../../base/brands.ts';
import type { HostState } from '../host-state.ts';

interface Saved {
  readonly manifest: { readonly clusterId: ClusterId };
  readonly accessLists: readonly SignedList[];
}

export interface AccessRestore {
  /** Oldest first. Empty if the seal has no list. */
  readonly chain: readonly SignedList[];
  readonly warnings: readonly string[];
}

/** @throws the errors of `decodeSignedList`. */
export function planAccess(
  { manifest, accessLists: saved }: Saved,
  { accessList }: Pick<HostState, 'accessList'>,
): AccessRestore {
  if (accessList === undefined) {
    const warning = `the access list is not restored, because this host's seal does not vouch for one; start the daemon, then ${INSTALL_LIST}`;
    return { chain: [], warnings: saved.length > 0 ? [warning] : [] };
  }
  let last = decodeSignedList(accessList, manifest.clusterId);
  const chain = [last];
  for (const earlier of saved.toReversed()) {
    if (chain[0]?.list.parents.includes(earlier.hash)) chain.unshift(earlier);
  }
  for (const next of saved) {
    if (whyNotSuccessor(last, next) !== undefined) continue;
    chain.push(next);
    last = next;
  }
  const newest = saved.at(-1) ?? last;
  const warning = `the snapshot's access list (version ${newest.list.serial}) does not continue this host's, so version ${last.list.serial} is restored; pass an administrator's history to \`bzzz resume FILE\``;
  return {
    chain,
    warnings: chain.some(({ hash }) => hash === newest.hash) ? [] : [warning],
  };
}
