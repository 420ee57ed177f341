/**
 * Explains what a joining host is waiting for, in `bzzz status`, `bzzz doctor` and the log. Any member
 * forwards a join request, but the inviter must confirm that it has not revoked the invitation. Pure.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import { joinNames } from '../base/counted.ts';
import type { Invitation } from '../roster/invitation.ts';
import { hostPortOf } from './common/host-port.ts';

export interface JoinWait {
  /** Follows "this host is". */
  readonly text: string;
  readonly remedy: string;
}

interface JoinProgress {
  readonly isConnected: (peer: PeerId) => boolean;
  readonly isOwn: (addr: string) => boolean;
  /** Why the last request failed. */
  readonly failure: string | undefined;
}

export function joinWaitOf(
  { issuer, issuerName, addresses, members = [] }: Invitation,
  { isConnected, isOwn, failure }: JoinProgress,
): JoinWait {
  const at = (addrs: readonly string[]): string => {
    const remote = addrs.filter((addr) => !isOwn(addr.replace(/\/p2p\/.*/, '')));
    return remote.length === 0 ? '' : ` at ${joinNames(remote.map(hostPortOf), 'or')}`;
  };
  const name = issuerName ?? issuer;
  const inviter = `its inviter ${name}${at(addresses)}`;
  const last = failure === undefined ? '' : ` (last attempt: ${failure})`;
  if (isConnected(issuer)) {
    return {
      text: `connected to ${inviter}, and waiting for the cluster to admit it${last}`,
      remedy: `if this persists, run \`bzzz doctor\` on ${name}`,
    };
  }
  const isAlone = members.length > 0 && !members.some(({ peerId }) => isConnected(peerId));
  const others = `, and has no connection to the other members${at(members.flatMap(({ addrs }) => addrs))}`;
  return {
    text: `waiting for ${inviter}${isAlone ? others : ''}${last}`,
    remedy: `check that ${name} is running and reachable, because only it can confirm the invitation`,
  };
}
