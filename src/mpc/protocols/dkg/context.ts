/**
 * The services that DKG sessions and requests use, in addition to those of every protocol.
 * @module
 */

import type { KeyValue } from '../../../base/ports.ts';
import type { ProtocolContext } from '../context.ts';
import type { Enrollments } from './enrollments.ts';
import type { ImportManager } from './imports.ts';

export interface DkgDeps {
  /** Stores the holders of each import that this host attested and that has not completed. */
  readonly imports: KeyValue;
}

export interface DkgContext extends ProtocolContext {
  /** Shares that this host's operator has supplied for a key import. */
  readonly imports: ImportManager;
  /** Key requests that wait for participants to enroll. */
  readonly enrollments: Enrollments;
}
