/**
 * Measures which hosts have shares of each key, and erases this host's retained shares once every
 * holder has confirmed the current ones (invariant K9 in src/INVARIANTS.md). This is the
 * shell around machine.ts. Only seals are stored. Everything else is measured again after a restart.
 *
 * Nobody polls. A host whose shares change sends a hint to the hosts that have challenged
 * it, and they challenge it again.
 * @module
 */

import { backoff } from '../../base/backoff.ts';
import type { KeyId, PeerId } from '../../base/brands.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import { CHECK_DISK } from '../../base/hints.ts';
import { pause } from '../../base/pause.ts';
import type { Cancel } from '../../base/ports.ts';
import { every, Timer } from '../../base/task.ts';
import { compactedHolders, isHolder, type KeyEntry } from '../keys/key-entry.ts';
import { earlierLinks } from '../keys/links.ts';
import { usabilityOf } from '../keys/usability.ts';
import type { KeyInfo } from '../types.ts';
import { challengeHost, type ExchangeDeps, issueReceipts, unknownReport } from './exchange.ts';
import {
  type Answer,
  createState,
  type Input,
  isChecking,
  step,
  type Target,
  unconfirmedKeys,
} from './machine.ts';
import {
  KEYS_PER_REQUEST,
  RECHECK_TOPIC,
  receiptsRpc,
  recheckMessage,
  requiredHolders,
} from './receipt.ts';
import { SealSets } from './seal-sets.ts';
import type { Measurement, SnapshotFacts } from './types.ts';

const DAY_MS = 86_400_000;
/** Changes within this time share one hint. */
const HINT_DELAY_MS = 20;
/** How long a command waits for the holders' confirmation. */
const CONFIRM_MS = 5_000;
/** A host that retains the shares of this many earlier links refuses to refresh the key. */
export const MAX_RETAINED_LINKS = 8;

export interface RedundancyDeps extends Omit<ExchangeDeps, 'sealSets'> {
  /** Schedules an exchange of certificates with a peer that has another link. */
  readonly reconcile: (keyId: KeyId, peer: PeerId) => void;
}

export class Redundancy {
  readonly sealSets: SealSets;
  readonly #deps: RedundancyDeps & ExchangeDeps;
  readonly #state = createState();
  /** The running calls of {@link check}. */
  readonly #checks = new Map<ReadonlySet<KeyId>, () => void>();
  /** The peers that have challenged this host since they connected. Only they get hints. */
  readonly #askers = new Set<PeerId>();
  /** The keys for the next hint. Null stands for all keys. */
  #hinted: Set<KeyId> | null = new Set();
  readonly #hintTimer: Timer;
  readonly #wakeTimer: Timer;
  readonly #subscriptions: Cancel[] = [];
  readonly #closing = new AbortController();
  #changes = 0;

  constructor(deps: RedundancyDeps) {
    this.sealSets = new SealSets(deps, (signal, keyIds) => this.#checkUntil(signal, keyIds));
    this.#deps = { ...deps, sealSets: this.sealSets };
    this.#hintTimer = new Timer(deps.clock);
    this.#wakeTimer = new Timer(deps.clock);
  }

  start(): void {
    const { direct, keyring, shares, protection, clock, clusterId } = this.#deps;
    const { hosts } = this.sealSets;
    this.sealSets.start();
    receiptsRpc.handle(direct, async (asker, { nonce, keyIds }) => {
      this.#addAsker(asker);
      const receipts = await issueReceipts({ clusterId, asker, nonce }, keyIds, this.#deps);
      // The keystore may have closed meanwhile, which must not be reported as damage.
      if (this.#closing.signal.aborted)
        throw new BzzzError('DRAINING', 'this host is shutting down');
      return { v: 1 as const, receipts };
    });
    direct.handle(RECHECK_TOPIC, async (peer, body) => {
      this.#step({ type: 'outdated', peer, keyIds: recheckMessage.decode(body).keyIds });
      return undefined;
    });
    this.#subscriptions.push(
      keyring.onChange((entry) => this.#onKeyChanged(entry)),
      shares.onChange((keyId) => this.#onOwnChange(keyId)),
      protection.onChange(() => {
        this.sealSets.listChanged();
        this.#trackAll();
        this.#hint(null);
        void hosts.exchange(this.#online());
      }),
      direct.onPeer((peer, isLive) => {
        if (isLive) void hosts.exchange([peer]);
        else this.#askers.delete(peer);
        this.#step({ type: 'outdated', peer, keyIds: null });
      }),
      every(clock, DAY_MS, () => this.#recheckAll()),
    );
    this.#trackAll();
    void hosts.exchange(this.#online());
  }

  close(): void {
    this.#closing.abort();
    for (const cancel of this.#subscriptions.splice(0)) cancel();
    this.#hintTimer.clear();
    this.#wakeTimer.clear();
    for (const resolve of this.#checks.values()) resolve();
    this.#checks.clear();
  }

  /** Challenges all holders again, and asks them to do the same, because retries are limited. */
  diskRecovered(): void {
    this.#recheckAll();
    this.#hint(null);
  }

  /** The number of armed timers, apart from the daily one. */
  get timers(): number {
    return Number(this.#hintTimer.isPending) + Number(this.#wakeTimer.isPending);
  }

  /** A counter that increases whenever a measurement may have changed. */
  get changes(): number {
    return this.#changes + this.sealSets.snapshotChanges;
  }

  /** Returns the latest results. The holders of a retired key stay `unknown`. */
  of(keyId: KeyId): Measurement {
    const key = this.#deps.keyring.byId(keyId)?.key;
    if (key === undefined)
      return { holders: [], formerHolders: [], isSettled: false, waitingFor: [] };
    const found = this.#state.keys.get(keyId);
    const tracked = found?.target.link === key.sid ? found : undefined;
    const reports = [...(tracked?.reports.values() ?? [])];
    const isSettled = tracked?.isSettled === true;
    return {
      holders: key.parties.map(
        ({ peerId }) => tracked?.reports.get(peerId) ?? unknownReport(peerId),
      ),
      formerHolders: reports.filter(({ peerId }) => !isHolder(key, peerId)),
      isSettled,
      waitingFor: isSettled
        ? []
        : requiredHolders(key).filter((peer) => !tracked?.confirmedAt.has(peer)),
    };
  }

  /**
   * Challenges this host and the connected hosts now, by default for all keys. Resolves when they
   * have responded or failed, and any erasure has ended. Never rejects.
   */
  check(keyIds: readonly KeyId[] = [...this.#state.keys.keys()]): Promise<void> {
    if (this.#closing.signal.aborted) return Promise.resolve();
    return new Promise((resolve) => {
      this.#checks.set(new Set(keyIds), resolve);
      this.#step({ type: 'check', keyIds });
    });
  }

  /** The keys whose receipts are missing or known to be outdated. */
  unconfirmedKeys(): readonly KeyId[] {
    return unconfirmedKeys(this.#state, this.#online());
  }

  /**
   * Waits a few seconds at most until the connected hosts have erased their older shares of a key.
   * @returns the holders that have not confirmed the current shares.
   */
  async confirm(keyId: KeyId, signal?: AbortSignal): Promise<readonly PeerId[]> {
    const { clock } = this.#deps;
    const done = new AbortController();
    const ended = AbortSignal.any([done.signal, this.#closing.signal, ...(signal ? [signal] : [])]);
    const timeout = pause(clock, CONFIRM_MS, ended).then(() => done.abort());
    for (let round = 0; !ended.aborted; round++) {
      await Promise.race([this.check([keyId]), timeout]);
      if (!this.#expectsErasure(keyId)) break;
      await pause(clock, backoff(round, 5, 500), ended);
    }
    done.abort();
    return this.of(keyId).waitingFor;
  }

  /**
   * Bounds the number of retained shares. The oldest may be the only usable ones, so the limit stops
   * refreshes and evicts nothing. Reshares and recoveries need operators' consent, and are exempt.
   * @throws CONFLICT at the limit.
   */
  async checkRefreshFits(key: KeyInfo): Promise<void> {
    if (this.#retainedLinks(key) < MAX_RETAINED_LINKS) return;
    await this.check([key.keyId]);
    if (this.#retainedLinks(key) < MAX_RETAINED_LINKS) return;
    const { waitingFor } = this.of(key.keyId);
    throw new BzzzError('CONFLICT', `key ${key.name} has too many unconfirmed refreshes`, {
      why: `old shares are kept until the new ones are confirmed by ${waitingFor.join(', ')}`,
      hint: `run \`bzzz key show ${key.name}\`, and repair or replace those holders`,
      details: { waitingFor },
    });
  }

  /** Must be called when the result of `hostState` changes. */
  hostStateChanged(): void {
    if (this.#closing.signal.aborted || this.#deps.protection.list.length === 0) return;
    this.sealSets.hosts.invalidate();
    this.#onOwnChange(null);
    void this.sealSets.hosts.exchange(this.#online());
  }

  /** Records a complete snapshot, and reports it to the connected hosts. */
  async snapshotSaved(facts: SnapshotFacts): Promise<void> {
    await this.sealSets.hosts.recordSnapshot(facts);
    await this.sealSets.hosts.exchange(this.#deps.direct.connected());
  }

  /** Like {@link check}, but stops waiting when the signal is aborted. */
  #checkUntil(signal?: AbortSignal, keyIds?: readonly KeyId[]): Promise<void> {
    const done = new AbortController();
    void this.check(keyIds).then(() => done.abort());
    return pause(this.#deps.clock, DAY_MS, AbortSignal.any([done.signal, signal ?? done.signal]));
  }

  #recheckAll(): void {
    const { hosts } = this.sealSets;
    this.#step({ type: 'daily' });
    hosts.invalidate();
    void hosts.exchange(this.#online());
  }

  #trackAll(): void {
    const inUse = this.#deps.keyring.list().filter(({ retirement }) => retirement === undefined);
    for (const { key } of inUse) this.sealSets.store.track(key, false);
    this.#step({ type: 'loaded', targets: inUse.map((entry) => this.#targetOf(entry)) });
  }

  #retainedLinks({ keyId, epoch }: KeyInfo): number {
    return this.#deps.keyring.formerStates(keyId).filter(({ key }) => key.epoch < epoch).length;
  }

  #online(): ReadonlySet<PeerId> {
    return new Set([this.#deps.self, ...this.#deps.direct.connected()]);
  }

  /** Whether all holders are online, and an online host may still have older shares. */
  #expectsErasure(keyId: KeyId): boolean {
    const tracked = this.#state.keys.get(keyId);
    const online = this.#online();
    if (!tracked?.target.required.every((peer) => online.has(peer))) return false;
    const current = this.#deps.keyring.byId(keyId)?.key.epoch ?? 0;
    const mayRetain = (peer: PeerId): boolean =>
      tracked.reports.get(peer)?.retained.some(({ epoch }) => epoch < current) ?? true;
    return (
      !tracked.isSettled || tracked.target.hosts.some((peer) => online.has(peer) && mayRetain(peer))
    );
  }

  #targetOf(entry: KeyEntry): Target {
    const { key, configHash } = entry;
    const parties = [
      key,
      ...earlierLinks(entry, this.#deps.keyring),
      ...compactedHolders(entry),
    ].flatMap((link) => link.parties);
    return {
      keyId: key.keyId,
      link: key.sid,
      config: configHash,
      hosts: [...new Set(parties.map(({ peerId }) => peerId))],
      required: requiredHolders(key),
      retains: this.#retainedLinks(key) > 0,
      ...(this.#deps.protection.isProtected(key) && {
        coverage: this.sealSets.store.coverage(entry),
      }),
      ...(usabilityOf(entry, this.#deps) === 'needs-recovery' && { quorum: key.threshold }),
    };
  }

  #onKeyChanged(entry: KeyEntry): void {
    const { keyId } = entry.key;
    if (entry.retirement !== undefined) {
      this.#step({ type: 'removed', keyId });
      return;
    }
    const target = this.#targetOf(entry);
    this.sealSets.store.track(entry.key, this.#state.keys.get(keyId)?.target.link !== target.link);
    this.#step({ type: 'changed', targets: [target] });
    if (target.hosts.includes(this.#deps.self)) this.#hint(keyId);
  }

  #onOwnChange(keyId: KeyId | null): void {
    this.#step({ type: 'outdated', peer: this.#deps.self, keyIds: keyId && [keyId] });
    this.#hint(keyId);
  }

  /** A peer connects before it serves requests. Its first challenge shows that a retry will work. */
  #addAsker(peer: PeerId): void {
    if (this.#askers.has(peer)) return;
    this.#askers.add(peer);
    const hasFailed = (this.#state.queues.get(peer)?.failures ?? 0) > 0;
    if (hasFailed) this.#step({ type: 'outdated', peer, keyIds: null });
  }

  #hint(keyId: KeyId | null): void {
    if (this.#closing.signal.aborted || this.#askers.size === 0) return;
    if (keyId === null) this.#hinted = null;
    else this.#hinted?.add(keyId);
    if (this.#hinted?.size === KEYS_PER_REQUEST) this.#sendHint();
    else if (!this.#hintTimer.isPending) this.#hintTimer.set(HINT_DELAY_MS, () => this.#sendHint());
  }

  #sendHint(): void {
    const { direct, log } = this.#deps;
    const body = recheckMessage.encode({ v: 1, keyIds: this.#hinted && [...this.#hinted] });
    this.#hinted = new Set();
    this.#hintTimer.clear();
    for (const peer of this.#askers) {
      // A peer that misses the hint challenges this host when it reconnects.
      direct.send(peer, RECHECK_TOPIC, body).catch((thrown: unknown) => {
        log.debug({ peer }, `failed to report changed key shares: ${errorText(thrown)}`);
      });
    }
  }

  #step(input: Input): void {
    if (this.#closing.signal.aborted) return;
    const state = this.#state;
    const now = this.#deps.clock.now();
    const effects = step(state, input, now, this.#online());
    if (state.wakeAt === Infinity) this.#wakeTimer.clear();
    else {
      const delayMs = Math.max(1, Math.ceil(state.wakeAt - now));
      this.#wakeTimer.set(delayMs, () => this.#step({ type: 'timer' }));
    }
    for (const effect of effects) {
      if (effect.type === 'ask') void this.#ask(effect.peer, effect.targets);
      else if (effect.type === 'resume') void this.#resume(effect.target);
      else void this.#erase(effect.targets);
    }
    for (const [keyIds, resolve] of this.#checks) {
      if (isChecking(state, keyIds)) continue;
      this.#checks.delete(keyIds);
      resolve();
    }
    if (input.type === 'timer' || input.type === 'check' || input.type === 'daily') return;
    this.#changes++;
  }

  /** Returns the key's entry, unless the key has left the target's state. */
  #entryAt({ keyId, link, config }: Target): KeyEntry | undefined {
    const entry = this.#deps.keyring.byId(keyId);
    return entry?.key.sid === link && entry.configHash === config ? entry : undefined;
  }

  async #ask(peer: PeerId, targets: readonly Target[]): Promise<void> {
    const { keyring, reconcile, self, log } = this.#deps;
    const entries = targets.flatMap((target) => this.#entryAt(target) ?? []);
    const answers = new Map<KeyId, Answer>();
    try {
      for await (const [keyId, answer] of challengeHost(peer, entries, this.#deps)) {
        if (this.#closing.signal.aborted) return;
        if (answer.seal) await this.sealSets.store.record(keyId, answer.seal);
        answers.set(keyId, answer);
        if (!answer.hasLink && peer !== self) reconcile(keyId, peer);
      }
    } catch (thrown) {
      log.debug({ peer }, `failed to check the key shares of a host: ${errorText(thrown)}`);
    }
    for (const { keyId } of targets)
      if (keyring.byId(keyId) === undefined) this.#step({ type: 'removed', keyId });
    this.#step({ type: 'answered', peer, answers });
    if (!this.#closing.signal.aborted) await this.sealSets.hosts.reconsider(peer);
  }

  async #resume(target: Target): Promise<void> {
    const { keyring, log } = this.#deps;
    const { keyId } = target;
    const checked = this.#entryAt(target);
    try {
      // A state that was adopted in the meantime starts its own round of challenges.
      if (checked === undefined || !(await keyring.confirm(keyId, checked))) return;
      const { name } = checked.key;
      log.info({ keyId, name }, 'restored key was confirmed by the other holders');
    } catch (thrown) {
      if (this.#closing.signal.aborted) return;
      log.warn(
        { keyId, hint: CHECK_DISK },
        `failed to enable a restored key: ${errorText(thrown)}`,
      );
    }
  }

  async #erase(targets: readonly Target[]): Promise<void> {
    const { shares, protection, log } = this.#deps;
    const done: Target[] = [];
    const failed: Target[] = [];
    // Concurrent, so that the writes share their commits and the sweep of the database files.
    const erase = async (target: Target): Promise<void> => {
      const { keyId, link } = target;
      try {
        const isSafe = !protection.isEnabled || (await this.sealSets.store.settle(keyId, link));
        (isSafe && (await shares.eraseRetained(keyId, link)) ? done : failed).push(target);
      } catch (thrown) {
        failed.push(target);
        if (this.#closing.signal.aborted) return;
        log.warn(
          { keyId, hint: CHECK_DISK },
          `failed to erase old key shares: ${errorText(thrown)}`,
        );
      }
    };
    await Promise.all(targets.map(erase));
    this.#step({ type: 'erased', done, failed });
  }
}
