/**
 * An in-memory daemon for tests, and for developing programs before a cluster exists. It stores
 * versioned content at `ucxl://` addresses, grants locks, passes channel messages to its own subscribers, and
 * signs with throwaway keys.
 * @module
 */

import {
  type ChannelMessage,
  channelEvents,
  checkChannelName,
  messageBytes,
  SUBSCRIBER_QUEUE,
} from '../base/channel-message.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import { Listeners } from '../base/listeners.ts';
import type { Clock } from '../base/ports.ts';
import { BoundedQueue } from '../base/queue.ts';
import { toAddress, toPattern } from '../ucxl/file-paths.ts';
import { canonicalAddress, expandSelf, matchesPattern, usesSelf, writerOf } from './addresses.ts';
import { agentOf, base32 } from './agents.ts';
import { fromHex } from './hex.ts';
import type { Host, HostRequest, HostResponse } from './host.ts';
import { INLINE_BYTES } from './lanes.ts';
import type { SeenVersion } from './seen-versions.ts';
import { onAbort } from './signals.ts';
import type {
  Compacted,
  Published,
  Purged,
  Result,
  Routes,
  Signature,
  VerifyOptions,
} from './types.ts';

/** A placeholder that looks like a peer id. */
export const PEER = '12D3KooWMockMockMockMockMockMockMockMockMockMockMock';
const SHARED = 'shared';
/** The prefix of a CIDv1 with the raw codec and a 32-byte SHA-256 hash. */
const CID_HEAD = [1, 0x55, 0x12, 32];
const HEARTBEAT_MS = 15_000;
/**
 * The grammar of a canonical address without wildcards. It is repeated here, because this library
 * does not include the daemon's parser.
 */
const NAME = String.raw`(?!any(?![\w-]))[a-z0-9][\w-]{0,62}`;
const SEGMENT = String.raw`(?!\.\.?(?:/|$))[\w.-]{1,128}`;
const CONCRETE = new RegExp(`^ucxl://${NAME}:${NAME}@${NAME}:${NAME}(?:/${SEGMENT})*$`);

interface Version extends SeenVersion {
  readonly n: number;
  readonly bytes: Uint8Array;
  readonly request: string;
  readonly time: string;
  readonly expired?: true;
  /** Set while the address is a lock that is held. */
  readonly lease?: Lease;
  isPurged?: true;
  isDropped?: true;
}

interface Lease {
  readonly owner: string;
  readonly token: number;
  readonly ttlMs: number;
}

type LockBody = Partial<Lease> & { readonly address: string; readonly waitMs?: number };

type Generated = Awaited<ReturnType<typeof crypto.subtle.generateKey>>;
type KeyPair = Extract<Generated, { readonly privateKey: unknown }>;
type Query = URLSearchParams;
type Put = Routes['POST /v1/records/put' | 'DELETE /v1/records']['result'];

const utf8 = new TextEncoder();
const sha256 = async (bytes: Uint8Array): Promise<Uint8Array> =>
  new Uint8Array(await crypto.subtle.digest('SHA-256', new Uint8Array(bytes)));

const resultAddress = (requestId: string): string =>
  `ucxl://mpc:sign@mock:${requestId.slice(0, 52)}/result`;

function decodeMessage(text: string, encoding: string | undefined): Uint8Array {
  if (encoding === 'utf8') return utf8.encode(text);
  return encoding === 'base64' ? Uint8Array.fromBase64(text) : fromHex(text);
}

const notFound = (what: string): BzzzError =>
  new BzzzError('NOT_FOUND', `nothing is stored at ${what}`, {
    hint: 'write content to the address first',
  });

const canonicalOf = async (address: string): Promise<string | undefined> =>
  canonicalAddress(
    usesSelf(address) ? expandSelf(await agentOf(PEER), address) : toAddress(address),
  );

/** The field that a listing or an event has with `values=true`. */
const inlineValue = ({ pin, bytes, isPurged }: Version, query: Query): { bytes?: string } =>
  query.get('values') === 'true' && pin !== null && !isPurged && bytes.length <= INLINE_BYTES
    ? { bytes: bytes.toHex() }
    : {};

function checkTtl(ttlMs: number | undefined): void {
  if (ttlMs === undefined || (ttlMs >= 1_000 && ttlMs <= 30 * 86_400_000)) return;
  throw new BzzzError('BAD_REQUEST', `invalid TTL: ${ttlMs} ms`, {
    hint: 'specify a TTL from 1 second to 30 days',
  });
}

export type Signed = Pick<Result, 'key' | 'keyId'> &
  Pick<Signature, 'signature' | 'suite' | 'publicKey' | 'hash' | 'path' | 'digest'>;

/** The mock's keys. Node has all suites (node/mock-keys.ts), whose code is too large for browsers. */
export interface KeyBackend {
  readonly size: number;
  /** Generates an Ed25519 key if the name is unknown. */
  sign(name: string, message: Uint8Array, options: VerifyOptions): Signed | Promise<Signed>;
  /** @param route the method and the path. @returns undefined for an unsupported route. */
  handle?(route: string, query: Query, body: Uint8Array | undefined): unknown;
}

/** Only signs, with Web Crypto. */
class WebKeys implements KeyBackend {
  readonly #pairs = new Map<string, Promise<Generated>>();

  get size(): number {
    return this.#pairs.size;
  }

  async sign(key: string, message: Uint8Array, { hash, path }: VerifyOptions): Promise<Signed> {
    if ((hash ?? path) !== undefined) {
      throw new BzzzError(
        'NOT_SUPPORTED',
        'the mock backend does not support ECDSA or derivation paths in browsers',
        {
          why: 'it signs with the Ed25519 keys of Web Crypto',
          hint: 'use the real or hybrid backend',
        },
      );
    }
    const generated =
      this.#pairs.get(key) ?? crypto.subtle.generateKey('Ed25519', false, ['sign', 'verify']);
    this.#pairs.set(key, generated);
    const pair = (await generated) as KeyPair;
    const signature = await crypto.subtle.sign('Ed25519', pair.privateKey, new Uint8Array(message));
    const publicKey = new Uint8Array(await crypto.subtle.exportKey('raw', pair.publicKey)).toHex();
    return {
      key,
      keyId: publicKey,
      signature: new Uint8Array(signature).toHex(),
      suite: 'ed25519',
      publicKey,
    };
  }
}

/** Each client has its own mock, which starts empty. */
export class MockHost implements Host {
  readonly id = 'mock';
  readonly name = 'the mock daemon';
  readonly #clock: Clock;
  readonly #versions: Version[] = [];
  /** How many versions each address keeps, if not all. */
  readonly #keep = new Map<string, number>();
  readonly #loadKeys: () => Promise<KeyBackend>;
  #keys: Promise<KeyBackend> | undefined;
  readonly #startedAt: string;
  readonly #results = new Map<string, Result>();
  readonly #watchers = new Listeners();
  readonly #subscribers = new Listeners<ChannelMessage>();

  constructor(clock: Clock, loadKeys = async (): Promise<KeyBackend> => new WebKeys()) {
    this.#loadKeys = loadKeys;
    this.#startedAt = new Date(clock.wallMs()).toISOString();
    this.#clock = clock;
  }

  async send(request: HostRequest): Promise<HostResponse> {
    const { pathname, searchParams } = new URL(request.path, 'http://mock');
    try {
      if (
        /\/(?:watch|discover)$/.test(pathname) &&
        searchParams.get('address')?.startsWith('ucxl://mpc:')
      ) {
        throw new BzzzError('NOT_SUPPORTED', 'cannot list or watch signatures', {
          hint: 'call `result` with the address that `sign` returned',
        });
      }
      if (pathname === '/v1/records/watch') return this.#watch(searchParams, request);
      if (pathname === '/v1/channels/subscribe') return this.#subscribe(searchParams, request);
      const done = await this.#handle(`${request.method} ${pathname}`, searchParams, request);
      if (done instanceof Uint8Array) return respond(200, 'application/octet-stream', done);
      return respond(200, 'application/json', utf8.encode(JSON.stringify(done)));
    } catch (thrown) {
      const error = toBzzzError(thrown);
      const document = utf8.encode(JSON.stringify({ error: error.toShape() }));
      return respond(400, 'application/json', document);
    }
  }

  close(): void {
    this.#watchers.emit();
  }

  async #handle(
    route: string,
    query: Query,
    { body: sent, path, signal }: HostRequest,
  ): Promise<unknown> {
    const body = sent && 'size' in sent ? new Uint8Array(await sent.arrayBuffer()) : sent;
    const address = query.get('address') ?? '';
    switch (route) {
      case 'GET /livez':
        return {};
      case 'GET /v1/status':
        return {
          peerId: PEER,
          cluster: 'mock',
          ready: true,
          keys: (await this.#keys)?.size ?? 0,
          warnings: [],
        };
      case 'GET /v1/leader':
        return {
          peerId: PEER,
          term: 1,
          since: this.#startedAt,
          votes: [PEER],
          epoch: 0,
          self: true,
        };
      case 'POST /v1/sign':
        return this.#sign(query, body ?? new Uint8Array());
      case 'GET /v1/results':
        return this.#result({ address });
      case 'POST /v1/results/verify':
        return this.#result(JSON.parse(new TextDecoder().decode(body)));
      case 'POST /v1/records/put':
        return this.#write(address, query, body ?? new Uint8Array());
      case 'DELETE /v1/records':
        return this.#write(address, query, undefined);
      case 'POST /v1/records/purge':
        return this.#purge(JSON.parse(new TextDecoder().decode(body)));
      case 'POST /v1/records/compact':
        return this.#compact(JSON.parse(new TextDecoder().decode(body)));
      case 'POST /v1/locks/acquire':
      case 'POST /v1/locks/renew':
      case 'POST /v1/locks/release':
        return this.#lock(route, JSON.parse(new TextDecoder().decode(body)), signal);
      case 'GET /v1/records/get':
      case 'GET /v1/records/resolve': {
        const { bytes, ...found } = await this.#find(/\/\*=(\w+)/.exec(address)?.[1] ?? address);
        return { ...found, ...(route.endsWith('get') ? { bytes: bytes.toHex() } : {}) };
      }
      case 'GET /v1/records/content':
        return (await this.#find(/\/\*=(\w+)/.exec(address)?.[1] ?? address)).bytes;
      case 'GET /v1/records/discover':
        return this.#discover(toPattern(address), query);
      case 'POST /v1/channels/publish':
        return this.#publish(JSON.parse(new TextDecoder().decode(body)));
      default: {
        const result = (await this.#keyBackend()).handle?.(route, query, body);
        if (result !== undefined) return result;
        throw new BzzzError('NOT_SUPPORTED', `the mock backend does not support ${path}`, {
          why: 'the mock backend supports only signing, versioned records, locks, channels and, in Node.js, keys',
          hint: 'use the real or hybrid backend',
        });
      }
    }
  }

  #keyBackend(): Promise<KeyBackend> {
    this.#keys ??= this.#loadKeys();
    return this.#keys;
  }

  async #sign(query: Query, body: Uint8Array): Promise<Routes['POST /v1/sign']['result']> {
    // A request with a share or attached content is JSON.
    const json = query.has('key') ? undefined : JSON.parse(new TextDecoder().decode(body));
    const name: string = json?.key ?? query.get('key');
    const message = json ? decodeMessage(json.message, json.encoding) : body;
    const options = {
      hash: json?.hash ?? query.get('hash') ?? undefined,
      path: json?.path ?? query.get('path') ?? undefined,
    };
    const keys = await this.#keyBackend();
    const since = this.#clock.now();
    const { key, keyId, ...signed } = await keys.sign(name, message, options);
    const messageHash = (await sha256(message)).toHex();
    // The message's hash is a predictable ID, unless another key or hash function has taken it.
    const first = this.#results.get(resultAddress(messageHash)) ?? signed;
    const requestId =
      first.publicKey === signed.publicKey && first.hash === signed.hash
        ? messageHash
        : (
            await sha256(utf8.encode(`${key} ${messageHash} ${signed.hash} ${signed.path}`))
          ).toHex();
    const address = resultAddress(requestId);
    const { digest: _, ...fields } = { ...signed, address, requestId, key, keyId, messageHash };
    this.#results.set(address, { ...fields, verified: true, record: '' });
    return {
      ...signed,
      messageHash,
      signers: [PEER],
      sessionId: requestId,
      requestId,
      attempts: 1,
      cached: false,
      address,
      elapsedMs: this.#clock.now() - since,
    };
  }

  async #result({
    address = '',
    message,
    encoding,
  }: Partial<Routes['POST /v1/results/verify']['body']>): Promise<Result> {
    if (!/^ucxl:\/\/mpc:sign@[^/]+\/result$/.test(address))
      throw new BzzzError('INVALID_ADDRESS', `${address} is not the address of a signature`);
    const found = this.#results.get(address);
    if (found === undefined) throw new BzzzError('NOT_FOUND', `no signature found at ${address}`);
    if (message === undefined) return found;
    const bytes = decodeMessage(message, encoding);
    if ((await sha256(bytes)).toHex() === found.messageHash) return found;
    throw new BzzzError('BAD_REQUEST', 'the result is for a different message');
  }

  async #write(
    given: string,
    query: Query,
    content: Uint8Array | undefined,
    lease?: Lease,
  ): Promise<Put> {
    const own = await agentOf(PEER);
    const address = await canonicalOf(given);
    const ttlMs = lease?.ttlMs ?? (query.has('ttlMs') ? Number(query.get('ttlMs')) : undefined);
    checkTtl(ttlMs);
    if (address === undefined || !CONCRETE.test(address) || address.length > LIMITS.addressBytes) {
      throw new BzzzError('INVALID_ADDRESS', `invalid address ${given}`);
    }
    const writer = writerOf(address);
    if (writer !== own && !address.startsWith(`ucxl://${SHARED}:`)) {
      throw new BzzzError('REFUSED_BY_POLICY', `this host is not allowed to write to ${address}`, {
        details: { own },
      });
    }
    const pin = content === undefined ? null : await pinOf(content);
    // There is no await below this point, so concurrent writes to one address cannot interleave.
    const existing = this.#versions.filter((version) => version.address === address);
    const request = query.get('request') ?? '';
    const before = existing.find((one) => request !== '' && one.request === request);
    const newest = existing.at(-1)?.version ?? 0;
    const wanted = query.get('ifVersion');
    if (before === undefined && wanted !== null && Number(wanted) !== newest) {
      throw new BzzzError('CONFLICT', `the latest version of ${address} is ${newest}`, {
        details: { newest },
      });
    }
    const keep = query.get('keep') ?? (ttlMs && 1);
    if (before === undefined && keep) this.#setKeep(address, keep);
    const version =
      before ??
      this.#add(
        {
          address,
          version: newest + 1,
          pin,
          request,
          kind: pin === null ? 'rm' : 'put',
          bytes: content ?? new Uint8Array(),
          ...(lease && { lease }),
        },
        ttlMs,
      );
    const document = {
      version: version.version,
      ack: (query.get('ack') ?? 'quorum') as Put['ack'],
      pending: 0,
    };
    if (version.pin === null) return { ...document, address, holders: [PEER] };
    const chosen = address.replace(/^ucxl:\/\/[^/]+/, `$&/*=${version.pin}`);
    return { ...document, address: chosen, pin: version.pin, holders: [PEER] };
  }

  async #purge(request: { address: string; ifVersion?: number }): Promise<Purged> {
    const { address: given, ifVersion } = request;
    const address = await canonicalOf(given);
    const own = this.#versions.filter((one) => one.address === address);
    if (address === undefined || own.length === 0) throw notFound(given);
    const purged = own.filter(({ pin }) => pin !== null);
    const isNew = purged.some(({ isPurged }) => isPurged !== true);
    const condition = new URLSearchParams(ifVersion === undefined ? '' : `ifVersion=${ifVersion}`);
    if (isNew) await this.#write(address, condition, undefined);
    for (const one of purged) one.isPurged = true;
    const pins = new Set(purged.flatMap(({ pin }) => pin ?? []));
    const kept = [...pins].flatMap((pin) => {
      const live = this.#versions.filter((one) => one.pin === pin && one.isPurged !== true);
      const addresses = [...new Set(live.map((one) => one.address))];
      return live.length === 0 ? [] : { pin, addresses };
    });
    const counts = { versions: purged.length, contents: pins.size - kept.length };
    const version = own.length + Number(isNew);
    return { address, version, ...counts, kept, erased: [PEER], pending: [] };
  }

  #latest(address: string | undefined): Version | undefined {
    return this.#versions.findLast((one) => one.address === address);
  }

  #setKeep(address: string, keep: number | string): void {
    if (keep === 'all') this.#keep.delete(address);
    else this.#keep.set(address, Number(keep));
  }

  /** Drops the versions that an address does not keep, and returns the number of the oldest other one. */
  #drop(address: string): number {
    const live = this.#versions.filter((one) => one.address === address && !one.isDropped);
    for (const one of live.splice(0, live.length - (this.#keep.get(address) ?? live.length)))
      one.isDropped = true;
    return live[0]?.version ?? 1;
  }

  async #compact({
    address: given,
    keep,
  }: Pick<Compacted, 'address' | 'keep'>): Promise<Compacted> {
    const latest = this.#latest(await canonicalOf(given));
    if (latest === undefined) throw notFound(given);
    const { address, version } = latest;
    this.#setKeep(address, keep);
    return { address, version, keep, first: this.#drop(address) };
  }

  async #lock(route: string, body: LockBody, signal: AbortSignal): Promise<unknown> {
    const { owner = '', token, ttlMs = 0, waitMs = 0 } = body;
    const address = (await canonicalOf(body.address)) ?? body.address;
    const since = this.#clock.now();
    for (;;) {
      const { version = 0, pin = null, lease: held } = this.#latest(address) ?? {};
      const own = held?.owner === owner && held.token === (token ?? held.token) ? held : undefined;
      const waitedMs = Math.floor(this.#clock.now() - since);
      const write = (lease?: Lease) =>
        this.#write(
          address,
          new URLSearchParams(`ifVersion=${version}`),
          lease && new Uint8Array(),
          lease,
        ).catch((thrown: unknown) => {
          if (toBzzzError(thrown).code !== 'CONFLICT') throw thrown;
        });
      if (route.endsWith('release')) {
        if (!own || (await write())) return { address, released: own !== undefined };
      } else if (own || (pin === null && token === undefined)) {
        const lease = own ?? { owner, token: version + 1, ttlMs };
        if (await write(lease))
          return { address, token: lease.token, ttlMs: lease.ttlMs, waitedMs };
      } else if (token !== undefined) throw new BzzzError('GONE', `the lock ${address} was lost`);
      else if (held === undefined)
        throw new BzzzError('BAD_REQUEST', `cannot lock ${address}: it holds an ordinary file`);
      else if (waitedMs < waitMs) await this.#change(signal, waitMs - waitedMs);
      else throw new BzzzError('CONFLICT', `the lock ${address} is held by another owner`);
      signal.throwIfAborted();
    }
  }

  #add(version: Omit<Version, 'n' | 'time'>, ttlMs?: number): Version {
    const time = new Date(this.#clock.wallMs()).toISOString();
    const added = { ...version, n: this.#versions.length + 1, time };
    const { address } = added;
    this.#versions.push(added);
    this.#drop(address);
    if (ttlMs !== undefined) {
      const deletion = { address, pin: null, kind: 'rm', bytes: new Uint8Array() } as const;
      this.#clock.after(ttlMs, () => {
        if (this.#latest(address) === added)
          this.#add({ ...deletion, version: added.version + 1, request: '', expired: true });
      });
    }
    this.#watchers.emit();
    return added;
  }

  async #find(address: string) {
    const canonical = await canonicalOf(address);
    const found = this.#versions.findLast(
      (one) =>
        one.address === canonical || (one.pin === address && !one.isPurged && !one.isDropped),
    );
    if (found === undefined) throw notFound(address);
    const { version, pin, bytes, time } = found;
    if (pin === null)
      throw new BzzzError('GONE', `${address} was deleted`, { details: { version } });
    return {
      address: found.address,
      version,
      pin,
      bytes,
      time,
      size: bytes.length,
      writer: PEER,
      type: 'application/octet-stream',
      source: 'local',
      stale: false,
      holders: [PEER],
    };
  }

  #discover(pattern: string, query: Query): Routes['GET /v1/records/discover']['result'] {
    const newest = new Map(this.#versions.map((version) => [version.address, version]));
    const found = [...newest.values()]
      .filter(({ address, pin }) => pin !== null && matchesPattern(pattern, address))
      .map((one) => {
        const { address, version, pin, time } = one;
        return { address, version, pin, time, writer: PEER, ...inlineValue(one, query) };
      });
    const cursor = `mock.${this.#versions.length}`;
    return { found, cursor, partial: false, unasked: [], next: null };
  }

  #publish({ channel, message }: Routes['POST /v1/channels/publish']['body']): Published {
    checkChannelName(channel);
    // Encode the message only to throw the same errors for an invalid one as the real client.
    messageBytes(message);
    const time = new Date(this.#clock.wallMs()).toISOString();
    this.#subscribers.emit({
      kind: 'message',
      channel,
      sender: 'mock',
      peerId: PEER,
      time,
      message,
    });
    return { channel, recipients: [], unreachable: [], warnings: [] };
  }

  #subscribe(query: Query, { signal }: HostRequest): HostResponse {
    const channel = query.get('channel') ?? '';
    checkChannelName(channel);
    const queue = new BoundedQueue<ChannelMessage>(SUBSCRIBER_QUEUE);
    const unsubscribe = this.#subscribers.add((one) => {
      if (one.channel === channel) queue.push(one);
    });
    onAbort(() => {
      unsubscribe();
      queue.close();
    }, signal);
    return streamResponse(200, 'text/event-stream', this.#frames(channelEvents(queue)));
  }

  /** Formats events, with a heartbeat whenever there is none for a while. */
  async *#frames(events: AsyncIterator<{ readonly kind: string }>): AsyncGenerator<Uint8Array> {
    let next = events.next();
    for (;;) {
      let cancel = (): void => undefined;
      const heartbeat = new Promise<void>((done) => {
        cancel = this.#clock.after(HEARTBEAT_MS, done);
      });
      const result = await Promise.race([next, heartbeat]).finally(cancel);
      if (!result) yield utf8.encode(': alive\n\n');
      else if (result.done) return;
      else {
        yield utf8.encode(`event: ${result.value.kind}\ndata: ${JSON.stringify(result.value)}\n\n`);
        next = events.next();
      }
    }
  }

  #watch(query: Query, { headers, signal }: HostRequest): HostResponse {
    const after = headers?.['last-event-id'] ?? query.get('from') ?? undefined;
    const from = after === undefined ? this.#versions.length : Number(after.split('.')[1]);
    return streamResponse(200, 'text/event-stream', this.#feed(query, from, signal));
  }

  async *#feed(query: Query, from: number, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    const pattern = toPattern(query.get('address') ?? '');
    const skipped = new Set<string>();
    let n = from;
    while (!signal.aborted) {
      yield utf8.encode(`id: mock.${n}\n: alive\n\n`);
      for (; n < this.#versions.length; n++) {
        const found = this.#versions[n];
        if (found === undefined || !matchesPattern(pattern, found.address)) continue;
        const { address, version, pin, kind, expired, isDropped } = found;
        if (isDropped) {
          skipped.add(address);
          continue;
        }
        const event = {
          ...{ address, version, pin, kind, expired, cursor: `mock.${n + 1}` },
          ...inlineValue(found, query),
          ...(skipped.delete(address) && { lagged: true }),
        };
        yield utf8.encode(`id: mock.${n + 1}\nevent: ${kind}\ndata: ${JSON.stringify(event)}\n\n`);
      }
      await this.#change(signal);
    }
  }

  /** Resolves at the next write, or after `ms`. */
  async #change(signal: AbortSignal, ms = HEARTBEAT_MS): Promise<void> {
    await new Promise<void>((done) => {
      const end = (): void => {
        timer();
        unsubscribe();
        signal.removeEventListener('abort', end);
        done();
      };
      const timer = this.#clock.after(ms, end);
      const unsubscribe = this.#watchers.add(end);
      signal.addEventListener('abort', end, { once: true });
      if (signal.aborted) end();
    });
  }
}

async function pinOf(bytes: Uint8Array): Promise<string> {
  return `b${base32(new Uint8Array([...CID_HEAD, ...(await sha256(bytes))]))}`;
}

const streamResponse = (
  status: number,
  type: string,
  chunks: AsyncIterable<Uint8Array>,
): HostResponse => ({
  status,
  type,
  chunks,
});

async function* once(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  yield bytes;
}

const respond = (status: number, type: string, bytes: Uint8Array): HostResponse =>
  streamResponse(status, type, once(bytes));
