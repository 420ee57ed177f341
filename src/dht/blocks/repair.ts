/**
 * Anti-entropy for large content. A *pass* checks the replicas of every pinned content and creates
 * the missing ones. Contents that still lack replicas are retried with back-off.
 *
 * A pass begins with a survey (survey.ts), and takes the members' answers on trust, so healthy
 * content costs no request of its own. To catch a failing disk or a false answer, it first reads
 * samples of a few contents from their holders. A holder that fails this spot check has all its
 * contents sampled, as do members that fail to answer the survey.
 * @module
 */

import { randomFraction } from '../../base/backoff.ts';
import type { PeerId } from '../../base/brands.ts';
import { utf8Bytes } from '../../base/bytes.ts';
import type { Env } from '../../base/ports.ts';
import { Replicator } from '../anti-entropy/replicate.ts';
import { Republisher } from '../anti-entropy/republish.ts';
import { Counters } from '../counters.ts';
import type { PutOutcome } from '../store.ts';
import { holderOrder } from './holder-order.ts';
import type { Known } from './holders.ts';
import type { ReplicaLedger } from './replica-ledger.ts';
import type { Retention } from './retention.ts';
import type { BlockStore, Pin } from './store.ts';
import type { Findings, Survey } from './survey.ts';

/** All times are in ms. */
export interface RepairOptions {
  readonly replication: number;
  readonly intervalMs: number;
  readonly soonMs: number;
  readonly retryMs: number;
}

export interface RepairDeps extends Env {
  readonly self: PeerId;
  readonly members: () => readonly PeerId[];
  /** The members that are online, including this node. */
  readonly online: () => readonly PeerId[];
  readonly store: BlockStore;
  readonly retention: Pick<Retention, 'heldFor'>;
  readonly ledger: ReplicaLedger;
  readonly survey: Survey;
  /** Fetches the blocks that this node lacks, or joins the running transfer. Never rejects. */
  readonly fetchMissing: (pin: Pin) => Promise<void>;
  /** Checks one content, recruits its missing holders, and records the result in the ledger. */
  readonly replicate: (pin: Pin, known: Known, signal: AbortSignal) => Promise<PutOutcome>;
  /** Deletes content from this node. */
  readonly drop: (root: string) => Promise<void>;
  /** Called at the start of a pass over at least one content. */
  readonly onPass?: (() => void) | undefined;
}

interface Pass {
  /** In the order of their checks. */
  readonly roots: readonly string[];
  readonly findings: Findings;
}

/** Between two pauses, a pass sends requests about this many contents, or skips that many. */
const CHECKS_PER_BATCH = 16;
const CONTENTS_PER_BATCH = 256;
/** Number of contents per pass that are sampled whatever the survey says. */
export const SPOT_CHECKS = 16;
/** A check reads and hashes blocks on every holder, so a routine pass mostly pauses. */
const PAUSE_RATIO = 4;
/** A transfer at the minimum rate can take a day, so a longer one continues in the background. */
const FETCH_WAIT_MS = 60_000;

export class ContentRepair {
  /** The counters of `#replicator`: `replicated`, `replicateFailed` and `replicateDropped`. */
  readonly #counters = new Counters();
  readonly #options: RepairOptions;
  readonly #deps: RepairDeps;
  readonly #replicator: Replicator;
  readonly #republisher: Republisher;
  /** The number of missing blocks of each incomplete pin at the last pass. */
  readonly #incomplete = new Map<string, number>();
  /** The owners of the contents in background transfers. Their other incomplete contents wait. */
  readonly #slowOwners = new Set<PeerId>();
  /** The members that failed a spot check in the latest pass. Their answers are not trusted. */
  readonly #suspects = new Set<PeerId>();
  /**
   * The contents that were found fully replicated since the last membership change, by a retry or
   * by a pass that was already running. The pass that the change has requested skips them.
   */
  #verified: Set<string> | undefined;
  /** The value of `#verified` when the latest pass began. */
  #skipped: ReadonlySet<string> | undefined;
  #pass: Pass | undefined;

  constructor(options: RepairOptions, deps: RepairDeps) {
    const { clock, random, log } = deps;
    this.#options = options;
    this.#deps = deps;
    this.#replicator = new Replicator(options, {
      clock,
      random,
      log,
      counters: this.#counters,
      ensure: async (key, signal) => {
        const root = new TextDecoder().decode(key);
        return this.#maintain(root, await this.#survey([root], signal), false, signal);
      },
      afterBatch: () => {
        // Only a pass finds the contents that the full queue has dropped.
        if (!this.#replicator.needsPass) return;
        this.#replicator.passFinished(this.#replicator.dropped);
        this.#republisher.passSoon();
      },
    });
    this.#republisher = new Republisher(
      { ...options, pauseRatio: PAUSE_RATIO },
      { clock, random, log, runBatch: (from, signal) => this.#runBatch(from, signal) },
    );
  }

  /** Number of contents that are queued for a retry. */
  get backlog(): number {
    return this.#replicator.backlog.size;
  }

  /** Number of entries dropped from that queue because it was full. */
  get dropped(): number {
    return this.#counters.get('replicateDropped');
  }

  start(): void {
    this.#replicator.start();
    this.#republisher.start();
  }

  async stop(): Promise<void> {
    await Promise.all([this.#replicator.stop(), this.#republisher.stop()]);
  }

  /** Schedules an early pass, because earlier checks may be outdated. */
  passSoon(): void {
    this.#verified = new Set();
    this.#republisher.passSoon();
  }

  retry(root: string): void {
    this.#replicator.add(root, utf8Bytes(root));
  }

  /** @param from the index of the first content to check, or `''` to begin a pass. */
  async #runBatch(from: string, signal: AbortSignal): Promise<string | undefined> {
    if (from === '' || this.#pass === undefined) this.#pass = await this.#beginPass(signal);
    const { roots, findings } = this.#pass;
    let [next, checks] = [Number(from), 0];
    for (const root of roots.slice(next, next + CONTENTS_PER_BATCH)) {
      if (signal.aborted) return undefined;
      if (checks === CHECKS_PER_BATCH) break;
      const isSpotCheck = next++ < SPOT_CHECKS;
      if (this.#skipped?.has(root) !== true || !this.#deps.store.complete(root)) {
        if (isSpotCheck || !this.#isSettled(root, findings)) checks++;
        if (!(await this.#maintain(root, findings, isSpotCheck, signal))) this.retry(root);
      }
      await this.#dropIfAbandoned(root);
    }
    if (next < roots.length) return `${next}`;
    this.#pass = undefined;
    return undefined;
  }

  async #beginPass(signal: AbortSignal): Promise<Pass> {
    const { store, random, onPass } = this.#deps;
    // Only the first pass after a membership change skips anything.
    if (this.#verified === this.#skipped) this.#verified = undefined;
    this.#skipped = this.#verified;
    this.#suspects.clear();
    const sorted = store
      .pins()
      .map(({ root }) => root)
      .sort();
    if (sorted.length > 0) onPass?.();
    // A random starting point gives the spot checks to other contents in each pass.
    const start =
      sorted.length > SPOT_CHECKS ? Math.floor(randomFraction(random) * sorted.length) : 0;
    const roots = [...sorted.slice(start), ...sorted.slice(0, start)];
    const findings = await this.#survey(roots, signal);
    for (const root of roots) this.#recordLosses(root, findings);
    return { roots, findings };
  }

  async #survey(roots: readonly string[], signal: AbortSignal): Promise<Findings> {
    const { self, members, ledger, survey } = this.#deps;
    const others = members().filter((peer) => peer !== self);
    const peersFor = (root: string): ReadonlySet<PeerId> =>
      new Set([
        ...holderOrder(root, others).slice(0, this.#options.replication),
        ...(ledger.get(root)?.holders ?? []).filter((peer) => others.includes(peer)),
      ]);
    return survey.ask(roots, peersFor, signal);
  }

  /** Reports lost replicas at once, because the pass may take long to reach and repair them. */
  #recordLosses(root: string, { answers }: Findings): void {
    const { ledger } = this.#deps;
    const last = ledger.get(root);
    if (last === undefined) return;
    const holders = last.holders.filter((peer) => answers.get(root)?.get(peer) !== 'missing');
    if (holders.length < last.holders.length) ledger.set(root, { ...last, holders });
  }

  /** The members that say that they have the content and the same statements. */
  #claimants(root: string, { answers }: Findings): readonly PeerId[] {
    const online = this.#deps.online();
    return [...(answers.get(root) ?? [])].flatMap(([peer, answer]) =>
      answer === 'held' && online.includes(peer) && !this.#suspects.has(peer) ? peer : [],
    );
  }

  /** Whether the survey has confirmed as many replicas as the online members can provide. */
  #isSettled(root: string, findings: Findings): boolean {
    const possible = Math.min(this.#options.replication, this.#deps.online().length);
    return 1 + this.#claimants(root, findings).length >= possible;
  }

  /** @returns false if the content should be retried. */
  async #maintain(
    root: string,
    findings: Findings,
    isSpotCheck: boolean,
    signal: AbortSignal,
  ): Promise<boolean> {
    const { store, online, replicate } = this.#deps;
    const pin = store.pinned(root);
    if (pin === undefined) return true;
    // Read before the check, because its result says nothing about a later change or a later put.
    const verified = this.#verified;
    const queued = this.#replicator.backlog.get(root);
    if (!store.complete(root) && !(await this.#fetchMissing(pin))) return false;
    if (store.pinned(root) === undefined) return true;
    const known = {
      confirmed: new Set(isSpotCheck ? [] : this.#claimants(root, findings)),
      stalled: findings.stalled,
      onFalseClaim: (peer: PeerId) => this.#suspects.add(peer),
    };
    const { pending, holders } = await replicate(pin, known, signal);
    if (pending === 0) {
      verified?.add(root);
      if (queued !== undefined) this.#replicator.backlog.remove(queued);
    }
    if (pending === 0 || store.pinned(root) === undefined) return true;
    // If every online member has the content, a retry is useless. A member's return starts a pass.
    return online().every((peer) => holders.includes(peer));
  }

  /** @returns false if the transfer is still running, or has to wait for another. */
  #fetchMissing(pin: Pin): Promise<boolean> {
    const { clock, fetchMissing } = this.#deps;
    return new Promise((resolve) => {
      if (this.#slowOwners.has(pin.owner)) return resolve(false);
      const transfer = fetchMissing(pin);
      const cancel = clock.after(FETCH_WAIT_MS, () => {
        this.#slowOwners.add(pin.owner);
        void transfer.then(() => this.#slowOwners.delete(pin.owner));
        resolve(false);
      });
      void transfer.then(() => {
        cancel();
        resolve(true);
      });
    });
  }

  /**
   * Drops incomplete content if no block has arrived since the previous pass. Content that this
   * node itself wants is never dropped.
   */
  async #dropIfAbandoned(root: string): Promise<void> {
    const { self, store, retention, log, drop } = this.#deps;
    const pin = store.pinned(root);
    if (pin !== undefined && this.#slowOwners.has(pin.owner)) return;
    const missing = pin === undefined || store.complete(root) ? 0 : store.missing(pin).length;
    const isStuck = missing > 0 && this.#incomplete.get(root) === missing;
    if (missing === 0) this.#incomplete.delete(root);
    else this.#incomplete.set(root, missing);
    if (!isStuck || pin === undefined || retention.heldFor(pin).includes(self)) return;
    this.#incomplete.delete(root);
    log.warn(
      { root, missing, hint: 'if you still need the content, store it again' },
      'deleted incomplete large content because no host has a complete replica',
    );
    await drop(root);
  }
}
