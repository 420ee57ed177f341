/**
 * Sends one peer the records that it lacks. It offers the ids of two groups of records, and pushes
 * those that the peer asks for:
 *
 * - *Shared* records, whose replica set contains both hosts. Only the ranges whose digests differ
 *   are offered.
 * - *Handed-off* records, which the peer should hold although they are not shared. This node wrote
 *   or signed them without being in their replica set, or the peer stands in for an unreachable
 *   member. The peer has no digest of this group, so a range is offered until the peer has
 *   confirmed it once.
 *
 * Records only travel to the peer. The peer's own passes cover the other direction.
 * @module
 */
import { BoundedMap } from '../../base/bounded-map.ts';
import type { PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { pause, unlessAborted } from '../../base/pause.ts';
import type { Direct, Env } from '../../base/ports.ts';
import { slowestMs } from '../../base/progress-deadline.ts';
import { differingRanges, digestsFromWire, RANGES, rangeName } from '../../base/reconciliation.ts';
import type { Rpc } from '../../base/rpc.ts';
import type { OutgoingRecord } from '../kad/peer-requests.ts';
import type { Replicas } from '../kad/replicas.ts';
import { type IndexEntry, idOf, rangeOf } from '../storage/record-index.ts';
import type { ValidatingDatastore } from '../storage/validating-datastore.ts';
import type { Inventory } from './inventory.ts';
import { BATCH_PAUSE_MS } from './republish.ts';
import { digestOf, type SharedDigests } from './shared-digests.ts';
import {
  digestsRpc,
  OFFER_IDS,
  PUSH_BYTES,
  PUSH_RECORDS,
  pushRpc,
  recordOfferRpc,
} from './wire.ts';

export interface SyncClientDeps extends Pick<Env, 'clock' | 'random'> {
  readonly direct: Pick<Direct, 'request'>;
  readonly datastore: Pick<ValidatingDatastore, 'index'>;
  readonly replicas: Pick<Replicas, 'storeOwn'>;
  readonly inventory: Inventory;
  readonly digests: SharedDigests;
}

/** One pass, which all of its peers share. */
export interface SyncPass {
  readonly signal: AbortSignal;
  /** Whether the pass covers a record. It may be slow, so it is asked last. */
  covers(entry: IndexEntry): boolean;
  /** The records that were checked one by one, because no digest confirmed them. */
  readonly checked: Set<IndexEntry>;
  /** The checked records that a peer still lacks, and that are worth another attempt. */
  readonly failed: Set<IndexEntry>;
  /** The records for which a peer turned out to have no space. */
  readonly declined: Set<IndexEntry>;
  /** Called with the size of the IDs and records that a peer has processed. */
  readonly onSent?: (bytes: number) => void;
}

/** One pass with this client's peer. */
interface Exchange extends SyncPass {
  /** The digests of the handed-off ranges that the peer has accepted completely so far. */
  readonly confirming: Map<number, bigint>;
  declinedCount: number;
  /** How much longer the pass may wait for this peer. */
  allowanceMs: number;
  /** How much more allowance the peer can earn by receiving records. */
  creditLeftMs: number;
}

const RESPONSE_TIMEOUT_MS = 30_000;
/**
 * The total time that a pass waits for one peer. Passes run one at a time, so a peer that responded
 * just before every timeout could otherwise hold up the repairs for all others for days. A push
 * adds the time that its bytes take at the minimum rate, up to `forBytes` in a pass.
 */
const ALLOWANCE_MS = { initial: 300_000, perRequest: 2_000, forBytes: 900_000 } as const;
/** The pause after each offer, which keeps the requests within their budget. */
const OFFER_PAUSE_MS = 20;
/** A record that the peer has evicted or has no space for is not sent again for this long. */
const DECLINED_MS = 24 * 3_600_000;
/** After the peer has declined this many records in a pass, it gets no more evictable ones. */
const MAX_DECLINED_PER_PASS = 1_024;
/** More than a day of hourly passes can add. */
const MAX_DECLINED = 32 * MAX_DECLINED_PER_PASS;

export class SyncClient {
  readonly #peer: PeerId;
  readonly #deps: SyncClientDeps;
  /** By range, the digest of the handed-off records when the peer last confirmed all of them. */
  readonly #confirmed = new Map<number, bigint>();
  /** When each declined record may be offered again. */
  readonly #declinedUntil = new BoundedMap<IndexEntry, number>(MAX_DECLINED);

  constructor(peer: PeerId, deps: SyncClientDeps) {
    this.#peer = peer;
    this.#deps = deps;
  }

  /** Makes the next pass offer the handed-off records of these ranges again. */
  recheck(ranges: readonly number[]): void {
    for (const range of ranges) this.#confirmed.delete(range);
  }

  /**
   * @param shouldHold whether the peer should currently hold a record.
   * @throws PEER_UNREACHABLE, TIMEOUT, BAD_MESSAGE, DISK_FAILED, or the signal's reason.
   */
  async sync(pass: SyncPass, shouldHold: (entry: IndexEntry) => boolean): Promise<void> {
    const { datastore, digests, inventory, random } = this.#deps;
    const exchange: Exchange = {
      ...pass,
      confirming: new Map(),
      declinedCount: 0,
      allowanceMs: ALLOWANCE_MS.initial,
      creditLeftMs: ALLOWANCE_MS.forBytes,
    };
    const index = await datastore.index();
    const shared = await digests.with(this.#peer);
    const response = await this.#call(digestsRpc, { v: 1, root: shared.root }, exchange);
    const differing = new Set(
      response.digests && differingRanges(shared.digests, digestsFromWire(response.digests)),
    );
    // Start at a random range, so that two holders rarely send a record at the same time.
    const [first = 0] = random.bytes(1);
    const due: IndexEntry[] = [];
    for (let i = 0; i < RANGES; i++) {
      const range = (first + i) % RANGES;
      const stored = index.range(range);
      if (differing.has(rangeName(range))) due.push(...stored.filter(shared.includes));
      const handedOff = stored
        .filter((entry) => !shared.includes(entry))
        .concat(inventory.journalled(range))
        .filter(shouldHold);
      const { total } = digestOf(handedOff);
      if (handedOff.length > 0 && this.#confirmed.get(range) !== total) {
        exchange.confirming.set(range, total);
        due.push(...handedOff);
      }
      while (due.length >= OFFER_IDS) await this.#offer(due.splice(0, OFFER_IDS), exchange);
    }
    if (due.length > 0) await this.#offer(due, exchange);
    for (const [range, total] of exchange.confirming) this.#confirmed.set(range, total);
  }

  async #offer(due: readonly IndexEntry[], exchange: Exchange): Promise<void> {
    const { clock, inventory } = this.#deps;
    const isFull = exchange.declinedCount >= MAX_DECLINED_PER_PASS;
    const entries = due.filter((entry) => {
      if ((this.#declinedUntil.get(entry) ?? Number.NEGATIVE_INFINITY) > clock.now()) return false;
      if (!(isFull && inventory.isEvictable(entry)) && exchange.covers(entry)) return true;
      exchange.confirming.delete(rangeOf(entry));
      return false;
    });
    if (entries.length > 0) {
      for (const entry of entries) exchange.checked.add(entry);
      const ids = Buffer.from(entries.map(idOf).join(''), 'latin1');
      try {
        const { wanted } = await this.#call(recordOfferRpc, { v: 1, ids }, exchange);
        this.#requireCount(wanted.length, entries.length);
        exchange.onSent?.(ids.length);
        const missing = entries.filter((_, i) => wanted[i] === 1);
        await this.#send(missing, exchange);
      } catch (thrown) {
        for (const entry of entries) exchange.failed.add(entry);
        throw thrown;
      }
    }
    await pause(clock, OFFER_PAUSE_MS, exchange.signal);
    exchange.signal.throwIfAborted();
  }

  /** Reads the records from the disk and pushes them in batches. */
  async #send(entries: readonly IndexEntry[], exchange: Exchange): Promise<void> {
    let batch = new Map<IndexEntry, OutgoingRecord>();
    let bytes = 0;
    for (const entry of entries) {
      const record = await this.#deps.inventory.read(entry);
      if (record === undefined) {
        this.#postpone(entry);
        continue;
      }
      if (batch.size === PUSH_RECORDS || bytes + record.value.length > PUSH_BYTES) {
        await this.#push(batch, exchange);
        [batch, bytes] = [new Map(), 0];
      }
      batch.set(entry, record);
      bytes += record.value.length;
    }
    if (batch.size > 0) await this.#push(batch, exchange);
  }

  async #push(batch: ReadonlyMap<IndexEntry, OutgoingRecord>, exchange: Exchange): Promise<void> {
    const { clock, replicas } = this.#deps;
    const records = [...batch.values()];
    const { outcomes } = await this.#call(pushRpc, { v: 1, records }, exchange);
    this.#requireCount(outcomes.length, batch.size);
    const bytes = records.reduce((sum, { value }) => sum + value.length, 0);
    exchange.onSent?.(bytes);
    const creditMs = Math.min(slowestMs(bytes), exchange.creditLeftMs);
    exchange.creditLeftMs -= creditMs;
    exchange.allowanceMs += creditMs;
    for (const [i, [entry, { key }]] of [...batch].entries()) {
      const outcome = outcomes[i];
      if (outcome instanceof Uint8Array) await replicas.storeOwn(key, outcome);
      else if (outcome === 'declined') {
        this.#postpone(entry);
        exchange.declined.add(entry);
        exchange.declinedCount++;
      } else if (outcome === 'invalid') {
        // The peer's roster is probably behind, so the next attempt may succeed.
        exchange.failed.add(entry);
        exchange.confirming.delete(rangeOf(entry));
      }
    }
    await pause(clock, BATCH_PAUSE_MS, exchange.signal);
  }

  #postpone(entry: IndexEntry): void {
    this.#declinedUntil.set(entry, this.#deps.clock.now() + DECLINED_MS);
  }

  async #call<Request, Response>(
    procedure: Rpc<Request, Response>,
    request: Request,
    exchange: Exchange,
  ): Promise<Response> {
    const { direct, clock } = this.#deps;
    exchange.signal.throwIfAborted();
    if (exchange.allowanceMs <= 0) throw new BzzzError('TIMEOUT', 'operation timed out');
    const sentAt = clock.now();
    const pending = procedure.call(direct, this.#peer, request, RESPONSE_TIMEOUT_MS);
    const response = await unlessAborted(exchange.signal, pending);
    exchange.allowanceMs += ALLOWANCE_MS.perRequest - (clock.now() - sentAt);
    return response;
  }

  #requireCount(actual: number, expected: number): void {
    if (actual === expected) return;
    throw new BzzzError(
      'BAD_MESSAGE',
      `invalid record sync response from ${this.#peer}: it covers ${actual} of ${expected} records`,
    );
  }
}
