/**
 * Failover for the command line, by the client library's retry policy. Unlike the library, it does
 * not balance load: a command stays with one host for as long as that host works, so that it reads
 * its own writes and finds its own sessions.
 * @module
 */
import { randomBytes } from 'node:crypto';
import { type BzzzError, toBzzzError } from '../../base/errors.ts';
import { pause } from '../../base/pause.ts';
import { hostClock } from '../../client/host-clock.ts';
import { type Connection, dial } from '../../client/node/dial.ts';
import type { Endpoint } from '../../client/node/endpoints.ts';
import { attemptDelayMs, raceAttempts } from '../../client/node/happy-eyeballs.ts';
import { fieldsOf, witnessesOf } from '../../client/node/known-hosts.ts';
import type { Login } from '../../client/node/login.ts';
import { callHost } from '../../client/node/pinned-call.ts';
import { queryText } from '../../client/responses.ts';
import {
  checkAnyHost,
  failedBeforeHolders,
  isHostRefusal,
  isKeyOperation,
  isWrite,
  kindOfRequest,
  mostTelling,
  shouldFailOver,
} from '../../client/retry-policy.ts';
import { interrupted } from '../../client/signals.ts';
import type { ClientCall } from './routes.ts';

interface FailoverRequest {
  readonly method: string;
  readonly path: string;
  readonly call: ClientCall;
  /** The timeout of all attempts together. */
  readonly limitMs: number;
  readonly signal: AbortSignal | undefined;
}

export interface Attempt {
  readonly endpoint: Endpoint;
  readonly call: ClientCall;
  readonly connection?: Connection;
  /** Aborts if the host stops responding. */
  readonly signal?: AbortSignal;
}

export interface Failover {
  /** In the order in which they are tried. */
  readonly endpoints: readonly Endpoint[];
  run<T>(request: FailoverRequest, send: (attempt: Attempt) => Promise<T>): Promise<T>;
  /** Returns the hosts that can confirm a response, unless the user has chosen the hosts. */
  witnesses?(): Promise<readonly Endpoint[] | undefined>;
}

/** The interval and the timeout of the liveness check during a request. */
const LIVENESS = { intervalMs: 2_000, timeoutMs: 5_000 } as const;
/** The head start of a host that this command has used, so that a slow handshake does not move it. */
const STICKY_MS = 2_000;
/** No attempt starts with less time than this. */
const MIN_ATTEMPT_MS = 250;

/** Fails over between the hosts of a login. */
export class LoginFailover implements Failover {
  readonly #login: Login;
  readonly #selected: readonly string[];
  #endpoints: readonly Endpoint[];
  /** The id of the host that has served this command. */
  #current: string | undefined;

  /** @param selected the hosts that the user has named, if any. */
  constructor(login: Login, selected: readonly string[]) {
    this.#login = login;
    this.#selected = selected;
    this.#endpoints = login.endpoints(selected);
    login.changes.add(() => {
      if (selected.length === 0) this.#endpoints = login.endpoints();
    });
  }

  get endpoints(): readonly Endpoint[] {
    const rank = ({ id }: Endpoint): number => (id === this.#current ? 0 : 1);
    return this.#endpoints.toSorted((a, b) => rank(a) - rank(b));
  }

  async run<T>(request: FailoverRequest, send: (attempt: Attempt) => Promise<T>): Promise<T> {
    const { method, limitMs, signal } = request;
    const call = withIdempotencyKey(request);
    const path = request.path + queryText(call.query ?? {});
    if (this.#selected.length !== 1) checkAnyHost(method, path, call.json);
    const kind = kindOfRequest(method, path, call.json);
    const daemonMs = Number(fieldsOf(call.json).timeoutMs ?? call.query?.timeoutMs) || undefined;
    // A renewal may ask for a passphrase, which must not count toward the timeout.
    await this.#login.loginKey(Date.now() + (daemonMs ?? 0));

    const since = performance.now();
    const errors: BzzzError[] = [];
    let left = this.endpoints;
    const [first] = left;
    for (let spentMs = 0; left.length > 0; ) {
      const winner = await this.#connect(left, signal, errors);
      if (winner === undefined) break;
      const { endpoint, connection } = winner;
      left = left.filter((other) => other !== endpoint);
      // Progress reports must come from the host that has the session.
      if (isKeyOperation(method, path)) this.#current = endpoint.id;
      const watch = left.length > 0 && kind !== 'other' ? watchLiveness(endpoint) : undefined;
      try {
        const shortened = withLessTime({ ...call, timeoutMs: limitMs }, spentMs);
        const attempt = { ...winner, call: shortened, ...(watch && { signal: watch.signal }) };
        const result = await send(attempt).finally(watch?.stop);
        this.#current ??= endpoint.id;
        if (endpoint !== first) await this.#moveTo(endpoint);
        await this.#login.settled();
        return result;
      } catch (thrown) {
        connection.socket.destroy();
        if (signal?.aborted) throw interrupted();
        const error = toBzzzError(watch?.signal.aborted ? watch.signal.reason : thrown);
        if (!shouldFailOver(kind, error) && !isHostRefusal(method, path, error)) {
          if (endpoint !== first) await this.#moveTo(endpoint);
          throw error;
        }
        errors.push(error);
      }
      // The timeout of a transfer restarts with its progress, and so with each host.
      if (call.onProgress === undefined) spentMs = Math.ceil(performance.now() - since);
      if (left[0] && Math.min(limitMs, daemonMs ?? limitMs) - spentMs < MIN_ATTEMPT_MS) {
        // This host has used up the time, so the next command starts with another.
        await this.#moveTo(left[0]);
        break;
      }
    }
    throw mostTelling(errors);
  }

  async witnesses(): Promise<readonly Endpoint[] | undefined> {
    const isSingle = this.#endpoints.length < 2 && this.#login.linkedHosts.length < 2;
    if (this.#selected.length > 0 || isSingle) return undefined;
    await this.#login.loginKey();
    const hosts = witnessesOf(this.#login.linkedHosts, this.#login.link.hosts);
    return this.#endpoints.filter(({ peerId }) => hosts.some((host) => host.peerId === peerId));
  }

  async #moveTo(endpoint: Endpoint): Promise<void> {
    this.#current = endpoint.id;
    if (this.#selected.length === 0) await this.#login.prefer(endpoint);
  }

  /** Happy Eyeballs across hosts. If none connects, their errors are added to `errors`. */
  async #connect(
    endpoints: readonly Endpoint[],
    signal: AbortSignal | undefined,
    errors: BzzzError[],
  ) {
    const attempts = endpoints.map((endpoint) => ({
      headStartMs: endpoint.id === this.#current ? STICKY_MS : attemptDelayMs(endpoints.length),
      start: async (lost: AbortSignal) => ({
        endpoint,
        connection: await dial(endpoint, { signal: lost }),
      }),
    }));
    try {
      return await raceAttempts(attempts, {
        clock: hostClock,
        signal,
        discard: ({ connection }) => connection.socket.destroy(),
      });
    } catch (thrown) {
      if (!(thrown instanceof AggregateError)) throw interrupted();
      errors.push(...thrown.errors.map((error) => toBzzzError(error)));
      return undefined;
    }
  }
}

/**
 * Fails over between the hosts of a token file, to encrypt or decrypt. Each token has its own
 * scopes, and may count as its host's approval, so a request that may have reached the holders
 * stays with its host.
 */
export class TokenFailover implements Failover {
  endpoints: readonly Endpoint[];
  readonly #onSkip: (error: BzzzError) => unknown;

  constructor(endpoints: readonly Endpoint[], onSkip: (error: BzzzError) => unknown) {
    this.endpoints = endpoints;
    this.#onSkip = onSkip;
  }

  async run<T>(request: FailoverRequest, send: (attempt: Attempt) => Promise<T>): Promise<T> {
    const { method, path, call, signal } = request;
    const [endpoint, ...others] = this.endpoints as [Endpoint, ...Endpoint[]];
    try {
      return await send({ endpoint, call });
    } catch (thrown) {
      const isLookup = method === 'GET' && path.startsWith('/v1/keys/');
      if (!isLookup && !isKeyOperation(method, path)) throw thrown;
      const error = toBzzzError(thrown);
      if (others.length === 0 || signal?.aborted || !(isLookup || failedBeforeHolders(error))) {
        this.endpoints = [endpoint];
        throw thrown;
      }
      await this.#onSkip(error);
      this.endpoints = others;
      return this.run(request, send);
    }
  }
}

function withIdempotencyKey({ method, path, call }: FailoverRequest): ClientCall {
  const given = call.query?.request ?? fieldsOf(call.json).request;
  if (given !== undefined || path.includes('?') || !isWrite(method, path)) return call;
  return { ...call, query: { ...call.query, request: randomBytes(16).toString('hex') } };
}

/** Shortens the client's timeout, and the daemon's if the request has one. */
function withLessTime(call: ClientCall, spentMs: number): ClientCall {
  const shorten = <T>(fields: T): T => {
    const { timeoutMs } = fieldsOf(fields);
    return typeof timeoutMs === 'number' ? { ...fields, timeoutMs: timeoutMs - spentMs } : fields;
  };
  return { ...shorten(call), json: shorten(call.json), query: shorten(call.query ?? {}) };
}

/** A host that freezes or loses power does not close its connections, so it is polled. */
function watchLiveness(endpoint: Endpoint): { readonly signal: AbortSignal; stop(): void } {
  const [dead, stopped] = [new AbortController(), new AbortController()];
  const { signal } = stopped;
  const poll = async (): Promise<void> => {
    while (!signal.aborted && !dead.signal.aborted) {
      await pause(hostClock, LIVENESS.intervalMs, signal);
      await callHost(endpoint, 'GET /livez', { ...LIVENESS, signal }).catch((error: BzzzError) => {
        // Any response shows that the host is alive, even a refusal.
        if (error.code === 'TIMEOUT' || error.code === 'DAEMON_UNREACHABLE') dead.abort(error);
      });
    }
  };
  void poll();
  return { signal: dead.signal, stop: () => stopped.abort() };
}
