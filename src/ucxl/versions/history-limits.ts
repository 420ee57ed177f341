/**
 * The writes that limit the history of an address: compaction, and the deletion of an expired value.
 * conditional/keeping.ts computes their floors, and erase/compactor.ts then frees the space.
 * @module
 */
import { durationText } from '../../base/duration-text.ts';
import { BzzzError } from '../../base/errors.ts';
import { ACK_QUORUM_OPTION } from '../../base/hints.ts';
import { LIMITS } from '../../base/limits.ts';
import { type Address, series } from '../address.ts';
import { isShared } from '../agents.ts';
import { parseSeries } from '../parse.ts';
import type { Expiring } from './erase/expiry.ts';
import type { Exchange } from './exchange.ts';
import { firstKept } from './store/floor.ts';
import type { VersionStore } from './store/store.ts';
import { DELETION, type VersionWriter, type WriteOptions } from './writer.ts';

export interface HistoryLimitsDeps {
  readonly store: Pick<VersionStore, 'gate' | 'latest' | 'floorOf'>;
  readonly exchange: Pick<Exchange, 'requireFloors' | 'catchUp'>;
  readonly writer: Pick<VersionWriter, 'write' | 'compact'>;
  /** Throws if this host may not write at the address. */
  readonly requireWriter: (address: Address) => void;
}

export interface Compacted {
  readonly address: string;
  /** The number of the latest version. */
  readonly version: number;
  readonly keep: number | 'all';
  /** The oldest number that is kept. */
  readonly first: number;
}

/** @throws BAD_REQUEST if the time to live of a value or a lock is out of range. */
export function requireTtl(ttlMs: number): void {
  if (ttlMs >= LIMITS.minTtlMs && ttlMs <= LIMITS.maxTtlMs) return;
  throw new BzzzError('BAD_REQUEST', `a TTL of ${ttlMs} ms is out of range`, {
    hint: `specify from ${durationText(LIMITS.minTtlMs)} to ${durationText(LIMITS.maxTtlMs)}; a number is in milliseconds`,
  });
}

export class HistoryLimits {
  readonly #deps: HistoryLimitsDeps;

  constructor(deps: HistoryLimitsDeps) {
    this.#deps = deps;
  }

  /**
   * Checks that a write may have its `keep` and `ttlMs`.
   * @throws BAD_REQUEST; BUSY.
   */
  async requireKeeping(
    address: Address,
    { keep, ttlMs, require: required }: WriteOptions,
  ): Promise<void> {
    if (ttlMs !== undefined) requireTtl(ttlMs);
    if (ttlMs !== undefined && (keep ?? 1) !== 1) {
      throw new BzzzError('BAD_REQUEST', `a value with a TTL cannot keep ${keep} versions`, {
        why: 'a value that expires keeps no history',
        hint: 'omit the TTL, or the number of versions to keep',
      });
    }
    if (ttlMs !== undefined && !isShared(address)) {
      throw new BzzzError('BAD_REQUEST', `the value at ${series(address)} cannot expire`, {
        why: 'only one host may write there, so no other could delete the value if that host fails',
        hint: 'use a plain path, or an address under "shared"',
      });
    }
    if (ttlMs !== undefined && required !== 'quorum') {
      throw new BzzzError('BAD_REQUEST', 'a value that expires must be written with a quorum', {
        why: 'the voters decide between its renewal and its expiry',
        hint: `use ${ACK_QUORUM_OPTION}`,
      });
    }
    if ((keep ?? ttlMs) !== undefined) await this.#deps.exchange.requireFloors();
  }

  /** See `Versions.compact`. @returns undefined if the address has no versions. */
  async compact(
    target: Address,
    keep: number | 'all',
    options: Pick<WriteOptions, 'isReplicated' | 'mayDrop'>,
  ): Promise<Compacted | undefined> {
    const at = series(target);
    await this.#compact(target, { ...options, keep });
    const { store } = this.#deps;
    const latest = await store.latest(target);
    if (latest === undefined) return undefined;
    const first = Math.min(latest.seq, firstKept(await store.floorOf(at)));
    return { address: at, version: latest.seq, keep, first };
  }

  dropBelow(at: string, first: number): Promise<void> {
    return this.#compact(parseSeries(at), {}, first);
  }

  async #compact(target: Address, options: WriteOptions, first?: number): Promise<void> {
    const { store, exchange, writer, requireWriter } = this.#deps;
    const at = series(target);
    requireWriter(target);
    await exchange.requireFloors();
    await store.gate.whilePurging(at, async () => {
      // Other hosts must not lose their versions for a successor that only this host has.
      if (!(await exchange.catchUp.settle(at))) {
        throw new BzzzError('NO_QUORUM', `cannot compact ${at}: too few hosts responded`, {
          hint: 'start more hosts, or use another host',
          details: { stored: false },
        });
      }
      const write = { ...options, require: 'quorum' } as const;
      const latest = options.keep === 1 ? await store.latest(target) : undefined;
      const hasEarlier = latest && firstKept(await store.floorOf(at)) < latest.seq;
      // A deleted address is left with one record, and not with a deletion and a compaction record.
      if (hasEarlier && latest.pin === null && latest.open === 1)
        await writer.write(target, DELETION, { ...write, ifVersion: latest.seq });
      else await writer.compact(at, write, first);
    });
  }

  async expire(value: Expiring): Promise<void> {
    const conditions = { ifVersion: value.seq, replaces: [value], require: 'quorum' } as const;
    await this.#deps.writer.write(
      parseSeries(value.at),
      { ...DELETION, isExpiry: true },
      conditions,
    );
  }
}
