/**
 * Limits the entries that one requester can add to a CA's revocation list. A holder counts a serial
 * when it agrees to revoke it, because a faulty requester can withhold lists and release them later.
 * @module
 */
import { loginNameOf } from '../../access/types.ts';
import { taggedHashHex } from '../../base/bytes.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { errorText } from '../../base/errors.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import type { AuthorityRequest } from '../../mpc/policy/authority.ts';
import { CA_LIMITS, caRefusal, DAY_MS, type ManagedKey, type Serial } from '../types.ts';
import { ROWS, type StateDeps } from './rows.ts';

export type Requester = Pick<AuthorityRequest, 'via' | 'by'>;

export interface NewSerial {
  readonly serial: Serial;
  /** Whether the inventory lacks it. */
  readonly isUnknown: boolean;
}

interface Charge extends NewSerial {
  readonly account: string;
  /** On the monotonic clock. */
  readonly at: number;
}

/** The accounts that pay for a request. The requesting host cannot forge the first one. */
function accountsOf(key: ManagedKey, { via, by = '' }: Requester): readonly [string, ...string[]] {
  const user = loginNameOf(by);
  if (key.guard) return [`user ${user}`];
  // A user or token could otherwise exhaust the quota of every host.
  if (user !== undefined) return [`host ${via}`, `user ${user}`];
  return by.startsWith('token ') ? [`host ${via}`, by] : [`host ${via}`];
}

/**
 * The total that one holder allows an account on an adopted CA, whose entries never expire.
 *
 * Each list needs t − 1 of the n − 1 honest holders. However a faulty requester spreads its requests
 * among them, it therefore gets at most half of the free entries.
 */
function totalLimit({ threshold, parties }: ManagedKey, listSize: number): number {
  const free = Math.max(0, CA_LIMITS.listEntries - listSize);
  return Math.floor((free * (threshold - 1)) / (2 * (parties.length - 1)));
}

export class RevocationQuota {
  readonly #deps: StateDeps;
  readonly #queue = new SerialQueue();
  /** The serials that were charged in the last day. Requesting one again is free. */
  readonly #recent = new Map<Serial, Charge>();
  /** Each account's total, by its row. Empty unless the CA is adopted. */
  readonly #totals = new Map<string, number>();
  readonly #saved = new Map<string, number>();

  constructor(deps: StateDeps) {
    this.#deps = deps;
  }

  async load(): Promise<void> {
    const { kv, key, log } = this.#deps;
    for await (const [row, bytes] of kv.entries(ROWS.quota(key().keyId, ''))) {
      try {
        const total = decode('revocation quota', field.uint, bytes, 16);
        this.#totals.set(row, total);
        this.#saved.set(row, total);
      } catch (error) {
        log.warn({ keyId: key().keyId, error: errorText(error) }, 'ignored a corrupt CA row');
      }
    }
  }

  /**
   * Charges for all of the serials or for none, in memory.
   * @param listSize the number of entries that the list has now.
   * @throws REFUSED_BY_POLICY.
   */
  charge(requester: Requester, serials: readonly NewSerial[], listSize: number): void {
    const [key, at] = [this.#deps.key(), this.#deps.clock.now()];
    for (const [serial, old] of this.#recent)
      if (old.at + DAY_MS <= at) this.#recent.delete(serial);
    const added = serials.filter(({ serial }) => !this.#recent.has(serial));
    // The limit falls as the list grows, and an account above it must still renew the list.
    if (added.length === 0) return;
    const accounts = accountsOf(key, requester);
    const [account] = accounts;
    this.#checkUnknown(account, added);
    if (key.isAdopted) this.#addToTotals(accounts, added.length, totalLimit(key, listSize));
    for (const one of added) this.#recent.set(one.serial, { ...one, account, at });
  }

  /** Makes the totals durable. Call it before this holder uses its share. @throws DISK_FAILED. */
  save(): Promise<void> {
    return this.#queue.run(async () => {
      const changed = [...this.#totals].filter(([row, total]) => this.#saved.get(row) !== total);
      if (changed.length === 0) return;
      await this.#deps.kv.batch(
        changed.map(([key, total]) => ({ type: 'put', key, value: encode(total) })),
        { sync: true },
      );
      for (const [row, total] of changed) this.#saved.set(row, total);
    });
  }

  #checkUnknown(account: string, added: readonly NewSerial[]): void {
    const earlier = [...this.#recent.values()].filter((one) => one.account === account);
    const limit = CA_LIMITS.unknownSerialsPerDay;
    if ([...earlier, ...added].filter(({ isUnknown }) => isUnknown).length <= limit) return;
    const message = `${account} may revoke only ${limit} serial numbers a day that are not in the inventory`;
    throw caRefusal('ca-quota', message);
  }

  #addToTotals(accounts: readonly string[], count: number, limit: number): void {
    const { keyId, name } = this.#deps.key();
    const updates = accounts.map((account) => {
      const row = ROWS.quota(keyId, taggedHashHex('bzzz/ca/quota', account));
      const used = this.#totals.get(row) ?? 0;
      if (used + count <= limit) return { row, total: used + count };
      const message = `${account} may revoke only ${limit} certificates of adopted CA ${name} in total, and has already requested ${used}`;
      throw caRefusal('ca-total-quota', message);
    });
    for (const { row, total } of updates) this.#totals.set(row, total);
  }
}
