/**
 * The services that DKG sessions and requests use, in addition to those of every protocol.
 * @module
 */

import type { KeyValue } from '../../../base/ports.ts';
import type { ProtocolContext } from '../context.ts';
import type { Enrollments } from './enrollments.ts';
import type { ImportManager } from './imports.ts';
import type { Recoveries } from './recoveries.ts';

export interface DkgDeps {
  /**
   * Records the unfinished key imports whose outcome this host has signed, and the holders that
   * each import names.
   */
  readonly imports: KeyValue;
}

export interface DkgContext extends ProtocolContext {
  /** Shares that this host's operator has supplied for a key import. */
  readonly imports: ImportManager;
  /**
   * Requests for new keys that wait for participants to enroll by hand, because peer discovery is
   * failing.
   */
  readonly enrollments: Enrollments;
  /** The owner's consents to `key recover`. */
  readonly recoveries: Recoveries;
}
