/**
 * This node's roster: the signed log of the cluster's members and voters, which all other
 * components read. The log is a hash chain. Each entry starts a new epoch, and is certified by the
 * signatures of a majority of the voters. The exception is a recovery, an entry with which
 * operators replace the voters after a majority of them is lost.
 *
 * The service keeps the chain in memory and on disk, appends entries, proposes changes and notifies
 * listeners. Writes are serialized, and an entry is durable before it becomes visible. `view` and
 * `chain` are immutable snapshots.
 * @module
 */

import type { Epoch, PeerId } from '../base/brands.ts';
import { equalBytes } from '../base/bytes.ts';
import { assert, BzzzError, toBzzzError } from '../base/errors.ts';
import { REPORT_IT } from '../base/hints.ts';
import { LIMITS } from '../base/limits.ts';
import type { Env, KeyValue, Signer } from '../base/ports.ts';
import { SerialQueue } from '../base/serial-queue.ts';
import {
  type Chain,
  epochOfChange,
  extendWithRollback,
  hasEntry,
  isCheckpointReached,
  isShareable,
} from './chain.ts';
import { needsEndorsements, type Proposal } from './endorsement.ts';
import { isSameSubject } from './endorsement-rules.ts';
import {
  assembleEntry,
  type Change,
  decodeEntry,
  type Entry,
  type EntryBody,
  signBody,
} from './entry.ts';
import { currentFork, type Fork, type RivalBranch, verifyRival } from './fork.ts';
import { checkChange, checkRecover } from './membership.ts';
import {
  type Consent,
  consentHash,
  isConsented,
  RESTORE_TO_REJOIN,
  RefusedRecovery,
  recoveryBody,
} from './recovery-rules.ts';
import { planRollback, type RollbackRequest, storedChain } from './rollback.ts';
import { type ChangeRequest, mayCertifyAlone, soleVoterBody } from './sole-voter.ts';
import {
  type LoadedRoster,
  loadRoster,
  MAX_PAST_CONSENTS,
  type RosterSource,
  type RosterWrite,
  saveRoster,
} from './store.ts';
import type { MemberStatus, RosterView } from './types.ts';

export interface RosterDeps extends Pick<Env, 'clock' | 'log'> {
  /** A namespace dedicated to the roster. */
  readonly store: KeyValue;
  /** The identity of this node. */
  readonly signer: Signer;
}

/**
 * Called once a change is on disk. `added` holds the new entries, oldest first. It is empty if the
 * owner started, corrected or canceled a rollback, after which the epoch may be lower.
 */
export type RosterListener = (view: RosterView, added: readonly Entry[]) => void;

/** Gets changes certified by a majority of the voters. The election service implements it. */
export interface Certifier {
  /** Whether this node is the leader and therefore decides on changes itself. */
  readonly isLeader: boolean;
  /**
   * Asks the leader to certify a change. Resolves to its epoch once this node has the entry.
   * @throws NO_LEADER, LEADERSHIP_LOST or TIMEOUT, after which the change may still be applied; or
   * an error of the membership rules.
   */
  propose(
    change: Change,
    invitationId?: Uint8Array,
    endorsements?: readonly Uint8Array[],
  ): Promise<Epoch>;
}

/** What the peer that a change concerns has supplied. */
export interface Evidence {
  /** The encoded request of a host that wants to join. */
  readonly request?: Uint8Array | undefined;
  /** The endorsement of a host that wants to leave. */
  readonly endorsement?: Uint8Array | undefined;
}

/**
 * Collects the endorsements for a change.
 * @throws APPROVAL_REQUIRED if there are too few.
 */
export type Collector = (proposal: Proposal, evidence: Evidence) => Promise<readonly Uint8Array[]>;

/** Endorsements are void once another entry comes first. Each host of an invitation can cause that. */
const ENDORSEMENT_ROUNDS = 8;
/** How long a refused recovery is reported. Its hosts offer it again at least once a minute. */
const REFUSAL_MS = 120_000;

export class RosterService {
  readonly #deps: RosterDeps;
  readonly #listeners = new Set<RosterListener>();
  #chain: Chain;
  /** See {@link extendWithRollback}. It matters only until the checkpoint is reached. */
  #trustedEpoch: number;
  #signed: Entry | undefined;
  #consent: Consent | undefined;
  #certifier: Certifier | undefined;
  #collect: Collector = async () => [];
  #checkJoinRequest: ((view: RosterView) => void) | undefined;
  #checkCommit: ((change: Change) => void) | undefined;
  #admissionGuard: ((chain: Chain) => Promise<void>) | undefined;
  #refusal: (() => BzzzError) | undefined;
  readonly #writes = new SerialQueue();
  #pastConsents: readonly string[];
  #refused: { readonly refusal: RefusedRecovery; readonly at: number } | undefined;
  /** The members' conflicting branches. After a restart, the first exchange finds each again. */
  readonly #rivals = new Map<PeerId, RivalBranch>();
  #waiting = 0;
  #closed = false;

  private constructor({ chain, signed, consent, pastConsents }: LoadedRoster, deps: RosterDeps) {
    this.#pastConsents = pastConsents;
    this.#chain = chain;
    this.#signed = signed;
    this.#consent = rollbackConsent(chain) ?? consent;
    this.#deps = deps;
    this.#trustedEpoch = this.status === 'stranger' ? 0 : storedChain(chain).view.epoch;
  }

  /**
   * Loads and verifies the stored roster.
   * @throws the errors of {@link loadRoster}.
   */
  static async open(source: RosterSource, deps: RosterDeps): Promise<RosterService> {
    const service = new RosterService(await loadRoster(deps.store, source), deps);
    await service.#finishSigned();
    return service;
  }

  get self(): PeerId {
    return this.#deps.signer.peerId;
  }

  get view(): RosterView {
    return this.#chain.view;
  }

  get chain(): Chain {
    return this.#chain;
  }

  /** This node's status according to its own roster. */
  get status(): MemberStatus {
    return this.view.statusOf(this.self);
  }

  /**
   * Whether the roster has reached its checkpoint, the entry named in the invitation with which
   * this host joined. Do not trust the roster before that.
   */
  get checkpointReached(): boolean {
    return isCheckpointReached(this.#chain);
  }

  /** Whether this node decides on changes, as the leader or as the only voter. */
  get canCertify(): boolean {
    if (this.#certifier !== undefined) return this.#certifier.isLeader;
    return mayCertifyAlone(this.view.voters, this.self);
  }

  /** Whether changes go through an elected leader. */
  get hasCertifier(): boolean {
    return this.#certifier !== undefined;
  }

  /**
   * Sets the certifier. Without a certifier, this node certifies changes itself if it is the sole
   * voter.
   * @param refusal creates the error that explains why there is no certifier. @default "the
   * election is off"
   */
  useCertifier(certifier: Certifier | undefined, refusal?: () => BzzzError): void {
    this.#certifier = certifier;
    this.#refusal = refusal;
  }

  useCollector(collect: Collector): void {
    this.#collect = collect;
  }

  /** Lets `check` refuse, by throwing, to propose the admission that a host has requested. */
  guardJoinRequests(check: (view: RosterView) => void): void {
    this.#checkJoinRequest = check;
  }

  /** Lets `check` refuse, by throwing, a change that this node would commit. */
  guardCommits(check: (change: Change) => void): void {
    this.#checkCommit = check;
  }

  /** The leader calls this before it commits a change. @throws the errors of {@link guardCommits}. */
  assertMayCommit(change: Change): void {
    this.#checkCommit?.(change);
  }

  /**
   * Lets a joining host veto its own admission. Until it is a member at its checkpoint, `guard` sees
   * each roster that admits it, before that is stored. If `guard` throws, nothing is appended.
   */
  guardAdmission(guard: (chain: Chain) => Promise<void>): void {
    this.#admissionGuard = guard;
  }

  /** The pending recovery to which the operator has consented, if any (see recovery.ts). */
  get consent(): Consent | undefined {
    return this.#consent;
  }

  /** The recovery that other hosts have recently offered, and the local operator has not accepted. */
  get refusedRecovery(): RefusedRecovery | undefined {
    const { refusal, at = 0 } = this.#refused ?? {};
    return this.#deps.clock.now() - at < REFUSAL_MS ? refusal : undefined;
  }

  /** The verified conflict between this host's roster and another member's, if there is one. */
  get fork(): Fork | undefined {
    return currentFork(this.#chain, this.self, this.#rivals);
  }

  /** Records that an exchange has found no conflict with the roster of `peer`. */
  agreesWith(peer: PeerId): void {
    this.#rivals.delete(peer);
  }

  /** Subscribes to changes. If a listener throws, the error is logged. */
  onChange(listener: RosterListener): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /**
   * Verifies and appends entries from other hosts, either all or none.
   * @param from the expected epoch of the first entry, if known. With it, entries that this node
   * already has need not be decoded. That matters when a joining host gets the whole roster from
   * several members at once.
   * @param sender the authenticated peer whose roster has these entries. See {@link fork}.
   * @returns the number of new entries.
   * @throws BAD_MESSAGE, ROSTER_FORK or DISK_FAILED; {@link RefusedRecovery} for a recovery to which
   * the local operator has not consented. Unless that is a fork, the entries before the recovery are
   * still appended.
   */
  extend(entries: readonly Uint8Array[], from?: number, sender?: PeerId): Promise<number> {
    return this.#enqueue(async () => {
      const decoded = readEntries(this.#chain, entries, from);
      try {
        return (await this.#append(decoded)).length;
      } catch (thrown) {
        if (sender !== undefined && toBzzzError(thrown).code === 'ROSTER_FORK')
          this.#noteRival(sender, decoded);
        const refusal = this.#asRefusal(thrown, decoded);
        if (refusal === undefined) throw thrown;
        if (refusal.code === 'RECOVERY_UNCONFIRMED')
          await this.#append(decoded.filter(({ body }) => body.epoch < refusal.entry.body.epoch));
        this.#refuseRecovery(refusal);
        throw refusal;
      }
    });
  }

  /**
   * Stores the operator's consent to a recovery that follows the newest entry and installs exactly
   * `voters`. The consent replaces any earlier consent, and expires when another entry is appended.
   * @throws NOT_A_MEMBER, DISK_FAILED, or the errors of {@link checkRecover}.
   */
  consentTo(voters: readonly PeerId[]): Promise<Consent> {
    return this.#enqueue(async () => {
      const { genesis, membership, view, links } = this.#chain;
      if (this.status !== 'member') {
        throw new BzzzError('NOT_A_MEMBER', 'this host is not a member of the cluster');
      }
      this.#assertNoRollback();
      const time = links.at(-1)?.entry.body.time ?? 0;
      const change = recoveryBody(view, time, voters).change;
      checkRecover({ ...membership, members: view.members }, genesis.policy, change);
      const consent: Consent = { voters: change.voters, prev: view.head };
      await this.#saveEndingConsent({ entries: [], consent });
      this.#consent = consent;
      return consent;
    });
  }

  /**
   * Starts or corrects a rollback (rollback.ts), in one atomic write. Call it only for the owner.
   * It is exempt from the limit of the write queue, which peers can fill.
   * @param prepare runs under the write lock before entries are undone.
   * @throws DISK_FAILED, or the errors of {@link planRollback}.
   */
  rollBack(request: RollbackRequest, prepare: () => Promise<void>): Promise<void> {
    return this.#enqueue(async () => {
      const { chain, rollback, undone } = planRollback(this.#chain, this.self, request);
      if (chain.abandoned === undefined) return this.#switchTo(chain, { rollback, pending: null });
      await prepare();
      await this.#switchTo(chain, { pending: rollback });
      this.#deps.log.warn(
        { ...request, undone: undone.length, hint: 'run the same command on each remaining host' },
        'an operator rolled back the roster on this host',
      );
    }, Number.POSITIVE_INFINITY);
  }

  /**
   * Returns to the roster before the pending rollback, and returns its epoch.
   * @throws NOT_FOUND, CONFLICT, DISK_FAILED.
   */
  cancelRollback(): Promise<Epoch> {
    return this.#enqueue(async () => {
      const { abandoned } = this.#chain;
      if (abandoned === undefined) {
        throw new BzzzError('NOT_FOUND', 'no roster rollback is pending on this host', {
          hint: 'to correct a completed rollback, run the command again with other arguments',
        });
      }
      if (this.#chain.rollback?.restore !== undefined) {
        throw new BzzzError('CONFLICT', 'the recovery after a restore cannot be canceled', {
          why: 'this host has no record of the votes that it cast under the old voters',
          hint: RESTORE_TO_REJOIN,
        });
      }
      await this.#switchTo(abandoned, { pending: null });
      return abandoned.view.epoch;
    });
  }

  /**
   * Records that no other new voter has completed the recovery. See `Rollback.restore`.
   * @throws DISK_FAILED.
   */
  markRestoreReady(): Promise<void> {
    return this.#enqueue(async () => {
      if (this.#chain.rollback?.restore !== 'waiting') return;
      const rollback = { ...this.#chain.rollback, restore: 'ready' } as const;
      await saveRoster(this.#deps.store, { entries: [], pending: rollback });
      this.#chain = { ...this.#chain, rollback };
    });
  }

  async #switchTo(chain: Chain, rows: Pick<RosterWrite, 'rollback' | 'pending'>): Promise<void> {
    await this.#saveEndingConsent({ entries: [], consent: null, ...rows });
    this.#chain = chain;
    this.#consent = rollbackConsent(chain);
    this.#refused = undefined;
    this.#notify([]);
  }

  /**
   * Remembers the consent that a write ends. A faulty member may have kept this host's signature,
   * and could otherwise present it as evidence of a second machine.
   */
  async #saveEndingConsent(write: RosterWrite): Promise<void> {
    if (this.#consent === undefined) return saveRoster(this.#deps.store, write);
    const pastConsents = this.#allConsents().slice(-MAX_PAST_CONSENTS);
    await saveRoster(this.#deps.store, { ...write, pastConsents });
    this.#pastConsents = pastConsents;
  }

  #allConsents(): readonly string[] {
    const current = this.#consent === undefined ? [] : [consentHash(this.#consent)];
    return [...new Set([...this.#pastConsents, ...current])];
  }

  #assertNoRollback(): void {
    if (this.#chain.abandoned === undefined) return;
    throw new BzzzError('CONFLICT', `a rollback to roster epoch ${this.view.epoch} is pending`, {
      hint: 'complete it as shown by `bzzz status`, or run `bzzz roster recover --cancel`',
    });
  }

  /**
   * Runs `work` while holding the write lock. `work` must not change the roster, which would
   * deadlock.
   */
  exclusive<T>(work: (chain: Chain) => Promise<T>): Promise<T> {
    return this.#enqueue(() => work(this.#chain));
  }

  /**
   * Applies a change, through the leader or with this node's own signature. The rules are checked
   * at write time, because another change may come first. If that is the same change, both succeed.
   * @throws NOT_A_VOTER; APPROVAL_REQUIRED; the errors of `checkChange` and {@link Certifier.propose}; NOT_SUPPORTED
   * if there is no certifier and other voters would have to sign; DISK_FAILED, with nothing
   * changed.
   */
  async propose(
    change: Change,
    invitationId?: Uint8Array,
    evidence: Evidence = {},
  ): Promise<Entry> {
    this.#assertNoRollback();
    if (evidence.request !== undefined) this.#checkJoinRequest?.(this.view);
    if (needsEndorsements(this.view, change))
      return this.#proposeEndorsed(change, invitationId, evidence);
    const { voters } = this.view;
    if (!voters.includes(this.self)) {
      throw new BzzzError('NOT_A_VOTER', 'only a voter can change the roster', {
        why: `the voters are ${voters.join(', ')}`,
      });
    }
    return this.#commit(change, invitationId, undefined);
  }

  /** Any member may propose an endorsed change, because the endorsers have decided on it. */
  async #proposeEndorsed(
    change: Change,
    invitationId: Uint8Array | undefined,
    evidence: Evidence,
  ): Promise<Entry> {
    const mayShare = isShareable(this.#chain, change);
    for (let round = 1; ; round++) {
      const { membership, genesis, view } = this.#chain;
      checkChange(membership, genesis.policy, change, invitationId);
      try {
        const endorsements = await this.#collect(
          { prev: view.head, change, invitationId },
          evidence,
        );
        return await this.#commit(change, invitationId, endorsements, view.epoch);
      } catch (thrown) {
        if (equalBytes(view.head, this.view.head) || round === ENDORSEMENT_ROUNDS) throw thrown;
        const epoch = mayShare ? epochOfChange(this.#chain, change) : undefined;
        const shared = this.#chain.links[(epoch ?? 0) - 1]?.entry;
        if (shared !== undefined) return shared;
      }
    }
  }

  /** @param before the epoch for which the endorsements were made. */
  async #commit(
    change: Change,
    invitationId: Uint8Array | undefined,
    endorsements: readonly Uint8Array[] | undefined,
    before = 0,
  ): Promise<Entry> {
    const certifier = this.#certifier;
    if (certifier === undefined) {
      const mayShare = isShareable(this.#chain, change);
      return this.#enqueue(async () => {
        this.#assertNoRollback();
        const epoch = mayShare ? epochOfChange(this.#chain, change) : undefined;
        return (
          this.#chain.links[(epoch ?? 0) - 1]?.entry ??
          this.#certify(change, invitationId, endorsements)
        );
      });
    }
    // This runs outside the write queue, because appending the certified entry needs the queue.
    const epoch = await certifier.propose(change, invitationId, endorsements);
    const entry = this.#chain.links[epoch - 1]?.entry;
    assert(entry !== undefined, `certified epoch ${epoch} is missing from the roster`);
    // A compromised leader could report its own removal with the epoch of another entry.
    if (isSameSubject(entry.body.change, change) && epoch > before) return entry;
    throw new BzzzError('BAD_MESSAGE', 'the leader reported a change that it has not made', {
      hint: 'check `bzzz roster`; if the leader is compromised, continue without it by running `bzzz roster recover --voters HOST,...`',
    });
  }

  /** Rejects further writes and waits for pending ones. The store may then be closed. */
  async close(): Promise<void> {
    this.#closed = true;
    await this.#writes.idle();
  }

  #enqueue<T>(work: () => Promise<T>, limit: number = LIMITS.rosterQueue): Promise<T> {
    if (this.#closed) {
      return Promise.reject(
        new BzzzError('INTERRUPTED', 'the daemon is shutting down', {
          hint: 'try again after the daemon has restarted',
        }),
      );
    }
    if (this.#waiting >= limit) {
      return Promise.reject(
        new BzzzError('CONFLICT', `too many pending membership changes (${this.#waiting})`, {
          hint: 'try again in a moment',
        }),
      );
    }
    this.#waiting++;
    return this.#writes.run(async () => {
      try {
        return await work();
      } finally {
        this.#waiting--;
      }
    });
  }

  #noteRival(sender: PeerId, entries: readonly Entry[]): void {
    const { members } = this.view;
    if (!this.checkpointReached || !members.has(sender)) return;
    for (const peer of this.#rivals.keys()) if (!members.has(peer)) this.#rivals.delete(peer);
    // Every exchange repeats the branch, or only its first entry.
    const known = this.#rivals.get(sender);
    if (known && entries.every(({ body, hash }) => hasEntry(known.theirs, body.epoch, hash)))
      return;
    const rival = verifyRival(this.#chain, entries);
    if (rival !== undefined) this.#rivals.set(sender, rival);
  }

  /** The chain throws these codes only after it has verified the signatures of the entry. */
  #asRefusal(thrown: unknown, entries: readonly Entry[]): RefusedRecovery | undefined {
    if (!(thrown instanceof BzzzError)) return undefined;
    if (thrown.code !== 'RECOVERY_UNCONFIRMED' && thrown.code !== 'ROSTER_FORK') return undefined;
    const [entry, rival] = entries.filter(({ body }) => body.epoch === thrown.details.epoch);
    if (rival !== undefined || entry?.body.change.kind !== 'recover') return undefined;
    const { voters } = entry.body.change;
    const hasConsented = this.#allConsents().includes(
      consentHash({ prev: entry.body.prev, voters }),
    );
    return new RefusedRecovery(thrown, entry, voters.includes(this.self) && !hasConsented);
  }

  /**
   * Records that a recovery was refused. Logs only once per recovery, because peers offer the entry
   * again in every roster sync.
   */
  #refuseRecovery(refusal: RefusedRecovery): void {
    const { clock, log } = this.#deps;
    const { epoch } = refusal.entry.body;
    const isKnown = this.#refused?.refusal.entry.body.epoch === epoch;
    this.#refused = { refusal, at: clock.now() };
    const { code, message, why, hint } = refusal;
    if (!isKnown) log.warn({ epoch, code, why, hint }, `ignored roster recovery: ${message}`);
  }

  async #append(entries: readonly Entry[], signed?: Entry): Promise<readonly Entry[]> {
    const before = this.#chain;
    const consented = (body: EntryBody) => isConsented(this.#consent, body);
    const trusted = this.#trustedEpoch;
    const { chain, added, dropped } = extendWithRollback(before, entries, consented, trusted);
    if (added.length === 0) return added;
    const status = chain.view.statusOf(this.self);
    if (this.#admissionGuard && (status === 'member' || status !== this.status))
      await this.#admissionGuard(chain);
    await this.#saveEndingConsent({
      entries: added,
      drop: dropped,
      ...(signed === undefined ? {} : { signed }),
      ...(this.#consent === undefined ? {} : { consent: null }),
      ...completionOf(before),
    });
    const consent = this.#consent;
    this.#consent = undefined;
    this.#refused = undefined;
    this.#chain = chain;
    if (status === 'member' && this.checkpointReached) this.#admissionGuard = undefined;
    this.#trustedEpoch = Math.min(trusted, chain.view.epoch - added.length);
    this.#signed = before.abandoned === undefined ? (signed ?? this.#signed) : undefined;
    this.#logNotableChanges(before, added, dropped, consent);
    this.#notify(added);
    return added;
  }

  #notify(added: readonly Entry[]): void {
    for (const listener of this.#listeners) {
      try {
        listener(this.view, added);
      } catch (thrown) {
        this.#deps.log.error(
          { error: toBzzzError(thrown).toShape(), hint: REPORT_IT },
          'failed to process a roster change',
        );
      }
    }
  }

  /** Logs recoveries and rolled-back entries, which operators must be able to trace. */
  #logNotableChanges(
    before: Chain,
    added: readonly Entry[],
    dropped: readonly Epoch[],
    consent: Consent | undefined,
  ): void {
    const { log } = this.#deps;
    if (dropped.length > 0) {
      log.warn(
        { dropped, hint: 'no action is needed: the correct entries will replace them' },
        "discarded roster entries that do not match the inviting host's roster",
      );
    }
    for (const { body } of added) {
      if (body.change.kind !== 'recover') continue;
      const oldVoters = this.#chain.links[body.epoch - 1]?.voters;
      const fields = { epoch: body.epoch, oldVoters, newVoters: body.change.voters };
      log.warn(fields, 'applied roster recovery: an operator replaced the voters');
    }
    if (consent === undefined || added.some(({ body }) => isConsented(consent, body))) return;
    log.warn(
      { epoch: before.view.epoch, voters: consent.voters },
      'the roster changed before the recovery completed; run the recovery again if it is still needed',
    );
  }

  async #certify(
    change: Change,
    invitationId: Uint8Array | undefined,
    endorsements: readonly Uint8Array[] | undefined,
  ): Promise<Entry> {
    const { signer, clock } = this.#deps;
    const { clusterId } = this.view;
    const refusal = this.#refusal;
    const request: ChangeRequest = {
      change,
      invitationId,
      endorsements,
      time: clock.wallMs(),
      refusal,
    };
    const body = soleVoterBody(this.#chain, this.self, this.#signed?.body, request);
    this.assertMayCommit(change);
    const signature = signBody(clusterId, signer, body, body.term);
    const entry = assembleEntry(clusterId, body, body.term, [signature]);
    await this.#append([entry], entry);
    return entry;
  }

  /** Crash recovery: appends an entry that this node signed and stored but did not append. */
  async #finishSigned(): Promise<void> {
    const signed = this.#signed;
    if (signed === undefined || signed.body.epoch !== this.view.epoch + 1) return;
    if (!this.canCertify || !equalBytes(signed.body.prev, this.view.head)) return;
    await this.#enqueue(() => this.#append([signed]));
    this.#deps.log.warn(
      { epoch: signed.body.epoch },
      'completed a membership change that was interrupted by a crash',
    );
  }
}

const rollbackConsent = ({ abandoned, rollback, view }: Chain): Consent | undefined =>
  abandoned && rollback && { voters: rollback.voters, prev: view.head, without: rollback.without };

/** The changes that complete a pending rollback, in the write that stores its recovery. */
function completionOf({ abandoned, rollback, checkpoint, view }: Chain): Partial<RosterWrite> {
  if (abandoned === undefined) return {};
  const drop = abandoned.links.slice(view.epoch).map(({ entry }) => entry.body.epoch);
  return { drop, rollback, checkpoint, pending: null, signed: null };
}

/** @throws BAD_MESSAGE if an entry is malformed or the epochs are not consecutive from `from`. */
function readEntries(
  { links, view }: Chain,
  entries: readonly Uint8Array[],
  from: number | undefined,
): readonly Entry[] {
  if (from === undefined) return entries.map((bytes) => decodeEntry(view.clusterId, bytes));
  return entries.map((bytes, i) => {
    const expected = from + i;
    const own = links[expected - 1]?.entry;
    if (own !== undefined && equalBytes(own.bytes, bytes)) return own;
    const entry = decodeEntry(view.clusterId, bytes);
    const { epoch } = entry.body;
    if (epoch === expected) return entry;
    throw new BzzzError(
      'BAD_MESSAGE',
      `received roster entry ${epoch}, expected entry ${expected}`,
    );
  });
}
