/**
 * Memoized summaries of all keys. Metrics, warnings and every open web page read them often, and a
 * host can have thousands of keys. The summaries are therefore recomputed only when a key, a share,
 * a holder's report, a connection or the cluster's membership changes.
 * @module
 */

import { memoizeLast } from '../../base/memoize.ts';
import type { KeyView } from '../api/responses.ts';
import type { KeyServices } from '../changes/services.ts';
import { type KeyAge, keyAge } from '../keys/key-age.ts';
import type { ShareStatus } from '../keys/share-store.ts';
import { type Usability, usabilityOf } from '../keys/usability.ts';
import type { Assessment } from '../redundancy/assessment.ts';
import type { FormatRule, Guard, PolicyMode, SigningLimits } from '../types.ts';
import { assess } from './key-health.ts';

/** The basic facts of a key, and the status of this host's share. */
export interface KeySummary {
  readonly key: Pick<KeyView, 'name' | 'keyId' | 'suite' | 'threshold'> & {
    readonly parties: readonly Pick<KeyView['parties'][number], 'peerId' | 'role'>[];
    readonly policy?: PolicyMode;
    readonly guard?: Guard | undefined;
    readonly ca?: { readonly kind: 'x509' | 'ssh' } | undefined;
    readonly limits?: SigningLimits | undefined;
    /** A pending key has its rules as text. */
    readonly allow?: readonly (FormatRule | string)[] | undefined;
  };
  readonly status: ShareStatus | 'pending';
  /** Absent for a pending key. */
  readonly health?: KeyHealth;
}

export interface KeyHealth extends Assessment {
  /** The key's name, or its id if commands would not find the key by name. */
  readonly reference: string;
  readonly usability: Usability;
  /** When this host stored the current link, by its wall clock. */
  readonly sinceMs: number;
}

export class KeySummaries {
  readonly #services: KeyServices;
  readonly #list = memoizeLast<readonly KeySummary[]>();
  readonly #ages = memoizeLast<readonly KeyAge[]>();

  constructor(services: KeyServices) {
    this.#services = services;
  }

  /** Changes when the access list may give a name to another key. */
  #namesVersion(): string {
    const { access, keyring } = this.#services.deps;
    return `${access?.lists.current?.hash} ${keyring.listedNames.missing()}`;
  }

  /** The keys that are not retired. Returns the same array until something changes. */
  list(): readonly KeySummary[] {
    const { deps, shares, redundancy, states } = this.#services;
    const { keyring, stops, roster, direct } = deps;
    const all = keyring.list();
    const counters = [shares, stops, redundancy, states.conflicts].map(({ changes }) => changes);
    const { epoch, members } = roster();
    const hosts = `${epoch} ${[...members.keys()]} ${direct.connected()}`;
    return this.#list([all, ...counters, hosts, this.#namesVersion()], () =>
      all.flatMap((entry) => {
        const { key, sinceMs } = entry;
        const usability = usabilityOf(entry, deps);
        if (usability === 'retired') return [];
        return {
          key,
          status: stops.isStopped(key.keyId) ? 'stopped' : shares.status(key.keyId),
          health: {
            ...assess(entry, this.#services),
            reference: keyring.referenceOf(entry),
            usability,
            sinceMs,
          },
        };
      }),
    );
  }

  /**
   * The age and health of each key that is neither retired nor stopped, for scheduling refreshes.
   */
  ages(): readonly KeyAge[] {
    const { deps, shares, redundancy, self } = this.#services;
    const { sealSets } = redundancy;
    const { keyring, stops, clock, roster } = deps;
    const all = keyring.list();
    const { members } = roster();
    const counters = [shares.changes, stops.changes, sealSets.snapshotChanges];
    return this.#ages([all, ...counters, members, this.#namesVersion()], () =>
      all
        .filter(({ key, retirement }) => retirement === undefined && !stops.isStopped(key.keyId))
        .map((entry) => {
          const shareStatus = shares.status(entry.key.keyId);
          return keyAge(
            entry,
            { self, status: shareStatus, name: keyring.referenceOf(entry) },
            () => clock.wallMs(),
            (peer) => members.has(peer),
            sealSets.snapshotOf(entry)?.isCurrent,
          );
        }),
    );
  }
}
