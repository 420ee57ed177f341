/**
 * The desk for changes of keys: other holders, other rules, or the end of a key. It stores each
 * change that was asked for, exchanges the consents of operators with the other hosts, and carries
 * out what was agreed. The party service has one. Without consents of operators on threshold-many
 * holders it changes nothing.
 * @module
 */

import type { ChangeId, ClusterId, KeyId, PeerId } from '../../base/brands.ts';
import { BzzzError, type ErrorShape, toBzzzError } from '../../base/errors.ts';
import { REPORT_IT } from '../../base/hints.ts';
import { KeyQueue } from '../../base/key-queue.ts';
import type { Cancel, Clock, Direct, KeyValue, Logger, Signer } from '../../base/ports.ts';
import type { TagSupport } from '../../base/tags.ts';
import type { RosterView } from '../../roster/types.ts';
import { checkRulesFit } from '../certificate/certificate.ts';
import {
  type AgreedChange,
  appliesTo,
  CLOCK_TOLERANCE_MS,
  createChange,
  type DecodedChange,
  decodeChange,
  mayProposeChange,
  persistentHolders,
  signConsent,
  signDenial,
} from '../certificate/consents.ts';
import { checkConfirmed } from '../certificate/retirement.ts';
import { keyConfigOf, sameHolders } from '../key-config.ts';
import type { KeyEntry, Keyring } from '../keys/keyring.ts';
import { validateRules } from '../policy/formats/rule-text.ts';
import type { KeyConfig } from '../types.ts';
import { ChangeBook, messageOf } from './book.ts';
import { type ChangeSession, changeSession } from './document.ts';
import { EndedChanges } from './ended.ts';
import {
  again,
  agreedBy,
  consentedLately,
  dealtUpon,
  givesKeyTo,
  newConsents,
  noStatements,
  type PendingChange,
  type Progress,
  progressOf,
  timeAfter,
  withStatements,
} from './pending-change.ts';
import { checkRoomToAsk } from './room.ts';
import { Turns } from './turns.ts';
import {
  CHANGE_TOPIC,
  CHANGES_PER_MESSAGE,
  type ChangeMessage,
  decodeChanges,
  encodeChanges,
} from './wire.ts';

/** Longest time from the last consent to new shares, in ms: a host may have been away meanwhile. */
const LATE_MS = 30 * 86_400_000;
/** Interval between two checks of all open changes, in ms. */
const UPDATE_MS = 2_000;

export interface DeskDeps {
  readonly kv: KeyValue;
  readonly clusterId: ClusterId;
  readonly keyring: Keyring;
  readonly direct: Direct;
  readonly tags: TagSupport;
  readonly roster: () => RosterView;
  readonly clock: Clock;
  readonly signer: Signer;
  readonly logger: Logger;
  readonly emit: (kind: string, data: Readonly<Record<string, unknown>>) => void;
  /** Asks a peer for certificates that are not known here. */
  readonly learnKeys: (from: PeerId) => Promise<void>;
  /** Deals the shares of new terms. @throws while that is not possible. */
  readonly deal: (
    keyId: KeyId,
    terms: KeyConfig,
    timeoutMs: number,
    signal: AbortSignal,
  ) => Promise<void>;
  /** A key has new terms that needed no new shares. */
  readonly amended: (entry: KeyEntry, isFirst: boolean) => void;
}

type Listener = (session: ChangeSession) => void;

/** Every change that is known here. */
export class ChangeDesk {
  readonly #deps: DeskDeps;
  readonly #book: ChangeBook;
  /** Changes that are over or in force. */
  readonly ended = new EndedChanges();
  /** The state that was last reported of each change, so that each is reported once. */
  readonly #reported = new Map<ChangeId, string>();
  readonly #listeners = new Set<Listener>();
  readonly #turns = new Turns();
  readonly #queue = new KeyQueue();
  readonly #over = new AbortController();
  readonly #unsubscribe: Cancel[] = [];
  #timer: Cancel | undefined;

  constructor(deps: DeskDeps) {
    this.#deps = deps;
    this.#book = new ChangeBook(deps);
  }

  /** Running timers. */
  get timers(): number {
    return this.#timer === undefined ? 0 : 1;
  }

  /** Loads the changes that the last run stored. */
  async load(): Promise<void> {
    await this.#book.load();
  }

  /** Answers peers from now on, and carries out agreed changes. */
  start(): void {
    const { direct, keyring } = this.#deps;
    direct.handle(CHANGE_TOPIC, async (from, body) => this.#answer(from, decodeChanges(body)));
    this.#unsubscribe.push(
      direct.onPeer((peer, live) => {
        if (live) this.#send(peer, this.#book.list());
        this.#updateAll();
      }),
      keyring.onChange(() => this.#updateAll()),
    );
    this.#updateAll();
  }

  close(): void {
    this.#over.abort();
    this.#timer?.();
    this.#timer = undefined;
    for (const stop of this.#unsubscribe.splice(0)) stop();
  }

  /**
   * Asks for new terms of a key; on a persistent holder that is its operator's consent. The same
   * terms asked for twice, even on two hosts, are one change.
   * @param terms null retires the key.
   * @param author of a statement from the network that asks for the change. Such a request is never
   * a consent, even if it is a replay of this host's own statement.
   * @throws REFUSED_BY_POLICY for a host that may not ask; BUSY; DISK_FAILED.
   */
  async ask(entry: KeyEntry, terms: KeyConfig | null, author?: PeerId): Promise<ChangeId> {
    const asker = author ?? this.#deps.signer.peerId;
    const { key, changeCount: changes } = entry;
    const change = createChange(key, changes, terms);
    if (!mayProposeChange(key, asker)) {
      throw new BzzzError('REFUSED_BY_POLICY', `this host may not change key ${key.name}`, {
        hint: 'ask on one of its holders or requesters; `bzzz key show` lists them',
        details: { rule: 'requester' },
      });
    }
    if (persistentHolders(key).length < key.threshold) {
      throw new BzzzError('NOT_SUPPORTED', `key ${key.name} has too few persistent holders`, {
        why: `operators on ${key.threshold} of them would have to consent`,
        hint: 'make a new key',
      });
    }
    await this.#queue.run(change.id, async () => {
      const known = this.#book.get(change.id);
      const pending = known ?? this.#begin(change, entry, asker);
      const isConsented =
        known !== undefined && consentedLately(known, asker, this.#deps.clock.wallMs());
      const isConsent = author === undefined && this.#hasVote(pending) && !isConsented;
      await this.#keep(isConsent ? this.#consented(pending) : pending, true);
    });
    return change.id;
  }

  /** This host's operator consents. @throws CONFLICT when nothing is asked here; DISK_FAILED. */
  async approve(id: ChangeId): Promise<void> {
    await this.#queue.run(id, async () => {
      await this.#keep(this.#consented(this.#waiting(id, 'approved')), true);
    });
  }

  /**
   * This host's operator denies, possibly after a consent; hosts that have that consent may use it
   * for another day. @throws CONFLICT when nothing is asked here; DISK_FAILED.
   */
  async deny(id: ChangeId, reason: string): Promise<void> {
    await this.#queue.run(id, async () => {
      const pending = this.#waiting(id, 'denied');
      const { clock, clusterId, signer } = this.#deps;
      const timeMs = timeAfter(pending, signer.peerId, clock.wallMs());
      const denial = signDenial({ change: id, timeMs, reason }, clusterId, signer);
      await this.#keep(withStatements(pending, { denials: [denial] }), true);
    });
  }

  /**
   * The agreed change that allows these terms, if there is one.
   * @param isBegun shares were dealt already: consents that ran out or were withdrawn still count.
   */
  agreed(
    entry: KeyEntry,
    wish: Pick<KeyConfig, 'threshold' | 'parties' | 'requesters'>,
    isBegun = false,
  ): AgreedChange | undefined {
    const known = [...this.#book.list(), ...(isBegun ? this.#book.late : [])];
    const all = known.filter((pending) => givesKeyTo(pending, entry, wish));
    const agreed = (pending: PendingChange) =>
      agreedBy(this.#progress(pending, entry, CLOCK_TOLERANCE_MS));
    for (const said of isBegun ? [agreed, dealtUpon] : [agreed]) {
      for (const pending of all) {
        const consents = said(pending)?.map(({ envelope }) => envelope);
        if (consents !== undefined) return { body: pending.change.body, consents };
      }
    }
    return undefined;
  }

  /** Exchanges known changes with a peer. */
  async learn(from: PeerId): Promise<void> {
    const { direct, tags } = this.#deps;
    if (!tags.supports(from, 'keys/2')) return;
    const all = this.#toSend(this.#book.list()).slice(0, CHANGES_PER_MESSAGE);
    await this.#receive(
      from,
      decodeChanges(await direct.request(from, CHANGE_TOPIC, encodeChanges(all))),
    );
  }

  /** @returns undefined for an id that is not known. */
  find(id: string): ChangeSession | undefined {
    const pending = this.#book.get(id as ChangeId);
    return pending === undefined
      ? this.ended.get(id as ChangeId)?.session
      : this.#document(pending);
  }

  /** Changes of one key that have not ended. */
  of(keyId: KeyId): readonly ChangeSession[] {
    return this.#book.of(keyId).map((pending) => this.#document(pending));
  }

  /** Deletes the open changes of a key that has left the key ring. */
  async forget(keyId: KeyId): Promise<void> {
    for (const { change } of this.#book.of(keyId)) {
      this.#reported.delete(change.id);
      this.#turns.drop(change.id);
      await this.#book.drop(change.id);
    }
  }

  /** Newest first. */
  list(): readonly ChangeSession[] {
    const open = this.#book
      .list()
      .filter(({ change }) => this.#deps.keyring.byId(change.keyId) !== undefined)
      .map((pending) => this.#document(pending));
    const ended = this.ended.list().map(({ session }) => session);
    return [...ended, ...open].reverse();
  }

  /** Calls back when the state of a change, or the list of missing answers, is different. */
  onChange(listener: Listener): Cancel {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  // -- consents and denials

  #begin(change: DecodedChange, entry: KeyEntry, opener: PeerId): PendingChange {
    const { key } = entry;
    checkRulesFit(entry, change);
    validateRules(change.terms?.allow, key.allow);
    const sinceMs = this.#deps.clock.wallMs();
    const ended = this.ended.get(change.id)?.pending;
    const denied = this.ended.list().flatMap(({ pending, session: { change: now } }) => {
      const isDenied = now.state === 'over' && pending.denials.size > 0;
      return isDenied && pending !== ended ? [pending] : [];
    });
    checkRoomToAsk(key, opener, { open: this.#book.list(), denied }, sinceMs);
    if (ended !== undefined) return again(ended, opener, sinceMs);
    return { change, before: keyConfigOf(key), sinceMs, opener, ...noStatements() };
  }

  #hasVote({ before }: PendingChange): boolean {
    return persistentHolders(before).includes(this.#deps.signer.peerId);
  }

  #consented(pending: PendingChange): PendingChange {
    checkConfirmed(this.#deps.keyring.get(pending.change.keyId));
    // A change that an earlier version stored has not been validated.
    validateRules(pending.change.terms?.allow, pending.before.allow);
    const { clock, clusterId, signer } = this.#deps;
    const timeMs = timeAfter(pending, signer.peerId, clock.wallMs());
    const consent = signConsent(pending.change.id, timeMs, clusterId, signer);
    return withStatements(pending, { consents: [consent] });
  }

  /** @param answer of this host's operator, who may have given the other one before. */
  #waiting(id: ChangeId, answer: 'approved' | 'denied'): PendingChange {
    const pending = this.#book.get(id);
    const said = pending && this.#document(pending).change.answer;
    if (pending !== undefined && said !== 'none' && said !== answer) return pending;
    throw new BzzzError('CONFLICT', 'this change waits for no answer here', {
      hint: '`bzzz session ls` shows what waits',
    });
  }

  /**
   * Writes to the disk before any host gets it. @param isOwn it has a new statement of this host's
   * operator.
   */
  async #keep(pending: PendingChange, isOwn: boolean): Promise<void> {
    const { id } = pending.change;
    if (this.#book.get(id) === pending) return;
    await this.#book.put(pending, isOwn);
    this.ended.delete(id);
    for (const peer of this.#deps.direct.connected()) this.#send(peer, [pending]);
    this.#update(pending);
  }

  // -- other hosts

  /** Answers a host that sent changes with everything that is known of them here. */
  async #answer(from: PeerId, received: readonly ChangeMessage[]): Promise<Uint8Array> {
    await this.#receive(from, received);
    const ids = received.map(({ body }) => decodeChange(body).id);
    const known = ids.flatMap((id) => this.#book.get(id) ?? []);
    const others = this.#book.list().filter(({ change }) => !ids.includes(change.id));
    return encodeChanges(this.#toSend([...known, ...others]).slice(0, CHANGES_PER_MESSAGE));
  }

  async #receive(from: PeerId, all: readonly ChangeMessage[]): Promise<void> {
    const { keyring, learnKeys, logger } = this.#deps;
    const changes = all.map((received) => [decodeChange(received.body), received] as const);
    // A host that sends a change knows the key as it was then, or a newer epoch.
    const isNew = ([{ keyId, number }]: (typeof changes)[number]): boolean =>
      (keyring.byId(keyId)?.changeCount ?? -1) + 1 < number;
    if (changes.some(isNew)) await learnKeys(from);
    for (const [change, received] of changes) {
      try {
        await this.#queue.run(change.id, () => this.#take(from, change, received));
      } catch (thrown) {
        // One refused change must not keep the others from being read.
        const { code, message } = toBzzzError(thrown);
        logger.info({ from, change: change.id, code }, `a change of a key is not kept: ${message}`);
      }
    }
  }

  async #take(from: PeerId, change: DecodedChange, received: ChangeMessage): Promise<void> {
    const entry = this.#deps.keyring.byId(change.keyId);
    if (entry === undefined) return;
    const known = this.#book.get(change.id);
    const { key, changeCount: changes, retirement } = entry;
    const isOpen = retirement === undefined && appliesTo(change, key.keyId, changes, key);
    if (known === undefined && !isOpen) return;
    const statements = this.#book.open(received, known ?? { change, before: keyConfigOf(key) });
    const ended = this.ended.get(change.id)?.pending;
    // A new consent asks again for a change that is over; any other statement about it is old.
    const yes = ended === undefined ? statements.consents : newConsents(ended, statements.consents);
    if (known === undefined && ended !== undefined && yes.length === 0) return;
    // Charge a member that consented, or the sender of a bare request; never a host that relays.
    const { members } = this.#deps.roster();
    const isBare = received.consents.length + received.denials.length === 0;
    const opener =
      yes.find(({ by }) => members.has(by))?.by ??
      (isBare && mayProposeChange(key, from) ? from : undefined);
    if (known === undefined && opener === undefined) return;
    const pending = withStatements(known ?? this.#begin(change, entry, opener ?? from), statements);
    // A change that is over on arrival is not kept: other hosts may have learned of it too late.
    const isPast = yes.length > 0 && yes.every((one) => one.untilMs <= this.#deps.clock.wallMs());
    const isOver = isPast || this.#progress(pending, entry).state === 'over';
    if (known === undefined && isOver) return;
    await this.#keep(pending, false);
  }

  /** A change without statements is charged to its sender, so only the host that asked sends it. */
  #toSend(changes: readonly PendingChange[]): readonly ChangeMessage[] {
    const { peerId: self } = this.#deps.signer;
    return changes.flatMap((pending) => {
      const message = messageOf(pending);
      const isAsking = pending.opener === self && message.consents.length === 0;
      const hasStatements = message.consents.length + message.denials.length > 0;
      return [
        ...(isAsking ? [{ ...message, denials: [] }] : []),
        ...(hasStatements ? [message] : []),
      ];
    });
  }

  #send(peer: PeerId, pending: readonly PendingChange[]): void {
    const { direct, tags, logger } = this.#deps;
    const changes = this.#toSend(pending);
    if (changes.length === 0 || !tags.supports(peer, 'keys/2')) return;
    for (let at = 0; at < changes.length; at += CHANGES_PER_MESSAGE) {
      const part = changes.slice(at, at + CHANGES_PER_MESSAGE);
      direct
        .request(peer, CHANGE_TOPIC, encodeChanges(part))
        .then((answer) => this.#receive(peer, decodeChanges(answer)))
        .catch((thrown: unknown) => {
          const { code, message } = toBzzzError(thrown);
          logger.debug({ peer, code }, `a change of a key was not told: ${message}`);
        });
    }
  }

  // -- from consents to new terms

  #progress(pending: PendingChange, entry: KeyEntry, toleranceMs = 0): Progress {
    const { roster, clock } = this.#deps;
    const { members } = roster();
    const isMember = (peer: PeerId): boolean => members.has(peer);
    return progressOf(pending, entry, { isMember, nowMs: clock.wallMs(), toleranceMs });
  }

  #document(pending: PendingChange): ChangeSession {
    const { keyring, signer } = this.#deps;
    const { keyId, id } = pending.change;
    const entry = keyring.byId(keyId);
    if (entry === undefined) throw new BzzzError('INTERNAL', `a change of unknown key ${keyId}`);
    const progress = this.#progress(pending, entry);
    const trouble = this.#turns.trouble(id);
    return changeSession(pending, progress, entry.key.name, signer.peerId, trouble);
  }

  #updateAll(): void {
    for (const pending of this.#book.list()) this.#update(pending);
  }

  /** Reports the state of a change and acts on it. */
  #update(pending: PendingChange): void {
    if (this.#over.signal.aborted) return;
    const { keyring } = this.#deps;
    const entry = keyring.byId(pending.change.keyId);
    if (entry === undefined) return;
    const progress = this.#progress(pending, entry);
    this.#report(this.#document(pending));
    if (progress.state === 'done' || progress.state === 'over') this.#end(pending, entry);
    else if (progress.state === 'agreed') this.#carryOut(pending, entry, progress);
    if (this.#book.size > 0) this.#timer ??= this.#deps.clock.after(UPDATE_MS, () => this.#wake());
  }

  #wake(): void {
    this.#timer = undefined;
    this.#updateAll();
  }

  #report(session: ChangeSession): void {
    const { sessionId, keyId, change } = session;
    const { state, key: name, waitingFor, answer, reason } = change;
    const said = JSON.stringify([state, waitingFor, answer, reason]);
    if (this.#reported.get(sessionId as ChangeId) === said) return;
    this.#reported.set(sessionId as ChangeId, said);
    const data = { sessionId, keyId, name, state, waitingFor, answer };
    this.#deps.emit('key.change', { ...data, ...(reason === undefined ? {} : { reason }) });
    for (const listener of this.#listeners) listener(session);
  }

  #end(pending: PendingChange, { key, changeCount: changes }: KeyEntry): void {
    const { change, sinceMs } = pending;
    const { id, keyId, terms } = change;
    this.ended.add(id, { session: this.#document(pending), pending });
    this.#reported.delete(id);
    this.#turns.drop(id);
    const isFresh = this.#deps.clock.wallMs() - sinceMs < LATE_MS;
    const isDealt = terms !== null && !sameHolders(terms, key) && dealtUpon(pending) !== undefined;
    if (isDealt && isFresh && appliesTo(change, keyId, changes, key)) this.#book.setAside(pending);
    else this.#background('forget a change', this.#book.drop(id));
  }

  #carryOut(
    pending: PendingChange,
    entry: KeyEntry,
    { consents }: Progress & { state: 'agreed' },
  ): void {
    const { signer, direct, clock, deal } = this.#deps;
    const { id, terms, body, keyId } = pending.change;
    if (terms === null || sameHolders(terms, entry.key)) {
      const agreed = { body, consents: consents.map(({ envelope }) => envelope) };
      this.#background('change a key', this.#amend(keyId, agreed, consents[0]?.by));
      return;
    }
    const here = new Set([signer.peerId, ...direct.connected()]);
    const all = persistentHolders(pending.before).filter((peer) => pending.consents.has(peer));
    const present = all.filter((peer) => here.has(peer));
    const sessionMs = this.#turns.take(id, signer.peerId, present, clock.now());
    if (sessionMs === undefined) return;
    deal(keyId, terms, sessionMs, this.#over.signal).catch((thrown: unknown) => {
      this.#failed(id, toBzzzError(thrown).toShape());
    });
  }

  #failed(id: ChangeId, trouble: ErrorShape): void {
    this.#turns.failed(id, trouble, this.#deps.clock.now());
    this.#deps.logger.info({ change: id, code: trouble.code }, `no new shares: ${trouble.message}`);
    const pending = this.#book.get(id);
    if (pending !== undefined && !this.#over.signal.aborted) this.#report(this.#document(pending));
  }

  async #amend(keyId: KeyId, agreed: AgreedChange, first: PeerId | undefined): Promise<void> {
    const { keyring, amended, signer } = this.#deps;
    const { entry, added } = await keyring.addChange(keyId, agreed);
    if (added) amended(entry, first === signer.peerId);
  }

  #background(what: string, work: Promise<unknown>): void {
    work.catch((thrown: unknown) => {
      const { code, message } = toBzzzError(thrown);
      this.#deps.logger.warn({ what, code, hint: REPORT_IT }, `could not ${what}: ${message}`);
    });
  }
}
