/**
 * The services that DKG sessions and requests use, in addition to those of every protocol.
 * @module
 */

import type { KeyValue } from '../../../base/ports.ts';
import type { ProtocolContext } from '../context.ts';
import type { Gatherings } from './gatherings.ts';
import type { ImportDesk } from './imports.ts';

export interface DkgDeps {
  /** Stores the holders of each import that this host attested and that has not completed. */
  readonly imports: KeyValue;
}

export interface DkgContext extends ProtocolContext {
  /** Shares that this host's operator has supplied for a key import. */
  readonly imports: ImportDesk;
  /** Key requests that wait for participants to enroll. */
  readonly gatherings: Gatherings;
}
