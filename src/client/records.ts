/**
 * The client's `get`, `put`, `rm`, `purge`, `list` and `watch` for versioned records at `ucxl://`
 * addresses or plain paths. Reads are consistent and writes need a quorum, unless the program asks for less. Even then, the client
 * rejects responses that are older than a version it has seen (monotonic reads). With the `hybrid`
 * backend it works offline: reads come from a cache, and writes wait in a durable queue, the *outbox*.
 *
 * The first part of an address is its *agent*. If the agent names a host, only that host may write
 * to the address. The agent `self` stands for the host that serves the request.
 * @module
 */

import { BoundedMap } from '../base/bounded-map.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { Listeners } from '../base/listeners.ts';
import { pinnedAddress } from '../base/pinned-address.ts';
import type { Clock } from '../base/ports.ts';
import { asPermanent, explicitConsistency, rejectsReplaces } from '../base/previous-release.ts';
import { PROGRESS_TYPE } from '../base/progress-lines.ts';
import { QUEUED_BY_HEADER } from '../base/token-text.ts';
import { requireExactAddress } from '../base/write-address.ts';
import {
  hasLiteralStar,
  isPlainPath,
  pathOfAddress,
  toAddress,
  toPattern,
} from '../ucxl/file-paths.ts';
import { canonicalAddress, expandSelf, matchesPattern, usesSelf, writerOf } from './addresses.ts';
import { agentOf } from './agents.ts';
import { badArgument, msOf } from './arguments.ts';
import type { AnyHostPolicy, Call, Dispatcher, RunCall } from './dispatcher.ts';
import { download } from './download.ts';
import { fromHex } from './hex.ts';
import type { Host, HostResponse } from './host.ts';
import { Inbox } from './inbox.ts';
import { INLINE_BYTES } from './lanes.ts';
import { baseOfQueuedWrite } from './legacy.ts';
import { Outbox } from './outbox.ts';
import { type Base, isForeign, OUTBOX_LIMITS, type QueuedWrite } from './outbox-policy.ts';
import {
  checkStatus,
  MAX_BYTES,
  parseBody,
  type QueryValues,
  queryText,
  readAfterProgress,
  readBytes,
  readJson,
} from './responses.ts';
import { asConflict, isOutcomeUnknown } from './retry-policy.ts';
import {
  absentVersion,
  goneVersion,
  type SeenVersion,
  SeenVersions,
  VersionDeduplicator,
} from './seen-versions.ts';
import { interrupted, onAbort } from './signals.ts';
import { EventStream } from './streams.ts';
import type {
  CallOptions,
  Content,
  Download,
  Listing,
  ListOptions,
  Purged,
  PurgeOptions,
  PutOptions,
  ReadOptions,
  Routes,
  UploadOptions,
  WatchEvent,
  WatchOptions,
  Written,
} from './types.ts';
import type { WriteStore } from './write-store.ts';

export interface RecordsDeps {
  readonly run: RunCall;
  readonly dispatcher: Dispatcher;
  readonly anyHost: AnyHostPolicy | undefined;
  readonly clock: Clock;
  readonly idleClock: Clock;
  readonly store: WriteStore;
  readonly random: (length: number) => Uint8Array;
  readonly timeoutMs: number;
  /** Whether the program has set `timeoutMs`. Progress extends only the default. */
  readonly hasTotalTimeout: boolean;
  /** How long a stream keeps reconnecting while no daemon responds, in ms. */
  readonly reconnectMs: number;
  readonly isHybrid: boolean;
  /** Whether the client is currently working offline. */
  readonly hasFallenBack: () => boolean;
  /** Whether the latest calls have reached no daemon. */
  readonly isDown: () => boolean;
}

type Put = Routes['POST /v1/records/put']['result'];
type Found = Routes['GET /v1/records/get']['result'];
type Metadata = Omit<Download, 'size' | 'chunks'>;
type Page = Routes['GET /v1/records/discover']['result'];
/** A version in a listing or an event. `bytes` is its content in hex, if that is small. */
type Entry = Omit<Metadata, 'stale'> & { readonly bytes?: string };
type SomeVersion = Pick<Found, 'version' | 'pin'>;
type WriteRequest = Pick<
  QueuedWrite,
  'action' | 'address' | 'request' | 'ifVersion' | 'ifPin' | 'ack'
>;

/** The flags of content that a daemon has just confirmed. */
const CONFIRMED = { stale: false, queued: false } as const;
const PUT_HEADERS = {
  'content-type': 'application/octet-stream',
  accept: `application/json, ${PROGRESS_TYPE}`,
};
/** Limits of the offline cache: the number of entries, and the size of each. */
const CACHE_ENTRIES = 1_000;
const CACHE_ENTRY_BYTES = 65_536;
/** Timeouts grow by 1 ms for this many bytes of content. */
const BYTES_PER_MS = 1_000;
/** The slowest supported link. */
const MIN_BYTES_PER_MS = 8;
/** The default time that a transfer may take without progress. */
const IDLE_MS = 30_000;

/** Exceeds the 10 s that a daemon waits for the other hosts to erase purged content. */
const PURGE_WAIT_MS = 15_000;

/** How long a write that is about to be queued waits to learn the latest version. */
const LOOKUP_MS = 1_000;

const stillQueued = (address: string): BzzzError =>
  new BzzzError('TIMEOUT', `an earlier write to ${address} is still in the outbox`, {
    why: 'no daemon has accepted the earlier write yet',
    hint: 'try again when a daemon is reachable, or drop the earlier write',
  });

export class Records {
  readonly #deps: RecordsDeps;
  readonly outbox: Outbox;
  readonly #newest = new SeenVersions();
  #cache = new BoundedMap<string, Content>(CACHE_ENTRIES);
  /**
   * The host that accepted the last write to each address. Other hosts may not have that write yet.
   */
  readonly #writers = new BoundedMap<string, string>(CACHE_ENTRIES);
  /** Each host's agent name, by host id. */
  readonly #agents = new Map<string, string>();
  readonly #watchers = new Listeners<WatchEvent>();
  /** By address, the idempotency key of this client's last queued write, until it learns the result. */
  readonly #queued = new BoundedMap<string, string>(OUTBOX_LIMITS.writes);

  constructor(deps: RecordsDeps) {
    this.#deps = deps;
    const { store, clock, idleClock } = deps;
    const tokens = [...new Set(deps.dispatcher.hosts.flatMap((host) => host.tokens ?? []))];
    this.outbox = new Outbox({
      tokens,
      store,
      clock,
      idleClock,
      hosts: deps.dispatcher.hosts.map(({ id }) => id),
      send: (write, content, signal) =>
        this.#deliver(write, content, signal, isForeign(write, tokens)),
      onRefused: (write, error) => {
        this.#noteResult(write);
        this.#watchers.emit({ kind: 'rollback', address: write.address, id: write.id, error });
      },
    });
  }

  async get(given: string, options: ReadOptions): Promise<Content> {
    await this.outbox.load();
    const address = await this.addressOf(given, options);
    const canonical = canonicalAddress(address);
    const queued = canonical === undefined ? undefined : this.outbox.pendingAt(canonical);
    const key = canonical ?? address;
    // A queued write makes the cached value outdated. Drop the value now, because this program
    // would not notice if another program delivered the write.
    if (queued !== undefined) this.#cache.delete(key);
    const stale = wantsStale(options);
    const mayBeOld = stale ?? this.#deps.isHybrid;
    // Another program's write may have waited for days, so only an offline read returns it.
    const isOwn = queued !== undefined && this.#queued.get(key) === queued.request;
    if (queued !== undefined && (mayBeOld || (isOwn && stale === undefined))) {
      const content = await this.#queuedContent(queued);
      if (content !== undefined) return content;
    }
    const cached = async (): Promise<Content | undefined> => {
      const one = this.#cache.get(key);
      return one && this.#isOld(one, key) ? undefined : one;
    };
    const read = (stale: boolean | undefined): Promise<Content> =>
      this.#deps
        .run(this.#readCall(address, { ...options, stale }), mayBeOld ? cached : undefined)
        .catch((error: unknown) => {
          if (toBzzzError(error).code !== 'TOO_LARGE') throw error;
          return this.#getLarge(address, { ...options, stale });
        });
    const found = await read(stale).catch(async (error: unknown) => {
      if (stale || !mayBeOld || toBzzzError(error).code !== 'NO_QUORUM') throw error;
      return { ...(await read(true)), stale: true };
    });
    if (!found.stale && queued === undefined) this.#remember(key, found);
    return found;
  }

  async download(given: string, readOptions: ReadOptions): Promise<Download> {
    const { signal, timeoutMs: givenMs } = readOptions;
    const timeoutMs = givenMs ?? IDLE_MS;
    const options = { signal, timeoutMs, stale: wantsStale(readOptions) };
    const found = await this.#resolve(await this.addressOf(given, options), options, true);
    const chunks = download(this.#deps, contentPath(found, options), timeoutMs, signal, !givenMs);
    return { ...metadataOf(found), size: found.size, chunks };
  }

  /** Converts a plain path, and expands `self`. */
  async addressOf(given: string, options: CallOptions): Promise<string> {
    return this.#expandSelf(toAddress(given), options);
  }

  /** Like {@link addressOf}. It validates the address, because a queued write reaches a daemon only later. */
  async targetOf(given: string, options: CallOptions): Promise<string> {
    requireExactAddress(toAddress(given));
    return this.addressOf(given, options);
  }

  async list(prefix: string, options: ListOptions): Promise<Listing> {
    const { signal, timeoutMs, stale = false } = options;
    const pattern = await this.#expandSelf(patternOf(prefix), options);
    const readPage = (after: string | undefined): Promise<Page> =>
      this.#deps.run({
        kind: 'read',
        method: 'GET',
        path: readPath('discover', pattern, stale, { values: true, after }),
        signal,
        timeoutMs: timeoutMs ?? this.#idleMs(timeoutMs) ?? this.#deps.timeoutMs,
        isPatient: this.#isPatient(timeoutMs),
        isLong: true,
        read: async (response) => (await readJson(response)) as Page,
      });
    const files: Content[] = [];
    const first = await readPage(undefined);
    for (let page = first; ; page = await readPage(page.next)) {
      for (const entry of page.found) {
        this.#newest.note(entry.address, entry.version, entry.pin);
        const file = await this.#valueOf(entry, { signal, timeoutMs, stale });
        if (file !== undefined) files.push(file);
      }
      // The previous release sends no cursor. Unlike 0.0, this one also starts with the deletions.
      if (page.next === null) return { files, cursor: first.cursor ?? '0.1' };
    }
  }

  /**
   * Returns the content of a listed version. If that has been dropped or purged in the meantime, it
   * returns the latest version, or undefined for a deleted file.
   */
  async #valueOf(entry: Entry, options: ReadOptions): Promise<Content | undefined> {
    const { address, pin } = entry;
    const found = { ...entry, stale: options.stale === true, queued: false };
    if (entry.bytes !== undefined) return contentOf(found, fromHex(entry.bytes));
    try {
      if (pin !== null)
        return contentOf(found, (await this.get(pinnedAddress(address, pin), options)).bytes);
    } catch (thrown) {
      if (!['GONE', 'NOT_FOUND'].includes(toBzzzError(thrown).code)) throw thrown;
    }
    return this.get(address, options).catch((thrown: unknown) => {
      if (absentVersion(toBzzzError(thrown)) === undefined) throw thrown;
      return undefined;
    });
  }

  /** A `Blob` is never queued, because the outbox would have to copy it. */
  async write(
    action: QueuedWrite['action'],
    given: string,
    content: Uint8Array | Blob,
    options: PutOptions & UploadOptions,
  ): Promise<Written> {
    const { optimistic = false, ifVersion, ack, request = this.#deps.random(16).toHex() } = options;
    const address = await this.targetOf(given, options);
    const write = {
      action,
      address,
      request,
      ...(ifVersion === undefined ? {} : { ifVersion }),
      ...(ack === undefined ? {} : { ack }),
    };
    const isBlob = 'size' in content;
    if (optimistic && isBlob)
      throw badArgument('the option "optimistic" cannot queue a Blob', 'pass a Uint8Array');
    // A late delivery would revive an expired value, or drop versions that the program has not seen.
    const isUrgent = (options.ttl ?? options.keep) !== undefined;
    if (optimistic && isUrgent)
      throw badArgument('a write with "ttl" or "keep" cannot be queued', 'omit "optimistic"');
    // A condition that is checked only on delivery would let two programs take the same lock.
    const mayQueue = optimistic || (this.#deps.isHybrid && ifVersion === undefined && !isUrgent);
    const queue =
      mayQueue && !isBlob
        ? (lookup?: CallOptions) => this.#queue(write, content, lookup)
        : undefined;
    if (optimistic && queue) return queue(options);
    await this.outbox.load();
    if (!(await this.#waitForEarlierWrites(address, options))) {
      if (queue) return queue();
      throw stillQueued(address);
    }
    const fallback = usesSelf(address) ? undefined : queue;
    const call: Call<Written> = this.#writeCall(write, content, options);
    return this.#deps.run(call, fallback).catch((thrown: unknown) => {
      if (fallback && toBzzzError(thrown).code === 'NO_QUORUM') return fallback(options);
      if (!(thrown instanceof BzzzError)) throw thrown;
      // Only a retry with the same key can tell the caller the outcome.
      if (isOutcomeUnknown(thrown)) throw thrown.withDetails({ request });
      throw options.request === undefined ? asConflict(thrown) : thrown;
    });
  }

  async purge(given: string, options: PurgeOptions): Promise<Purged> {
    const { signal, ack = 'quorum', timeoutMs = this.#deps.timeoutMs + PURGE_WAIT_MS } = options;
    const address = await this.targetOf(given, options);
    await this.outbox.load();
    // A queued write would store its content after the purge.
    if (!(await this.#waitForEarlierWrites(address, options))) throw stillQueued(address);
    try {
      const done = await this.#deps.run<Purged>({
        // A retry could erase a version that was written in the meantime.
        kind: 'other',
        method: 'POST',
        path: '/v1/records/purge',
        body: new TextEncoder().encode(JSON.stringify({ address, ack })),
        headers: () => ({ 'content-type': 'application/json' }),
        signal,
        timeoutMs,
        read: async (response) => (await readJson(response)) as Purged,
      });
      this.#newest.note(address, done.version, null);
      return done;
    } finally {
      // The content may also be cached under its hash or a version number.
      this.#cache = new BoundedMap(CACHE_ENTRIES);
    }
  }

  async *watch(prefix: string, options: WatchOptions): AsyncGenerator<WatchEvent, void, undefined> {
    const given = patternOf(prefix);
    // If no daemon responds now, keep `self` in the pattern. The daemon that serves the watch
    // expands it.
    const pattern = await this.#expandSelf(given, options).catch(() => given);
    const { after, signal, patienceMs = this.#deps.reconnectMs } = options;
    const start = typeof after === 'object' ? after : { cursor: after, files: undefined };
    const { values = start.files !== undefined } = options;
    const ended = new AbortController();
    const abort = (): void => ended.abort();
    const stopListening = onAbort(abort, signal);
    const path = `/v1/records/watch${queryText({ address: pattern, values: values || undefined })}`;
    const stream = new EventStream(
      {
        path,
        after: start.cursor,
        isPortable: true,
        isEndless: true,
        signal: ended.signal,
        reconnectMs: patienceMs,
      },
      this.#deps.dispatcher,
      this.#deps.clock,
    );
    const inbox = new Inbox<WatchEvent>();
    const unsubscribe = this.#watchers.add((event) => {
      if (matchesPattern(pattern, event.address)) inbox.put(event);
    });
    const seen = new VersionDeduplicator(start.files);
    const feed = this.#feed(stream, inbox, seen, values && { signal: ended.signal }).then(
      () => inbox.end(),
      (error: unknown) => inbox.end(this.#deps.dispatcher.closed.aborted ? undefined : error),
    );
    try {
      yield* inbox;
    } finally {
      unsubscribe();
      stopListening();
      inbox.end();
      abort();
      await feed;
    }
  }

  /** @param values the options for reading large values, if the program wants values. */
  async #feed(
    stream: EventStream,
    inbox: Inbox<WatchEvent>,
    seen: VersionDeduplicator,
    values: CallOptions | false,
  ): Promise<void> {
    /** The addresses whose last event was left out, because its content no longer exists. */
    const skipped = new Set<string>();
    for await (const { data } of stream.events()) {
      const received = data as SeenVersion & Entry & { readonly cursor: string };
      const { address, version, pin } = received;
      this.#newest.note(address, version, pin);
      const accepted = seen.accept(received);
      if (accepted === undefined) continue;
      await inbox.ready();
      const { bytes: _, ...event } = { ...accepted, ...pathOf(address) };
      const wantsValue = values && pin !== null;
      const value = wantsValue
        ? await this.#valueOf(received, { ...values, stale: false })
        : undefined;
      if (wantsValue && value?.pin !== pin) skipped.add(address);
      else
        inbox.put({
          ...event,
          ...(value && { value }),
          ...(skipped.delete(address) && { lagged: true }),
        });
    }
  }

  /** Whether the program has left the timeout of a call at its default. */
  #isPatient(timeoutMs: number | undefined): boolean {
    return timeoutMs === undefined && !this.#deps.hasTotalTimeout;
  }

  /** Returns the idle timeout of a `get` or `put`, unless the program has set a total timeout. */
  #idleMs(timeoutMs: number | undefined): number | undefined {
    return this.#isPatient(timeoutMs) ? IDLE_MS : undefined;
  }

  #readCall(address: string, { signal, timeoutMs, stale }: ReadOptions): Call<Content> {
    const fast = { method: 'GET', kind: 'read', signal } as const;
    const limit = timeoutMs ?? this.#deps.timeoutMs;
    return {
      ...fast,
      path: readPath('get', address, stale),
      timeoutMs: limit,
      isPatient: this.#isPatient(timeoutMs),
      // Short, so that time remains for another host if this one stops in mid-response.
      idleMs: this.#idleMs(timeoutMs) && limit / 2,
      read: async (response, host) => {
        const found = await this.#readFound<Found>(response, host, address);
        if (!stale) requireNoConflict(address, found);
        return contentOf({ ...found, queued: false }, fromHex(found.bytes));
      },
    };
  }

  /**
   * Reads a host's response for an address, and rejects it if it is older than a version this
   * program has seen.
   */
  async #readFound<T extends SomeVersion>(
    response: HostResponse,
    host: Host,
    address: string,
  ): Promise<T> {
    const found = (await readJson(response).catch((error: unknown) => {
      const failure = toBzzzError(error);
      // NOT_FOUND or GONE can also come from a host that is lagging.
      const isAbsent = failure.code === 'NOT_FOUND' && failure.details.lost !== true;
      const version = isAbsent ? 0 : goneVersion(failure);
      if (version !== null && this.#isOld({ version }, address))
        throw laggingHostError(host, address);
      this.#noteGone(address, failure);
      throw error;
    })) as T;
    if (this.#isOld(found, address)) throw laggingHostError(host, address);
    this.#newest.note(address, found.version, found.pin);
    return found;
  }

  /**
   * A GONE error carries the version that deleted the record. No older version may be returned
   * afterwards.
   */
  #noteGone(address: string, error: BzzzError): void {
    if (error.code !== 'GONE') return;
    // With `time`, the version is no deletion, but its content is missing.
    this.#newest.note(address, goneVersion(error), 'time' in error.details ? undefined : null);
    this.#cache.delete(canonicalAddress(address) ?? address);
  }

  #isOld({ version }: Pick<Found, 'version'>, address: string): boolean {
    return (version ?? 0) < this.#newest.at(address);
  }

  /** Caches content for offline reads. */
  #remember(canonical: string, content: Content): void {
    const isSmall = content.bytes.length <= CACHE_ENTRY_BYTES;
    if (this.#deps.isHybrid && isSmall) this.#cache.set(canonical, { ...content, stale: true });
  }

  #resolve(
    address: string,
    { signal, timeoutMs = this.#deps.timeoutMs, stale }: ReadOptions,
    isPatient: boolean,
  ) {
    return this.#deps.run({
      kind: 'read',
      method: 'GET',
      signal,
      path: readPath('resolve', address, stale),
      timeoutMs,
      isPatient,
      read: async (response, host) => {
        const found = await this.#readFound<Omit<Found, 'bytes'>>(response, host, address);
        if (!stale) requireNoConflict(address, found);
        return found;
      },
    });
  }

  /** Reads content that is too large for a JSON response in two steps: metadata, then bytes. */
  async #getLarge(address: string, options: ReadOptions): Promise<Content> {
    const idleMs = this.#idleMs(options.timeoutMs);
    const { signal, timeoutMs = idleMs ?? this.#deps.timeoutMs } = options;
    const found = await this.#resolve(address, options, idleMs !== undefined);
    if (found.size > MAX_BYTES) {
      throw new BzzzError('TOO_LARGE', `${address} is too large to read into memory`, {
        hint: 'use `download`',
      });
    }
    const bytes = await this.#deps.run({
      kind: 'read',
      method: 'GET',
      signal,
      path: contentPath(found, options),
      timeoutMs: timeoutMs + found.size / BYTES_PER_MS,
      idleMs,
      isPatient: idleMs !== undefined,
      read: async (response) => {
        await checkStatus(response);
        return readBytes(response);
      },
    });
    return contentOf({ ...found, queued: false }, bytes);
  }

  #writeCall(
    write: WriteRequest,
    content: Uint8Array | Blob,
    options: UploadOptions,
  ): Call<Extract<Written, { queued: false }>> {
    const { action, address, request, ifVersion, ifPin, ack = 'quorum' } = write;
    const isBlob = 'size' in content;
    const size = isBlob ? content.size : content.length;
    const isLong = !isBlob && size > INLINE_BYTES && !!this.#idleMs(options.timeoutMs);
    const { signal, onProgress, timeoutMs = isBlob ? IDLE_MS : this.#deps.timeoutMs } = options;
    const canonical = canonicalAddress(address) ?? address;
    // `seen` is the newest version that this program has seen. A host that lacks it tries to fetch
    // it before writing.
    const seen = this.#newest.at(address) || undefined;
    const replaces = ifPin === undefined ? undefined : `${ifVersion}:${ifPin ?? ''}`;
    const { keep, ttl } = options;
    const ttlMs = ttl === undefined ? undefined : msOf('ttl', ttl);
    const query: QueryValues = { address, request, ifVersion, replaces, seen, ack, keep, ttlMs };
    const writer = writerOf(address);
    const isPut = action === 'put';
    return {
      kind: 'write',
      method: isPut ? 'POST' : 'DELETE',
      signal,
      path: `/v1/records${isPut ? '/put' : ''}${queryText(query)}`,
      ...(isPut ? { body: content, headers: () => PUT_HEADERS } : {}),
      timeoutMs: timeoutMs + size / BYTES_PER_MS,
      // The timeout of an upload is the longest time without progress.
      isPatient: isBlob || this.#isPatient(options.timeoutMs),
      ...(isBlob && { idleMs: timeoutMs }),
      // The socket's buffer can hide the progress of the whole body.
      ...(isLong && { isLong, idleMs: Math.min(IDLE_MS, size / MIN_BYTES_PER_MS) }),
      onSent: (bytes) => onProgress?.('uploading', bytes),
      isEligible: ({ id }) => writer === '' || (this.#agents.get(id) ?? writer) === writer,
      preferred: this.#writers.get(canonical),
      read: async (response, host, _, progress) => {
        const onReplicated = (bytes: number): void => {
          progress?.();
          onProgress?.('replicating', bytes);
        };
        const result =
          response.type === PROGRESS_TYPE
            ? readAfterProgress(response.chunks, onReplicated).then(parseBody)
            : readJson(response);
        const done = (await result.catch((error: unknown) => {
          this.#noteGone(address, toBzzzError(error));
          throw this.#otherWriter(asPermanent(toBzzzError(error)), writer, host);
        })) as Put;
        this.#writers.set(canonical, host.id);
        const pin = done.pin ?? null;
        // Use the requested address, because the one in the response has a version selector.
        this.#newest.note(address, done.version, pin);
        if (isBlob) this.#cache.delete(canonical);
        else if (isPut)
          this.#remember(canonical, contentOf({ ...done, address, pin, ...CONFIRMED }, content));
        const agent = writerOf(done.address);
        if (agent !== '') this.#agents.set(host.id, agent);
        return { ...done, pin, queued: false };
      },
    };
  }

  /**
   * Handles a rejected write to an address that only another host may write to. Records the
   * rejecting host's agent name, and returns a retryable error so that the next host is tried.
   */
  #otherWriter(error: BzzzError, writer: string, { id, name }: Host): BzzzError {
    const { own } = error.details;
    if (writer === '' || typeof own !== 'string' || own === writer) return error;
    this.#agents.set(id, own);
    return new BzzzError(
      'PEER_UNREACHABLE',
      `the host that writes as ${writer} is not responding`,
      {
        why: `${name} writes as ${own}`,
        hint: 'add that host to the endpoints, or use a "shared" address',
      },
    );
  }

  /**
   * Replaces `self` with the agent name of a host. Deriving that name needs Web Crypto, which pages
   * served over plain HTTP lack, so they leave `self` in place. That is safe because such pages
   * reach only one host and their outbox is not persistent.
   */
  async #expandSelf(address: string, { signal, timeoutMs }: CallOptions): Promise<string> {
    if (!usesSelf(address) || globalThis.crypto?.subtle === undefined) return address;
    this.#deps.anyHost?.check('GET', '', { address });
    const [known] = this.#agents.values();
    if (known !== undefined) return expandSelf(known, address);
    const status = await this.#deps.dispatcher.run({
      kind: 'read',
      method: 'GET',
      path: '/v1/status',
      signal,
      timeoutMs: timeoutMs ?? this.#deps.timeoutMs,
      read: async (response, host) => {
        const { peerId } = (await readJson(response)) as Routes['GET /v1/status']['result'];
        if (peerId !== null) return { agent: await agentOf(peerId), id: host.id };
        throw new BzzzError('NOT_INITIALISED', `${host.name} is not a member of a cluster yet`);
      },
    });
    this.#agents.set(status.id, status.agent);
    return expandSelf(status.agent, address);
  }

  /**
   * Waits until earlier writes to the address have left the outbox.
   * @returns false if they have not.
   */
  async #waitForEarlierWrites(address: string, options: CallOptions): Promise<boolean> {
    const canonical = canonicalAddress(address);
    if (canonical === undefined || this.outbox.pendingAt(canonical) === undefined) return true;
    if (this.#deps.hasFallenBack()) return false;
    const { clock, timeoutMs } = this.#deps;
    const timeout = new AbortController();
    const abort = (): void => timeout.abort();
    const timer = clock.after(options.timeoutMs ?? timeoutMs, abort);
    const stopListening = onAbort(abort, options.signal);
    try {
      return await this.outbox.settled(timeout.signal, canonical);
    } finally {
      timer();
      stopListening();
    }
  }

  /** @param lookup is omitted if no daemon responds. */
  async #queue(write: WriteRequest, content: Uint8Array, lookup?: CallOptions): Promise<Written> {
    if (lookup?.signal?.aborted) throw interrupted();
    const key = canonicalAddress(write.address) ?? write.address;
    const { id, address } = await this.outbox.add(write, content, async (isFollowing) => {
      // If another program has delivered this client's last write, its version is unknown too.
      const isUnknown = this.#newest.at(key) === 0 || this.#queued.get(key) !== undefined;
      if (lookup && isUnknown && !isFollowing) await this.#lookUp(key, lookup);
      return this.#newest.baseAt(key);
    });
    this.#queued.set(key, write.request);
    this.#watchers.emit({ kind: 'queued', address, id });
    return { queued: true, id, address };
  }

  /** Notes the latest version of an address, if a daemon reports it promptly. @throws INTERRUPTED. */
  async #lookUp(address: string, { signal, timeoutMs = LOOKUP_MS }: CallOptions): Promise<void> {
    if (this.#deps.isDown()) return;
    try {
      const { version, pin } = await this.#versionAt(address, true, signal, timeoutMs);
      this.#newest.note(address, version, pin);
    } catch (thrown) {
      // After any other failure, the write is based on what the client has seen so far.
      if (signal?.aborted) throw thrown;
      this.#noteGone(address, toBzzzError(thrown));
    }
  }

  #versionAt(
    address: string,
    stale: boolean,
    signal: AbortSignal | undefined,
    timeoutMs = this.#deps.timeoutMs,
  ): Promise<SomeVersion> {
    return this.#deps.dispatcher.run({
      kind: 'read',
      method: 'GET',
      path: readPath('resolve', address, stale),
      signal,
      timeoutMs,
      retryAttempts: 0,
      read: async (response) => (await readJson(response)) as SomeVersion,
    });
  }

  /** Sends a queued write, and returns its version. */
  async #deliver(
    write: QueuedWrite,
    content: Uint8Array,
    signal: AbortSignal,
    hasOtherToken: boolean,
  ): Promise<Base> {
    // With this header, the daemon also enforces the restrictions of the token that queued the write.
    const queuedBy = hasOtherToken ? write.tokens?.join() : undefined;
    const added = queuedBy === undefined ? {} : { [QUEUED_BY_HEADER]: queuedBy };
    const send = (request: WriteRequest) => {
      const call = this.#writeCall(request, content, { signal });
      const headers = (host: Host) => ({ ...call.headers?.(host), ...added });
      return this.#deps.dispatcher.run({ ...call, headers });
    };
    const base =
      write.ifVersion === undefined
        ? await baseOfQueuedWrite(write, (then) => this.#versionAt(then, false, signal))
        : {};
    const based = { ...write, ...base };
    const { version, pin } = await send(based).catch((thrown: unknown) => {
      if (!rejectsReplaces(toBzzzError(thrown))) throw thrown;
      return send({ ...based, ifPin: undefined });
    });
    this.#noteResult(write);
    return { ifVersion: version ?? 0, ifPin: pin };
  }

  #noteResult({ address, request }: WriteRequest): void {
    const key = canonicalAddress(address) ?? address;
    if (this.#queued.get(key) === request) this.#queued.delete(key);
  }

  async #queuedContent({ id, action, address }: QueuedWrite): Promise<Content | undefined> {
    if (action === 'rm') {
      throw new BzzzError('GONE', `${address} was deleted`, {
        why: "the deletion is queued in this client's outbox",
      });
    }
    const bytes = await this.outbox.content(id);
    const own = { address, version: null, pin: null, stale: false, queued: true };
    return bytes === undefined ? undefined : contentOf(own, bytes);
  }
}

/** Undefined if the program has left it to the backend. */
const wantsStale = ({ stale, consistent }: ReadOptions): boolean | undefined =>
  stale ?? (consistent === undefined ? undefined : !consistent);

function readPath(
  route: string,
  address: string,
  stale: boolean | undefined,
  query: QueryValues = {},
): string {
  const path = `/v1/records/${route}`;
  const consistency = explicitConsistency(`GET ${path}`, { address }, {}, !stale);
  return path + queryText({ address, ...consistency, ...query });
}

const contentPath = (
  { pin, address }: Pick<Found, 'pin' | 'address'>,
  { stale }: ReadOptions,
): string => readPath('content', pin ? pinnedAddress(address, pin) : address, stale);

/** A daemon refuses such a `get` itself, but not a `resolve`. */
function requireNoConflict(address: string, found: Omit<Found, 'bytes'>): void {
  const { conflicts, version, pin } = found;
  if (!conflicts || canonicalAddress(address) === undefined) return;
  throw new BzzzError('CONFLICT', conflictWarning(address, conflicts), {
    hint: 'name a version in the address, or write a version that replaces them',
    details: { conflicts, version, pin },
  });
}

/** `conflicts` does not count the latest version. */
const conflictWarning = (address: string, conflicts: number): string =>
  `${address} has ${conflicts + 1} conflicting versions`;

/** @throws BAD_REQUEST for a pattern such as `*.md`, which would match nothing. */
function patternOf(prefix: string): string {
  if (!isPlainPath(prefix) || !hasLiteralStar(prefix)) return toPattern(prefix);
  throw badArgument(
    `invalid pattern ${prefix}`,
    'use "*" only as a whole name, as in jobs/*/result',
  );
}

function pathOf(address: string): { readonly path?: string } {
  const path = pathOfAddress(address);
  return path === undefined ? {} : { path };
}

const metadataOf = ({ address, version, pin, by, stale, conflicts }: Metadata): Metadata => ({
  address,
  ...pathOf(address),
  version,
  pin,
  ...(by && { by }),
  stale,
  ...(conflicts && { conflicts, warnings: [conflictWarning(address, conflicts)] }),
});

export const contentOf = (found: Omit<Content, 'bytes' | 'text'>, bytes: Uint8Array): Content => ({
  ...metadataOf(found),
  queued: found.queued,
  bytes,
  text: () => new TextDecoder().decode(bytes),
});

const laggingHostError = ({ name }: Host, address: string): BzzzError =>
  new BzzzError('TIMEOUT', `no reachable host has the latest version of ${address}`, {
    why: `${name} is missing a version that this client has already seen`,
    hint: 'try again later',
    details: { lagging: true },
  });
