/**
 * Event counters of the block protocol, which transfers large content. They are exported as
 * metrics.
 * @module
 */
import { EventCounters } from '../../base/event-counters.ts';

const EVENTS = [
  'sentBytes',
  'receivedBytes',
  /** Requests served, and requests rejected because of overload. */
  'served',
  'busy',
  /** Malformed requests or responses. Each one resets its stream. */
  'garbage',
  /** Blocks that did not match their CID. The peer is not asked again for that content. */
  'wrong',
  /** Requests that timed out or whose stream failed. */
  'silent',
  /** Requests for blocks that the peer did not have. */
  'missing',
  /** Requests to hold a replica of some content that this node refused. */
  'refused',
  /** Members that claimed to hold content but failed verification. */
  'falseHold',
] as const;

export type BlockCounterName = (typeof EVENTS)[number];

export class BlockCounters extends EventCounters<BlockCounterName> {
  constructor() {
    super(EVENTS);
  }
}
