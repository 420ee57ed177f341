/**
 * The platform-independent implementation of the client's public interface, `Connector`. The entry
 * points in `node/` and `browser/` supply the transport and the storage for queued writes.
 * @module
 */

import type { Backend } from '../base/backend-names.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import type { Clock } from '../base/ports.ts';
import { explicitConsistency } from '../base/previous-release.ts';
import { bodyOf, bytesOf, msOf } from './arguments.ts';
import { subscription } from './channels.ts';
import { ConnectionStatus } from './connection-status.ts';
import {
  type Call,
  Dispatcher,
  type DispatcherDeps,
  type HostChoice,
  type RunCall,
} from './dispatcher.ts';
import type { Host } from './host.ts';
import { allKeys } from './key-pages.ts';
import { decryptInput, encryptInput, keyPath, verifyInput } from './key-requests.ts';
import { KEY_NAME_HEADER } from './key-selection.ts';
import { followLeaders } from './leaders.ts';
import { holdLock, type LockRequest } from './locks.ts';
import type { QueuedWrite } from './outbox-policy.ts';
import { Records } from './records.ts';
import { type QueryValues, queryText, readJson, requestLine } from './responses.ts';
import { type CallKind, isUnavailable } from './retry-policy.ts';
import { ALWAYS_RETRIED } from './routes/declared.ts';
import { checkRecipient } from './secrets.ts';
import { sendKeyRequest } from './send-key-request.ts';
import { Signatures } from './signatures.ts';
import { EventStream } from './streams.ts';
import type {
  CallOptions,
  Change,
  ChannelEvent,
  Compacted,
  CompactOptions,
  Connector,
  ConnectorOptions,
  Content,
  CreateKeyOptions,
  Download,
  EncryptionOptions,
  EventOptions,
  ExportFormat,
  ExportKeyOptions,
  Health,
  Key,
  Leader,
  Listing,
  ListKeysOptions,
  ListOptions,
  Lock,
  LockOptions,
  Metrics,
  NodeEvent,
  Published,
  Purged,
  PurgeOptions,
  PutOptions,
  ReadOptions,
  Result,
  ResultOptions,
  RouteInput,
  Routes,
  Signature,
  SignOptions,
  SubscribeOptions,
  UpdateOptions,
  UploadOptions,
  VerifyOptions,
  WatchEvent,
  WatchOptions,
  WriteOptions,
  Written,
} from './types.ts';
import { update } from './update.ts';
import type { WriteStore } from './write-store.ts';

/** The parts that differ between Node and browsers. */
export interface Platform
  extends Pick<DispatcherDeps, 'race' | 'anyHost' | 'updateHosts' | 'defer'> {
  readonly hosts: readonly Host[];
  readonly clock: Clock;
  /** A clock for background work. Its timers do not keep the process alive. */
  readonly idleClock: Clock;
  readonly random: (length: number) => Uint8Array;
  readonly store: WriteStore;
  /** Stays with one host while it works, instead of balancing the load. */
  readonly isSticky?: boolean;
  /** Aborted by `close`. Every running call listens to it. */
  readonly closed?: AbortController;
  /** Shows a warning to the user. */
  readonly warn?: (text: string) => void;
}

export const DEFAULT_TIMEOUT_MS = 5_000;
/**
 * The default timeout of routes that change something. It is longer, because most of them wait for
 * other hosts.
 */
const MUTATION_TIMEOUT_MS = 60_000;
const RETRIES = 3;
const RECONNECT_MS = 30_000;
const PROBE_MS = 1_000;
const LOCK_TTL_MS = 10_000;

/** Connects to daemons lazily, at the first call. */
export class Client implements Connector {
  readonly #options: {
    readonly backend: Backend;
    readonly timeoutMs: number;
    readonly hasTimeout: boolean;
  };
  readonly #platform: Platform;
  readonly #status: ConnectionStatus;
  readonly #dispatcher: Dispatcher;
  readonly #records: Records;
  readonly #signatures: Signatures;
  /** The number of distinct daemons that a call could reach. */
  readonly #daemons: number;
  readonly #closed: AbortController;
  /** How long `watch` and `subscribe` keep reconnecting by default. */
  readonly #reconnectMs: number;

  constructor(options: ConnectorOptions, platform: Platform) {
    const { backend = 'real', timeoutMs = DEFAULT_TIMEOUT_MS, retryAttempts = RETRIES } = options;
    this.#options = { backend, timeoutMs, hasTimeout: options.timeoutMs !== undefined };
    this.#platform = platform;
    this.#closed = platform.closed ?? new AbortController();
    const { hosts, race, anyHost, updateHosts, defer, clock, idleClock, random, store, warn } =
      platform;
    const closed = this.#closed.signal;
    // Count the daemons. An API token belongs to one daemon, so each distinct token counts as one,
    // however many endpoints use it. An endpoint without tokens also counts as one.
    const reach = new Map(hosts.map(({ id, tokens }) => [id, tokens?.length ? tokens : [id]]));
    this.#daemons = new Set([...reach.values()].flat()).size;
    this.#status = new ConnectionStatus(backend, {
      clock: idleClock,
      probe: () => this.#probe(),
      onReachable: () => this.#records.outbox.retryNow(),
    });
    const jitter = (): number => (random(1)[0] ?? 0) / 256;
    const report = this.#status.report.bind(this.#status);
    this.#dispatcher = new Dispatcher(
      { retryAttempts, isSticky: platform.isSticky === true },
      { hosts, race, anyHost, updateHosts, defer, clock, jitter, report, warn, closed },
    );
    const run: RunCall = (call, fallback) => this.#run(call, fallback);
    const isHybrid = backend === 'hybrid';
    this.#reconnectMs = isHybrid ? Number.POSITIVE_INFINITY : RECONNECT_MS;
    this.#signatures = new Signatures(run, isHybrid);
    this.#records = new Records({
      run,
      anyHost,
      dispatcher: this.#dispatcher,
      clock,
      idleClock,
      random,
      store,
      timeoutMs,
      hasTotalTimeout: this.#options.hasTimeout,
      isHybrid,
      hasFallenBack: () => this.#status.hasFallenBack,
      reconnectMs: this.#reconnectMs,
      isDown: () => this.#status.isDown,
    });
  }

  /** The defaults and their checks are too large for the browser bundle. */
  async createKey(_name: string, _options?: CreateKeyOptions): Promise<Key> {
    throw new BzzzError('NOT_SUPPORTED', 'createKey is not available in browsers', {
      hint: "create the key in Node.js, or use call('POST /v1/keys')",
    });
  }

  async key(name: string, options: CallOptions = {}): Promise<Key> {
    return this.call('GET /v1/keys/{name}', { ...options, path: keyPath(name) });
  }

  keys(options: ListKeysOptions = {}): AsyncGenerator<Key, void, undefined> {
    return allKeys(this, options);
  }

  async exportKey(
    key: string,
    format: ExportFormat,
    { path, network, ...options }: ExportKeyOptions = {},
  ): Promise<string> {
    const input = { ...options, path: keyPath(key), query: { format, path, network } };
    return (await this.call('GET /v1/keys/{name}/export', input)).text.trimEnd();
  }

  async verify(
    key: string,
    message: Uint8Array | string,
    signature: Uint8Array | string,
    options: VerifyOptions = {},
  ): Promise<boolean> {
    const input = verifyInput(key, message, signature, options);
    return (await this.call('POST /v1/keys/{name}/verify', input)).valid;
  }

  async encrypt(
    key: string,
    plaintext: Uint8Array | string,
    options: EncryptionOptions = {},
  ): Promise<string> {
    const input = encryptInput(key, plaintext, options);
    return (await this.call('POST /v1/keys/{name}/encrypt', input)).ciphertext;
  }

  async decrypt(
    key: string,
    ciphertext: Uint8Array | string,
    options: EncryptionOptions = {},
  ): Promise<Uint8Array> {
    const result = await this.call('POST /v1/decrypt', decryptInput(key, ciphertext, options));
    return Uint8Array.fromBase64(result.plaintext);
  }

  leader(options: CallOptions = {}): Promise<Leader> {
    return this.call('GET /v1/leader', options);
  }

  leaders({
    signal,
    patienceMs = this.#reconnectMs,
  }: SubscribeOptions = {}): AsyncGenerator<Leader, void, undefined> {
    const read = (): Promise<Leader> => this.leader({ signal });
    const { clock } = this.#platform;
    return followLeaders({ signal, patienceMs }, { read, clock, closed: this.#closed.signal });
  }

  async sign(
    key: string,
    message: Uint8Array | string,
    options: SignOptions & HostChoice = {},
  ): Promise<Signature> {
    this.#platform.anyHost?.check('POST', '', { share: options.share });
    checkRecipient({ share: options.share }, this.#daemons);
    return this.#signatures.sign(key, bytesOf('message', message), options);
  }

  async result(address: string, given: ResultOptions = {}): Promise<Result> {
    const { message, ...options } = given;
    if (message === undefined)
      return this.call('GET /v1/results', { ...options, query: { address } });
    const body = { address, message: bytesOf('message', message).toHex() };
    return this.call('POST /v1/results/verify', { ...options, body });
  }

  get(address: string, options: ReadOptions = {}): Promise<Content> {
    return this.#records.get(address, options);
  }

  async put(
    address: string,
    content: Uint8Array | string,
    options: PutOptions = {},
  ): Promise<Written> {
    return this.#records.write('put', address, bodyOf('content', content), options);
  }

  update(address: string, change: Change, options: UpdateOptions = {}): Promise<Content> {
    const { clock, random } = this.#platform;
    const { timeoutMs } = this.#options;
    return update(address, change, options, { records: this.#records, clock, random, timeoutMs });
  }

  list(prefix: string, options: ListOptions = {}): Promise<Listing> {
    return this.#records.list(prefix, options);
  }

  async compact(given: string, { keep, ...options }: CompactOptions): Promise<Compacted> {
    const address = await this.#records.targetOf(given, options);
    return this.call('POST /v1/records/compact', { ...options, body: { address, keep } });
  }

  async lock(name: string, options: LockOptions = {}): Promise<Lock> {
    const { ttl = LOCK_TTL_MS, wait, signal, patienceMs } = options;
    const { clock, random } = this.#platform;
    const times = {
      ttlMs: msOf('ttl', ttl),
      waitMs: wait === undefined ? undefined : msOf('wait', wait),
    };
    const address = await this.#records.targetOf(name, { signal });
    return holdLock(
      { ...times, address, owner: random(16).toHex(), signal, patienceMs },
      { send: (request) => this.#sendLockRequest(request), clock, closed: this.#closed.signal },
    );
  }

  /** Bypasses the offline mode of the `hybrid` backend, which could outlast a lease. */
  #sendLockRequest({ action, body, hostMs, signal }: LockRequest): Promise<unknown> {
    return this.#dispatcher.run({
      kind: 'read',
      method: 'POST',
      path: `/v1/locks/${action}`,
      body: bytesOf('body', JSON.stringify(body)),
      headers: () => JSON_TYPE,
      signal,
      timeoutMs: hostMs * Math.max(1, this.#dispatcher.ordered.length),
      retryAttempts: 0,
      isLong: action === 'acquire',
      read: readJson,
    });
  }

  upload(address: string, content: Blob, options: UploadOptions = {}): Promise<Written> {
    return this.#records.write('put', address, content, options);
  }

  download(address: string, options: ReadOptions = {}): Promise<Download> {
    return this.#records.download(address, options);
  }

  rm(address: string, options: WriteOptions = {}): Promise<Written> {
    return this.#records.write('rm', address, new Uint8Array(), options);
  }

  purge(address: string, options: PurgeOptions = {}): Promise<Purged> {
    return this.#records.purge(address, options);
  }

  watch(pattern: string, options: WatchOptions = {}): AsyncGenerator<WatchEvent, void, undefined> {
    return this.#records.watch(pattern, options);
  }

  events(options: EventOptions = {}): AsyncGenerator<NodeEvent, void, undefined> {
    const { after, signal, follow = true, patienceMs, kind, session, state, role } = options;
    const query = { kind, session, state, role, follow: follow ? 1 : 0 };
    const stream = new EventStream(
      {
        path: `/v1/events${queryText(query)}`,
        after,
        signal,
        isPortable: false,
        isEndless: follow,
        reconnectMs: patienceMs ?? RECONNECT_MS,
      },
      this.#dispatcher,
      this.#platform.clock,
    );
    return stream.events();
  }

  publish(channel: string, message: string, options: CallOptions = {}): Promise<Published> {
    const { signal, timeoutMs = this.#options.timeoutMs } = options;
    const body = { channel, message };
    return this.call('POST /v1/channels/publish', { signal, timeoutMs, body });
  }

  subscribe(
    channel: string,
    { signal, patienceMs }: SubscribeOptions = {},
  ): AsyncGenerator<ChannelEvent, void, undefined> {
    const reconnectMs = patienceMs ?? this.#reconnectMs;
    return subscription(channel, (path) =>
      new EventStream(
        { path, signal, isPortable: false, isEndless: true, reconnectMs },
        this.#dispatcher,
        this.#platform.clock,
      ).events(),
    );
  }

  call<R extends keyof Routes>(route: R, input?: RouteInput<R>): Promise<Routes[R]['result']> {
    const cluster = { unchecked: this.send.bind(this) };
    return sendKeyRequest(cluster, route, input ?? {}, (request) =>
      this.send(route, request as RouteInput<R>),
    );
  }

  /** @param host sends the request to this host alone, without retries. */
  protected async send<R extends keyof Routes>(
    route: R,
    input?: RouteInput<R>,
    host?: Host,
  ): Promise<Routes[R]['result']> {
    const given: CallOptions & HostChoice & Partial<Record<'path' | 'query' | 'body', unknown>> =
      input ?? {};
    const headers: Readonly<Record<string, string>> | undefined = Object(input).headers;
    const [method, path] = requestLine(route, Object(given.path));
    const { anyHost } = this.#platform;
    const values = (given.query ?? {}) as QueryValues;
    const query = queryText({
      ...values,
      ...explicitConsistency(route, values, Object(given.body)),
    });
    const kind = anyHost?.kindOf(method, path + query, given.body) ?? kindOf(route);
    const {
      timeoutMs = kind === 'read' ? this.#options.timeoutMs : MUTATION_TIMEOUT_MS,
      signal,
      body,
    } = given;
    if (anyHost) anyHost.check(method, path, body);
    else checkRecipient(body, this.#daemons);
    const call: Call<Routes[R]['result']> = {
      kind,
      method,
      signal,
      timeoutMs,
      path: path + query,
      isPatient: given.timeoutMs === undefined && !(kind === 'read' && this.#options.hasTimeout),
      isLong: kind === 'sign',
      key: headers?.[KEY_NAME_HEADER] ?? Object(body).key,
      isEligible: given.isEligible,
      daemonMs: kind === 'sign' ? Object(body).timeoutMs : undefined,
      ...(body === undefined
        ? {}
        : {
            body: bytesOf('body', JSON.stringify(body)),
            headers: () => ({ ...JSON_TYPE, ...headers }),
          }),
      read: async (response) => (await readJson(response)) as Routes[R]['result'],
    };
    return host
      ? this.#dispatcher.runOn(this.#platform.hosts.indexOf(host), call)
      : this.#run(call);
  }

  /** For the API agent, which relays requests. */
  get dispatcher(): Dispatcher {
    return this.#dispatcher;
  }

  pending(): Promise<readonly QueuedWrite[]> {
    return this.#records.outbox.list();
  }

  retry(id: string): Promise<void> {
    return this.#records.outbox.retry(id);
  }

  drop(id: string): Promise<void> {
    return this.#records.outbox.drop(id);
  }

  settled(signal?: AbortSignal): Promise<boolean> {
    return this.#records.outbox.settled(signal);
  }

  health(): Health {
    return this.#status.health(this.#dispatcher.loads, this.#dispatcher.busy?.message);
  }

  metrics(): Metrics {
    return this.#status.metrics();
  }

  async close(): Promise<void> {
    this.#closed.abort();
    this.#status.close();
    await this.#records.outbox.close();
    for (const host of this.#platform.hosts) host.close();
  }

  /**
   * Runs a call and records it in the metrics. If no daemon responds and the client's backend is
   * `hybrid` (daemons with an offline fallback), `fallback` serves the call.
   */
  async #run<T>(call: Call<T>, fallback?: () => Promise<T | undefined>): Promise<T> {
    const { clock } = this.#platform;
    const since = clock.now();
    const by = this.#options.backend === 'mock' ? 'mock' : 'real';
    let error = this.#dispatcher.busy ?? noDaemonError();
    if (!this.#status.hasFallenBack) {
      try {
        const result = await this.#dispatcher.run(call);
        this.#status.count(by, clock.now() - since, true);
        return result;
      } catch (thrown) {
        error = toBzzzError(thrown);
        const isServed = !isUnavailable(error);
        this.#status.count(by, clock.now() - since, isServed);
        // The fallback is for outages. A call that got no turn must not be written later.
        if (isServed || error.details.queued || this.#options.backend !== 'hybrid') throw error;
      }
    }
    if (fallback === undefined) throw error;
    const begin = clock.now();
    const own = await fallback();
    this.#status.count('mock', clock.now() - begin, own !== undefined);
    if (own === undefined) throw error;
    return own;
  }

  async #probe(): Promise<boolean> {
    const probes = this.#platform.hosts.map((_, index) =>
      this.#dispatcher.runOn(index, {
        kind: 'read',
        method: 'GET',
        path: '/livez',
        timeoutMs: PROBE_MS,
        read: readJson,
      }),
    );
    return Promise.any(probes).then(
      () => true,
      () => false,
    );
  }
}

const JSON_TYPE = { 'content-type': 'application/json' };

const noDaemonError = (): BzzzError =>
  new BzzzError('DAEMON_UNREACHABLE', 'no daemon is reachable', {
    why: 'the client retries all endpoints every 2 s',
    hint: 'check `bzzz status` and the `endpoints` option',
    details: { sent: false },
  });

/** A token has its own rights on each host, so `call` repeats only what changes nothing. A PSBT fails over like `sign`. */
function kindOf(route: string): CallKind {
  if (route === 'POST /v1/sign/psbt') return 'sign';
  return route.startsWith('GET ') || ALWAYS_RETRIED.includes(route) ? 'read' : 'other';
}
