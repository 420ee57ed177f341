/** Builds the input of a key's assessment, and of the risk report. Peer ids are host names. */

import type { PeerId, SessionId } from '../../src/base/brands.ts';
import type { LinkRef } from '../../src/mpc/keys/links.ts';
import { assessKey, type KeyFacts } from '../../src/mpc/redundancy/assessment.ts';
import type { HolderReport } from '../../src/mpc/redundancy/types.ts';
import type { KeySummary } from '../../src/mpc/service/key-summaries.ts';
import type { Member } from '../../src/roster/types.ts';

export const link = (epoch: number, threshold = 2): LinkRef => ({
  sid: `link-${epoch}` as SessionId,
  epoch,
  threshold,
});

export interface HostState extends Partial<HolderReport> {
  readonly isOffline?: boolean;
  readonly removedAt?: number;
  /** The host is not a holder, but held the key together with the first host. */
  readonly isFormer?: boolean;
  readonly role?: 'delegate' | 'temporary';
  readonly conflict?: Omit<KeyFacts['conflicts'][number], 'peer'>;
}
export type Hosts = Readonly<Record<string, HostState>>;

/** The key is at epoch 2. By default a host is online, with a verified share. */
export function keyFacts(hosts: Hosts, threshold = 2, self = 'attic'): KeyFacts {
  const all = Object.entries(hosts).map(([name, state], i) => ({
    ...{ peerId: name as PeerId, index: i + 1, role: 'persistent' as const, since: 0 },
    ...{ share: 'verified' as const, checkedAtMs: 0, isStopped: false, retained: [] },
    isChecked: true,
    ...state,
  }));
  const holders = all.filter(({ isFormer }) => !isFormer);
  const members = (isRemoved: boolean) =>
    new Map(
      all
        .filter((host) => 'removedAt' in host === isRemoved)
        .map((host) => [host.peerId, host as unknown as Member]),
    );
  const waitingFor = holders.flatMap(({ peerId, share }) => (share === 'verified' ? [] : peerId));
  return {
    self: self as PeerId,
    key: { ...link(2, threshold), parties: holders },
    earlier: [{ threshold: 2, parties: all.filter(({ isFormer }, i) => isFormer || i === 0) }],
    configHash: 'rules',
    measurement: {
      holders,
      formerHolders: all.filter(({ isFormer }) => isFormer),
      isSettled: waitingFor.length === 0,
      waitingFor,
    },
    roster: { members: members(false), formerMembers: members(true) },
    removedAt: (peer) => hosts[peer]?.removedAt,
    online: new Set(all.flatMap(({ peerId, isOffline }) => (isOffline ? [] : peerId))),
    conflicts: all.flatMap(({ peerId, conflict }) =>
      conflict ? { peer: peerId, ...conflict } : [],
    ),
  };
}

/** The summary of a key of attic, cellar and shed, as attic sees it. */
export function assessedKey(name: string, changes: Hosts = {}): KeySummary {
  const facts = keyFacts({ attic: {}, cellar: {}, shed: {}, ...changes });
  return {
    key: { name, keyId: name, suite: 'ed25519', ...facts.key },
    status: 'active',
    health: { ...assessKey(facts), reference: name, usability: 'usable', sinceMs: 0 },
  };
}

/** The risk facts other than hosts and keys, without any problem. */
export const QUIET_FACTS = {
  self: 'attic',
  nameOf: String,
  wallMs: 0,
  isStarting: false,
  notInSnapshot: [],
  ignored: [],
} as const;
