/**
 * Persistent store of proposed key changes that have not ended, with the operators' signed votes
 * (consents and denials), and of this host's latest consent for each key. Only the key change manager writes to it.
 * @module
 */

import { z } from 'zod';
import { BoundedMap } from '../../base/bounded-map.ts';
import type { ChangeId, ClusterId, KeyId } from '../../base/brands.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { errorText } from '../../base/errors.ts';
import { CHECK_DISK } from '../../base/hints.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Clock, KeyValue, KeyValueOp, Logger } from '../../base/ports.ts';
import {
  CLOCK_TOLERANCE_MS,
  type Consent,
  type DecodedChange,
  type Denial,
  decodeChange,
  MAX_CHANGE_BYTES,
  MAX_VOTE_BYTES,
  openConsent,
  openDenial,
  persistentHolders,
} from '../certificate/consents.ts';
import { keyConfigOf } from '../key-config.ts';
import type { Keyring } from '../keys/keyring.ts';
import { noVotes, type PendingChange, withVotes } from './pending-change.ts';
import type { ChangeMessage } from './wire.ts';
import type { OwnConsent } from './withdrawal.ts';

const rowSchema = z.strictObject({
  v: z.literal(1),
  body: field.bytesUpTo(MAX_CHANGE_BYTES),
  consents: z.array(field.bytesUpTo(MAX_VOTE_BYTES)).max(LIMITS.parties),
  denials: z.array(field.bytesUpTo(MAX_VOTE_BYTES)).max(LIMITS.parties),
  sinceMs: field.uint,
  opener: field.peerId,
});

/** The prefix of the rows with this host's latest consents. The key's ID follows it. */
const OWN = 'consent/';
const ownSchema = rowSchema
  .pick({ v: true, body: true })
  .extend({ consent: field.bytesUpTo(MAX_VOTE_BYTES) });
const ROW_BYTES = MAX_CHANGE_BYTES + 64 * MAX_VOTE_BYTES;

export interface ChangeStoreDeps {
  readonly kv: KeyValue;
  readonly clusterId: ClusterId;
  readonly keyring: Keyring;
  readonly log: Logger;
  readonly clock: Clock;
}

const MAX_LATE_CHANGES = 64;

/** Keeps one database row per change, and all changes in memory. */
export class ChangeStore {
  readonly #deps: ChangeStoreDeps;
  readonly #pending = new Map<ChangeId, PendingChange>();
  /**
   * Agreed changes of a key's holders that ended before this host saw proof of the reshare. The
   * reshare may have completed anyway, and its proof may still arrive, so their consents are kept.
   */
  readonly #late = new BoundedMap<ChangeId, PendingChange>(MAX_LATE_CHANGES);
  /** These outlast the denial or end of their changes (withdrawal.ts). */
  readonly #own = new Map<KeyId, OwnConsent>();

  constructor(deps: ChangeStoreDeps) {
    this.#deps = deps;
  }

  /** Loads the stored changes at startup. */
  async load(): Promise<void> {
    for await (const [row, bytes] of this.#deps.kv.entries()) this.#load(row, bytes);
  }

  get size(): number {
    return this.#pending.size;
  }

  get(id: ChangeId): PendingChange | undefined {
    return this.#pending.get(id);
  }

  /** Returns the pending changes, oldest first. */
  list(): readonly PendingChange[] {
    return [...this.#pending.values()];
  }

  of(keyId: KeyId): readonly PendingChange[] {
    return this.list().filter(({ change }) => change.keyId === keyId);
  }

  /**
   * Writes to disk, then to memory.
   * @param sync whether to fsync.
   * @param consent the consent that this host has just signed, if any.
   */
  async put(pending: PendingChange, sync: boolean, consent?: Consent): Promise<void> {
    const { change } = pending;
    const { id, keyId } = change;
    const { denials, body } = messageOf(pending);
    const { sinceMs, initiator } = pending;
    const votes = new Map([...pending.lastQuorum, ...pending.consents]);
    const consents = [...votes.values()].map(({ envelope }) => envelope);
    const row = encode({ v: 1, body, consents, denials, sinceMs, opener: initiator });
    const ops: KeyValueOp[] = [{ type: 'put', key: id, value: row }];
    if (consent !== undefined) {
      const value = encode({ v: 1, body, consent: consent.envelope });
      ops.push({ type: 'put', key: OWN + keyId, value });
    }
    await this.#deps.kv.batch(ops, { sync });
    if (consent !== undefined) this.#own.set(keyId, { change, consent });
    this.#pending.set(id, pending);
    this.#late.delete(id);
  }

  ownConsent(keyId: KeyId): OwnConsent | undefined {
    return this.#own.get(keyId);
  }

  /** The keys that have an {@link ownConsent}. */
  get consentedKeys(): readonly KeyId[] {
    return [...this.#own.keys()];
  }

  async dropOwnConsent(keyId: KeyId): Promise<void> {
    if (this.#own.delete(keyId)) await this.#deps.kv.del(OWN + keyId, { retry: true });
  }

  /** Moves an ended change to {@link late}, and keeps its row. */
  setAside(pending: PendingChange): void {
    this.#pending.delete(pending.change.id);
    this.#late.set(pending.change.id, pending);
  }

  get late(): readonly PendingChange[] {
    return [...this.#late.values()];
  }

  /** Deletes a change. It disappears from memory before the disk write completes. */
  async drop(id: ChangeId): Promise<void> {
    this.#pending.delete(id);
    this.#late.delete(id);
    await this.#deps.kv.del(id, { retry: true });
  }

  /**
   * Verifies and decodes votes. Drops those that are for another change, or from a host that may
   * not vote on this change.
   * @throws BAD_MESSAGE for an invalid signature.
   */
  openVotes(
    { consents, denials }: Omit<ChangeMessage, 'body'>,
    { change, before }: Pick<PendingChange, 'change' | 'before'>,
  ): { readonly consents: readonly Consent[]; readonly denials: readonly Denial[] } {
    const { clusterId, clock } = this.#deps;
    const holders = persistentHolders(before);
    // Ignore a vote dated in the future. A host's newest vote wins, so the host could not change
    // such a vote later.
    const latest = clock.wallMs() + CLOCK_TOLERANCE_MS;
    const isValid = (vote: Pick<Consent, 'by' | 'change' | 'timeMs'>): boolean =>
      vote.change === change.id && holders.includes(vote.by) && vote.timeMs <= latest;
    return {
      consents: consents.map((bytes) => openConsent(bytes, clusterId)).filter(isValid),
      denials: denials.map((bytes) => openDenial(bytes, clusterId)).filter(isValid),
    };
  }

  #load(row: string, bytes: Uint8Array): void {
    const { keyring, clusterId, log } = this.#deps;
    try {
      if (row.startsWith(OWN)) {
        const { body, consent } = decode('consent', ownSchema, bytes, ROW_BYTES);
        const change = decodeChange(body);
        this.#own.set(change.keyId, { change, consent: openConsent(consent, clusterId) });
        return;
      }
      const stored = decode('change', rowSchema, bytes, ROW_BYTES);
      const change: DecodedChange = decodeChange(stored.body);
      const key = keyring.byId(change.keyId)?.key;
      if (key === undefined) return;
      const empty: PendingChange = {
        change,
        before: keyConfigOf(key),
        sinceMs: stored.sinceMs,
        ...noVotes(),
        initiator: stored.opener,
      };
      this.#pending.set(change.id, withVotes(empty, this.openVotes(stored, empty)));
    } catch (error) {
      // Not fatal: the other hosts have the change too, and will send it again.
      log.warn(
        { row, error: errorText(error), hint: CHECK_DISK },
        'skipped a corrupt key change on disk',
      );
    }
  }
}

/** Converts a change to its wire format. */
export const messageOf = ({ change, consents, denials }: PendingChange): ChangeMessage => ({
  body: change.body,
  consents: [...consents.values()].map(({ envelope }) => envelope),
  denials: [...denials.values()].map(({ envelope }) => envelope),
});
