/**
 * Event counters of the record store. The names are metric labels and must not change.
 * @module
 */
import { EventCounters } from '../base/event-counters.ts';
import { REFUSALS, type Refusal } from './rules.ts';

const EVENTS = [
  /** A peer did not respond, or rejected a request. */
  'peerError',
  /** A peer responded with something other than a valid record for the key. */
  'rubbish',
  /** A peer acknowledged a write, but did not return the value when it was read back. */
  'falseAck',
  /** A record could not be validated, because this node's membership log is behind. */
  'ahead',
  /** A record on this node's disk is corrupt. */
  'localCorrupt',
  'put',
  'putBelowQuorum',
  'get',
  'getMiss',
  /** A write changed nothing, because the stored value already contained it. */
  'absorbed',
  /** A read that merges several replicas found one that was stale or missing. */
  'readRepair',
  'replicated',
  'replicateFailed',
  /** The retry queue overflowed and dropped a record. The next pass over all records finds it. */
  'replicateDropped',
  'republished',
  /** A repair pass ran: a scan that restores replicas after members have left or returned. */
  'repairPass',
  /** A repair pass left a record with as many replicas as the reachable members allow. */
  'repaired',
  'repairFailed',
  /** A repair pass was dropped, because too many were queued. */
  'repairDropped',
  'probeFailed',
  /** A request to a peer was dropped, because too many were queued. */
  'busy',
  /** A write was rejected, because the store or the writer's quota was full. */
  'quotaTotal',
  'quotaWriter',
  /** Records evicted from the full store, and evictions that failed. */
  'evicted',
  'evictFailed',
  /** A provider record was rejected. */
  'providerRefused',
] as const;

export type CounterName = (typeof EVENTS)[number] | `refused.${Refusal}`;

const NAMES: readonly CounterName[] = [
  ...EVENTS,
  ...REFUSALS.map((refusal) => `refused.${refusal}` as const),
];

/** One instance is shared by the record store and its two local databases. */
export class Counters extends EventCounters<CounterName> {
  constructor() {
    super(NAMES);
  }
}
