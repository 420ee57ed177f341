/**
 * This host's entry for one key. It combines the host's state of the key (certificate/history.ts),
 * values derived from that state, and local metadata.
 *
 * The state is encoded as a certificate, which lists the key's links and its configuration changes.
 * A link is the signed record of the key generation, refresh or reshare that created one epoch
 * (generation) of shares.
 * @module
 */

import type { PeerId } from '../../base/brands.ts';
import { memoizeWeak } from '../../base/memoize.ts';
import type { HeadOrder } from '../../ucxl/kinds.ts';
import { certificateRank } from '../certificate/certificate.ts';
import { encodeParts, needsVersion4 } from '../certificate/encoding.ts';
import {
  appliedChanges,
  configHash,
  currentLink,
  firstLink,
  type KeyHistory,
  keyOf,
} from '../certificate/history.ts';
import { keyAtLink } from '../certificate/link.ts';
import { sameHolders } from '../key-config.ts';
import { hasFlag } from '../proposal.ts';
import type { KeyInfo } from '../types.ts';

/** Who retired a key, and when. */
interface Retirement {
  readonly by: PeerId;
  readonly timeMs: number;
  /** The retirement statement (legacy/retirement.ts), if this host has one. */
  readonly envelope: Uint8Array | undefined;
}

/** Local metadata stored with the state of a key. Times are from this host's wall clock. */
export interface KeyMetadata {
  /** When this host first stored the key. */
  readonly knownSinceMs: number;
  /** When this host stored the current link. */
  readonly sinceMs: number;
  /** When the key was created, or null if this host did not take part. */
  readonly createdAtMs: number | null;
  /** True if another key had this name first, so that this key can be addressed only by id. */
  readonly isShadowed: boolean;
  /**
   * True if the state was restored from a backup, and too few other hosts with a share have
   * confirmed since that it is current.
   */
  readonly isRestored: boolean;
  /**
   * True if only the host that saved a snapshot vouches for the restored rules. It applies while
   * `isRestored` is set, also to later states, because forged holders can sign further changes.
   */
  readonly needsReview?: boolean;
  /**
   * The epoch that an unfinished reshare would create, if this host has signed that reshare's
   * result. Only the first such reshare is recorded. Reset to null when the key's holders (the
   * hosts with a share) change.
   */
  readonly reshareEpoch: number | null;
  /** Whether the certificate, read on its own, yields the same state. */
  readonly isPortable: boolean;
  /** Set if the key is retired, which is permanent. */
  readonly retirement: Retirement | undefined;
}

/** A known key. `key` remains the same object until the key changes, so it can be a cache key. */
export interface KeyEntry extends KeyMetadata {
  readonly state: KeyHistory;
  readonly key: KeyInfo;
  /** The encoded state, which is sent to other hosts. */
  readonly certificate: Uint8Array;
  readonly configHash: string;
  /** Hash of the current link. The proposal for the next epoch carries it as `previous`. */
  readonly linkHash: Uint8Array;
  /** The encoded current link. */
  readonly linkBytes: Uint8Array;
  /** The key at each earlier link of its certificate, oldest first. */
  readonly earlierEpochs: readonly KeyInfo[];
  /** The host that proposed the key generation. */
  readonly creator: PeerId;
  /** Number of agreed changes to the configuration. */
  readonly changeCount: number;
  /** See `certificateRank`. */
  readonly order: HeadOrder;
  /** Whether the certificate has outgrown a record (certificate/compaction.ts). */
  readonly isCompacted: boolean;
}

export function createEntry(state: KeyHistory, metadata: KeyMetadata): KeyEntry {
  const key = keyOf(state);
  const link = currentLink(state);
  // A retirement has several signed approvals. The first supplies the author and time that
  // operators see.
  const [first] = state.retired ?? [];
  const retired = first && {
    by: first.by,
    timeMs: first.timeMs,
    envelope: metadata.retirement?.envelope,
  };
  return {
    ...metadata,
    retirement: retired ?? metadata.retirement,
    state,
    key,
    certificate: encodeParts(state),
    configHash: configHash(state),
    linkHash: link.hash,
    linkBytes: link.bytes,
    earlierEpochs: state.links.slice(0, -1).map((earlier) => keyAtLink(key, earlier)),
    creator: firstLink(state).signed.proposal.proposer,
    changeCount: state.changes.length,
    order: certificateRank(state),
    isCompacted: needsVersion4(state),
  };
}

export type Holders = Pick<KeyInfo, 'threshold' | 'parties'>;

/** The former sets of holders whose links compaction has dropped, newest first. */
export const compactedHolders = memoizeWeak(
  ({ key, earlierEpochs, state, isCompacted }: KeyEntry): readonly Holders[] =>
    (isCompacted ? appliedChanges(state) : [])
      .flatMap(({ isReshare, after }) => (isReshare ? after : []))
      .filter((holders) => ![key, ...earlierEpochs].some((kept) => sameHolders(kept, holders)))
      .reverse(),
);

/** Whether the entry's rules count as this host's own, so that a recovery can be compared to them. */
export const hasAcceptedRules = ({ isRestored, needsReview }: KeyMetadata): boolean =>
  !(isRestored && needsReview);

export const isHolder = ({ parties }: Pick<KeyInfo, 'parties'>, peer: PeerId): boolean =>
  parties.some(({ peerId }) => peerId === peer);

/**
 * Returns the metadata for a key's next state. `reshareEpoch` is reset if the threshold or the
 * hosts with a share have changed, or if a recovery has overtaken the unfinished reshare.
 */
export function nextMetadata(state: KeyHistory, known: KeyEntry): KeyMetadata {
  const { sid, proposal } = currentLink(state).signed;
  const isRecovered = sid !== known.key.sid && hasFlag(proposal, 'recover');
  return sameHolders(state.config, known.key) && !isRecovered
    ? known
    : { ...known, reshareEpoch: null };
}
