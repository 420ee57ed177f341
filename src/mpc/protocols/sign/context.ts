/**
 * The services that signing sessions and requests use, in addition to those of every protocol.
 * @module
 */

import type { KeyValue } from '../../../base/ports.ts';
import type { SerialQueue } from '../../../base/serial-queue.ts';
import type { ProtocolContext } from '../context.ts';
import type { AttemptLatency } from './attempt-latency.ts';
import type { LargeDeps, LargeMessages } from './large-messages.ts';
import type { NonceExchange } from './nonce-exchange.ts';
import type { OtSetups } from './ot-setups.ts';
import type { ResultOutbox } from './outbox.ts';
import type { ResultBatches } from './result-batches.ts';
import type { ResultCache } from './result-cache.ts';

export interface SignDeps {
  /** Keeps signing results on disk until they are published in the DHT. */
  readonly outbox: ResultOutbox;
  /** Stores signatures locally, so that they outlast their records in the DHT. */
  readonly answers: KeyValue;
  /** Temporary disk space for messages above 1 MiB. */
  readonly spool: LargeDeps['spool'];
}

export interface SignContext extends ProtocolContext {
  /** Finds, caches and publishes finished signatures. */
  readonly results: ResultCache;
  /** Sends results to the holders that took no part in their sessions. */
  readonly resultBatches: ResultBatches;
  /** Exchanges nonce commitments in advance, so that a signature takes one round trip. */
  readonly nonces: NonceExchange;
  /** The pairwise state that ECDSA signers need. */
  readonly otSetups: OtSetups;
  /**
   * Gives each slice of ECDSA work its own turn of the event loop. Otherwise the slices of all
   * concurrent sessions would run in one turn, and delay heartbeats by their sum.
   */
  readonly ecdsaTurns: SerialQueue;
  /** Recent signing latency for each key, from which timeouts are derived. */
  readonly latency: AttemptLatency;
  /** Messages above 1 MiB. */
  readonly large: LargeMessages;
}
