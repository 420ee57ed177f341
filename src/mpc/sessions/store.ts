/**
 * The store of sessions: all sessions that this node takes part in or knows of, with their
 * event chains. It is in memory, and on disk to be read again at the next start.
 *
 * | key                             | value                                 |
 * | ------------------------------- | ------------------------------------- |
 * | `s/<sid>`                       | the session record                    |
 * | `e/<sid>/<author>/<seq>/<hash>` | an event                              |
 * | `k/<sid>`                       | the consent of a seat without a share |
 * | `m/<sid>`                       | the `meta` of a signing session       |
 * | `r/…`                           | refusals, see refusals.ts             |
 * | `a/…`                           | answers of operators, see verdicts.ts |
 *
 * A node never joins a session twice, so the record of a session that it joins is synced to disk
 * first.
 * @module
 */

import { z } from 'zod';
import { CHECK_DISK } from '../../base/advice.ts';
import type { ClusterId, PeerId, SessionId } from '../../base/brands.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { readStoredEnvelope } from '../../base/envelope.ts';
import { BzzzError, textOf } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Cancel, Clock, KeyValue, KeyValueOp, Logger, Signer } from '../../base/ports.ts';
import { isKeygen, isSigning, metaSchema, openProposal } from '../proposal.ts';
import type { SealedProposal } from '../types.ts';
import type { Chain, EventData, EventKind, OpenedEvent } from './events.ts';
import { addToChain, chainPrefix, eventKey, lastOf, openEvent, sealEvent } from './events.ts';
import type { SessionFacts, SessionView } from './fold.ts';
import { foldAuthor, foldSession, isTerminal, PARTY_TABLE } from './fold.ts';
import { Refusals } from './refusals.ts';
import { Verdicts } from './verdicts.ts';

/** Sessions over the limit before any is deleted, so that one write deletes several. */
const EVICTION_BATCH = 32;

const recordSchema = z.strictObject({
  v: z.literal(1),
  proposal: field.bytesUpTo(LIMITS.sessionMessageBytes),
  parties: z.array(field.peerId).max(LIMITS.parties).readonly(),
  needed: field.uint,
  receivedAtMs: field.uint,
  /** Whether this node takes part, or did. */
  taking: z.boolean(),
  evidence: z.boolean(),
});
type Stored = Readonly<z.infer<typeof recordSchema>>;

/** A session with its current state. */
export interface KnownSession {
  readonly sealed: SealedProposal;
  readonly parties: readonly PeerId[];
  readonly receivedAtMs: number;
  readonly taking: boolean;
  readonly view: SessionView;
  /** The requester's note. */
  readonly meta?: string | undefined;
}

export interface SessionStoreDeps {
  readonly kv: KeyValue;
  readonly clusterId: ClusterId;
  readonly signer: Signer;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface Entry {
  readonly sealed: SealedProposal;
  readonly record: Stored;
  /** Of a signing session. It has a row of its own, because earlier releases refuse new fields. */
  readonly meta?: string | undefined;
  readonly chains: ReadonlyMap<PeerId, Chain>;
  readonly view: SessionView;
}

/** Most events before notes are dropped. The rest of each chain is for changes of state. */
const NOTES_PER_AUTHOR = LIMITS.sessionEventsPerAuthor - 8;

/**
 * How a session is added.
 * @property taking whether this node takes part.
 * @property sync whether the record is synced to disk, as a promise never to join a second time.
 * @property evidence whether it is completed, see {@link SessionStore.markCompleted}.
 * @property meta the note that came beside a signing proposal.
 */
export interface RememberOptions {
  readonly taking: boolean;
  readonly sync: boolean;
  readonly evidence?: boolean;
  readonly meta?: string | undefined;
}

/** The error for the beginning of an id that several sessions have. */
export const ambiguous = (id: string, count: number): BzzzError =>
  new BzzzError('CONFLICT', `${count} sessions begin with ${id}`, {
    hint: 'give more of the id; see `bzzz session ls --full`',
  });

/** All known sessions. The caller must not run two calls for one session at the same time. */
export class SessionStore {
  readonly refusals: Refusals;
  readonly verdicts: Verdicts;
  readonly #deps: SessionStoreDeps;
  readonly #entries = new Map<SessionId, Entry>();
  readonly #listeners = new Set<(opened: OpenedEvent) => void>();

  private constructor(deps: SessionStoreDeps, refusals: Refusals, verdicts: Verdicts) {
    this.#deps = deps;
    this.refusals = refusals;
    this.verdicts = verdicts;
  }

  /** Reads all sessions from disk. Damaged records are logged and left out. */
  static async open(deps: SessionStoreDeps): Promise<SessionStore> {
    const { kv, logger } = deps;
    const refusals = await Refusals.open(kv, logger);
    const store = new SessionStore(deps, refusals, await Verdicts.open(kv, logger));
    for await (const [key, bytes] of deps.kv.entries('s/')) {
      store.#tryLoad(key, () => {
        const record = decode('session record', recordSchema, bytes, LIMITS.recordBytes);
        const sealed = openProposal(record.proposal, deps.clusterId, readStoredEnvelope);
        checkName(key, `s/${sealed.sid}`);
        store.#set({ sealed, record, chains: new Map() });
      });
    }
    store.#sortByAge();
    for await (const [key, bytes] of deps.kv.entries('e/')) {
      store.#tryLoad(key, () => {
        const opened = openEvent(bytes, deps.clusterId, readStoredEnvelope);
        checkName(key, nameOf(opened));
        store.#insert(opened);
      });
    }
    await store.#loadMeta();
    await store.#repairOwnChains();
    return store;
  }

  get(sid: SessionId): KnownSession | undefined {
    const entry = this.#entries.get(sid);
    return entry === undefined ? undefined : known(entry);
  }

  /** Finds a session. @param id or a unique beginning of it. @throws NOT_FOUND; CONFLICT. */
  find(id: string): KnownSession {
    const whole = this.get(id as SessionId);
    if (whole !== undefined) return whole;
    const [found, ...more] = this.startingWith(id);
    if (found === undefined) {
      throw new BzzzError('NOT_FOUND', `there is no session ${id}`, {
        why: 'no session that this host remembers begins so',
        hint: 'see `bzzz session ls --full`',
      });
    }
    if (more.length === 0) return found;
    throw ambiguous(id, more.length + 1);
  }

  /** Sessions whose id begins with a text; none for the empty text. */
  startingWith(id: string): readonly KnownSession[] {
    if (id === '') return [];
    return [...this.#entries]
      .filter(([sid]) => sid.startsWith(id))
      .map(([, entry]) => known(entry));
  }

  /** All sessions, the newest first. */
  list(): readonly KnownSession[] {
    return [...this.#entries.values()]
      .map(known)
      .sort((a, b) => b.receivedAtMs - a.receivedAtMs || (a.sealed.sid < b.sealed.sid ? -1 : 1));
  }

  /**
   * Adds a session. If it is known, only `taking` and `evidence` can change, from false to true,
   * and a missing `meta` can be added.
   * @param needed number of parties that must join.
   */
  async remember(
    sealed: SealedProposal,
    parties: readonly PeerId[],
    needed: number,
    options: RememberOptions,
  ): Promise<void> {
    const { sid } = sealed;
    const before = this.#entries.get(sid);
    const meta = before?.meta ?? options.meta;
    const storeMeta = (): Promise<void> | undefined =>
      meta === before?.meta ? undefined : this.#deps.kv.put(`m/${sid}`, encode(meta));
    if (before !== undefined && (before.record.taking || !options.taking)) {
      if (meta !== before.meta) this.#set({ ...before, meta });
      const completed = options.evidence === true ? this.markCompleted(sid) : undefined;
      await Promise.all([completed, storeMeta()]);
      return;
    }
    const record: Stored =
      before === undefined
        ? {
            v: 1,
            proposal: new Uint8Array(sealed.envelope),
            parties,
            needed,
            receivedAtMs: this.#deps.clock.wallMs(),
            taking: options.taking,
            evidence: options.evidence ?? false,
          }
        : { ...before.record, taking: true };
    this.#set({ sealed, record, meta, chains: before?.chains ?? new Map() });
    try {
      const stored = this.#deps.kv.put(`s/${sid}`, encode(record), { sync: options.sync });
      await Promise.all([stored, storeMeta(), this.#evict()]);
    } catch (error) {
      this.#undoRemember(sid, before?.record.taking);
      throw error;
    }
  }

  /**
   * Undoes {@link remember} after a disk error: the session does not run, so nothing would ever end
   * it. If it has ended in the meantime, it stays, because its end is final (S1).
   * @param taking the earlier value; undefined for a session that was not known.
   */
  #undoRemember(sid: SessionId, taking: boolean | undefined): void {
    const entry = this.#entries.get(sid);
    if (entry === undefined || isTerminal(entry.view.state)) return;
    if (taking === undefined) this.#entries.delete(sid);
    else this.#set({ ...entry, record: { ...entry.record, taking } });
  }

  /**
   * Appends an event to this node's own chain, and stores it.
   * @returns undefined if the state of this node does not allow the event, or the chain is full.
   */
  async append(
    sid: SessionId,
    kind: EventKind,
    data: EventData = {},
  ): Promise<OpenedEvent | undefined> {
    const { signer, clusterId, clock, kv } = this.#deps;
    const entry = this.#entries.get(sid);
    if (entry === undefined) throw new BzzzError('INTERNAL', `session ${sid} is not known`);
    const chain = entry.chains.get(signer.peerId) ?? new Map();
    const { state } = foldAuthor(chain);
    const last = lastOf(chain);
    const length = last?.event.seq ?? 0;
    if (PARTY_TABLE[state][kind] === undefined) return undefined;
    // A deadline that passes later on this node must not replace an end that others reported (S1).
    if (kind !== 'note' && kind !== 'completed' && isTerminal(entry.view.state)) return undefined;
    if (kind === 'note' && length >= NOTES_PER_AUTHOR) return undefined;
    if (length >= LIMITS.sessionEventsPerAuthor) return undefined;
    const content = { kind, timeMs: clock.wallMs(), data };
    const opened = sealEvent(clusterId, signer, sid, last, content);
    this.#insert(opened);
    await kv.put(`e/${sid}/${eventKey(opened)}`, opened.envelope);
    for (const listener of this.#listeners) listener(opened);
    return opened;
  }

  /** Calls back when an event of this node is on the disk. */
  onOwnEvent(listener: (opened: OpenedEvent) => void): Cancel {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** What this node reported about a session, up to the first gap. */
  ownEvents(sid: SessionId): readonly OpenedEvent[] {
    return chainPrefix(this.#entries.get(sid)?.chains.get(this.#deps.signer.peerId) ?? new Map());
  }

  /**
   * Adds an event that another node sent. If this node itself signed it, its disk was restored from
   * an older copy, or the host was cloned. A `completed` event of its own then proves completion,
   * because this node signs it only with evidence.
   * @returns whether the event was new, and its session known.
   */
  async add(opened: OpenedEvent): Promise<boolean> {
    if (!this.#insert(opened)) return false;
    const { sid, author } = opened.event;
    const stored = this.#deps.kv.put(`e/${sid}/${eventKey(opened)}`, opened.envelope);
    const own = author === this.#deps.signer.peerId;
    await Promise.all([
      stored,
      own && this.#hasCompletedEvent(sid) ? this.markCompleted(sid) : undefined,
    ]);
    return true;
  }

  /** Completes a session, whatever its state, because this node has verified evidence (S1). */
  async markCompleted(sid: SessionId): Promise<void> {
    const entry = this.#entries.get(sid);
    if (entry === undefined || entry.record.evidence) return;
    const record: Stored = { ...entry.record, evidence: true };
    this.#set({ ...entry, record });
    await this.#deps.kv.put(`s/${sid}`, encode(record));
  }

  /** Stores durably what this node attested in a seat without a share. */
  async putConsent(sid: SessionId, attestation: Uint8Array): Promise<void> {
    await this.#deps.kv.put(`k/${sid}`, attestation, { sync: true });
  }

  consent(sid: SessionId): Promise<Uint8Array | undefined> {
    return this.#deps.kv.get(`k/${sid}`);
  }

  /** Sessions that this node agreed to without a share, and that have not ended. */
  async consents(): Promise<readonly SessionId[]> {
    const sids: SessionId[] = [];
    for await (const [key] of this.#deps.kv.entries('k/')) sids.push(key.slice(2) as SessionId);
    return sids;
  }

  async dropConsent(sid: SessionId): Promise<void> {
    await this.#deps.kv.del(`k/${sid}`, { sync: true });
  }

  /**
   * Repairs this node's own chains after a crash between two writes:
   *
   * - events after a gap are deleted, because new events would get the same numbers and look like a
   *   fork;
   * - a session with a `completed` event of this node has evidence, even if the record does not say
   *   so.
   */
  async #repairOwnChains(): Promise<void> {
    const { kv, signer } = this.#deps;
    const self = signer.peerId;
    const ops: KeyValueOp[] = [];
    for (const entry of this.#entries.values()) {
      const own = entry.chains.get(self) ?? new Map();
      const prefix = chainPrefix(own);
      const stranded = [...own.values()].flat().filter((opened) => !prefix.includes(opened));
      ops.push(...stranded.map(dropEvent));
      const kept: Chain = new Map(prefix.map((opened) => [opened.event.seq, [opened]]));
      const evidence = entry.record.evidence || foldAuthor(kept).state === 'completed';
      const chains = stranded.length === 0 ? entry.chains : new Map(entry.chains).set(self, kept);
      this.#set({ ...entry, chains, record: { ...entry.record, evidence } });
    }
    if (ops.length > 0) await kv.batch(ops);
  }

  /** An earlier release deletes sessions without their `meta`, so such rows are deleted here. */
  async #loadMeta(): Promise<void> {
    const { kv } = this.#deps;
    const orphans: KeyValueOp[] = [];
    for await (const [key, bytes] of kv.entries('m/')) {
      const entry = this.#entries.get(key.slice(2) as SessionId);
      if (entry === undefined) {
        orphans.push({ type: 'del', key });
        continue;
      }
      this.#tryLoad(key, () => {
        this.#set({ ...entry, meta: decode('meta', metaSchema, bytes, LIMITS.recordBytes) });
      });
    }
    if (orphans.length > 0) await kv.batch(orphans);
  }

  #tryLoad(key: string, load: () => void): void {
    try {
      load();
    } catch (error) {
      // One damaged record must not keep the node from starting.
      this.#deps.logger.warn(
        { key, error: textOf(error), hint: CHECK_DISK },
        'a session was damaged on the disk, and is left out',
      );
    }
  }

  /** Sorts the map by age, because sessions are deleted in its order. */
  #sortByAge(): void {
    const byAge = [...this.#entries].sort(
      ([, a], [, b]) => a.record.receivedAtMs - b.record.receivedAtMs,
    );
    this.#entries.clear();
    for (const [sid, entry] of byAge) this.#entries.set(sid, entry);
  }

  #set(parts: Omit<Entry, 'view'>): void {
    const { sealed, record, chains } = parts;
    const facts: SessionFacts = {
      self: this.#deps.signer.peerId,
      proposer: sealed.proposal.proposer,
      parties: record.parties,
      isSigning: isSigning(sealed),
      needed: record.needed,
      taking: record.taking,
      evidence: record.evidence,
    };
    this.#entries.set(sealed.sid, { ...parts, view: foldSession(facts, chains) });
  }

  #insert(opened: OpenedEvent): boolean {
    const { sid, author } = opened.event;
    const entry = this.#entries.get(sid);
    if (entry === undefined) return false;
    const { proposer } = entry.sealed.proposal;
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

  /** The last session of each request that has a yes: by its id the operator takes that back. */
  #approved(): ReadonlySet<SessionId> {
    const last = new Map<string, SessionId>();
    for (const [sid, { sealed }] of this.#entries) {
      if (!isSigning(sealed)) continue;
      const { requestId, proposer } = sealed.proposal;
      const said = this.verdicts.find(sealed.proposal, this.#deps.clock.wallMs());
      if (said?.answer === 'yes') last.set(`${requestId}/${proposer}`, sid);
    }
    return new Set(last.values());
  }

  /**
   * Deletes the oldest sessions over the limit. Sessions that this node still runs stay, and those
   * with a yes that counts.
   */
  async #evict(): Promise<void> {
    if (this.#entries.size <= LIMITS.sessionHistory + EVICTION_BATCH) return;
    const ops: KeyValueOp[] = [];
    const approved = this.#approved();
    for (const [sid, { record, view, chains, meta }] of this.#entries) {
      if (this.#entries.size <= LIMITS.sessionHistory) break;
      if ((record.taking && !isTerminal(view.state)) || approved.has(sid)) continue;
      this.#entries.delete(sid);
      ops.push({ type: 'del', key: `s/${sid}` });
      if (meta !== undefined) ops.push({ type: 'del', key: `m/${sid}` });
      for (const chain of chains.values()) {
        for (const opened of [...chain.values()].flat()) ops.push(dropEvent(opened));
      }
    }
    if (ops.length > 0) await this.#deps.kv.batch(ops);
  }
}

const nameOf = (opened: OpenedEvent): string => `e/${opened.event.sid}/${eventKey(opened)}`;

const dropEvent = (opened: OpenedEvent): KeyValueOp => ({ type: 'del', key: nameOf(opened) });

/** A record's key has the hash of its content. @throws BAD_MESSAGE when the content changed. */
function checkName(key: string, expected: string): void {
  if (key === expected) return;
  throw new BzzzError(
    'BAD_MESSAGE',
    `the stored row ${key} is damaged: it is that of ${expected}`,
    {
      why: 'the data directory was altered',
      hint: CHECK_DISK,
    },
  );
}

const known = ({ sealed, record, view, meta }: Entry): KnownSession => ({
  sealed,
  parties: record.parties,
  receivedAtMs: record.receivedAtMs,
  taking: record.taking,
  view,
  meta: isKeygen(sealed) ? sealed.proposal.meta : meta,
});
