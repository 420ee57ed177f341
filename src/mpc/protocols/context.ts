/**
 * The context from which every protocol is constructed: the session registry and the key services.
 * @module
 */

import type { KeyServices } from '../changes/services.ts';
import type { SessionContext } from '../runtime/session.ts';

export interface ProtocolContext
  extends SessionContext,
    Pick<KeyServices, 'states' | 'changes' | 'publish' | 'redundancy'> {}
