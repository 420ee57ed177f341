/**
 * Counts each key's totals and rate limit for the whole cluster. README.md in this folder has the design
 * and its guarantees.
 * @module
 */

import type { AccessLists } from '../../access/replication/service.ts';
import type { KeyId, PeerId } from '../../base/brands.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { memoizeLast } from '../../base/memoize.ts';
import { pause } from '../../base/pause.ts';
import type { Cancel, KeyValue } from '../../base/ports.ts';
import { majority } from '../../roster/entry.ts';
import type { RosterView } from '../../roster/types.ts';
import { isEphemeral } from '../keys/delegates.ts';
import { isHolder, type KeyEntry } from '../keys/key-entry.ts';
import type { Keyring } from '../keys/keyring.ts';
import { checkMember, checkRequester } from '../policy/policy.ts';
import { allTotals, type Payment, type Total } from '../policy/rule-sets.ts';
import { refusalHint, tooFewHolders } from '../request-errors.ts';
import type { KeyInfo } from '../types.ts';
import { Capacity } from './capacity.ts';
import type { Entry, Excess, Plan } from './ledger.ts';
import { otherRules, type Periods, Replica } from './replica.ts';
import { type RoundDeps, Rounds } from './rounds.ts';
import { type LedgerKind, readRpc, writeRpc } from './wire.ts';

interface Deps extends RoundDeps {
  readonly ledgers: KeyValue;
  readonly keyring: Pick<Keyring, 'get' | 'byId'>;
  readonly access?: { readonly lists: Pick<AccessLists, 'current'> };
  readonly roster: () => RosterView;
}

interface Client {
  /** On the monotonic clock. */
  readonly deadline: number;
  readonly signal: AbortSignal;
}

interface Book {
  readonly replica: Replica;
  readonly rounds: Rounds;
}

const MINUTE_MS = 60_000;
const RETRY_MS = 100;
/** How long a payment waits for a majority of the holders. It covers a restart. */
const QUORUM_WAIT_MS = 15_000;
/** The only account of a ledger of the kind `rate`. */
const REQUESTS = 'requests';

export const isOverTotal = (thrown: unknown): boolean =>
  thrown instanceof BzzzError && thrown.details.rule === 'total';

function overTotal({ name }: KeyInfo, exceeded: readonly Excess[]): BzzzError {
  const reasons = exceeded.map(({ total: { text, user, measure }, amount, left }) => {
    const owner = user === undefined ? '' : ` of user ${user}`;
    return `it needs ${measure.format(amount)}, but ${text}${owner} has ${measure.format(left)} left`;
  });
  const why = reasons.join('; under another limit, ') || 'no rule allows it';
  return new BzzzError('REFUSED_BY_POLICY', `key ${name} cannot sign this payment: ${why}`, {
    ...refusalHint('total', name),
    details: { rule: 'total' },
  });
}

function entriesOf(key: KeyInfo, plan: Plan): readonly Entry[] {
  if ('exceeded' in plan) throw overTotal(key, plan.exceeded);
  return plan.entries;
}

/** Returns the key of the first row that is not before `from`. A row's name starts with its key's ID. */
async function firstLedger(ledgers: KeyValue, from: string): Promise<KeyId | undefined> {
  for await (const [row] of ledgers.entries('', from)) return row.split('!')[0] as KeyId;
  return undefined;
}

const groupOf = (entry: KeyEntry | undefined): string =>
  entry?.key.owner ? `keys:${entry.key.owner.prefix}` : (entry?.creator ?? 'forgotten');

/**
 * An ephemeral key can be neither changed nor retired, so nothing could free the memory of its ledger.
 * @throws NOT_SUPPORTED.
 */
function checkCountable(key: KeyInfo): void {
  if (!isEphemeral(key)) return;
  throw new BzzzError('NOT_SUPPORTED', `key ${key.name} is ephemeral, and cannot have totals`, {
    hint: 'use a key that has a threshold of persistent holders',
  });
}

export class Spending {
  readonly #deps: Deps;
  readonly #books = new Map<string, Promise<Book>>();
  readonly #replicas = new Set<Replica>();
  readonly #capacities = { totals: this.#newCapacity(), rate: this.#newCapacity() };
  readonly #closing = new AbortController();
  #unsubscribe: Cancel | undefined;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  get timers(): number {
    return [...this.#replicas].filter(({ isLocked }) => isLocked).length;
  }

  start(): void {
    const { direct } = this.#deps;
    readRpc.handle(direct, async (from, request) =>
      (await this.#replicaFor(from, request)).read(from, request),
    );
    writeRpc.handle(direct, async (from, request) =>
      (await this.#replicaFor(from, request)).write(from, request),
    );
    this.#unsubscribe = direct.onPeer((peer, isLive) => {
      if (!isLive) for (const replica of this.#replicas) replica.release(peer);
    });
  }

  /**
   * Loads the stored ledgers, and deletes their expired rows. A round would otherwise wait for one holder
   * after another to load a long ledger.
   * @throws DISK_FAILED.
   */
  async preload(): Promise<void> {
    for (let from = ''; !this.#closing.signal.aborted;) {
      const keyId = await firstLedger(this.#deps.ledgers, from);
      if (keyId === undefined) return;
      await (await this.#book(keyId, 'totals')).replica.flush();
      from = `${keyId}\uffff`;
    }
  }

  close(): void {
    this.#closing.abort();
    this.#unsubscribe?.();
    for (const replica of this.#replicas) replica.release();
  }

  /**
   * On the requester, counts a payment on a majority of the holders. Call it before each session.
   * @throws REFUSED_BY_POLICY, INSUFFICIENT_PARTIES, INTERRUPTED, BUSY, DISK_FAILED.
   */
  async reserve(key: KeyInfo, payment: Payment, { deadline, signal }: Client): Promise<void> {
    const { clock } = this.#deps;
    const { replica, rounds } = await this.#book(key.keyId, 'totals');
    checkCountable(key);
    const giveUpAt = Math.min(deadline, clock.now() + QUORUM_WAIT_MS);
    // Other hosts can only add to what this one knows, so a refusal needs no round.
    let plan = replica.ledger.plan(payment, clock.now());
    const decide = (): readonly Entry[] => {
      plan = replica.ledger.plan(payment, clock.now());
      return 'entries' in plan && !signal.aborted ? plan.entries : [];
    };
    while ('entries' in plan && !(await rounds.run(key, decide)) && !signal.aborted) {
      if (clock.now() + RETRY_MS > giveUpAt) throw noQuorum(key, rounds);
      await pause(clock, RETRY_MS, signal);
    }
    if (signal.aborted) throw new BzzzError('INTERRUPTED', 'the request was canceled');
    entriesOf(key, plan);
  }

  /**
   * On a holder, counts a payment without trusting the requester's reservation. Await it before the
   * share is used.
   * @throws REFUSED_BY_POLICY, BUSY, DISK_FAILED.
   */
  async charge(key: KeyInfo, payment: Payment): Promise<void> {
    checkCountable(key);
    const { replica } = await this.#book(key.keyId, 'totals');
    const entries = entriesOf(key, replica.ledger.plan(payment, this.#deps.clock.now()));
    if (!replica.add(entries)) throw otherRules();
    await replica.flush();
  }

  /**
   * Checks a payment without counting it, so that nobody is asked to approve one that cannot be signed.
   * @throws REFUSED_BY_POLICY.
   */
  async check(key: KeyInfo, payment: Payment): Promise<void> {
    checkCountable(key);
    const { replica, rounds } = await this.#book(key.keyId, 'totals');
    await rounds.catchUp(rounds.working(key));
    entriesOf(key, replica.ledger.plan(payment, this.#deps.clock.now()));
  }

  /** Returns the amount that counts toward each total, according to the holders that respond. */
  async spent(key: KeyInfo, totals: readonly Total[]): Promise<readonly bigint[]> {
    const { replica, rounds } = await this.#book(key.keyId, 'totals');
    await rounds.catchUp(rounds.working(key));
    return totals.map(({ account }) => replica.ledger.spent(account, this.#deps.clock.now()));
  }

  /**
   * Anti-entropy: copies the ledgers of the other holders, and of those before the latest reshare. A holder
   * that only signs would otherwise never get the payments that it has missed or lost, and a later
   * majority could lack them. A peer refuses until it has started and knows this host as a holder.
   * @param from by default, all connected hosts.
   * @throws DISK_FAILED.
   */
  async catchUp(entries: readonly KeyEntry[], from?: PeerId): Promise<void> {
    const { clock, direct, log, self } = this.#deps;
    const { signal } = this.#closing;
    const pending = new Map<KeyId, readonly PeerId[]>();
    for (const { key, earlierEpochs, retirement } of entries) {
      if (retirement || !isHolder(key, self) || this.#totalsOf(key).length === 0) continue;
      const holders = [key, ...earlierEpochs.slice(-1)].flatMap(({ parties }) => parties);
      const peers = new Set(holders.map(({ peerId }) => peerId));
      pending.set(
        key.keyId,
        [...peers].filter((peer) => peer === (from ?? peer)),
      );
    }
    for (let waitMs = RETRY_MS; ; waitMs *= 2) {
      for (const [keyId, peers] of pending) {
        if (signal.aborted) return;
        const { replica, rounds } = await this.#book(keyId, 'totals');
        const failed = await rounds.catchUp(
          peers.filter((one) => direct.connected().includes(one)),
        );
        await replica.flush();
        if (failed.length > 0) pending.set(keyId, failed);
        else pending.delete(keyId);
      }
      if (pending.size === 0) return;
      if (waitMs > MINUTE_MS)
        return log.warn(
          { peers: [...new Set([...pending.values()].flat())] },
          'could not copy the totals of some hosts',
        );
      await pause(clock, waitMs, signal);
    }
  }

  /**
   * Takes tokens from the key's rate limit. Each entry expires one interval after the one before it,
   * which makes the ledger a token bucket.
   * @returns 0 on success, or else the ms until it is worth trying again.
   */
  async take(key: KeyInfo, perMinute: number, count: number): Promise<number> {
    const { clock, random } = this.#deps;
    const { replica, rounds } = await this.#book(key.keyId, 'rate');
    const { ledger } = replica;
    const used = (): number => Number(ledger.spent(REQUESTS, clock.now())) + count;
    let waitMs = 0;
    const decide = (): readonly Entry[] => {
      const [now, isFull] = [clock.now(), used() > perMinute];
      const { first = now, last = now } = ledger.expiries ?? {};
      waitMs = isFull ? Math.max(1, Math.ceil(first - now)) : 0;
      const until = Math.min(last + (count * MINUTE_MS) / perMinute, now + MINUTE_MS);
      const id = random.bytes(8).toHex();
      return isFull ? [] : [{ account: REQUESTS, id, amount: BigInt(count), until }];
    };
    // All requesters together cannot get near the limit this way, so most requests need no round.
    const isFarBelow = used() <= perMinute / (2 * key.requesters.length);
    if (isFarBelow || used() > perMinute) rounds.announce(key, decide());
    else {
      let isDecided = false;
      const decideOnce = (): readonly Entry[] => {
        isDecided = true;
        return decide();
      };
      await rounds.run(key, decideOnce);
      if (!isDecided) rounds.announce(key, decide());
    }
    return waitMs;
  }

  /** @throws NOT_A_MEMBER, NOT_FOUND, REFUSED_BY_POLICY. */
  async #replicaFor(
    from: PeerId,
    { keyId, kind }: { readonly keyId: KeyId; readonly kind: LedgerKind },
  ): Promise<Replica> {
    const { keyring, roster } = this.#deps;
    checkMember(from, roster());
    const { key } = keyring.get(keyId);
    if (!isHolder(key, from)) checkRequester(key, from);
    return (await this.#book(keyId, kind)).replica;
  }

  #newCapacity(): Capacity {
    let reportedAt = Number.NEGATIVE_INFINITY;
    const capacity = new Capacity(LIMITS.ledgerEntries, () => {
      const { clock, log } = this.#deps;
      for (const replica of this.#replicas) {
        replica.shrink();
        replica.flush().catch((thrown: unknown) => {
          log.warn({}, `could not delete old payments: ${toBzzzError(thrown).message}`);
        });
      }
      if (clock.now() - reportedAt < MINUTE_MS) return;
      reportedAt = clock.now();
      log.warn({ largest: capacity.largest() }, 'the ledgers of totals are short of room');
    });
    return capacity;
  }

  #totalsOf(key: KeyInfo): readonly Total[] {
    return isEphemeral(key) ? [] : allTotals(key, this.#deps.access?.lists.current?.list);
  }

  /**
   * The function returns the same object until the key or the access list changes. A stopped key keeps its
   * accounts, or stopping and starting it could reset its totals.
   */
  #periodsOf(keyId: KeyId, kind: LedgerKind): () => Periods {
    const { keyring, access } = this.#deps;
    const cached = memoizeLast<Periods>();
    return () => {
      const entry = keyring.byId(keyId);
      const key = entry?.retirement ? undefined : entry?.key;
      return cached([key, access?.lists.current?.list], () => {
        if (kind === 'rate') return new Map(key?.limits?.perMinute ? [[REQUESTS, MINUTE_MS]] : []);
        const totals = key ? this.#totalsOf(key) : [];
        return new Map(totals.map(({ account, periodMs }) => [account, periodMs]));
      });
    };
  }

  /** A rate limit lasts a minute and the other holders remember it, so it is not stored. */
  #book(keyId: KeyId, kind: LedgerKind): Promise<Book> {
    const name = `${keyId}/${kind}`;
    const open = async (): Promise<Book> => {
      // The rows of a forgotten key stay on disk until they expire.
      const group = groupOf(this.#deps.keyring.byId(keyId));
      const quota = this.#capacities[kind].quotaOf(keyId, group);
      const kv = kind === 'totals' ? this.#deps.ledgers.sub(keyId) : undefined;
      const replica = new Replica(this.#deps, kv, this.#periodsOf(keyId, kind), quota);
      await replica.load().catch((thrown: unknown) => {
        this.#books.delete(name);
        throw thrown;
      });
      this.#replicas.add(replica);
      return { replica, rounds: new Rounds(this.#deps, replica, keyId, kind) };
    };
    return this.#books.getOrInsertComputed(name, open);
  }
}

function noQuorum(key: KeyInfo, rounds: Rounds): BzzzError {
  const working = rounds.working(key);
  const missing = key.parties.map(({ peerId }) => peerId).filter((one) => !working.includes(one));
  const [need, have] = [majority(key.parties.length), working.length];
  return tooFewHolders(`only ${have} of ${need} required holders can count the payment`, {
    why: [
      `key ${key.name} has a total, which a majority of its holders must count`,
      ...rounds.failures(),
    ].join('; '),
    ...(rounds.failures().length > 0 && {
      hint: 'resolve the reasons above, or run `bzzz doctor`',
    }),
    need,
    have,
    missing,
  });
}
