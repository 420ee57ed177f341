/**
 * Signs, collects and checks the state proofs of protected keys (certificate/state-proof.ts). They
 * travel with the consents and confirmations that they back.
 *
 * This host proves only the state in its keyring, and the changes that its operator has approved
 * through {@link StateProofs.approve}. It proves both again whenever it gets a new share.
 * @module
 */
import { z } from 'zod';
import type { KeyId, PeerId, SessionId } from '../../base/brands.ts';
import { equalBytes, toHex } from '../../base/bytes.ts';
import { decode, encode } from '../../base/codec.ts';
import { errorText, isBadMessage } from '../../base/errors.ts';
import { CHECK_DISK } from '../../base/hints.ts';
import { KeyQueue } from '../../base/key-queue.ts';
import { LIMITS } from '../../base/limits.ts';
import { Listeners } from '../../base/listeners.ts';
import { memoizeWeak } from '../../base/memoize.ts';
import type { Cancel } from '../../base/ports.ts';
import type { DecodedChange } from '../certificate/consents.ts';
import type { ParsedCertificate } from '../certificate/encoding.ts';
import {
  configHash,
  configHashAfter,
  currentLink,
  type HistoryDeps,
  type KeyHistory,
  keyIdIn,
  RETIRED_HASH,
  type StateFilter,
} from '../certificate/history.ts';
import type { VerifiedLink } from '../certificate/link.ts';
import {
  covers,
  isQuorum,
  MAX_APPROVALS,
  MAX_SIGNED,
  type ProofRow,
  proofsCodec,
  proofsUnder,
  proveState,
  type StateProof,
  type Support,
  selectProofs,
  verifyProofs,
} from '../certificate/state-proof.ts';
import { elements } from '../certificate/statement.ts';
import { sameHolders } from '../key-config.ts';
import type { KeyEntry } from '../keys/key-entry.ts';
import type { ProtectionChecks } from '../keys/keyring.ts';
import { unlessCorrupt } from '../keys/keystore.ts';
import type { ShareStore } from '../keys/share-store.ts';
import type { PartyDeps } from '../runtime/ports.ts';
import type { KeyInfo } from '../types.ts';

type ProofDeps = Pick<HistoryDeps, 'clusterId'> &
  Pick<
    PartyDeps,
    | 'keyring'
    | 'keystore'
    | 'sessions'
    | 'protection'
    | 'suites'
    | 'signer'
    | 'clock'
    | 'random'
    | 'log'
  > & { readonly shares: ShareStore };

/** `isNewlyConfirmed` is true when a threshold of confirmations has just been reached. */
interface ProofsChanged {
  readonly entry: KeyEntry;
  readonly isNewlyConfirmed: boolean;
}

const EMPTY: ProofRow = { proofs: [], approvals: [], signed: [] };

/** The part of a stored attestation that determines the link, given its session. */
const attestationSchema = z.looseObject({ commitments: elements, transcript: z.unknown() });

/** A key's first state needs no proof, because the key's id determines its configuration. */
const isInitial = ({ key, changeCount }: KeyEntry): boolean => key.epoch === 0 && changeCount === 0;

/**
 * Whether a host may prove its consent to a change. A proof names only the resulting configuration
 * and its number. If it skipped a number, it could undo whichever change takes that number, because
 * stolen identities can forge the steps from there. A retired state has no number.
 */
export const isProvable = ({ number, terms }: DecodedChange, { changeCount }: KeyEntry): boolean =>
  terms === null || number <= changeCount + 1;

export class StateProofs implements ProtectionChecks {
  readonly protection: PartyDeps['protection'];
  readonly #deps: ProofDeps;
  readonly #queue = new KeyQueue();
  readonly #listeners = new Listeners<ProofsChanged>();

  constructor(deps: ProofDeps) {
    this.#deps = deps;
    this.protection = deps.protection;
  }

  onChange(listener: (change: ProofsChanged) => void): Cancel {
    return this.#listeners.add(listener);
  }

  /**
   * Whether a key is protected before or after a change. A new holder's list may lack the host that
   * it replaces, and it must still check the configuration that it will later prove.
   */
  isRequired(
    key: Pick<KeyInfo, 'keyId' | 'parties'>,
    after?: Pick<KeyInfo, 'parties'> | null,
  ): boolean {
    return this.protection.isProtected(key, after ?? key);
  }

  /** Decides which of the states in the evidence the keyring may adopt. */
  async filter(
    known: KeyHistory,
    { links }: ParsedCertificate,
    packed: Uint8Array | undefined,
  ): Promise<StateFilter> {
    const keyId = keyIdIn(known);
    const current = currentLink(known);
    const own = new Set([current]);
    for (const link of links) {
      if (!known.links.includes(link) && (await this.hasSigned(link))) own.add(link);
    }
    const { proofs, signed } = this.#row(keyId);
    const verified = memoizeWeak((link: VerifiedLink) => [
      ...proofsUnder(link, proofs, this.#deps.clock.wallMs()),
      ...this.verify(link, packed),
    ]);
    const unchanged = configHash(known);
    return (link, config) => {
      const { sid, proposal } = link.signed;
      const isProtected = this.isRequired({ keyId, parties: known.config.parties }, proposal);
      if (!isProtected) return true;
      const isChecked = signed.some(
        (one) => one.sid === sid && one.config === config && one.replaces.includes(unchanged),
      );
      // A recovery that starts from another configuration may shorten the history. Confirming the
      // discarded one under its link would prove a future number (see `isProvable`).
      const isDiscarded = signed.some(
        ({ replaces: [applied, base], ...one }) =>
          one.sid === sid && applied === unchanged && base !== unchanged,
      );
      const isKept = config === unchanged && (link === current || !isDiscarded);
      if (own.has(link) && (isKept || isChecked)) return true;
      const given = verified(link).filter((one) => one.config === config);
      return isQuorum(link, given);
    };
  }

  /**
   * Whether this host's disk shows that it signed a link that it has not adopted yet. Its signature
   * in the link could be forged, and so could another result of the same session.
   */
  async hasSigned({ signed: { sid }, statement }: VerifiedLink): Promise<boolean> {
    const { keystore, sessions } = this.#deps;
    const pending = await unlessCorrupt(() => keystore.pending(sid));
    pending?.share.signingShare.wipe();
    const bytes = pending?.attached ?? (await sessions.attestation(sid));
    if (bytes === undefined) return false;
    const stored = decode('attestation', attestationSchema, bytes, LIMITS.recordBytes);
    return equalBytes(
      encode([stored.commitments, stored.transcript]),
      encode([statement.commitments, statement.transcript]),
    );
  }

  /** The session's record may have been evicted, and the pending share may be damaged. */
  async hasJoined(link: VerifiedLink): Promise<boolean> {
    return this.#deps.sessions.get(link.signed.sid)?.participating === true || this.hasSigned(link);
  }

  /**
   * Returns the valid proofs that a peer sent for a link, apart from those that `known` covers.
   * @throws BAD_MESSAGE.
   */
  verify(
    link: VerifiedLink,
    packed: Uint8Array | undefined,
    known: readonly StateProof[] = [],
  ): readonly StateProof[] {
    if (packed === undefined) return [];
    const offered = proofsUnder(link, proofsCodec.decode(packed), this.#deps.clock.wallMs());
    const fresh = offered.filter((one) => !known.some((other) => covers(other, one)));
    return verifyProofs(link, fresh, this.#deps);
  }

  /**
   * Whether a peer's state gives a protected key to other holders, and comes with too few
   * proofs of their shares. `key trust` refuses it too, unless other peers supply the rest.
   * @throws BAD_MESSAGE.
   */
  lacksProofs({ key }: KeyEntry, state: KeyHistory, packed: Uint8Array | undefined): boolean {
    const { config, retired } = state;
    if (retired !== undefined || sameHolders(config, key) || !this.isRequired(key, config))
      return false;
    const link = currentLink(state);
    return !isQuorum(link, this.verify(link, packed));
  }

  /** The message field with the stored proofs of a key, or only those for one change. */
  field(entry: KeyEntry, change?: DecodedChange): { readonly proofs?: Uint8Array } {
    const proofs = change === undefined ? this.#current(entry) : this.#supporting(entry, change);
    return proofs.length === 0 ? {} : { proofs: proofsCodec.encode(proofs) };
  }

  /** The holders that have proved their support for a change under the current link. */
  supporters(entry: KeyEntry, change: DecodedChange): readonly PeerId[] {
    return this.#supporting(entry, change).flatMap(
      ({ index }) => entry.key.parties[index - 1]?.peerId ?? [],
    );
  }

  /** Who has confirmed this state of a key. Undefined if the state needs no proofs. */
  status(entry: KeyEntry): { confirmed: boolean; missing: readonly PeerId[] } | undefined {
    if (!this.isRequired(entry.key) || isInitial(entry)) return undefined;
    const given = this.#current(entry).filter(
      ({ config, untilMs }) => config === entry.configHash && untilMs === null,
    );
    const missing = entry.key.parties.flatMap(({ peerId, index, role }) =>
      role === 'persistent' && !given.some((one) => one.index === index) ? peerId : [],
    );
    return { confirmed: isQuorum(currentLink(entry.state), given), missing };
  }

  /** Whether this host has yet to prove its state or one of its operator's consents. */
  isDue(entry: KeyEntry): boolean {
    if (this.protection.list.length === 0) return false;
    const row = { ...this.#row(entry.key.keyId), proofs: this.#current(entry) };
    return this.#due(entry, row).length > 0;
  }

  /** Whether this host's operator has consented to a change, even if no share can prove it. */
  isApproved(entry: KeyEntry, change: DecodedChange): boolean {
    const approvals = this.#openApprovals(entry, this.#row(change.keyId));
    return approvals.some(({ config }) => config === configHashAfter(change));
  }

  /** Whether this host has signed a link for a change, and so has checked its proofs before. */
  wasSigned(change: DecodedChange): boolean {
    return this.#row(change.keyId).signed.some(
      ({ config, replaces }) =>
        config === configHashAfter(change) && replaces.includes(toHex(change.before)),
    );
  }

  /**
   * Records and proves the consent of this host's operator, if the change {@link isProvable}.
   * @throws DISK_FAILED.
   */
  approve(change: DecodedChange, untilMs: number): Promise<void> {
    const config = configHashAfter(change);
    return this.#update(change.keyId, (row, entry) => {
      if (!isProvable(change, entry)) return row;
      const before = entry.configHash;
      const others = row.approvals.filter((one) => one.config !== config);
      return { ...row, approvals: [...others, { before, config, untilMs }].slice(-MAX_APPROVALS) };
    });
  }

  /**
   * Stops proving a consent. A proof that other hosts already have lasts until it expires.
   * @throws DISK_FAILED.
   */
  withdraw(change: DecodedChange): Promise<void> {
    const config = configHashAfter(change);
    return this.#update(change.keyId, (row, entry) => ({
      ...row,
      approvals: row.approvals.filter((one) => one.config !== config),
      proofs: row.proofs.filter((one) => one.config !== config || one.index !== this.#index(entry)),
    }));
  }

  /**
   * Records the change for which this host is about to sign a link. The link may arrive after the
   * proofs have expired, and does not state the rules.
   * @throws DISK_FAILED.
   */
  async recordSigning(sid: SessionId, change: DecodedChange): Promise<void> {
    if (this.protection.list.length === 0) return;
    const { keyId, terms } = change;
    const replaces = [this.#deps.keyring.get(keyId).configHash, toHex(change.before)];
    const record = { sid, config: configHashAfter(change), replaces };
    if (terms !== null) await this.#deps.keyring.protectInAdvance(keyId, terms);
    await this.#queue.run(keyId, () => {
      const row = this.#row(keyId);
      const signed = [...row.signed, record].slice(-MAX_SIGNED);
      return this.#deps.keyring.proofs.put(keyId, { ...row, signed });
    });
  }

  /**
   * Adds this host's missing proofs, and those of a peer.
   * @throws BAD_MESSAGE.
   */
  collect(keyId: KeyId, packed?: Uint8Array): Promise<void> {
    return this.#update(keyId, (row, { state }) => ({
      ...row,
      proofs: [...row.proofs, ...this.verify(currentLink(state), packed, row.proofs)],
    })).catch((error: unknown) => this.#warn(keyId, error));
  }

  /** Confirms a key's retirement in advance, because the share is about to be erased. */
  beforeWipe(keyId: KeyId): Promise<void> {
    return this.#update(keyId, (row) => row, [{ config: RETIRED_HASH, untilMs: null }]).catch(
      (error: unknown) => this.#warn(keyId, error),
    );
  }

  /** A failing disk must stop neither the exchange of certificates nor the erasure of a share. */
  #warn(keyId: KeyId, error: unknown): void {
    if (isBadMessage(error)) throw error;
    this.#deps.log.warn(
      { keyId, error: errorText(error), hint: CHECK_DISK },
      'failed to store the share proofs of a protected key',
    );
  }

  /** Edits a key's row, adds this host's missing proofs, and stores any difference. */
  #update(
    keyId: KeyId,
    edit: (row: ProofRow, entry: KeyEntry) => ProofRow,
    extra: readonly Support[] = [],
  ): Promise<void> {
    const { keyring } = this.#deps;
    return this.#queue.run(keyId, async () => {
      const entry = keyring.byId(keyId);
      if (entry === undefined || this.protection.list.length === 0) return;
      const before = { ...this.#row(keyId), proofs: this.#current(entry) };
      const row = edit(before, entry);
      const own = await this.#prove(entry, this.#due(entry, row, extra));
      const proofs = selectProofs(entry.state, [...row.proofs, ...own]);
      const isKnown = proofs.every((one) => before.proofs.includes(one));
      if (isKnown && row.approvals === before.approvals) return;
      const wasConfirmed = this.status(entry)?.confirmed;
      await keyring.proofs.put(keyId, { ...row, proofs });
      const isNewlyConfirmed = !wasConfirmed && this.status(entry)?.confirmed === true;
      this.#listeners.emit({ entry, isNewlyConfirmed });
    });
  }

  #due(entry: KeyEntry, row: ProofRow, extra: readonly Support[] = []): readonly Support[] {
    const index = this.#index(entry);
    // A restored host may have outdated rules, and consents that were withdrawn since.
    if (index === undefined || entry.isRestored) return [];
    const confirms = this.isRequired(entry.key) && !isInitial(entry);
    const applied = confirms ? [{ config: entry.configHash, untilMs: null }] : [];
    return [...applied, ...this.#openApprovals(entry, row), ...extra].filter(
      (one) => !row.proofs.some((proof) => covers(proof, { ...one, index })),
    );
  }

  async #prove(entry: KeyEntry, due: readonly Support[]): Promise<readonly StateProof[]> {
    const share = due.length === 0 ? undefined : await this.#deps.shares.openAny(entry.key);
    if (share === undefined) return [];
    using _owned = share.signingShare;
    return await due.map((one) => proveState(currentLink(entry.state), one, share, this.#deps));
  }

  #index({ key }: KeyEntry): number | undefined {
    const { peerId: self } = this.#deps.signer;
    return key.parties.find(({ peerId, role }) => peerId === self && role === 'persistent')?.index;
  }

  #openApprovals(entry: KeyEntry, { approvals }: ProofRow): readonly Support[] {
    const nowMs = this.#deps.clock.wallMs();
    return approvals.filter((one) => one.before === entry.configHash && one.untilMs > nowMs);
  }

  #supporting(entry: KeyEntry, change: DecodedChange): readonly StateProof[] {
    return this.#current(entry).filter(({ config }) => config === configHashAfter(change));
  }

  #current({ key, state }: KeyEntry): readonly StateProof[] {
    return proofsUnder(currentLink(state), this.#row(key.keyId).proofs, this.#deps.clock.wallMs());
  }

  #row(keyId: KeyId): ProofRow {
    return this.#deps.keyring.proofs.get(keyId) ?? EMPTY;
  }
}
