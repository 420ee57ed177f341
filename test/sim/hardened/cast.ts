/** The hosts of a simulated hardened cluster, and the choices that a seed makes about them. */
import type { PeerId } from '../../../src/base/brands.ts';
import { type Proposal, signEndorsement } from '../../../src/roster/endorsement.ts';
import { signerOfSecret } from '../../../src/roster/invitation-token.ts';
import type { Rng } from '../random.ts';
import { CLUSTER_ID } from '../toy.ts';

const NAMES = ['observer', 'outsider', 'newcomer', 'n1', 'n2', 'n3', 'n4', 'n5', 'n6', 'n7'];
const SIGNERS = NAMES.map((_, i) => signerOfSecret(new Uint8Array(32).fill(i)));
const IDS = SIGNERS.map(({ peerId }) => peerId);

/**
 * The first three run no node. The faulty host has the keys of a member that is only an observer and
 * of an outsider. The owners admit the newcomer at the end.
 */
export const [OBSERVER, OUTSIDER, NEWCOMER, ...HOSTS] = IDS as [
  PeerId,
  PeerId,
  PeerId,
  ...PeerId[],
];

export const withNames = (text: string): string =>
  text.replaceAll(/12D3\w+/g, (id) => NAMES[IDS.indexOf(id as PeerId)] ?? id);

export const endorsementBy = (peer: PeerId, proposal: Proposal): Uint8Array =>
  signEndorsement(CLUSTER_ID, SIGNERS[IDS.indexOf(peer)]!, proposal);

export interface Cast {
  /** The first `members` peers start as persistent members, and the first `voters` as voters. */
  readonly peers: readonly PeerId[];
  readonly members: number;
  readonly voters: number;
  readonly faulty: PeerId;
  /**
   * An honest host that its owner never gives up. The faulty host is compromised once both are members,
   * because nothing protects a cluster from its only host.
   */
  readonly keeper: PeerId;
  /** The setting `election.auto_promote`. */
  readonly autoPromote: boolean;
  /** Whether the faulty host ever endorses its own departure. */
  readonly leaves: boolean;
  /** Whether it withholds certified entries from some hosts, which invites forks. */
  readonly withholds: boolean;
  /** Whether it keeps claiming leadership, without an election. */
  readonly usurps: boolean;
  /** Whether it claims false terms (false-terms.ts). A faulty founder always does. */
  readonly inflates: boolean;
}

export function castOf(rng: Rng): Cast {
  const members = rng.pick([1, 1, 2, 2, 3, 3, 3, 3, 3, 4, 5, 6]);
  const usual = members < 3 ? 1 : members < 5 ? 3 : 5;
  const peers = HOSTS.slice(0, Math.max(members + 1, 3));
  const [faulty, keeper] = rng.shuffled(peers.slice(0, Math.max(members, 2))) as [PeerId, PeerId];
  return {
    peers,
    members,
    voters: rng.chance(0.8) ? usual : 1 + rng.below(Math.min(members, 5)),
    faulty,
    keeper,
    autoPromote: rng.chance(0.8),
    leaves: rng.chance(0.3),
    withholds: rng.chance(0.2),
    usurps: rng.chance(0.5),
    inflates: faulty === peers[0] || rng.chance(0.3),
  };
}
