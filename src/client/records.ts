/**
 * The client's `get`, `put`, `rm` and `watch` for versioned records at UCXL addresses. It provides
 * read-your-writes and monotonic reads across daemons, by rejecting responses that are older than a
 * version it has seen. With the `hybrid` backend it works offline: reads come from a cache, and
 * writes are queued in the outbox.
 * @module
 */

import { BoundedMap } from '../base/bounded-map.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import type { Clock } from '../base/ports.ts';
import { QUEUED_BY_HEADER } from '../base/token-text.ts';
import { requireExactAddress } from '../base/write-address.ts';
import { agentOf } from './agents.ts';
import { bytesOf, checkStatus, type QueryValues, queryText, readDocument } from './answers.ts';
import type { Call, Calls } from './calls.ts';
import { Delivery } from './delivery.ts';
import { fromHex, toHex } from './hex.ts';
import type { Host, HostAnswer } from './host.ts';
import { Inbox } from './inbox.ts';
import { isForeign, type QueuedWrite } from './outbox.ts';
import { covers, isOwn, ownedBy, placeOf, writerOf } from './places.ts';
import { Newest, type SeenVersion, Told } from './seen.ts';
import { onAbort } from './signals.ts';
import { Stream } from './streams.ts';
import type {
  CallOptions,
  Content,
  Routes,
  WatchEvent,
  WatchOptions,
  WriteOptions,
  Written,
} from './types.ts';
import type { WriteStore } from './write-store.ts';

/** Runs a call. If no daemon responds, `fallback` may supply the result instead. */
export type Ask = <T>(call: Call<T>, instead?: () => Promise<T | undefined>) => Promise<T>;

export interface RecordsDeps {
  readonly ask: Ask;
  readonly calls: Calls;
  readonly clock: Clock;
  readonly idleClock: Clock;
  readonly store: WriteStore;
  readonly random: (length: number) => Uint8Array;
  readonly timeoutMs: number;
  /** How long a stream keeps reconnecting while no daemon responds, in ms. */
  readonly patienceMs: number;
  readonly isHybrid: boolean;
  /** Whether the client is currently working offline. */
  readonly isFallenBack: () => boolean;
}

type Put = Routes['POST /v1/records/put']['result'];
type Found = Routes['GET /v1/records/get']['result'];
type SomeVersion = Pick<Found, 'version'>;
type Wish = Pick<QueuedWrite, 'action' | 'address' | 'request' | 'ifVersion'>;

/** The flags of content that a daemon has just confirmed. */
const NOW = { stale: false, queued: false } as const;
const OCTETS = { 'content-type': 'application/octet-stream' };
/** Limits of the offline cache: the number of entries, and the size of each. */
const KEPT = 1_000;
const KEPT_BYTES = 65_536;
/** Timeouts grow by 1 ms for this many bytes of content. */
const BYTES_PER_MS = 1_000;

export class Records {
  readonly #deps: RecordsDeps;
  readonly outbox: Delivery;
  readonly #newest = new Newest();
  readonly #kept = new BoundedMap<string, Content>(KEPT);
  /**
   * The host that accepted the last write to each address. Other hosts may not have that write yet.
   */
  readonly #writers = new BoundedMap<string, string>(KEPT);
  /** Each host's agent name, by host id. */
  readonly #agents = new Map<string, string>();
  readonly #watchers = new Set<(event: WatchEvent) => void>();

  constructor(deps: RecordsDeps) {
    this.#deps = deps;
    const { store, clock, idleClock } = deps;
    const tokens = [...new Set(deps.calls.hosts.flatMap((host) => host.tokens ?? []))];
    this.outbox = new Delivery({
      tokens,
      store,
      clock,
      idleClock,
      hosts: deps.calls.hosts.map(({ id }) => id),
      send: async (write, content, signal) => {
        const call = this.#writing(write, content, { ack: 'one', signal });
        // With this header, the daemon also enforces the restrictions of the token that queued the
        // write.
        const queuedBy = isForeign(write, tokens) ? write.tokens?.join() : undefined;
        const added = queuedBy === undefined ? {} : { [QUEUED_BY_HEADER]: queuedBy };
        await deps.calls.run({
          ...call,
          headers: (host) => ({ ...call.headers?.(host), ...added }),
        });
      },
      refused: ({ id, address }, error) => this.#tell({ kind: 'rollback', address, id, error }),
    });
  }

  async get(given: string, options: CallOptions): Promise<Content> {
    await this.outbox.begin();
    const address = await this.#bound(given, options);
    const place = placeOf(address);
    const queued = place === undefined ? undefined : this.outbox.waitingAt(place);
    const key = place ?? address;
    // Invalidate the cache now, because another program may deliver the queued write.
    if (queued !== undefined) this.#kept.delete(key);
    const own = queued === undefined ? undefined : await this.#provisional(queued);
    if (own !== undefined) return own;
    const { ask } = this.#deps;
    const kept = async (): Promise<Content | undefined> => {
      const one = this.#kept.get(key);
      return one && this.#isOld(one, key) ? undefined : one;
    };
    const found = await ask(this.#reading(address, options), kept).catch((error: unknown) => {
      if (toBzzzError(error).code !== 'TOO_LARGE') throw error;
      return this.#large(address, options);
    });
    if (!found.stale) this.#keep(key, found);
    return found;
  }

  async write(
    action: QueuedWrite['action'],
    given: string,
    content: Uint8Array,
    options: WriteOptions,
  ): Promise<Written> {
    // Validate here too, because the write may be queued or may go to an earlier release.
    requireExactAddress(given);
    const { optimistic = false, ifVersion, request = toHex(this.#deps.random(16)) } = options;
    const address = await this.#bound(given, options);
    const wish = { action, address, request, ...(ifVersion === undefined ? {} : { ifVersion }) };
    const queue = async (): Promise<Written> => this.#queue(wish, content);
    if (optimistic) return queue();
    await this.outbox.begin();
    if (!(await this.#isNext(address, options))) {
      if (this.#deps.isHybrid) return queue();
      throw new BzzzError('TIMEOUT', `an earlier write at ${address} waits in the outbox`, {
        why: 'no daemon has taken it yet',
        hint: 'try again when a daemon answers, or drop that write',
      });
    }
    const canWait = this.#deps.isHybrid && !isOwn(address);
    const call: Call<Written> = this.#writing(wish, content, options);
    return this.#deps.ask(call, canWait ? queue : undefined);
  }

  async *watch(given: string, options: WatchOptions): AsyncGenerator<WatchEvent, void, undefined> {
    // If no daemon responds, leave `self` for whichever daemon responds later to expand.
    const pattern = await this.#bound(given, options).catch(() => given);
    const { after, signal, patienceMs = this.#deps.patienceMs } = options;
    const ended = new AbortController();
    const leave = (): void => ended.abort();
    const endListening = onAbort(leave, signal);
    const path = `/v1/records/watch${queryText({ address: pattern })}`;
    const stream = new Stream(
      { path, after, isPortable: true, isEndless: true, signal: ended.signal, patienceMs },
      this.#deps.calls,
      this.#deps.clock,
    );
    const inbox = new Inbox<WatchEvent>();
    const listen = (event: WatchEvent): void => {
      if (covers(pattern, event.address)) inbox.put(event);
    };
    this.#watchers.add(listen);
    const feed = this.#feed(stream, inbox).then(
      () => inbox.end(),
      (error: unknown) => inbox.end(error),
    );
    try {
      yield* inbox;
    } finally {
      this.#watchers.delete(listen);
      endListening();
      inbox.end();
      leave();
      await feed;
    }
  }

  async #feed(stream: Stream, inbox: Inbox<WatchEvent>): Promise<void> {
    const told = new Told();
    for await (const { data } of stream.events()) {
      const version = data as SeenVersion & { readonly cursor: string };
      this.#newest.note(version.address, version.version);
      if (!told.isNews(version)) continue;
      await inbox.room();
      inbox.put(version);
    }
  }

  #reading(address: string, { signal, timeoutMs }: CallOptions): Call<Content> {
    const fast = { method: 'GET', kind: 'read', signal } as const;
    const limit = timeoutMs ?? this.#deps.timeoutMs;
    return {
      ...fast,
      path: `/v1/records/get${queryText({ address })}`,
      timeoutMs: limit,
      read: async (answer, host) => {
        const found = await this.#found<Found>(answer, host, address);
        return contentOf({ ...found, queued: false }, fromHex(found.bytes));
      },
    };
  }

  /**
   * Reads a host's response for an address, and rejects it if it is older than a version this
   * program has seen.
   */
  async #found<T extends SomeVersion>(answer: HostAnswer, host: Host, address: string): Promise<T> {
    const found = (await readDocument(answer).catch((error: unknown) => {
      const failure = toBzzzError(error);
      // NOT_FOUND or GONE can also come from a host that is lagging.
      const version = failure.code === 'NOT_FOUND' ? 0 : goneVersion(failure);
      if (version !== null && this.#isOld({ version }, address)) throw behind(host, address);
      this.#noteGone(address, failure);
      throw error;
    })) as T;
    if (this.#isOld(found, address)) throw behind(host, address);
    this.#newest.note(address, found.version);
    return found;
  }

  /** GONE reports a tombstone version. No older version may be returned after it. */
  #noteGone(address: string, error: BzzzError): void {
    if (error.code !== 'GONE') return;
    this.#newest.note(address, goneVersion(error));
    this.#kept.delete(placeOf(address) ?? address);
  }

  #isOld({ version }: SomeVersion, address: string): boolean {
    return (version ?? 0) < this.#newest.at(address);
  }

  /** Caches content for offline reads. */
  #keep(place: string, content: Content): void {
    const isSmall = content.bytes.length <= KEPT_BYTES;
    if (this.#deps.isHybrid && isSmall) this.#kept.set(place, { ...content, stale: true });
  }

  /** Reads content that is too large for a JSON response in two steps: metadata, then bytes. */
  async #large(address: string, options: CallOptions): Promise<Content> {
    const { signal, timeoutMs = this.#deps.timeoutMs } = options;
    const get = { kind: 'read', method: 'GET', signal } as const;
    const found = await this.#deps.ask({
      ...get,
      path: `/v1/records/resolve${queryText({ address })}`,
      timeoutMs,
      read: (answer, host) => this.#found<Omit<Found, 'bytes'>>(answer, host, address),
    });
    const bytes = await this.#deps.ask({
      ...get,
      path: `/v1/records/content${queryText({ address: found.pin ?? address })}`,
      timeoutMs: timeoutMs + found.size / BYTES_PER_MS,
      read: async (answer) => {
        await checkStatus(answer);
        return bytesOf(answer);
      },
    });
    return contentOf({ ...found, queued: false }, bytes);
  }

  #writing(wish: Wish, content: Uint8Array, options: WriteOptions): Call<Written> {
    const { action, address, request, ifVersion } = wish;
    const { signal, ack, timeoutMs = this.#deps.timeoutMs } = options;
    const place = placeOf(address) ?? address;
    // `seen` lets a host that lacks the previous write fetch it first, if it can.
    const seen = this.#newest.at(address) || undefined;
    const query: QueryValues = { address, request, ifVersion, seen, ack };
    const writer = writerOf(address);
    const isPut = action === 'put';
    return {
      kind: 'write',
      method: isPut ? 'POST' : 'DELETE',
      signal,
      path: `/v1/records${isPut ? '/put' : ''}${queryText(query)}`,
      ...(isPut ? { body: content, headers: () => OCTETS } : {}),
      timeoutMs: timeoutMs + content.length / BYTES_PER_MS,
      mayAsk: ({ id }) => writer === '' || (this.#agents.get(id) ?? writer) === writer,
      first: this.#writers.get(place),
      read: async (answer, host) => {
        const done = (await readDocument(answer).catch((error: unknown) => {
          this.#noteGone(address, toBzzzError(error));
          throw this.#otherWriter(toBzzzError(error), writer, host);
        })) as Put;
        this.#writers.set(place, host.id);
        // Use the requested address, because the one in the response has a version selector.
        this.#newest.note(address, done.version);
        const pin = done.pin ?? null;
        if (isPut) this.#keep(place, contentOf({ ...done, address, pin, ...NOW }, content));
        const agent = writerOf(done.address);
        if (agent !== '') this.#agents.set(host.id, agent);
        return { ...done, pin, queued: false };
      },
    };
  }

  /**
   * If a host rejects a write that only another host may make, learns the host's agent name from
   * the error and returns a retryable error instead.
   */
  #otherWriter(error: BzzzError, writer: string, { id, name }: Host): BzzzError {
    const { own } = error.details;
    if (writer === '' || typeof own !== 'string' || own === writer) return error;
    this.#agents.set(id, own);
    return new BzzzError('PEER_UNREACHABLE', `the host that writes as ${writer} does not answer`, {
      why: `${name} is another one, ${own}`,
      hint: 'name that host among the endpoints; what every host may write is under "shared"',
    });
  }

  /**
   * Replaces `self` with the agent name of a host. Pages served over plain HTTP have no Web Crypto
   * and keep `self`. That is safe because they reach only one host and their outbox is not
   * persistent.
   */
  async #bound(address: string, { signal, timeoutMs }: CallOptions): Promise<string> {
    if (!isOwn(address) || globalThis.crypto?.subtle === undefined) return address;
    const [known] = this.#agents.values();
    if (known !== undefined) return ownedBy(known, address);
    const asked = await this.#deps.calls.run({
      kind: 'read',
      method: 'GET',
      path: '/v1/status',
      signal,
      timeoutMs: timeoutMs ?? this.#deps.timeoutMs,
      read: async (answer, host) => {
        const { peerId } = (await readDocument(answer)) as Routes['GET /v1/status']['result'];
        if (peerId !== null) return { agent: await agentOf(peerId), id: host.id };
        throw new BzzzError('NOT_INITIALISED', `${host.name} belongs to no cluster yet`);
      },
    });
    this.#agents.set(asked.id, asked.agent);
    return ownedBy(asked.agent, address);
  }

  /**
   * Waits until earlier writes to the address have left the outbox.
   * @returns false if they have not.
   */
  async #isNext(address: string, options: CallOptions): Promise<boolean> {
    const place = placeOf(address);
    if (place === undefined || this.outbox.waitingAt(place) === undefined) return true;
    if (this.#deps.isFallenBack()) return false;
    const { clock, timeoutMs } = this.#deps;
    const late = new AbortController();
    const leave = (): void => late.abort();
    const timer = clock.after(options.timeoutMs ?? timeoutMs, leave);
    const endListening = onAbort(leave, options.signal);
    try {
      return await this.outbox.settled(late.signal, place);
    } finally {
      timer();
      endListening();
    }
  }

  async #queue(wish: Wish, content: Uint8Array): Promise<Written> {
    const { id, address } = await this.outbox.add(wish, content);
    this.#tell({ kind: 'queued', address, id });
    return { queued: true, id, address };
  }

  async #provisional({ id, action, address }: QueuedWrite): Promise<Content | undefined> {
    if (action === 'rm') {
      throw new BzzzError('GONE', `${address} was removed`, {
        why: 'the removal waits in the outbox of this program',
      });
    }
    const bytes = await this.outbox.content(id);
    const own = { address, version: null, pin: null, stale: false, queued: true };
    return bytes === undefined ? undefined : contentOf(own, bytes);
  }

  #tell(event: WatchEvent): void {
    for (const watcher of this.#watchers) watcher(event);
  }
}

const contentOf = (
  { address, version, pin, stale, queued }: Omit<Content, 'bytes' | 'text'>,
  bytes: Uint8Array,
): Content => ({
  address,
  version,
  pin,
  stale,
  queued,
  bytes,
  text: () => new TextDecoder().decode(bytes),
});

/** Returns the version in a GONE error, or null for any other error or if there is none. */
const goneVersion = ({ code, details }: BzzzError): number | null =>
  code === 'GONE' && typeof details.version === 'number' ? details.version : null;

const behind = ({ name }: Host, address: string): BzzzError =>
  new BzzzError('TIMEOUT', `no host that answers has the newest version of ${address}`, {
    why: `${name} lacks one that this program has seen`,
    hint: 'try again in a moment',
  });
