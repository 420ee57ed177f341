/**
 * Settings of kad-dht for a local network. Its defaults do not work there: it would answer no
 * requests, ignore private addresses, and wait up to 60 s for an answer.
 * @module
 */
import { type KadDHTInit, passthroughMapper } from '@libp2p/kad-dht';
import type { Counters } from '../counters.ts';
import { createRules, type Rules, refusalOf, refused } from '../rules.ts';
import { KAD_PREFIX } from '../storage/guard.ts';
import type { Namespace } from '../store.ts';

/** Most streams on one connection in each direction. The record store needs far fewer. */
const MAX_STREAMS = 256;
/** Most peers from answers that wait for a check. A hostile answer could name thousands. */
const MAX_TABLE_UPDATES = 512;

/**
 * The argument of `kadDHT(...)`.
 * @param tag tag of the cluster in the protocol's name, which keeps clusters on one LAN apart.
 * @param namespaces must be the same as for the guard and the store.
 * @param counters count the records that are refused before they reach the guard.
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
    // Without this, kad-dht would accept records below `/pk/`, which nothing here uses.
    throw counted(refused('namespace', 'public key records are not kept'));
  };
  const select = (key: Uint8Array, records: readonly Uint8Array[]): number =>
    selectBest(rules, key, records);
  return {
    protocol: `/bzzz/${tag}/kad/1.0.0`,
    datastorePrefix: KAD_PREFIX,
    clientMode: false,
    peerInfoMapper: passthroughMapper,
    initialQuerySelfInterval: 100,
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
 * Finds the record that contains most. kad-dht needs one of the given records and cannot merge
 * them. The guard and merging reads do that.
 * @returns its index.
 */
function selectBest(rules: Rules, key: Uint8Array, records: readonly Uint8Array[]): number {
  const rule = rules.of(key);
  let best = 0;
  for (const [i, record] of records.entries()) {
    const leader = records[best];
    if (leader !== undefined && i !== best && rules.covers(rule, record, leader)) {
      if (!rules.covers(rule, leader, record)) best = i;
    }
  }
  return best;
}
