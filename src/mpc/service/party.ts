/**
 * The party service: the threshold-signing half of a node. It creates keys, signs, and takes part
 * in sessions that other members propose, by itself and under the terms of each key. The daemon
 * makes one, and the control socket calls it.
 * @module
 */

import type { KeyId, PeerId } from '../../base/brands.ts';
import { toHex } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { pause } from '../../base/pause.ts';
import type {
  ChangeKeyRequest,
  CreateKeyRequest,
  ForgetKeysRequest,
  ImportKeyRequest,
  KeyRulesRequest,
  RepairKeyRequest,
  ResolveKeyRequest,
  RetireKeyRequest,
  TrustKeyRequest,
} from '../api/requests.ts';
import type {
  EnrollmentView,
  ForgetResponse,
  ImportResponse,
  JoinEnrollmentResponse,
  KeyView,
  ResolveResponse,
  SignResponse,
} from '../api/responses.ts';
import { changeRules } from '../changes/change-rules.ts';
import { forgetKeys, trustKey } from '../changes/key-conflicts.ts';
import { resolveKey } from '../changes/resolve-key.ts';
import { type RequireOwner, retireKey, startKey, stopKey } from '../changes/retire-key.ts';
import { KeyServices } from '../changes/services.ts';
import { type KeyAge, validityOf } from '../keys/key-age.ts';
import { exportKey, type KeyExportFormat, keyPackageOf } from '../keys/key-export.ts';
import { keyToJson } from '../keys/key-package.ts';
import type { KeyEntry } from '../keys/keyring.ts';
import { wipe } from '../keys/sharefile.ts';
import type { ProtocolContext } from '../protocols/context.ts';
import { createKey } from '../protocols/dkg/create-key.ts';
import { enroll } from '../protocols/dkg/enroll.ts';
import { importKey } from '../protocols/dkg/import-key.ts';
import { changeKey, runAgreedReshare } from '../protocols/dkg/reshare-key.ts';
import type { SignCall } from '../protocols/sign/sign-large.ts';
import { openOwnShare } from '../runtime/admit.ts';
import type { SessionKind } from '../runtime/kind.ts';
import type { SessionStats } from '../runtime/meter.ts';
import type { PartyDeps, PartyOptions } from '../runtime/ports.ts';
import { SessionRegistry } from '../runtime/registry.ts';
import { suiteOf } from '../suites/index.ts';
import type { KeyInfo } from '../types.ts';
import { KeySummaries, type KeySummary } from './key-summaries.ts';
import type { Kinds, PartyServiceDeps } from './kinds.ts';
import { createKinds } from './kinds.ts';
import { SessionManager } from './session-manager.ts';
import { historyFields, keyView, pendingKeyView } from './views.ts';

/** @property dropped requests that found the line full. */
export interface PartyStats extends SessionStats {
  readonly running: number;
  readonly waiting: number;
  readonly dropped: number;
}

/** The one entrance to keys, signatures and sessions. */
export class Party {
  readonly name = 'party';
  /** The protocols. An API operation can call its protocol directly. */
  readonly kinds: Kinds;
  readonly #options: PartyOptions;
  readonly #deps: PartyDeps;
  readonly #services: KeyServices;
  readonly #registry: SessionRegistry;
  readonly #sessions: SessionManager;
  readonly #summaries: KeySummaries;
  #started = false;

  /** @param extraKinds constructs protocols that are not built in. Tests use it. */
  constructor(
    options: PartyOptions,
    deps: PartyServiceDeps,
    extraKinds: (context: ProtocolContext) => readonly SessionKind[] = () => [],
  ) {
    this.#options = options;
    this.#deps = deps;
    const services = new KeyServices(options, deps, (...terms) =>
      runAgreedReshare(...terms, this.kinds.dkg.context),
    );
    const registry = new SessionRegistry(services);
    const context = { ...services, registry };
    this.#services = services;
    this.#registry = registry;
    this.kinds = createKinds(context, deps);
    for (const kind of [...Object.values(this.kinds), ...extraKinds(context)])
      registry.addKind(kind);
    this.#sessions = new SessionManager(context, this.kinds.sign.approvals);
    this.#summaries = new KeySummaries(services);
  }

  /** Resumes what the last run left, then answers peers. */
  async start(): Promise<void> {
    const { keyring } = this.#deps;
    const { shares, changes } = this.#services;
    const { kinds } = this.#registry;
    for (const entry of keyring.list()) await shares.update(entry);
    for (const kind of kinds) await kind.load?.();
    keyring.onChange((entry) => {
      this.#services.onKeyChanged(entry);
      this.#registry.onKeyChanged(entry);
    });
    await changes.load();
    for (const kind of kinds) kind.start?.();
    this.#services.start();
    this.#registry.start();
    for (const kind of kinds) await kind.recover?.();
    changes.start();
    this.#started = true;
  }

  /** Refuses new sessions and waits for the running ones, at most `graceMs`. */
  async drain(graceMs: number): Promise<void> {
    this.#registry.drain();
    const { clock } = this.#deps;
    const end = clock.now() + graceMs;
    while (this.#registry.runningCount > 0 && clock.now() < end) {
      await pause(clock, 20);
    }
    await this.#registry.flush();
  }

  async stop(): Promise<void> {
    this.#started = false;
    this.#registry.drain();
    this.#registry.close();
    this.#services.close();
  }

  /** Call it whenever a stream to a member has opened: keys are learned from it. */
  peerConnected(peer: PeerId): void {
    const { background, certificates, states } = this.#services;
    states.recheck(peer);
    background('learn keys', certificates.pull(peer));
  }

  /** Call it whenever an announcement of a member arrives: its tags may have changed. */
  peerAnnounced(peer: PeerId): void {
    this.#services.certificates.announced(peer);
  }

  /** Sessions under way. */
  get runningSessions(): number {
    return this.#registry.runningCount;
  }

  /** How sessions ended, where their time went, and what waits. */
  stats(): PartyStats {
    const { waiting, dropped } = this.kinds.sign.requests.queue;
    const { meter } = this.#registry.reports;
    return { ...meter.stats(), running: this.runningSessions, waiting, dropped };
  }

  get draining(): boolean {
    return this.#registry.draining;
  }

  /** Timers of the service and all its sessions; 0 when nothing is under way. */
  get timers(): number {
    return this.#registry.timers + this.#services.timers;
  }

  /** Why this node takes part in no new session; empty when it does. */
  unready(): readonly string[] {
    const reasons: string[] = [];
    if (!this.#started) reasons.push('the party service has not started');
    if (this.#registry.draining) reasons.push('draining');
    for (const sid of this.#registry.reports.accusedIn)
      reasons.push(`proven faulty in session ${sid}`);
    return reasons;
  }

  /**
   * Creates a key. Everything wrong with the request is found before anything is sent.
   * @throws what `createKey` throws; DRAINING.
   */
  async createKey(request: CreateKeyRequest, signal: AbortSignal): Promise<KeyView> {
    this.#checkNotDraining();
    return this.key(await createKey(request, signal, this.kinds.dkg.context));
  }

  /**
   * Gives a key new shares: to the same holders, or to others with another threshold. The key, its
   * id and its name stay.
   * @throws what `changeKey` throws; DRAINING.
   */
  async changeKey(request: ChangeKeyRequest, signal: AbortSignal): Promise<KeyView> {
    this.#checkNotDraining();
    const { key } = await changeKey(request, signal, this.kinds.dkg.context);
    return this.key(key.keyId);
  }

  /**
   * Lets the other holders rebuild the share that one of them has lost.
   * @throws what `repairKey` throws; DRAINING.
   */
  async repairKey(request: RepairKeyRequest, signal: AbortSignal): Promise<KeyView> {
    this.#checkNotDraining();
    await this.kinds.repair.repair(request, signal);
    return this.key(request.key);
  }

  /**
   * Ends the use of a key everywhere, and wipes the share here if asked to.
   * @throws what `retireKey` throws; DRAINING.
   */
  async retireKey(request: RetireKeyRequest): Promise<KeyView> {
    this.#checkNotDraining();
    await retireKey(request, this.#services, this.#registry.kinds);
    return this.key(request.key);
  }

  /**
   * Gives a key other rules, once operators of its holders have agreed.
   * @throws what `changeRules` throws; DRAINING.
   */
  async changeRules(request: KeyRulesRequest, signal: AbortSignal): Promise<KeyView> {
    this.#checkNotDraining();
    return this.key((await changeRules(request, signal, this.#services)).key.keyId);
  }

  /** Consents to the repair of a fork. @throws what `resolveKey` throws; DRAINING. */
  async resolveKey(request: ResolveKeyRequest): Promise<ResolveResponse> {
    this.#checkNotDraining();
    const { keyId } = this.#deps.keyring.get(request.key).key;
    return { ...(await resolveKey(request, this.#services)), key: this.key(keyId) };
  }

  /** Adopts another host's state of a key. @throws what `trustKey` throws. */
  async trustKey(request: TrustKeyRequest): Promise<KeyView> {
    await trustKey(request, this.#services);
    return this.key(request.key);
  }

  /** Deletes keys that are not held here. @throws what `forgetKeys` throws. */
  forgetKeys(request: ForgetKeysRequest): Promise<ForgetResponse> {
    return forgetKeys(request, this.#services);
  }

  /** Ends the use of a key on this host alone. @throws NOT_FOUND, CONFLICT; DISK_FAILED. */
  async stopKey(name: string): Promise<KeyView> {
    const entry = this.#deps.keyring.get(name);
    await stopKey(entry, 'stopped', this.#services, this.#registry.kinds);
    return this.key(name);
  }

  /**
   * Uses a stopped key again.
   * @param requireOwner without it, the caller acts as the owner.
   * @throws NOT_FOUND, CONFLICT; what `startKey` throws.
   */
  async startKey(name: string, requireOwner: RequireOwner = () => {}): Promise<KeyView> {
    await startKey(this.#deps.keyring.get(name), requireOwner, this.#services);
    return this.key(name);
  }

  /**
   * Signs a message, or answers with the signature that exists.
   * @throws NOT_FOUND, CONFLICT for the key; what `checkSignRequest` and `Signatures` throw;
   * DRAINING.
   */
  async sign(request: SignCall, signal: AbortSignal): Promise<SignResponse> {
    this.#checkNotDraining();
    return this.kinds.sign.sign(request, signal);
  }

  /**
   * The sessions of this node and changes of keys, with the operator's decisions about them.
   */
  get sessions(): SessionManager {
    return this.#sessions;
  }

  /**
   * Every key of the cluster that is known here, and those that wait for their certificate.
   * @param isWanted leaves out known keys, whose documents take time.
   */
  keys(isWanted: (key: KeyInfo) => boolean = () => true): readonly KeyView[] {
    const known = this.#deps.keyring.list().filter(({ key }) => isWanted(key));
    return [...known.map((entry) => this.#keyView(entry)), ...this.#pending()];
  }

  /** Those of {@link keys} that have not ended, in short: their documents take much longer. */
  keySummaries(): readonly KeySummary[] {
    const known = this.#summaries.list();
    const pending = this.#pending();
    if (pending.length === 0) return known;
    return [...known, ...pending.map((key) => ({ key, status: 'pending' as const }))];
  }

  /** How many {@link keys} there are. */
  get keyCount(): number {
    return this.#deps.keyring.size + this.#pending().length;
  }

  #pending(): readonly KeyView[] {
    const { suites, roster } = this.#deps;
    const { clusterName } = roster();
    return this.kinds.dkg.pendingKeys().map((key) => pendingKeyView(key, clusterName, suites));
  }

  /**
   * Names of keys with a peer among their holders. A key that was handed on to others is not one of
   * them: a share of an older epoch does not sign.
   */
  keysHeldBy(peer: PeerId): readonly string[] {
    return this.#deps.keyring
      .list()
      .filter(({ key }) => key.parties.some(({ peerId }) => peerId === peer))
      .map(({ key }) => key.name);
  }

  /** Warnings about keys on which holders disagree, and about restored keys that wait. */
  historyWarnings(): readonly string[] {
    const { keyring } = this.#deps;
    const { conflicts } = this.#services.states;
    const disputed = conflicts.keyIds
      .flatMap((keyId) => keyring.byId(keyId) ?? [])
      .filter((entry) => conflicts.of(entry).length > 0);
    const restored = keyring
      .list()
      .filter(({ isRestored, retirement }) => isRestored && !retirement);
    const warning = (what: string, [first, ...more]: readonly KeyEntry[]): readonly string[] => {
      if (first === undefined) return [];
      const { name } = first.key;
      const others = more.length === 0 ? '' : ` and ${more.length} more`;
      return [`${what} key ${name}${others}: \`bzzz key show ${name}\``];
    };
    return [
      ...warning('holders disagree about', disputed),
      ...warning('too few holders have confirmed the restored', restored),
    ];
  }

  /** The keys in use here that should be refreshed, because the share of a rival link is left. */
  keysWithRivalShares(): readonly KeyAge[] {
    const { withRivalShares } = this.#services.shares;
    if (withRivalShares.size === 0) return [];
    return this.keyAges().filter(({ keyId }) => withRivalShares.has(keyId as KeyId));
  }

  /** The keys in use on this host, as their upkeep sees them. */
  keyAges(): readonly KeyAge[] {
    return this.#summaries.ages();
  }

  /** @param name or key id. @throws NOT_FOUND; CONFLICT when two keys have the name. */
  key(name: string): KeyView {
    const { keyring } = this.#deps;
    const pending = this.#pending().find((key) => key.name === name || key.keyId === name);
    if (pending !== undefined) return pending;
    return this.#keyView(keyring.get(name));
  }

  #keyView(entry: KeyEntry): KeyView {
    const { stops, suites, roster } = this.#deps;
    const { changes, shares } = this.#services;
    const { keyId } = entry.key;
    const shareStatus = shares.status(keyId);
    const keyChanges = changes.of(keyId);
    const { clusterName } = roster();
    const ageMs = this.#deps.clock.wallMs() - entry.sinceMs;
    const validity = validityOf(ageMs, this.#options.keyRefreshMs ?? this.#options.keyMaxAgeMs);
    const document = keyView(
      entry,
      shareStatus,
      stops.reason(keyId),
      keyChanges,
      validity,
      clusterName,
      suites,
    );
    return { ...document, ...historyFields(entry, this.#services.states.conflicts.of(entry)) };
  }

  /** @throws NOT_FOUND, CONFLICT; NOT_SUPPORTED when no standard tool reads such a key. */
  exportKey(name: string, format: KeyExportFormat): string {
    const { key } = this.#deps.keyring.get(name);
    return exportKey(key, format, suiteOf(key.suite, this.#deps.suites));
  }

  /**
   * Signatures of a key that this node can begin now in one exchange, with commitments that were
   * exchanged ahead. @throws NOT_FOUND, CONFLICT.
   */
  readySignatures(name: string): number {
    return this.kinds.sign.context.nonces.ready(this.#deps.keyring.get(name).key);
  }

  /**
   * This node's own share, as a key package of the Zcash Foundation's library. It leaves the
   * keystore in plain text: the log and the events say so.
   * @throws NOT_FOUND, CONFLICT; NOT_FOUND for a key without a share here; SHARE_CORRUPT.
   */
  async exportShare(name: string): Promise<string> {
    const { logger, emit, keyring } = this.#deps;
    const { key } = keyring.get(name);
    const share = await openOwnShare(key, this.#services);
    try {
      logger.warn(
        {
          keyId: key.keyId,
          name: key.name,
          hint: 'if that was not you: `bzzz key refresh NAME` makes the file worthless',
        },
        'a share was exported in plain text',
      );
      emit('key.share-exported', { keyId: key.keyId, name: key.name });
      return keyToJson(keyPackageOf(key, share));
    } finally {
      wipe(share.signingShare);
    }
  }

  /**
   * Hands a delegate's share to its operator, once, as a key package; it is wiped here.
   * @throws NOT_FOUND, CONFLICT for the key; what `ShareStore.lend` throws.
   */
  takeShare(name: string): string {
    const { text, receipt } = this.lendShare(name);
    this.settleShare(name, receipt, true);
    return text;
  }

  /** The first half: the share stays here, unused, until its operator confirms or returns it. */
  lendShare(name: string): { readonly text: string; readonly receipt: string } {
    const { logger, random, keyring } = this.#deps;
    const { key } = keyring.get(name);
    const receipt = toHex(random.bytes(16));
    const share = this.#services.shares.lend(key, receipt);
    try {
      logger.info({ keyId: key.keyId, name: key.name }, 'a delegate is taking its share');
      return { text: keyToJson(keyPackageOf(key, share)), receipt };
    } finally {
      wipe(share.signingShare);
    }
  }

  /**
   * The second half of {@link lendShare}.
   * @param written whether the operator has stored the share: then it is wiped here; otherwise it
   * signs here again.
   * @throws NOT_FOUND; CONFLICT for the key, or when the share was lent again meanwhile.
   */
  settleShare(name: string, receipt: string, written: boolean): void {
    const { logger, emit, keyring } = this.#deps;
    const { key } = keyring.get(name);
    this.#services.shares.endLoan(key, receipt, written);
    const of = { keyId: key.keyId, name: key.name };
    logger.info(of, written ? 'a delegate took its share' : 'a delegate did not take its share');
    if (written) emit('key.share-taken', of);
  }

  /**
   * The number of questions that wait for this host's operator: signatures, and changes of keys.
   */
  get pendingApprovals(): number {
    return this.#sessions.waiting().length;
  }

  /** Keys that wait here for their parties, because discovery fails. */
  enrollments(): readonly EnrollmentView[] {
    return this.kinds.dkg.context.enrollments.list();
  }

  /**
   * Takes a seat in a key that waits on another node.
   * @throws what `joinGathering` throws; DRAINING.
   */
  async enroll(token: string, signal: AbortSignal): Promise<JoinEnrollmentResponse> {
    this.#checkNotDraining();
    return enroll(token, signal, this.#services);
  }

  /** @throws what `importKey` throws; DRAINING. */
  async importKey(request: ImportKeyRequest, signal: AbortSignal): Promise<ImportResponse> {
    this.#checkNotDraining();
    const { keyId, waitingFor } = await importKey(request, signal, this.kinds.dkg.context);
    if (keyId === undefined) return { state: 'waiting', waitingFor, key: null };
    return { state: 'done', waitingFor, key: this.key(keyId) };
  }

  /** Verifies by an implementation that takes no part in signing. @throws NOT_FOUND, CONFLICT. */
  verify(name: string, message: Uint8Array, signature: Uint8Array): boolean {
    const { key } = this.#deps.keyring.get(name);
    return suiteOf(key.suite, this.#deps.suites).verify(key.groupKey, message, signature);
  }

  #checkNotDraining(): void {
    if (this.#registry.draining) throw new BzzzError('DRAINING', 'this node is stopping');
  }
}
