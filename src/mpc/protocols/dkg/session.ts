/**
 * A session that ends in a certificate, on this node: runs the machine of `keygen/` on real ports.
 * keygen-session.ts and reshare-session.ts store the certificate. No statement leaves before the
 * share was written and read back.
 * @module
 */
import type { PeerId } from '../../../base/brands.ts';
import { openEnvelope } from '../../../base/envelope.ts';
import { type ErrorShape, toBzzzError } from '../../../base/errors.ts';
import type { KeyEntry } from '../../keys/key-entry.ts';
import { isInMemoryOnly } from '../../keys/memory-shares.ts';
import { dkgPeers } from '../../proposal.ts';
import type { ActiveSession } from '../../runtime/active-session.ts';
import { sendCancel } from '../../runtime/propose.ts';
import { type MachineTypesOf, Session } from '../../runtime/session.ts';
import type { ProposeBody } from '../../runtime/wire.ts';
import { suiteOf } from '../../suites/index.ts';
import type { DkgProposal, KeyInfo, KeyShare, SignedProposal } from '../../types.ts';
import { encodeAttestation } from './attestation.ts';
import type { DkgContext } from './context.ts';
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
} from './machine/index.ts';

/**
 * How long the transport keeps a message for a disconnected participant. A DKG needs all of them,
 * and one whose address has changed can take 15 s to reconnect on a busy machine.
 */
const MESSAGE_TTL_MS = 60_000;

type Store = Extract<KeygenEffect, { readonly type: 'store' }>;

/** The difference between the kinds of session. */
export interface DkgVariant {
  /** The epoch of the new shares. */
  readonly epoch: number;
  /** Undefined for a new key. */
  readonly dealing: ((deps: DealingDeps) => Dealing) | undefined;
  /** The last check before this party attests. @throws the reason to refuse instead. */
  beforeAttesting?(): Promise<void>;
  /** Makes the certificate durable, and the share that it certifies active. */
  certified(certificate: Uint8Array, key: KeyInfo): Promise<void>;
}

type DkgTypes<P extends DkgProposal> = MachineTypesOf<
  P,
  KeygenState,
  KeygenInput,
  KeygenEffect,
  KeygenOutcome
>;

/** One running session. */
export abstract class DkgSession<P extends DkgProposal> extends Session<DkgTypes<P>> {
  readonly messageTtlMs = MESSAGE_TTL_MS;
  readonly #variant: DkgVariant;
  readonly #deps: KeygenDeps;
  #pending = false;
  #isAbandoned = false;
  /** Whether this run has begun to store a share or a consent. */
  #hasWritten = false;
  #attestation: Attestation | undefined;

  constructor(
    context: DkgContext,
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
    });
    this.#variant = kind;
    this.#deps = deps;
  }

  override get pending(): boolean {
    return this.#pending;
  }

  /** What this party attested, while the certificate is awaited. */
  get attestation(): Attestation | undefined {
    return this.#attestation;
  }

  /** Takes the session up again as the disk has it. @throws BAD_MESSAGE for damaged bytes. */
  resume(persisted: PersistedKeygen): void {
    const step = resumeKeygen(persisted, this.#deps);
    this.#attestation = persisted.attestation;
    this.begin(step);
  }

  override receive(from: PeerId, envelope: Uint8Array): void {
    const takesPart = this.parties.includes(from) || from === this.signed.proposal.proposer;
    if (takesPart) super.receive(from, envelope);
  }

  override onKeyChanged(entry: KeyEntry): void {
    if (entry.key.sid === this.sid) this.certify(entry.linkBytes);
  }

  override cancelByOperator(reason: string): void {
    super.cancelByOperator(reason);
    if (this.signed.proposal.proposer === this.context.self) sendCancel(this, reason, this.context);
  }

  /** A certificate that arrived in another way. */
  certify(certificate: Uint8Array): void {
    this.feed({ type: 'certificate', certificate });
  }

  /** A stream to a peer opened. */
  onConnected(peer: PeerId): void {
    this.feed({ type: 'connected', peer });
  }

  /**
   * Stops waiting for the certificate. An attested share stays on disk: if the link exists
   * somewhere, it may still come into force.
   */
  abandon(error: ErrorShape): void {
    const waits = !this.ended || this.#pending;
    this.#isAbandoned = true;
    this.close();
    this.context.background('forget a session', this.context.deps.sessions.dropConsent(this.sid));
    if (waits) this.finish({ state: 'failed', error, culprits: [], silent: [] });
  }

  override close(): void {
    super.close();
    this.#pending = false;
  }

  protected perform(effect: DkgTypes<P>['effect']): undefined | Promise<KeygenInput | undefined> {
    switch (effect.type) {
      case 'store':
        return this.#store(effect);
      case 'clearance':
        // Not awaited: the deadline and cancellations must not wait for a silent peer.
        void this.#clear();
        return undefined;
      case 'wipe':
        this.#attestation = undefined;
        return this.#wipePending();
      case 'done':
        this.#pending = effect.pending;
        // A share that is kept without waiting for a certificate is not shown as a pending key.
        if (!effect.pending) this.#attestation = undefined;
        this.finish(effect.outcome);
        return undefined;
    }
  }

  async #clear(): Promise<void> {
    try {
      await this.#variant.beforeAttesting?.();
      this.feed({ type: 'cleared' });
    } catch (thrown) {
      const error = toBzzzError(thrown);
      this.context.deps.logger.info(
        { sessionId: this.sid, code: error.code },
        `not attesting: ${error.message}`,
      );
      this.feed({ type: 'withdraw', error: error.toShape() });
    }
  }

  /** Never erases what an earlier run stored, because that run may have sent its statement. */
  async #wipePending(): Promise<undefined> {
    if (!this.#hasWritten) return;
    await this.context.shares.dropPending(this.sid);
    await this.context.deps.sessions.dropConsent(this.sid);
  }

  async #store(effect: Store): Promise<KeygenInput> {
    const { name } = effect;
    const isAttesting = name === 'share' || name === 'consent';
    this.#hasWritten ||= isAttesting;
    try {
      await this.#write(effect);
      // Abandoned during the write: no statement will leave, so no link can need this share.
      if (isAttesting && this.#isAbandoned) await this.#wipePending();
      return { type: 'stored', name };
    } catch (thrown) {
      const error = toBzzzError(thrown, 'DISK_FAILED');
      const { logger } = this.context.deps;
      logger.error({ sessionId: this.sid, store: name, code: error.code }, error.message);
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
      case 'consent':
        await sessions.putConsent(this.sid, encodeAttestation(effect.attestation));
        this.#attestation = effect.attestation;
        return;
      case 'refusal':
        await sessions.refusals.put(this.signed, effect.refusal);
        return;
      case 'certificate':
        await this.#variant.certified(effect.certificate, effect.keyInfo);
        this.#attestation = undefined;
    }
  }

  /** Stores the promise never to start this session a second time. */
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
      // The share stays in memory, but the fact that this party attested must outlive the process
      // (K4).
      const imported = proposal.kind === 'keygen' ? proposal.imported?.groupKey : undefined;
      const held = this.context.shares.memory.putPending(this.sid, share, imported);
      checkPending(suite, held, attestation);
      const consent = encodeAttestation(attestation);
      await this.context.deps.sessions.putConsent(this.sid, consent);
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
  context: DkgContext,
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

/** Opens a new session. A participant's machine syncs the record itself, before it sends. */
export async function openDkgSession<S extends ActiveSession>(
  session: S,
  { self, registry }: DkgContext,
): Promise<S> {
  // A participant takes part once its machine has stored `accepted`. Any other proposer does now.
  const participating = !session.parties.includes(self);
  await registry.open(session, session.parties.length, { participating, sync: false });
  return session;
}
