/**
 * What is asked often about all keys at once: by every open page after each event, by metrics and
 * warnings. With thousands of keys it is derived again only after a key, a share or a member
 * changed.
 * @module
 */
import { memoizeLast } from '../../base/memoize.ts';
import type { KeyView } from '../api/responses.ts';
import { type KeyAge, keyAge } from '../keys/key-age.ts';
import type { ShareStatus } from '../keys/share-store.ts';
import type { Services } from '../runtime/services.ts';

/** A key in use, and how this node stands to it. */
export interface KeySummary {
  readonly key: Pick<KeyView, 'name' | 'keyId' | 'threshold'> & {
    readonly parties: readonly { readonly peerId: string }[];
  };
  readonly status: ShareStatus | 'pending';
}

/** Of one node. */
export class KeySummaries {
  readonly #services: Pick<Services, 'deps' | 'shares' | 'self'>;
  readonly #list = memoizeLast<readonly KeySummary[]>();
  readonly #ages = memoizeLast<readonly KeyAge[]>();

  constructor(services: Pick<Services, 'deps' | 'shares' | 'self'>) {
    this.#services = services;
  }

  /** Those that have not ended; the same array until one changes. */
  list(): readonly KeySummary[] {
    const { deps, shares } = this.#services;
    const { keyring, stops } = deps;
    const all = keyring.list();
    return this.#list([all, shares.changes, stops.changes], () =>
      all.flatMap(({ key, retirement }) => {
        if (retirement !== undefined) return [];
        return {
          key,
          status: stops.isStopped(key.keyId) ? 'stopped' : shares.status(key.keyId),
        };
      }),
    );
  }

  /** The keys in use on this host, as their upkeep sees them. */
  ages(): readonly KeyAge[] {
    const { deps, shares, self } = this.#services;
    const { keyring, stops, clock, roster } = deps;
    const all = keyring.list();
    const { members } = roster();
    return this.#ages([all, shares.changes, stops.changes, members], () =>
      all
        .filter(({ key, retirement }) => retirement === undefined && !stops.isStopped(key.keyId))
        .map((entry) => {
          const shareStatus = shares.status(entry.key.keyId);
          return keyAge(
            entry,
            { self, status: shareStatus },
            () => clock.wallMs(),
            (peer) => members.has(peer),
          );
        }),
    );
  }
}
