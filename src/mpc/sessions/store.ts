/**
 * Stores every session (run of a threshold protocol) that this node participates in or has heard
 * of, together with the participants' signed event chains (their progress reports). Reads are
 * served from memory, and writes also go to disk so that the history survives a restart.
 *
 * | key                             | value                                                    |
 * | ------------------------------- | -------------------------------------------------------- |
 * | `s/<sid>`                       | the session record                                       |
 * | `e/<sid>/<author>/<seq>/<hash>` | an event                                                 |
 * | `k/<sid>`                       | this node's attestation, if it has no share on disk      |
 * | `r/…`                           | refusals, see {@link RefusalStore}                       |
 *
 * An attestation is a participant's signed statement of the result of a key generation or reshare.
 * It is normally stored with the new share. It is stored here if this node keeps its share only in
 * memory, or takes part in a reshare without getting a share.
 *
 * A node must never join a session twice, so the session record is synced to disk before it joins.
 * @module
 */

import { z } from 'zod';
import type { ClusterId, PeerId, SessionId } from '../../base/brands.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { readStoredEnvelope } from '../../base/envelope.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import { CHECK_DISK } from '../../base/hints.ts';
import { LIMITS } from '../../base/limits.ts';
import { Listeners } from '../../base/listeners.ts';
import type { Cancel, Clock, KeyValue, KeyValueOp, Logger, Signer } from '../../base/ports.ts';
import { isKeygen, isPerRequest, metaSchema, openProposal } from '../proposal.ts';
import type { SignedProposal } from '../types.ts';
import type { Chain, EventData, EventKind, OpenedEvent } from './events.ts';
import { addToChain, chainHead, chainPrefix, eventKey, openEvent, signEvent } from './events.ts';
import type { SessionFacts, SessionView } from './fold.ts';
import { foldAuthor, foldSession, isTerminal, PARTY_TRANSITIONS } from './fold.ts';
import type { ClientClaim } from './origin.ts';
import { RefusalStore } from './refusals.ts';

/** Eviction starts only this far above the limit, so that one write deletes many sessions. */
const EVICTION_BATCH = 32;
/** The most ended sessions that the store keeps. */
export const MAX_HISTORY = LIMITS.sessionHistory + EVICTION_BATCH;

const recordKey = ({ sid }: SignedProposal): string => `s/${sid}`;

const recordSchema = z.strictObject({
  v: z.literal(1),
  proposal: field.bytesUpTo(LIMITS.sessionMessageBytes),
  parties: z.array(field.peerId).max(LIMITS.parties).readonly(),
  needed: field.uint,
  receivedAtMs: field.uint,
  /** True if this node participates or did. `taking` is the stored name. */
  taking: z.boolean(),
  evidence: z.boolean(),
  /** The requester's note on a signing session. */
  meta: metaSchema.exactOptional(),
  /** The note on each item, if there are several items and one has a note. */
  notes: z.array(metaSchema.nullable()).readonly().exactOptional(),
});
type SessionRecord = Readonly<z.infer<typeof recordSchema>>;

export interface KnownSession {
  readonly signed: SignedProposal;
  readonly parties: readonly PeerId[];
  readonly receivedAtMs: number;
  readonly participating: boolean;
  readonly view: SessionView;
  /** The requester's free-text note. */
  readonly meta?: string | undefined;
  readonly notes?: SessionRecord['notes'] | undefined;
  readonly client?: ClientClaim | undefined;
}

export interface SessionStoreDeps {
  readonly kv: KeyValue;
  readonly clusterId: ClusterId;
  readonly signer: Signer;
  readonly clock: Clock;
  readonly log: Logger;
}

interface Entry {
  readonly signed: SignedProposal;
  readonly record: SessionRecord;
  /** Kept in memory only, until the audit log has recorded it. */
  readonly client?: ClientClaim | undefined;
  readonly chains: ReadonlyMap<PeerId, Chain>;
  readonly view: SessionView;
}

/**
 * Informational events (kind `note`) are dropped once a chain has this length, which reserves the
 * rest for state changes.
 */
const NOTES_PER_AUTHOR = LIMITS.sessionEventsPerAuthor - 8;

/**
 * Options for {@link SessionStore.register}.
 * @property participating whether this node participates.
 * @property sync sync the record to disk, so that this node cannot join again after a crash.
 * @property evidence this node has already verified the session's result; see {@link
 * SessionStore.markCompleted}.
 * @property meta the requester's note on a signing session with one item.
 * @property notes the notes on a signing session with several items.
 * @property client who asked for the signature, if there is one item.
 */
export interface RegisterOptions {
  readonly participating: boolean;
  readonly sync: boolean;
  readonly evidence?: boolean;
  readonly meta?: string | undefined;
  readonly notes?: SessionRecord['notes'] | undefined;
  readonly client?: ClientClaim | undefined;
}

/** Builds the error for an id prefix that matches several sessions. */
export const ambiguousSessionId = (id: string, count: number): BzzzError =>
  new BzzzError('CONFLICT', `session ID prefix ${id} is ambiguous (${count} matches)`, {
    hint: 'specify more of the ID; `bzzz session ls --full` shows the full IDs',
  });

/** Callers must serialize their calls for each session. */
export class SessionStore {
  readonly refusals: RefusalStore;
  readonly #deps: SessionStoreDeps;
  readonly #entries = new Map<SessionId, Entry>();
  readonly #listeners = new Listeners<OpenedEvent>();
  readonly #unstored = new WeakSet<OpenedEvent>();
  readonly #added = new Listeners<SignedProposal>();

  #isInUse: (sid: SessionId) => boolean = () => false;

  private constructor(deps: SessionStoreDeps, refusals: RefusalStore) {
    this.#deps = deps;
    this.refusals = refusals;
  }

  /** Loads all sessions from disk. Corrupt records are logged and skipped. */
  static async open(deps: SessionStoreDeps): Promise<SessionStore> {
    const store = new SessionStore(deps, await RefusalStore.open(deps.kv, deps.log));
    for await (const [key, bytes] of deps.kv.entries('s/')) {
      store.#tryLoad(key, () => {
        const record = decode('session record', recordSchema, bytes, LIMITS.recordBytes);
        const signed = openProposal(record.proposal, deps.clusterId, readStoredEnvelope);
        checkStorageKey(key, recordKey(signed));
        store.#set({ signed, record, chains: new Map() });
      });
    }
    store.#sortByAge();
    for await (const [key, bytes] of deps.kv.entries('e/')) {
      store.#tryLoad(key, () => {
        const opened = openEvent(bytes, deps.clusterId, readStoredEnvelope);
        checkStorageKey(key, storageKey(opened));
        store.#insert(opened);
      });
    }
    await store.#repairOwnChains();
    return store;
  }

  /** Exempts ended sessions from eviction while their records are still needed. */
  retain(isInUse: (sid: SessionId) => boolean): void {
    this.#isInUse = isInUse;
  }

  get(sid: SessionId): KnownSession | undefined {
    const entry = this.#entries.get(sid);
    return entry === undefined ? undefined : toKnownSession(entry);
  }

  /**
   * Finds a session by its id or a unique id prefix.
   * @throws NOT_FOUND; CONFLICT if the prefix is ambiguous.
   */
  find(id: string): KnownSession {
    const exact = this.get(id as SessionId);
    if (exact !== undefined) return exact;
    const [found, ...more] = this.startingWith(id);
    if (found === undefined) {
      throw new BzzzError('NOT_FOUND', `session ${id} not found`, {
        why: 'no session on this host has an ID with that prefix',
        hint: 'run `bzzz session ls --full` to list the sessions',
      });
    }
    if (more.length === 0) return found;
    throw ambiguousSessionId(id, more.length + 1);
  }

  /** Returns the sessions whose id starts with `id`. An empty prefix matches nothing. */
  startingWith(id: string): readonly KnownSession[] {
    if (id === '') return [];
    return [...this.#entries]
      .filter(([sid]) => sid.startsWith(id))
      .map(([, entry]) => toKnownSession(entry));
  }

  /** Returns all sessions, newest first. */
  list(): readonly KnownSession[] {
    return [...this.#entries.values()]
      .map(toKnownSession)
      .sort((a, b) => b.receivedAtMs - a.receivedAtMs || (a.signed.sid < b.signed.sid ? -1 : 1));
  }

  /**
   * Adds a session. For a known session, it can only add a missing `meta`, `notes` or `client`, and change
   * `participating` or `evidence` from false to true.
   * @param needed the number of parties that must join.
   */
  async register(
    signed: SignedProposal,
    parties: readonly PeerId[],
    needed: number,
    options: RegisterOptions,
  ): Promise<void> {
    const { sid } = signed;
    const before = this.#entries.get(sid);
    const client = before?.client ?? options.client;
    const meta = before?.record.meta ?? options.meta;
    const { notes } = options;
    const note = { ...(meta !== undefined && { meta }), ...(notes && { notes }) };
    if (before !== undefined && (before.record.taking || !options.participating)) {
      const evidence = before.record.evidence || options.evidence === true;
      const isNoted = meta !== before.record.meta || (notes !== undefined && !before.record.notes);
      const isChanged = isNoted || evidence !== before.record.evidence;
      const record = { ...before.record, ...note, evidence };
      if (isChanged || client !== before.client) this.#set({ ...before, record, client });
      if (isChanged) await this.#deps.kv.put(recordKey(signed), encode(record), { retry: true });
      return;
    }
    const record: SessionRecord =
      before === undefined
        ? {
            v: 1,
            proposal: new Uint8Array(signed.envelope),
            parties,
            needed,
            receivedAtMs: this.#deps.clock.wallMs(),
            taking: options.participating,
            evidence: options.evidence ?? false,
            ...note,
          }
        : { ...before.record, ...note, taking: true };
    this.#set({ signed, record, client, chains: before?.chains ?? new Map() });
    if (before === undefined) this.#added.emit(signed);
    try {
      // A signing session computes its first messages during this write.
      const how = { sync: options.sync, immediate: options.participating };
      const stored = this.#deps.kv.put(recordKey(signed), encode(record), how);
      await Promise.all([stored, this.#evict()]);
    } catch (error) {
      this.#undoRegister(sid, before?.record.taking);
      throw error;
    }
  }

  /**
   * Rolls back {@link register} after a disk error. The session will not run, so without the
   * rollback it would stay open forever. A session that has ended in the meantime is kept, because
   * endings are final (invariant S1 in src/INVARIANTS.md).
   * @param participating the previous value, or undefined if the session was new.
   */
  #undoRegister(sid: SessionId, participating: boolean | undefined): void {
    const entry = this.#entries.get(sid);
    if (entry === undefined || isTerminal(entry.view.state)) return;
    if (participating === undefined) this.#entries.delete(sid);
    else this.#set({ ...entry, record: { ...entry.record, taking: participating } });
  }

  /**
   * Appends an event to this node's own chain and stores it.
   * @returns undefined if the event is invalid in this node's state, or the chain is full.
   */
  async append(
    sid: SessionId,
    kind: EventKind,
    data: EventData = {},
  ): Promise<OpenedEvent | undefined> {
    const { signer, clusterId, clock } = this.#deps;
    const entry = this.#entries.get(sid);
    if (entry === undefined) throw new BzzzError('INTERNAL', `session ${sid} not found`);
    const chain = entry.chains.get(signer.peerId) ?? new Map();
    const { state } = foldAuthor(chain);
    const last = chainHead(chain);
    const length = last?.event.seq ?? 0;
    if (PARTY_TRANSITIONS[state][kind] === undefined) return undefined;
    // A later local timeout must not replace an ending that another node reported (invariant S1).
    if (kind !== 'note' && kind !== 'completed' && isTerminal(entry.view.state)) return undefined;
    if (kind === 'note' && length >= NOTES_PER_AUTHOR) return undefined;
    if (length >= LIMITS.sessionEventsPerAuthor) return undefined;
    const content = { kind, timeMs: clock.wallMs(), data };
    const opened = signEvent(clusterId, signer, sid, last, content);
    this.#insert(opened);
    await this.#storeOwn(opened);
    return opened;
  }

  /**
   * Stores the events for which {@link append} failed, and yields each once it may be sent.
   * @throws DISK_FAILED.
   */
  async *retryAppends(): AsyncGenerator<OpenedEvent> {
    for (const sid of [...this.#entries.keys()]) {
      for (const opened of this.ownEvents(sid)) {
        if (!this.#unstored.delete(opened)) continue;
        await this.#storeOwn(opened);
        yield opened;
      }
    }
  }

  async #storeOwn(opened: OpenedEvent): Promise<void> {
    try {
      // Without `retry`, a later event could be stored first, and leave a gap in the chain.
      await this.#deps.kv.put(storageKey(opened), opened.envelope, { retry: true });
    } catch (error) {
      this.#unstored.add(opened);
      throw error;
    }
    this.#listeners.emit(opened);
  }

  /** Calls `listener` when {@link register} adds a session, before its record is on disk. */
  onAdded(listener: (signed: SignedProposal) => void): Cancel {
    return this.#added.add(listener);
  }

  /** Calls `listener` after each of this node's own events has been written to disk. */
  onOwnEvent(listener: (opened: OpenedEvent) => void): Cancel {
    return this.#listeners.add(listener);
  }

  /** Returns the valid prefix of this node's own chain. */
  ownEvents(sid: SessionId): readonly OpenedEvent[] {
    return chainPrefix(this.#entries.get(sid)?.chains.get(this.#deps.signer.peerId) ?? new Map());
  }

  /**
   * Adds an event received from another node. An unknown event signed by this node means that its
   * disk was restored from a backup or the host was cloned. If that event is `completed`, the
   * session counts as completed, because this node signs such an event only after verifying the
   * result.
   * @returns true if the event is new and its session is known.
   */
  async addEvent(opened: OpenedEvent): Promise<boolean> {
    if (!this.#insert(opened)) return false;
    const { sid, author } = opened.event;
    const stored = this.#deps.kv.put(`e/${sid}/${eventKey(opened)}`, opened.envelope, {
      retry: true,
    });
    const own = author === this.#deps.signer.peerId;
    await Promise.all([
      stored,
      own && this.#hasCompletedEvent(sid) ? this.markCompleted(sid) : undefined,
    ]);
    return true;
  }

  /**
   * Marks a session completed, whatever its state, because this node has verified the resulting key
   * or signature (invariant S1).
   * @param appendsEvent whether the caller appends this node's `completed` event next. That event
   * restores the mark after a restart, so the session's record need not be written again.
   */
  async markCompleted(sid: SessionId, { appendsEvent = false } = {}): Promise<void> {
    const entry = this.#entries.get(sid);
    if (entry === undefined || entry.record.evidence) return;
    const record: SessionRecord = { ...entry.record, evidence: true };
    this.#set({ ...entry, record });
    if (!appendsEvent)
      await this.#deps.kv.put(recordKey(entry.signed), encode(record), { retry: true });
  }

  /** Durably stores this node's attestation for a session that leaves it no share on disk. */
  async putAttestation(sid: SessionId, attestation: Uint8Array): Promise<void> {
    await this.#deps.kv.put(`k/${sid}`, attestation, { sync: true });
  }

  attestation(sid: SessionId): Promise<Uint8Array | undefined> {
    return this.#deps.kv.get(`k/${sid}`);
  }

  /** Returns the unfinished sessions for which an attestation is stored here. */
  attestedSessions(): Promise<readonly SessionId[]> {
    return Array.fromAsync(this.#deps.kv.entries('k/'), ([key]) => key.slice(2) as SessionId);
  }

  async dropAttestation(sid: SessionId): Promise<void> {
    await this.#deps.kv.del(`k/${sid}`, { sync: true, retry: true });
  }

  /**
   * Repairs this node's own chains after a crash between two writes:
   * - Events after a gap are deleted. New events would reuse their numbers and look like a fork.
   * - A session with this node's own `completed` event gets `evidence`, even if its record lacks
   *   it.
   */
  async #repairOwnChains(): Promise<void> {
    const { kv, signer } = this.#deps;
    const self = signer.peerId;
    const ops: KeyValueOp[] = [];
    for (const entry of this.#entries.values()) {
      const own = entry.chains.get(self) ?? new Map();
      const prefix = chainPrefix(own);
      const stranded = [...own.values()].flat().filter((opened) => !prefix.includes(opened));
      ops.push(...stranded.map(deleteEventOp));
      const repaired: Chain = new Map(prefix.map((opened) => [opened.event.seq, [opened]]));
      const evidence = entry.record.evidence || foldAuthor(repaired).state === 'completed';
      const chains =
        stranded.length === 0 ? entry.chains : new Map(entry.chains).set(self, repaired);
      this.#set({ ...entry, chains, record: { ...entry.record, evidence } });
    }
    if (ops.length > 0) await kv.batch(ops);
  }

  #tryLoad(key: string, load: () => void): void {
    try {
      load();
    } catch (error) {
      // One corrupt record must not prevent the node from starting.
      this.#deps.log.warn(
        { key, error: errorText(error), hint: CHECK_DISK },
        'skipped a corrupt session record on disk',
      );
    }
  }

  /** Sorts the map by age, because eviction follows its iteration order. */
  #sortByAge(): void {
    const byAge = [...this.#entries].sort(
      ([, a], [, b]) => a.record.receivedAtMs - b.record.receivedAtMs,
    );
    this.#entries.clear();
    for (const [sid, entry] of byAge) this.#entries.set(sid, entry);
  }

  #set(parts: Omit<Entry, 'view'>): void {
    const { signed, record, chains } = parts;
    const facts: SessionFacts = {
      self: this.#deps.signer.peerId,
      proposer: signed.proposal.proposer,
      parties: record.parties,
      perRequest: isPerRequest(signed),
      needed: record.needed,
      participating: record.taking,
      evidence: record.evidence,
    };
    this.#entries.set(signed.sid, { ...parts, view: foldSession(facts, chains) });
  }

  #insert(opened: OpenedEvent): boolean {
    const { sid, author } = opened.event;
    const entry = this.#entries.get(sid);
    if (entry === undefined) return false;
    const { proposer } = entry.signed.proposal;
    const self = this.#deps.signer.peerId;
    if (author !== proposer && author !== self && !entry.record.parties.includes(author)) {
      return false;
    }
    const before = entry.chains.get(author) ?? new Map();
    const after = addToChain(before, opened);
    if (after === before) return false;
    this.#set({ ...entry, chains: new Map(entry.chains).set(author, after) });
    return true;
  }

  #hasCompletedEvent(sid: SessionId): boolean {
    const own = this.#entries.get(sid)?.chains.get(this.#deps.signer.peerId);
    return own !== undefined && foldAuthor(own).state === 'completed';
  }

  /**
   * Deletes the oldest sessions above the limit, except those that this node is still running or
   * retains.
   */
  async #evict(): Promise<void> {
    if (this.#entries.size <= MAX_HISTORY) return;
    const ops: KeyValueOp[] = [];
    for (const [sid, { signed, record, view, chains }] of this.#entries) {
      if (this.#entries.size <= LIMITS.sessionHistory) break;
      if ((record.taking && !isTerminal(view.state)) || this.#isInUse(sid)) continue;
      this.#entries.delete(sid);
      ops.push({ type: 'del', key: recordKey(signed) });
      for (const chain of chains.values()) {
        for (const opened of [...chain.values()].flat()) ops.push(deleteEventOp(opened));
      }
    }
    if (ops.length > 0) await this.#deps.kv.batch(ops, { retry: true });
  }
}

const storageKey = (opened: OpenedEvent): string => `e/${opened.event.sid}/${eventKey(opened)}`;

const deleteEventOp = (opened: OpenedEvent): KeyValueOp => ({
  type: 'del',
  key: storageKey(opened),
});

/**
 * Checks a row against its key, which contains the content hash.
 * @throws BAD_MESSAGE on a mismatch.
 */
function checkStorageKey(key: string, expected: string): void {
  if (key === expected) return;
  throw new BzzzError(
    'BAD_MESSAGE',
    `database entry ${key} is corrupt: it contains the data for ${expected}`,
    {
      why: 'the data directory was modified',
      hint: CHECK_DISK,
    },
  );
}

const toKnownSession = ({ signed, record, view, client }: Entry): KnownSession => ({
  signed,
  parties: record.parties,
  receivedAtMs: record.receivedAtMs,
  participating: record.taking,
  view,
  meta: isKeygen(signed) ? signed.proposal.meta : record.meta,
  notes: record.notes,
  client,
});
