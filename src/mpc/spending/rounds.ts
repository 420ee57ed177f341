/**
 * The requester's side of one ledger: two-phase locking on a quorum of the key's holders, with group
 * commit. A *round* locks and reads a majority, decides the requests that are waiting, and writes their
 * entries back. Any two majorities share a holder, so each round sees the entries of all earlier ones.
 * Locks are taken in the order of the holders, which rules out a deadlock.
 * @module
 */

import type { KeyId, PeerId } from '../../base/brands.ts';
import { toBzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Direct, Env } from '../../base/ports.ts';
import { type PeerSpeed, slowLast } from '../../base/slow-peers.ts';
import type { TagSupport } from '../../base/tags.ts';
import { majority } from '../../roster/entry.ts';
import type { KeyInfo } from '../types.ts';
import type { Entry } from './ledger.ts';
import { LEASE_MS, type Periods, type Replica } from './replica.ts';
import {
  type Cursor,
  fromWire,
  type LedgerKind,
  PAGE_ENTRIES,
  type ReadResponse,
  readRpc,
  toWire,
  writeRpc,
} from './wire.ts';

export interface RoundDeps extends Env {
  readonly self: PeerId;
  readonly direct: Direct;
  readonly tags: Pick<TagSupport, 'supports'>;
  readonly reach: Pick<PeerSpeed, 'isSlow'>;
  readonly nextTurn: () => Promise<void>;
}

/** Returns a request's entries, or none if it is refused. It runs while the ledger is up to date. */
export type Decide = () => readonly Entry[];

const CALL_TIMEOUT_MS = 3_000;
/** A holder that has failed is chosen last for this long. */
const AVOID_MS = 10_000;
/** A request has a few entries, and those of a round must fit in one message. */
const ROUND_ENTRIES = PAGE_ENTRIES / 2;
/** More than the log of an honest holder can have. */
const MAX_PAGES = (2 * LIMITS.ledgerEntries) / PAGE_ENTRIES;

const START: Cursor = { log: '', position: 0 };

interface Waiting {
  readonly key: KeyInfo;
  readonly decide: Decide;
  readonly outcome: PromiseWithResolvers<boolean>;
}

export class Rounds {
  readonly #deps: RoundDeps;
  readonly #replica: Replica;
  readonly #name: { readonly keyId: KeyId; readonly kind: LedgerKind };
  readonly #cursors = new Map<PeerId, { readonly cursor: Cursor; readonly periods: Periods }>();
  readonly #failures = new Map<PeerId, { readonly at: number; readonly reason: string }>();
  readonly #waiting = new Set<Waiting>();
  #isRunning = false;
  #evictions = 0;

  constructor(deps: RoundDeps, replica: Replica, keyId: KeyId, kind: LedgerKind) {
    this.#deps = deps;
    this.#replica = replica;
    this.#name = { keyId, kind };
  }

  /** The connected holders that have not failed recently. */
  working(key: KeyInfo): readonly PeerId[] {
    return this.#connected(key).filter((peer) => !this.#hasFailed(peer));
  }

  /** Why holders have failed recently, one line for each. */
  failures(): readonly string[] {
    return [...this.#failures].flatMap(([peer, { reason }]) =>
      this.#hasFailed(peer) ? `${peer}: ${reason}` : [],
    );
  }

  /** The holders that can take part now, best first. */
  #connected({ parties }: KeyInfo): readonly PeerId[] {
    const { self, direct, tags, reach } = this.#deps;
    const holders = parties.map(({ peerId }) => peerId);
    const others = direct
      .connected()
      .filter((peer) => holders.includes(peer) && tags.supports(peer, 'spending/1'));
    return [...holders.filter((peer) => peer === self), ...slowLast(others, reach)].toSorted(
      (a, b) => Number(this.#hasFailed(a)) - Number(this.#hasFailed(b)),
    );
  }

  /**
   * Decides a request in the next round.
   * @returns false if the round failed. The decision is then void, and the caller may try again.
   * @throws BUSY if the ledger is full; DISK_FAILED.
   */
  run(key: KeyInfo, decide: Decide): Promise<boolean> {
    const outcome = Promise.withResolvers<boolean>();
    this.#waiting.add({ key, decide, outcome });
    if (!this.#isRunning) void this.#runAll();
    return outcome.promise;
  }

  /** Adds entries without a lock, and tells the holders without waiting for them. */
  announce(key: KeyInfo, entries: readonly Entry[], except: readonly PeerId[] = []): void {
    this.#replica.add(entries);
    for (const peer of entries.length > 0 ? this.#connected(key) : [])
      if (peer !== this.#deps.self && !except.includes(peer)) void this.#write(peer, entries, null);
  }

  /** Reads the ledgers of these hosts, and returns those that did not respond. */
  async catchUp(peers: readonly PeerId[]): Promise<readonly PeerId[]> {
    const responses = await Promise.all(peers.map((peer) => this.#read(peer, false)));
    return peers.filter((_, i) => responses[i] === undefined);
  }

  async #runAll(): Promise<void> {
    this.#isRunning = true;
    await this.#deps.nextTurn();
    for (let [first] = this.#waiting; first !== undefined; [first] = this.#waiting) {
      const decided: Waiting[] = [];
      const round = this.#round(first.key, decided);
      await Promise.allSettled([round]);
      // A round that ends before it decides anything has failed for everyone who waits.
      for (const one of decided.length > 0 ? decided : [...this.#waiting]) {
        this.#waiting.delete(one);
        one.outcome.resolve(round);
      }
    }
    this.#isRunning = false;
  }

  /** @param decided gets the requests that this round serves. */
  async #round(key: KeyInfo, decided: Waiting[]): Promise<boolean> {
    const quorum = this.#quorumOf(key);
    if (quorum === undefined) return false;
    const tokens = new Map<PeerId, string>();
    const entries: Entry[] = [];
    const commit = (): Promise<boolean[]> =>
      Promise.all([...tokens].map(([peer, token]) => this.#write(peer, entries, token)));
    for (const peer of quorum) {
      const token = (await this.#read(peer, true))?.token;
      if (typeof token !== 'string') return commit().then(() => false);
      tokens.set(peer, token);
    }
    try {
      for (const one of this.#waiting) {
        if (entries.length >= ROUND_ENTRIES) break;
        decided.push(one);
        const own = one.decide();
        this.#replica.add(own);
        entries.push(...own);
      }
    } catch (thrown) {
      await commit();
      throw thrown;
    }
    // The other holders need the entries too, in case they sign or replace a lost holder.
    this.announce(key, entries, quorum);
    const [held] = await Promise.all([commit(), this.#replica.flush()]);
    return held.every(Boolean);
  }

  /** A rate limit is not worth an outage, so it makes do with the holders that respond. */
  #quorumOf(key: KeyInfo): readonly PeerId[] | undefined {
    const isStrict = this.#name.kind === 'totals';
    const need = majority(key.parties.length);
    const chosen = (isStrict ? this.#connected(key) : this.working(key)).slice(0, need);
    if (isStrict && chosen.length < need) return undefined;
    return key.parties.map(({ peerId }) => peerId).filter((peer) => chosen.includes(peer));
  }

  /** Merges a holder's new entries. Returns its last response, or undefined on failure. Never rejects. */
  async #read(peer: PeerId, lock: boolean): Promise<ReadResponse | undefined> {
    const { self, direct, clock } = this.#deps;
    const giveUpAt = clock.now() + 2 * LEASE_MS;
    try {
      for (let pages = 0; pages < MAX_PAGES; pages++) {
        const periods = this.#replica.periods();
        // This host needs none of its own entries.
        const cursor = peer === self ? this.#replica.end : this.#cursorOf(peer, periods);
        const request = { ...this.#name, cursor, lock };
        const response: ReadResponse = await (peer === self
          ? this.#replica.read(self, request)
          : readRpc.call(direct, peer, request, CALL_TIMEOUT_MS));
        this.#replica.add(fromWire(response.entries, clock.now()));
        // If the rules have changed meanwhile, entries may have been skipped.
        if (periods !== this.#replica.periods()) continue;
        this.#cursors.set(peer, { cursor: response.cursor, periods });
        if (!lock) this.#failures.delete(peer);
        if (response.isEnd && (!lock || response.token !== null)) return response;
        if (clock.now() > giveUpAt) break;
      }
      this.#fail(peer, 'it stayed locked, or sent too many entries');
    } catch (thrown) {
      this.#fail(peer, toBzzzError(thrown).message);
    }
    return undefined;
  }

  /** Entries of unknown accounts were skipped, so a new account needs the whole log again. */
  #cursorOf(peer: PeerId, current: Periods): Cursor {
    if (this.#evictions !== this.#replica.evictions) this.#cursors.clear();
    this.#evictions = this.#replica.evictions;
    const { cursor = START, periods = current } = this.#cursors.get(peer) ?? {};
    const isValid = periods === current || current.keys().every((account) => periods.has(account));
    return isValid ? cursor : START;
  }

  /** Returns whether the holder stored the entries under this lock. Never rejects. */
  async #write(peer: PeerId, entries: readonly Entry[], token: string | null): Promise<boolean> {
    const { self, direct, clock } = this.#deps;
    const request = { ...this.#name, entries: toWire(entries, clock.now()), token };
    try {
      const { wasLocked } = await (peer === self
        ? this.#replica.write(self, request)
        : writeRpc.call(direct, peer, request, CALL_TIMEOUT_MS));
      if (token !== null && !wasLocked) this.#fail(peer, 'its lock had expired');
      return wasLocked;
    } catch (thrown) {
      this.#fail(peer, toBzzzError(thrown).message);
      return false;
    }
  }

  #fail(peer: PeerId, reason: string): void {
    this.#failures.set(peer, { at: this.#deps.clock.now(), reason });
    this.#deps.log.debug({ peer, ...this.#name }, `could not use a holder's ledger: ${reason}`);
  }

  #hasFailed(peer: PeerId): boolean {
    return this.#deps.clock.now() - (this.#failures.get(peer)?.at ?? -Infinity) < AVOID_MS;
  }
}
