/**
 * The base class of key generation and reshare sessions. It runs the DKG state machine and performs
 * its disk writes.
 *
 * Each participant attests the outcome by signing a statement, and all statements together form the
 * key's certificate. A participant sends its statement only after it has written its share to disk
 * and read it back. The share is called pending until the certificate arrives.
 * @module
 */
import type { ClusterId, PeerId } from '../../../base/brands.ts';
import { openEnvelope } from '../../../base/envelope.ts';
import { assert, type ErrorShape, toBzzzError } from '../../../base/errors.ts';
import { CHECK_DISK } from '../../../base/hints.ts';
import { suiteOf } from '../../../threshold/suites/index.ts';
import type { KeyShare } from '../../../threshold/types.ts';
import { isImportTranscript, keygenDomain } from '../../certificate/statement.ts';
import type { KeyEntry } from '../../keys/key-entry.ts';
import { isInMemoryOnly } from '../../keys/memory-shares.ts';
import { dkgPeers } from '../../proposal.ts';
import type { ActiveSession } from '../../runtime/active-session.ts';
import type { ChannelRules } from '../../runtime/channel.ts';
import { sendCancel } from '../../runtime/propose.ts';
import { type MachineTypesOf, Session } from '../../runtime/session.ts';
import type { ProposeBody } from '../../runtime/wire.ts';
import type { DkgProposal, KeyInfo, SignedProposal } from '../../types.ts';
import type { ProtocolContext } from '../context.ts';
import { encodeAttestation } from './attestation.ts';
import {
  type Attestation,
  checkPending,
  createKeygen,
  type Dealing,
  type DealingDeps,
  type KeygenDeps,
  type KeygenEffect,
  type KeygenInput,
  type KeygenOutcome,
  type KeygenState,
  type PersistedKeygen,
  resumeKeygen,
  stepKeygen,
  wipeKeygen,
} from './machine/index.ts';
import { type PacketKind, unpack } from './machine/messages.ts';

/**
 * How long the transport keeps a message for a disconnected participant. A DKG needs every
 * participant, and a host whose address has changed can take 15 s to reconnect on a busy machine.
 */
const MESSAGE_TTL_MS = 60_000;

type Store = Extract<KeygenEffect, { readonly type: 'store' }>;

/**
 * Only round 2 is secret. But forged commitments and echoes would make a genuine subshare look
 * invalid, and its receiver would publish it in a complaint.
 */
const GUARDED: readonly PacketKind[] = ['round1', 'echo', 'round2'];

function guardedAuthor(packet: Uint8Array, clusterId: ClusterId): PeerId | undefined {
  const { kind, body } = unpack(packet);
  return GUARDED.includes(kind)
    ? openEnvelope(keygenDomain(clusterId, kind), body).signer
    : undefined;
}

/** The parts in which key generation, import and reshare differ. */
export interface DkgVariant {
  /** The epoch of the new shares: 0 for a new key, and one higher after each refresh or reshare. */
  readonly epoch: number;
  /** How shares are dealt. Undefined for an ordinary key generation. */
  readonly dealing: ((deps: DealingDeps) => Dealing) | undefined;
  /** Absent for a generated key, which has no shares to authenticate with. */
  readonly channel?: Omit<ChannelRules, 'guardedAuthor'>;
  /**
   * The last check before this host attests.
   * @throws the reason to refuse instead.
   */
  beforeAttesting?(outcome: Attestation): Promise<void>;
  /** Stores the certificate and activates the new share. */
  certified(certificate: Uint8Array, key: KeyInfo): Promise<void>;
}

type DkgTypes<P extends DkgProposal> = MachineTypesOf<
  P,
  KeygenState,
  KeygenInput,
  KeygenEffect,
  KeygenOutcome
>;

export abstract class DkgSession<P extends DkgProposal> extends Session<DkgTypes<P>> {
  readonly messageTtlMs = MESSAGE_TTL_MS;
  readonly #variant: DkgVariant;
  readonly #deps: KeygenDeps;
  #pending = false;
  #isSuperseded = false;
  /**
   * Whether this instance has started to write a share, or only its attestation if it keeps no
   * share on disk.
   */
  #hasWritten = false;
  #attestation: Attestation | undefined;

  constructor(
    context: ProtocolContext,
    signed: SignedProposal<P>,
    body: ProposeBody | undefined,
    kind: DkgVariant,
  ) {
    const deps = machineDeps(context, signed.proposal, kind);
    super(context, {
      signed,
      body,
      parties: dkgPeers(signed.proposal),
      state: createKeygen(signed, deps),
      step: (state, input) => stepKeygen(state, input, deps),
      channel: kind.channel && { ...kind.channel, guardedAuthor },
    });
    this.#variant = kind;
    this.#deps = deps;
  }

  override get pending(): boolean {
    return this.#pending;
  }

  /** The participants whose statement this host lacks. */
  get awaited(): readonly PeerId[] {
    const { dealing, statements } = this.state;
    return dealing.participants.filter((_, i) => !statements.has(i + 1));
  }

  /** This host's attestation, while it waits for the certificate. */
  get attestation(): Attestation | undefined {
    return this.#attestation;
  }

  /**
   * Continues from stored state instead of starting.
   * @throws BAD_MESSAGE if that state is corrupt.
   */
  resume(persisted: PersistedKeygen): void {
    const step = resumeKeygen(persisted, this.#deps);
    this.#attestation = persisted.attestation;
    this.begin(step);
  }

  override receive(from: PeerId, envelope: Uint8Array): void {
    const takesPart = this.parties.includes(from) || from === this.signed.proposal.proposer;
    if (takesPart) super.receive(from, envelope);
  }

  /** Once round 1 is complete, a relayed round 1 message can only be evidence of equivocation. */
  protected override acceptsRelayed(packet: Uint8Array): boolean {
    const { round1, dealing } = this.state;
    return unpack(packet).kind === 'round1' && round1.size === dealing.dealers.length;
  }

  override onKeyChanged(entry: KeyEntry): void {
    if (entry.key.sid === this.sid) this.certify(entry.linkBytes);
  }

  override cancelByOperator(reason: string): void {
    super.cancelByOperator(reason);
    if (this.signed.proposal.proposer === this.context.self) sendCancel(this, reason, this.context);
  }

  /**
   * Delivers a certificate that arrived outside the session, for example when two hosts compared
   * their keys.
   */
  certify(certificate: Uint8Array): void {
    this.feed({ type: 'certificate', certificate });
  }

  onConnected(peer: PeerId): void {
    this.feed({ type: 'connected', peer });
  }

  /**
   * Ends a session that a later operation has made obsolete, without a refusal. If this host has
   * attested, its share stays on disk, because the certificate may exist elsewhere and still take
   * effect.
   */
  supersede(error: ErrorShape): void {
    const waits = !this.ended || this.#pending;
    this.#isSuperseded = true;
    this.close();
    this.context.background(
      'delete session state',
      this.context.deps.sessions.dropAttestation(this.sid),
    );
    if (waits) this.finish({ state: 'failed', error, culprits: [], silent: [] });
  }

  override close(): void {
    super.close();
    this.#pending = false;
  }

  protected override wipeState(): void {
    wipeKeygen(this.state);
  }

  protected perform(effect: DkgTypes<P>['effect']): undefined | Promise<KeygenInput | undefined> {
    switch (effect.type) {
      case 'store':
        return this.#store(effect);
      case 'clearance':
        // Not awaited, so that an unresponsive peer cannot delay the deadline or a cancellation.
        void this.#clear();
        return undefined;
      case 'wipe':
        this.#attestation = undefined;
        // A failure must not close the session, which still answers inquiries with its refusal.
        return this.#wipePending().catch((thrown: unknown) => {
          const { code, message } = toBzzzError(thrown);
          const fields = { sessionId: this.sid, code, hint: CHECK_DISK };
          this.context.deps.log.warn(fields, `failed to delete an unused share: ${message}`);
          return undefined;
        });
      case 'done':
        this.#pending = effect.pending;
        // The share may stay on disk, but the key is no longer listed as pending.
        if (!effect.pending) this.#attestation = undefined;
        this.finish(effect.outcome);
        return undefined;
    }
  }

  async #clear(): Promise<void> {
    try {
      const { attestation } = this.state;
      assert(attestation !== undefined, 'the outcome must be known before clearance');
      await this.#variant.beforeAttesting?.(attestation);
      this.feed({ type: 'cleared' });
    } catch (thrown) {
      const error = toBzzzError(thrown);
      this.context.deps.log.info(
        { sessionId: this.sid, code: error.code },
        `refusing to sign the session result: ${error.message}`,
      );
      this.feed({ type: 'withdraw', error: error.toShape() });
    }
  }

  /**
   * Erases only a share or attestation that this instance wrote. Anything written before a restart
   * is kept, because the host may already have sent its statement.
   */
  async #wipePending(): Promise<undefined> {
    if (!this.#hasWritten) return;
    await this.context.shares.dropPending(this.sid);
    await this.context.deps.sessions.dropAttestation(this.sid);
  }

  async #store(effect: Store): Promise<KeygenInput> {
    const { name } = effect;
    const isAttesting = name === 'share' || name === 'attestation';
    this.#hasWritten ||= isAttesting;
    try {
      await this.#write(effect);
      // If the session was superseded during the write, no statement is sent and no certificate can
      // need the share.
      if (isAttesting && this.#isSuperseded) await this.#wipePending();
      return { type: 'stored', name };
    } catch (thrown) {
      const error = toBzzzError(thrown, 'DISK_FAILED');
      const { log } = this.context.deps;
      log.error({ sessionId: this.sid, store: name, code: error.code }, error.message);
      return { type: 'storeFailed', name, error: error.toShape() };
    }
  }

  async #write(effect: Store): Promise<void> {
    const { sessions } = this.context.deps;
    switch (effect.name) {
      case 'accepted':
        await this.#storeAccepted();
        return;
      case 'share':
        await this.#storeShare(effect.share, effect.attestation);
        return;
      case 'attestation':
        await sessions.putAttestation(this.sid, encodeAttestation(effect.attestation));
        this.#attestation = effect.attestation;
        return;
      case 'refusal':
        await sessions.refusals.put(this.signed, effect.refusal, effect.abandons);
        return;
      case 'certificate':
        await this.#variant.certified(effect.certificate, effect.keyInfo);
        this.#attestation = undefined;
    }
  }

  /**
   * Records durably that this host has joined, so that it never starts this session a second time.
   */
  async #storeAccepted(): Promise<void> {
    const options = { participating: true, sync: true };
    await this.context.deps.sessions.register(
      this.signed,
      this.parties,
      this.parties.length,
      options,
    );
    this.context.registry.reports.add(this.sid, 'joined');
    this.context.registry.reports.add(this.sid, 'started');
  }

  async #storeShare(share: KeyShare, attestation: Attestation): Promise<void> {
    const { suite } = this.#deps;
    const proposal: DkgProposal = this.signed.proposal;
    if (isInMemoryOnly(proposal.parties.find(({ peerId }) => peerId === this.context.self)?.role)) {
      // A host with this role keeps its share only in memory, but its attestation must survive a
      // restart (invariant K4 in src/INVARIANTS.md).
      const isImport = isImportTranscript(this.sid, attestation.transcript);
      const imported = isImport ? attestation.public.groupKey : undefined;
      const held = this.context.shares.memory.putPending(this.sid, share, imported);
      checkPending(suite, held, attestation);
      const encoded = encodeAttestation(attestation);
      await this.context.deps.sessions.putAttestation(this.sid, encoded);
      this.#attestation = attestation;
      return;
    }
    const stored = { share, epoch: this.#variant.epoch, attached: encodeAttestation(attestation) };
    await this.context.deps.keystore.putPending(this.sid, stored, (back) => {
      checkPending(suite, back, attestation);
      return true;
    });
    this.#attestation = attestation;
  }

  protected override recordEvent(kind: string): void {
    if (kind === 'phase' || kind === 'resumed' || kind === 'bad-message') return;
    this.context.registry.reports.add(this.sid, 'note', { what: kind });
  }
}

function machineDeps(
  context: ProtocolContext,
  { suite: name }: DkgProposal,
  kind: DkgVariant,
): KeygenDeps {
  const { self, clusterId, deps } = context;
  const { random, signer, suites } = deps;
  const suite = suiteOf(name, suites);
  const dealing = kind.dealing?.({ clusterId, open: openEnvelope, suite });
  return {
    self,
    clusterId,
    random,
    signer,
    open: openEnvelope,
    suite,
    ...(dealing === undefined ? {} : { dealing }),
    needsClearance: kind.beforeAttesting !== undefined,
  };
}

/**
 * Opens a new session without syncing its record to disk. A participant's state machine syncs the
 * record itself, before it sends anything.
 */
export async function openDkgSession<S extends ActiveSession>(
  session: S,
  { self, registry }: ProtocolContext,
): Promise<S> {
  // A participant's record is marked `participating` later, when its machine stores `accepted`. A
  // proposer that is not a participant never stores `accepted`, so its record is marked now.
  const participating = !session.parties.includes(self);
  await registry.open(session, session.parties.length, { participating, sync: false });
  return session;
}
