/**
 * Signs, collects and stores the confirmations of key changes (certificate/confirmation.ts). This
 * host's own are signed on demand from its stored state of the key, so they cover every change that
 * it has applied. For a protected key, only the confirmations that a state proof backs are reported
 * (state-proofs.ts).
 * @module
 */
import type { ClusterId, KeyId, PeerId } from '../../base/brands.ts';
import { equalBytes } from '../../base/bytes.ts';
import { errorText } from '../../base/errors.ts';
import { CHECK_DISK } from '../../base/hints.ts';
import { KeyQueue } from '../../base/key-queue.ts';
import type { KeyView } from '../api/responses.ts';
import {
  type AppliedChange,
  type Confirmation,
  openConfirmations,
  selectConfirmations,
  signConfirmation,
} from '../certificate/confirmation.ts';
import { persistentHolders } from '../certificate/consents.ts';
import { appliedChanges, type KeyHistory } from '../certificate/history.ts';
import { isHolder, type KeyEntry } from '../keys/key-entry.ts';
import type { PartyDeps } from '../runtime/ports.ts';
import type { StateProofs } from './state-proofs.ts';

type ConfirmationDeps = Pick<PartyDeps, 'keyring' | 'roster' | 'signer' | 'log'>;

interface Collected {
  /** Newest first. */
  readonly changes: readonly AppliedChange[];
  readonly confirmations: readonly Confirmation[];
}

const UNCHANGED: Collected = { changes: [], confirmations: [] };

const envelopesOf = (confirmations: readonly Confirmation[]): readonly Uint8Array[] =>
  confirmations.map(({ envelope }) => envelope);

export class Confirmations {
  readonly #deps: ConfirmationDeps;
  readonly #proofs: StateProofs;
  readonly #clusterId: ClusterId;
  readonly #cache = new WeakMap<KeyHistory, Collected>();
  readonly #queue = new KeyQueue();

  constructor(deps: ConfirmationDeps, proofs: StateProofs) {
    this.#proofs = proofs;
    this.#deps = deps;
    this.#clusterId = deps.roster().clusterId;
  }

  /** The confirmations to send with this state of a key. */
  of(entry: KeyEntry): readonly Uint8Array[] {
    return envelopesOf(this.#collected(entry).confirmations);
  }

  /** Stores a peer's confirmations of the changes that this host has applied. */
  async receive(
    keyId: KeyId,
    envelopes: readonly Uint8Array[] = [],
    proofs?: Uint8Array,
  ): Promise<void> {
    const { keyring, log } = this.#deps;
    const current = keyring.byId(keyId);
    if (proofs !== undefined || (current && this.#proofs.isDue(current)))
      await this.#proofs.collect(keyId, proofs);
    if (envelopes.length === 0) return;
    await this.#queue.run(keyId, async () => {
      const entry = keyring.byId(keyId);
      if (entry === undefined) return;
      const { changes, confirmations: known } = this.#collected(entry);
      const unknown = envelopes.filter(
        (bytes) => !known.some(({ envelope }) => equalBytes(envelope, bytes)),
      );
      const received = openConfirmations(unknown, keyId, this.#clusterId);
      const confirmations = this.#select(keyId, changes, [...known, ...received]);
      if (confirmations.every((one) => known.includes(one))) return;
      try {
        await keyring.confirmations.put(keyId, envelopesOf(confirmations));
      } catch (error) {
        // The change stays unconfirmed here, but the exchange of certificates must go on.
        log.warn(
          { keyId, error: errorText(error), hint: CHECK_DISK },
          'failed to store the confirmations of a key change',
        );
        return;
      }
      // The key may have changed during the write.
      this.#cache.delete((keyring.byId(keyId) ?? entry).state);
      this.#cache.set(entry.state, { changes, confirmations });
    });
  }

  /** The hosts to ask for confirmations of the latest change, or for state proofs. */
  sources(entry: KeyEntry): readonly PeerId[] {
    const { confirmed, missing = [] } = this.#proofs.status(entry) ?? {};
    const provers = confirmed === false ? persistentHolders(entry.key) : missing;
    const all = new Set([...this.#signatureSources(entry), ...provers]);
    return [...all].filter((peer) => peer !== this.#deps.signer.peerId);
  }

  #signatureSources(entry: KeyEntry): readonly PeerId[] {
    const latest = this.#latest(entry);
    if (latest === undefined) return [];
    const { change, confirmed, missing } = latest;
    const { peerId: self } = this.#deps.signer;
    // A reshare's link normally proves it, so only the holders collect a second proof.
    if (change.isReshare && (confirmed || !isHolder(entry.key, self))) return [];
    return confirmed ? missing : change.holders.filter((peer) => peer !== self);
  }

  /** Undefined unless the latest change is a rule change or a retirement. */
  view(entry: KeyEntry): KeyView['lastChange'] {
    const latest = this.#latest(entry);
    if (latest === undefined || latest.change.isReshare) return undefined;
    const { members } = this.#deps.roster();
    const proven = this.#proofs.status(entry);
    const missing = new Set([...latest.missing, ...(proven?.missing ?? [])]);
    const waitingFor = [...missing].filter((peer) => members.has(peer));
    if (proven === undefined) return { confirmed: latest.confirmed, waitingFor };
    return { confirmed: latest.confirmed && proven.confirmed, waitingFor, needsProofs: true };
  }

  #latest(
    entry: KeyEntry,
  ): { change: AppliedChange; confirmed: boolean; missing: readonly PeerId[] } | undefined {
    const { changes, confirmations } = this.#collected(entry);
    const [change] = changes;
    if (change === undefined) return undefined;
    const given = confirmations.filter(({ configHash }) => configHash === change.configHash);
    const missing = change.holders.filter((peer) => !given.some(({ by }) => by === peer));
    return { change, confirmed: given.length >= change.threshold, missing };
  }

  #collected({ state, key: { keyId } }: KeyEntry): Collected {
    if (state.changes.length === 0) return UNCHANGED;
    const cached = this.#cache.get(state);
    if (cached !== undefined) return cached;
    const row = this.#deps.keyring.confirmations.get(keyId) ?? [];
    const stored = openConfirmations(row, keyId, this.#clusterId);
    const changes = appliedChanges(state).toReversed();
    const collected = { changes, confirmations: this.#select(keyId, changes, stored) };
    this.#cache.set(state, collected);
    return collected;
  }

  #select(
    keyId: KeyId,
    changes: readonly AppliedChange[],
    available: readonly Confirmation[],
  ): readonly Confirmation[] {
    const { signer } = this.#deps;
    return selectConfirmations(
      changes,
      (by, hash) =>
        available.find((one) => one.by === by && one.configHash === hash) ??
        (by === signer.peerId ? signConfirmation(keyId, hash, this.#clusterId, signer) : undefined),
    );
  }
}
