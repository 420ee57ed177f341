/**
 * Limits the entries that one requester can add to a CA's revocation list. A holder counts a serial
 * when it agrees to revoke it, because a faulty requester can withhold lists and release them later.
 * @module
 */
import { z } from 'zod';
import { loginNameOf } from '../../access/types.ts';
import { field, wireObject } from '../../base/codec.ts';
import { errorText } from '../../base/errors.ts';
import { messageCodec } from '../../base/rpc.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import type { AuthorityRequest } from '../../mpc/policy/authority.ts';
import { CA_LIMITS, caRefusal, DAY_MS, type ManagedKey, type Serial } from '../types.ts';
import { expiryCutoff, isLasting, type RevocationState } from './revocations.ts';
import { ROWS, type StateDeps, timeField } from './rows.ts';

export type Requester = Pick<AuthorityRequest, 'via' | 'by'>;

interface Charge {
  readonly accounts: readonly string[];
  /** The time of the latest request. No entry that this holder signed has a later date. */
  readonly date: number;
}

const chargeRow = messageCodec(
  'revocation quota row',
  wireObject({ accounts: z.array(field.text(256)).max(2).readonly(), date: timeField }),
  4_096,
);

/**
 * The accounts that pay for a request. The requesting host cannot forge the first one. These names
 * are stored, so changing one resets its total.
 */
function accountsOf(key: ManagedKey, { via, by = '' }: Requester): readonly [string, ...string[]] {
  const [host, user] = [`host ${via}`, loginNameOf(by)];
  if (user !== undefined) return key.guard ? [`user ${user}`] : [host, `user ${user}`];
  return by.startsWith('token ') ? [host, by] : [host];
}

/** The daily limit on serials that the inventory lacks. A restart resets it. */
export class UnknownSerials {
  readonly #deps: StateDeps;
  /** `at` is on the monotonic clock. */
  readonly #recent = new Map<Serial, { readonly account: string; readonly at: number }>();

  constructor(deps: StateDeps) {
    this.#deps = deps;
  }

  /** Charges for all serials or for none. Retries are free for a day. @throws REFUSED_BY_POLICY. */
  charge(requester: Requester, serials: readonly Serial[]): void {
    const at = this.#deps.clock.now();
    for (const [serial, old] of this.#recent)
      if (old.at + DAY_MS <= at) this.#recent.delete(serial);
    const [account] = accountsOf(this.#deps.key(), requester);
    const added = serials.filter((serial) => !this.#recent.has(serial));
    const used = [...this.#recent.values()].filter((one) => one.account === account).length;
    const limit = CA_LIMITS.unknownSerialsPerDay;
    if (used + added.length > limit) {
      const message = `${account} may revoke only ${limit} serial numbers a day that are not in the inventory`;
      throw caRefusal('ca-quota', message);
    }
    for (const serial of added) this.#recent.set(serial, { account, at });
  }
}

/** Durable totals by account. Each serial is charged once, for as long as its entry can last. */
export class RevocationTotals {
  readonly #deps: StateDeps;
  readonly #lists: () => RevocationState;
  readonly #queue = new SerialQueue();
  readonly #charges = new Map<Serial, Charge>();
  readonly #totals = new Map<string, number>();

  constructor(deps: StateDeps, lists: () => RevocationState) {
    this.#deps = deps;
    this.#lists = lists;
  }

  async load(): Promise<void> {
    const { kv, log } = this.#deps;
    const prefix = this.#rowOf('');
    for await (const [row, bytes] of kv.entries(prefix)) {
      try {
        this.#insert(row.slice(prefix.length), chargeRow.decode(bytes));
      } catch (error) {
        log.warn({ row, error: errorText(error) }, 'ignored a corrupt CA row');
      }
    }
  }

  /** The used fraction of the fullest account. */
  get fraction(): number {
    let fullest = 0;
    for (const [account, used] of this.#totals)
      fullest = Math.max(fullest, used / this.#limitOf(account));
    return Math.min(1, fullest);
  }

  /** Charges nothing. @throws REFUSED_BY_POLICY. */
  check(requester: Requester, serials: readonly Serial[]): void {
    const key = this.#deps.key();
    const needed = this.#needingEntry(serials).filter((one) => !this.#charges.has(one)).length;
    for (const account of accountsOf(key, requester)) {
      // The limit falls as the list grows, and an account above it must still renew the list.
      const left = Math.max(0, this.#limitOf(account) - (this.#totals.get(account) ?? 0));
      if (needed <= left) continue;
      const message = `${account} has a remaining quota of ${left} for revocations on CA ${key.name}, but needs ${needed}`;
      throw caRefusal('ca-total-quota', message);
    }
  }

  /** Call it before this holder uses its share. @throws REFUSED_BY_POLICY, DISK_FAILED. */
  charge(requester: Requester, serials: readonly Serial[]): Promise<void> {
    const { kv, key, clock } = this.#deps;
    return this.#queue.run(async () => {
      this.check(requester, serials);
      const charges = this.#needingEntry(serials).map((serial) => {
        const accounts = this.#charges.get(serial)?.accounts ?? accountsOf(key(), requester);
        return [serial, { accounts, date: Math.ceil(clock.wallMs()) }] as const;
      });
      if (charges.length === 0) return;
      await kv.batch(
        charges.map(([serial, charge]) => ({
          type: 'put',
          key: this.#rowOf(serial),
          value: chargeRow.encode(charge),
        })),
        { sync: true },
      );
      for (const [serial, charge] of charges) this.#insert(serial, charge);
    });
  }

  /** Refunds the entries that have expired. */
  prune(): Promise<void> {
    const { kv, key } = this.#deps;
    return this.#queue.run(async () => {
      const cutoff = expiryCutoff(this.#lists().newest, key());
      const old = [...this.#charges].filter(([, { date }]) => date <= cutoff);
      if (old.length === 0) return;
      await kv.batch(old.map(([serial]) => ({ type: 'del', key: this.#rowOf(serial) })));
      for (const [serial, charge] of old) {
        this.#charges.delete(serial);
        this.#count(charge, -1);
      }
    });
  }

  /** The serials that a new list would add, or give a later date. */
  #needingEntry(serials: readonly Serial[]): readonly Serial[] {
    const [key, now, { entries }] = [this.#deps.key(), this.#deps.clock.wallMs(), this.#lists()];
    return serials.filter((serial) => !isLasting(entries.get(serial), key, now));
  }

  /**
   * Each list needs t − 1 of the n − 1 honest holders. However a faulty requester spreads its
   * requests among them, it therefore gets at most half of the free entries.
   */
  #limitOf(account: string): number {
    const { threshold, parties, guard } = this.#deps.key();
    const free = Math.max(0, CA_LIMITS.listEntries - this.#lists().entries.size);
    const limit = (free * (threshold - 1)) / (2 * (parties.length - 1));
    // A user or token must not be able to exhaust the quotas of the hosts that it uses.
    return Math.floor(guard || account.startsWith('host ') ? limit : limit / 2);
  }

  #insert(serial: Serial, charge: Charge): void {
    if (!this.#charges.has(serial)) this.#count(charge, 1);
    this.#charges.set(serial, charge);
  }

  #count({ accounts }: Charge, change: number): void {
    for (const account of accounts) {
      const total = (this.#totals.get(account) ?? 0) + change;
      if (total === 0) this.#totals.delete(account);
      else this.#totals.set(account, total);
    }
  }

  #rowOf(serial: Serial): string {
    return ROWS.charge(this.#deps.key().keyId, serial);
  }
}
