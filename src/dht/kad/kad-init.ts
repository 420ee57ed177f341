/**
 * Configures kad-dht for a local network. With its defaults, kad-dht would serve no requests,
 * ignore private addresses, and wait up to 60 s for a response.
 * @module
 */
import { type KadDHTInit, passthroughMapper } from '@libp2p/kad-dht';
import { MovingAverage } from '@libp2p/utils';
import type { Counters } from '../counters.ts';
import { createRules, type Rules, refusalOf, refused } from '../rules.ts';
import { KAD_PREFIX } from '../storage/validating-datastore.ts';
import type { Namespace } from '../store.ts';

/** Maximum streams per connection and direction. The record store needs far fewer. */
const MAX_STREAMS = 256;
/**
 * Peers that are named in responses are queued for addition to the routing table. This bounds that
 * queue, because a hostile response could name thousands.
 */
const MAX_TABLE_UPDATES = 512;
/** A host learns of its neighbors from the roster, so it rarely needs to look for them. */
const QUERY_SELF_MS = 3_600_000;

// kad-dht derives its timeouts from moving averages, which weight each sample by the wall-clock time
// since the last one. If the clock is set back by an hour, the weight overflows, the average stays
// NaN, and every later request throws. Give such a sample no weight.
const { alpha } = MovingAverage.prototype;
MovingAverage.prototype.alpha = function (now: number, previous: number): number {
  return alpha.call(this, Math.max(now, previous), previous);
};

/**
 * Returns the argument for `kadDHT(...)`.
 * @param tag a short identifier of the cluster. It is part of the protocol name, which separates
 * clusters on one LAN.
 * @param namespaces must be the same as those of the datastore and the record store.
 * @param counters counts the records that are rejected before they reach the datastore.
 */
export function kadInit(
  tag: string,
  namespaces: readonly Namespace[],
  counters?: Counters,
): KadDHTInit {
  const rules = createRules(namespaces);
  const counted = (thrown: unknown): unknown => {
    const refusal = refusalOf(thrown);
    if (refusal !== undefined) counters?.add(`refused.${refusal}`);
    return thrown;
  };
  const validate = (key: Uint8Array, value: Uint8Array): void => {
    try {
      rules.check(key, value);
    } catch (thrown) {
      throw counted(thrown);
    }
  };
  const refuse = (): never => {
    // Without this, kad-dht would accept records under `/pk/`, which bzzz does not use.
    throw counted(refused('namespace', 'public key records are not supported'));
  };
  const select = (key: Uint8Array, records: readonly Uint8Array[]): number =>
    selectBest(rules, key, records);
  return {
    protocol: `/bzzz/${tag}/kad/1.0.0`,
    datastorePrefix: KAD_PREFIX,
    clientMode: false,
    peerInfoMapper: passthroughMapper,
    initialQuerySelfInterval: 100,
    querySelfInterval: QUERY_SELF_MS,
    networkDialTimeout: { minTimeout: 500, maxTimeout: 2_000 },
    pingNewContactTimeout: { minTimeout: 500, maxTimeout: 2_000 },
    pingOldContactTimeout: { minTimeout: 500, maxTimeout: 2_000 },
    onPeerConnectTimeout: 2_000,
    maxInboundStreams: MAX_STREAMS,
    maxOutboundStreams: MAX_STREAMS,
    routingTableUpdateMaxQueueSize: MAX_TABLE_UPDATES,
    validators: { ucxl: validate, probe: validate, pk: refuse },
    selectors: { ucxl: select, probe: select, pk: () => 0 },
  };
}

/**
 * Returns the index of the most complete record. kad-dht can only select one record, not merge
 * several. The datastore and the record store do the merging instead.
 */
function selectBest(rules: Rules, key: Uint8Array, records: readonly Uint8Array[]): number {
  const rule = rules.of(key);
  let best = 0;
  for (const [i, record] of records.entries()) {
    const bestRecord = records[best];
    if (bestRecord !== undefined && i !== best && rules.covers(rule, record, bestRecord)) {
      if (!rules.covers(rule, bestRecord, record)) best = i;
    }
  }
  return best;
}
