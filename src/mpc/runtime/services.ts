/**
 * The services that the session runtime and every threshold protocol can use. `KeyServices`
 * implements them.
 * @module
 */

import type { ClusterId, KeyId, PeerId } from '../../base/brands.ts';
import type { ShareStore } from '../keys/share-store.ts';
import type { RateLimiter } from '../policy/rate.ts';
import type { Refusals } from '../policy/refusals.ts';
import type { Spending } from '../spending/service.ts';
import type { PartyDeps, PartyOptions } from './ports.ts';

export interface Services {
  readonly deps: PartyDeps;
  readonly options: PartyOptions;
  readonly self: PeerId;
  readonly clusterId: ClusterId;
  /** This host's key shares. */
  readonly shares: ShareStore;
  /** Recent request counts, for rate limits. */
  readonly rates: RateLimiter;
  readonly refusals: Refusals;
  /** Counts totals and rate limits together with the other holders. */
  readonly spending: Spending;
  readonly certificates: {
    /**
     * Fetches the key certificates (signed public records of keys) that `peer` has and this host
     * lacks.
     */
    pull(peer: PeerId, keyId?: KeyId): Promise<void>;
  };
  /**
   * Logs a warning if `work` fails. For promises that nobody awaits.
   * @param what completes the log message "could not …".
   */
  readonly background: (what: string, work: Promise<unknown>) => void;
}
