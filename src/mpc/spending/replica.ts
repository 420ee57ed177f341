/**
 * This host's copy of one ledger, with its rows on disk and the lock that requesters take in turn.
 * @module
 */
import { z } from 'zod';
import type { PeerId } from '../../base/brands.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';
import { pause } from '../../base/pause.ts';
import type { Cancel, Env, KeyValue, KeyValueOp } from '../../base/ports.ts';
import { Semaphore } from '../../base/semaphore.ts';
import type { Quota } from './capacity.ts';
import { type Entry, Ledger } from './ledger.ts';
import {
  amountSchema,
  type Cursor,
  fromWire,
  PAGE_ENTRIES,
  type ReadRequest,
  type ReadResponse,
  toWire,
  type WriteRequest,
  type WriteResponse,
} from './wire.ts';

/** A lock is a lease, so that a requester that hangs delays the others only for this long. */
export const LEASE_MS = 5_000;
/** A requester that does not get the lock in this time is told so, and asks again. */
const LOCK_WAIT_MS = 1_000;
const MAX_WAITING = 64;

/** The amount, the Unix time at which it expires, and the time that was left when it was written. */
const rowSchema = z.tuple([amountSchema, field.uint, field.uint]);

interface Lease {
  readonly owner: PeerId;
  readonly token: string;
  readonly cancelTimer: Cancel;
}

export const otherRules = (): BzzzError =>
  new BzzzError('BUSY', "the key's limits are changing", { hint: 'try again' });

/** The period of each account that the current rules have. */
export type Periods = ReadonlyMap<string, number>;

export class Replica {
  readonly ledger: Ledger;
  readonly periods: () => Periods;
  readonly #quota: Quota;
  readonly #env: Pick<Env, 'clock' | 'random'>;
  readonly #kv: KeyValue | undefined;
  readonly #log: string;
  readonly #lock = new Semaphore(1, MAX_WAITING);
  #lease: Lease | undefined;
  #evictions = 0;
  /** The keys of the entries whose rows are outdated. */
  readonly #dirty = new Set<string>();
  readonly #writes = new Set<Promise<void>>();

  /** @param kv without it, the ledger exists only in memory. */
  constructor(
    env: Pick<Env, 'clock' | 'random'>,
    kv: KeyValue | undefined,
    periods: () => Periods,
    quota: Quota,
  ) {
    this.periods = periods;
    this.#quota = quota;
    this.#env = env;
    this.#kv = kv;
    this.#log = this.#newToken();
    this.ledger = new Ledger((key, growth) => {
      quota.grow(growth);
      if (kv) this.#dirty.add(key);
    });
  }

  /** The position after the last entry. */
  get end(): Cursor {
    return { log: this.#log, position: this.ledger.end };
  }

  /** Changes whenever entries are removed early. Other hosts' logs must then be read again. */
  get evictions(): number {
    return this.#evictions;
  }

  get isLocked(): boolean {
    return this.#lease !== undefined;
  }

  /** Removes the entries that have expired, and those of former rules. */
  shrink(): void {
    this.ledger.expire(this.#env.clock.now());
    if (this.ledger.retain(this.periods())) this.#evictions++;
  }

  /** Reads the stored entries. A clock that was set back cannot extend one beyond its period. */
  async load(): Promise<void> {
    const { clock } = this.#env;
    const entries: Entry[] = [];
    for await (const [key, bytes] of this.#kv?.entries() ?? []) {
      const [account = '', id = ''] = key.split('/');
      const [amount, expires, leftMs] = decode('ledger entry', rowSchema, bytes, 256);
      const until = clock.now() + Math.min(leftMs, expires - clock.wallMs());
      entries.push({ account, id, amount: BigInt(amount), until });
    }
    for (const [i, entry] of entries.sort((a, b) => a.until - b.until).entries()) {
      this.ledger.merge(entry);
      // A full ledger takes seconds, for which the event loop must not stall.
      if ((i + 1) % PAGE_ENTRIES === 0) await pause(clock, 0);
    }
    this.#dirty.clear();
    this.ledger.expire(clock.now());
  }

  /**
   * Adds the entries that belong to the current rules, each for at most its period. A lying host can
   * therefore leave nothing behind that a change of the rules would not undo.
   * @returns whether it has added all.
   * @throws BUSY if the ledger is full.
   */
  add(entries: readonly Entry[]): boolean {
    const [now, periods] = [this.#env.clock.now(), this.periods()];
    const known = entries.filter(({ account }) => periods.has(account));
    this.ledger.expire(now);
    if (known.length > 0) this.#quota.check();
    for (const entry of known) {
      const until = Math.min(entry.until, now + (periods.get(entry.account) ?? 0));
      this.ledger.merge({ ...entry, until });
    }
    return known.length === entries.length;
  }

  /**
   * Resolves when all entries are on disk.
   * @throws DISK_FAILED.
   */
  async flush(): Promise<void> {
    if (this.#kv !== undefined && this.#dirty.size > 0) {
      const keys = [...this.#dirty];
      this.#dirty.clear();
      const ops = keys.map((key) => this.#rowOf(key));
      const write = this.#kv
        .batch(ops, { sync: true })
        .catch((thrown: unknown) => {
          for (const key of keys) this.#dirty.add(key);
          throw thrown;
        })
        .finally(() => this.#writes.delete(write));
      this.#writes.add(write);
    }
    await Promise.all(this.#writes);
  }

  /** Returns the entries that a requester has not seen. It gets the lock only with the last of them. */
  async read(from: PeerId, { cursor, lock }: ReadRequest): Promise<ReadResponse> {
    const lease = lock ? await this.#acquire(from) : undefined;
    const start = cursor.log === this.#log ? cursor.position : 0;
    const { entries, position, isEnd } = this.ledger.since(start, PAGE_ENTRIES);
    if (lease && !isEnd) this.release(from);
    return {
      entries: toWire(entries, this.#env.clock.now()),
      cursor: { log: this.#log, position },
      isEnd,
      token: lease && isEnd ? lease.token : null,
    };
  }

  /**
   * Stores a requester's entries, whether or not it still has the lock. An extra entry can only make a
   * limit stricter, and the requester may yet succeed with other holders.
   * @throws BUSY, DISK_FAILED.
   */
  async write(from: PeerId, { entries, token }: WriteRequest): Promise<WriteResponse> {
    const wasLocked = token === this.#lease?.token;
    if (wasLocked) this.release(from);
    if (!this.add(fromWire(entries, this.#env.clock.now()))) throw otherRules();
    await this.flush();
    return { wasLocked };
  }

  /** Releases the lock if `peer` has it. Without a peer, it does so in any case. */
  release(peer = this.#lease?.owner): void {
    if (this.#lease === undefined || this.#lease.owner !== peer) return;
    this.#lease.cancelTimer();
    this.#lease = undefined;
    this.#lock.release();
  }

  async #acquire(owner: PeerId): Promise<Lease | undefined> {
    const { clock } = this.#env;
    // A requester runs one round at a time, so it has abandoned any earlier lease.
    this.release(owner);
    if (!this.#lock.tryAcquire()) {
      const timeout = new AbortController();
      const stop = clock.after(LOCK_WAIT_MS, () => timeout.abort());
      const result = await this.#lock.acquire(timeout.signal).finally(stop);
      if (result !== 'acquired') return undefined;
    }
    const cancelTimer = clock.after(LEASE_MS, () => this.release(owner));
    this.#lease = { owner, token: this.#newToken(), cancelTimer };
    return this.#lease;
  }

  #newToken(): string {
    return this.#env.random.bytes(12).toHex();
  }

  #rowOf(key: string): KeyValueOp {
    const { clock } = this.#env;
    const entry = this.ledger.get(key);
    if (entry === undefined) return { type: 'del', key };
    const leftMs = Math.max(0, Math.ceil(entry.until - clock.now()));
    const row = [String(entry.amount), Math.ceil(clock.wallMs()) + leftMs, leftMs];
    return { type: 'put', key, value: encode(row) };
  }
}
