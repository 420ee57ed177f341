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
import { ROWS, type StateDeps } from './rows.ts';

export type Requester = Pick<AuthorityRequest, 'via' | 'by'>;

const chargeRow = messageCodec(
  'revocation quota row',
  wireObject({ accounts: z.array(field.text(256)).max(2).readonly() }),
  4_096,
);

/** The accounts that pay for a request. The requesting host cannot forge the first one. */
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

/** The durable totals of an adopted CA, whose entries never expire. Each serial is charged once. */
export class RevocationTotals {
  readonly #deps: StateDeps;
  readonly #listSize: () => number;
  readonly #queue = new SerialQueue();
  readonly #charged = new Set<Serial>();
  readonly #totals = new Map<string, number>();

  constructor(deps: StateDeps, listSize: () => number) {
    this.#deps = deps;
    this.#listSize = listSize;
  }

  async load(): Promise<void> {
    const { kv, key, log } = this.#deps;
    const prefix = ROWS.charge(key().keyId, '');
    for await (const [row, bytes] of kv.entries(prefix)) {
      try {
        this.#count(row.slice(prefix.length), chargeRow.decode(bytes).accounts);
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

  /** Returns the serials that a request would be charged for. @throws REFUSED_BY_POLICY. */
  check(requester: Requester, serials: readonly Serial[]): readonly Serial[] {
    const key = this.#deps.key();
    if (!key.isAdopted) return [];
    const added = serials.filter((serial) => !this.#charged.has(serial));
    for (const account of accountsOf(key, requester)) {
      // The limit falls as the list grows, and an account above it must still renew the list.
      const left = Math.max(0, this.#limitOf(account) - (this.#totals.get(account) ?? 0));
      if (added.length <= left) continue;
      const message = `${account} has a remaining quota of ${left} for revocations on adopted CA ${key.name}, but needs ${added.length}`;
      throw caRefusal('ca-total-quota', message);
    }
    return added;
  }

  /** Call it before this holder uses its share. @throws REFUSED_BY_POLICY, DISK_FAILED. */
  charge(requester: Requester, serials: readonly Serial[]): Promise<void> {
    const { kv, key } = this.#deps;
    return this.#queue.run(async () => {
      const added = this.check(requester, serials);
      if (added.length === 0) return;
      const accounts = accountsOf(key(), requester);
      const value = chargeRow.encode({ accounts });
      await kv.batch(
        added.map((serial) => ({ type: 'put', key: ROWS.charge(key().keyId, serial), value })),
        { sync: true },
      );
      for (const serial of added) this.#count(serial, accounts);
    });
  }

  /**
   * Each list needs t − 1 of the n − 1 honest holders. However a faulty requester spreads its
   * requests among them, it therefore gets at most half of the free entries.
   */
  #limitOf(account: string): number {
    const { threshold, parties, guard } = this.#deps.key();
    const free = Math.max(0, CA_LIMITS.listEntries - this.#listSize());
    const limit = (free * (threshold - 1)) / (2 * (parties.length - 1));
    // A user or token must not be able to exhaust the quotas of the hosts that it uses.
    return Math.floor(guard || account.startsWith('host ') ? limit : limit / 2);
  }

  #count(serial: Serial, accounts: readonly string[]): void {
    this.#charged.add(serial);
    for (const account of accounts) this.#totals.set(account, (this.#totals.get(account) ?? 0) + 1);
  }
}
