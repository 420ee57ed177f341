/**
 * An entry of the key ring: this host's state of a key, the values derived from it, and the facts
 * about the key that only this host knows.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import type { HeadOrder } from '../../ucxl/kinds.ts';
import { orderOf } from '../certificate/certificate.ts';
import { encodeParts, needsVersion3 } from '../certificate/encoding.ts';
import {
  configHash,
  firstLink,
  type KeyHistory,
  keyOf,
  linkInForce,
} from '../certificate/history.ts';
import { keyAtLink } from '../certificate/link.ts';
import type { Retirement } from '../certificate/retirement.ts';
import { sameHolders } from '../key-config.ts';
import type { KeyInfo } from '../types.ts';

/** What this host stores beside the state of a key. Times are by its own wall clock. */
export interface LocalFacts {
  /** When this host first stored the key. */
  readonly knownSinceMs: number;
  /** When this host stored the link in force. */
  readonly sinceMs: number;
  /** When the key was created; null if this host took no part in that. */
  readonly createdAtMs: number | null;
  /** Another key had the name first, so this one is reachable only by its id. */
  readonly isShadowed: boolean;
  /** The state comes from a backup, and too few holders have confirmed it since. */
  readonly isRestored: boolean;
  /** The epoch of the first reshare that this host attested under these holders, if any. */
  readonly reshareEpoch: number | null;
  /** Whether hosts without the tag `keys/3` read this state from the certificate. */
  readonly isPortable: boolean;
  /** Undefined for a key in use. The first release retired keys by a statement, without a change. */
  readonly retirement: Retirement | undefined;
}

/** A known key. `key` stays the same object until the key changes, so caches can refer to it. */
export interface KeyEntry extends LocalFacts {
  readonly state: KeyHistory;
  readonly key: KeyInfo;
  /** The encoded state, which is evidence for other hosts. */
  readonly certificate: Uint8Array;
  readonly configHash: string;
  /** Hash of the link in force; the next epoch's proposal names it as `previous`. */
  readonly hash: Uint8Array;
  /** The link in force by itself. */
  readonly newest: Uint8Array;
  /** The key at the earlier links of its certificate, oldest first. */
  readonly history: readonly KeyInfo[];
  /** The proposer of the key generation. */
  readonly creator: PeerId;
  /** Number of agreed changes of its terms. */
  readonly changes: number;
  /** The rank of the certificate for hosts without the tag `keys/3`. */
  readonly order: HeadOrder;
  /** Whether only hosts with the tag `keys/2` can decode the certificate. */
  readonly isVersion3: boolean;
}

export function entryOf(state: KeyHistory, facts: LocalFacts): KeyEntry {
  const key = keyOf(state);
  const link = linkInForce(state);
  // Operators see a retirement with the author and time of its first consent.
  const [first] = state.retired ?? [];
  const retired = first && {
    by: first.by,
    timeMs: first.timeMs,
    envelope: facts.retirement?.envelope,
  };
  return {
    ...facts,
    retirement: retired ?? facts.retirement,
    state,
    key,
    certificate: encodeParts(state),
    configHash: configHash(state),
    hash: link.hash,
    newest: link.bytes,
    history: state.links.slice(0, -1).map((earlier) => keyAtLink(key, earlier)),
    creator: firstLink(state).sealed.proposal.proposer,
    changes: state.changes.length,
    order: orderOf(state),
    isVersion3: needsVersion3(state),
  };
}

export const isHolder = ({ parties }: Pick<KeyInfo, 'parties'>, peer: PeerId): boolean =>
  parties.some(({ peerId }) => peerId === peer);

/** The local facts that carry over to the next state of a key. */
export const factsFor = (state: KeyHistory, known: KeyEntry): LocalFacts =>
  sameHolders(state.terms, known.key) ? known : { ...known, reshareEpoch: null };
