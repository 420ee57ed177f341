/**
 * The hosts of a command, and the policies with which the client library's dispatcher chooses among
 * them. A command stays with one host while it works, and makes one round over the others.
 * @module
 */
import { randomBytes } from 'node:crypto';
import { type BzzzError, toBzzzError } from '../../base/errors.ts';
import { type AnyHostPolicy, Dispatcher, MIN_ATTEMPT_MS } from '../../client/dispatcher.ts';
import type { Host, HostRequest } from '../../client/host.ts';
import { hostClock } from '../../client/host-clock.ts';
import { fieldsOf } from '../../client/known-hosts.ts';
import { dial } from '../../client/node/dial.ts';
import type { Endpoint } from '../../client/node/endpoints.ts';
import { firstConnected } from '../../client/node/first-connected.ts';
import { followHosts } from '../../client/node/follow-hosts.ts';
import { HttpHost } from '../../client/node/http-host.ts';
import { type Login, POLL_TIMEOUT_MS } from '../../client/node/login.ts';
import { queryText } from '../../client/responses.ts';
import { ANY_HOST, isWrite, UNTIL_HOLDERS } from '../../client/retry-policy.ts';
import type { LocalDaemon } from './local-daemon.ts';
import type { ClientCall } from './routes.ts';

interface Limits {
  /** The timeout of all attempts together. */
  readonly limitMs: number;
  readonly signal: AbortSignal | undefined;
}

interface FailoverRequest extends Limits {
  readonly method: HostRequest['method'];
  readonly path: string;
  readonly call: ClientCall;
}

/** A call on one host. */
export interface Attempt {
  readonly host: HttpHost | LocalDaemon;
  readonly call: ClientCall;
  /** Aborts if the host stops responding. */
  readonly signal?: AbortSignal;
  /** The same object for all attempts of a call. */
  readonly id?: object;
}

export interface Failover {
  /** In the order in which they are tried. */
  readonly hosts: readonly HttpHost[];
  run<T>(request: FailoverRequest, send: (attempt: Attempt) => Promise<T>): Promise<T>;
  /** Returns the hosts that can confirm a response, unless the user has chosen the hosts. */
  witnesses?(limits: Limits): Promise<readonly HttpHost[] | undefined>;
}

const hostAt = (endpoint: Endpoint): HttpHost => new HttpHost(endpoint, { dial, isUnpooled: true });

function dispatcherOf(
  hosts: readonly HttpHost[],
  anyHost: AnyHostPolicy,
  more: Pick<ConstructorParameters<typeof Dispatcher>[1], 'race' | 'onMove'> = {},
): Dispatcher {
  const { signal: closed } = new AbortController();
  const deps = { clock: hostClock, closed, jitter: Math.random, report: () => true };
  return new Dispatcher({ retryAttempts: 0, isSticky: true }, { ...deps, hosts, anyHost, ...more });
}

const hostsOf = ({ ordered }: Dispatcher): readonly HttpHost[] => ordered as readonly HttpHost[];

/** Learns of changed hosts, in at most half of the time of the request that follows. */
export function updateHosts(
  login: Login,
  { limitMs, signal }: Limits,
): Promise<unknown> | undefined {
  const late = AbortSignal.timeout(Math.ceil(limitMs / 2));
  return login.updateHosts(signal ? AbortSignal.any([signal, late]) : late);
}

/** Learns of changed hosts now. If no host responds, the next request reports that. */
export async function refreshHosts(login: Login | undefined, signal: AbortSignal): Promise<void> {
  await Promise.allSettled([login?.refresh(POLL_TIMEOUT_MS, signal)]);
}

/** @param selected the hosts that the user has named, if any. */
export function loginFailover(login: Login, selected: readonly string[]): Failover {
  const hosts = login.endpoints(selected).map(hostAt);
  const isChosen = selected.length > 0;
  followHosts(login, hosts, isChosen ? undefined : hostAt);
  const policy = selected.length === 1 ? { ...ANY_HOST, check: () => undefined } : ANY_HOST;
  let saving: Promise<void> | undefined;
  const dispatcher = dispatcherOf(hosts, policy, {
    // Each connection has its own timeout, whose error says more.
    race: (race) => firstConnected(hosts, { ...race, limitMs: Number.POSITIVE_INFINITY }),
    onMove: (host) => {
      if (!isChosen) saving = login.prefer(host.peerId);
    },
  });
  // A renewal may ask for a passphrase, which must not count toward a timeout.
  const prepare = async (limits: Limits, untilMs?: number): Promise<void> => {
    await login.loginKey(untilMs);
    if (!isChosen) await updateHosts(login, limits);
  };
  return {
    get hosts() {
      return hostsOf(dispatcher);
    },
    async run(request, send) {
      const { method, limitMs, signal } = request;
      const call = withIdempotencyKey(request);
      const path = request.path + queryText(call.query ?? {});
      policy.check(method, path, call.json);
      const kind = policy.kindOf(method, path, call.json);
      const daemonMs = Number(fieldsOf(call.json).timeoutMs ?? call.query?.timeoutMs) || undefined;
      // An update of the hosts can wait for a hung host, and a lock would expire meanwhile.
      if (request.path === '/v1/locks/renew') await login.loginKey();
      else await prepare(request, Date.now() + (daemonMs ?? 0));
      // The timeout of a transfer restarts with its progress, and so with each host.
      const isTransfer = call.onProgress !== undefined;
      let since: number | undefined;
      const attempt = (host: Host, aborted: AbortSignal) => {
        const spentMs = since === undefined || isTransfer ? 0 : performance.now() - since;
        since ??= performance.now();
        const shortened = withLessTime({ ...call, timeoutMs: limitMs }, Math.ceil(spentMs));
        return send({ host: host as HttpHost, call: shortened, signal: aborted, id: request });
      };
      const timeoutMs = isTransfer ? Number.POSITIVE_INFINITY : limitMs;
      const isLong = kind !== 'other';
      const result = await dispatcher
        .run({ kind, method, path, timeoutMs, daemonMs, isLong, signal, attempt })
        .finally(() => saving);
      await login.settled();
      return result;
    },
    async witnesses(limits) {
      if (isChosen) return undefined;
      await prepare(limits);
      const ids = login.witnessIds();
      return ids && hostsOf(dispatcher).filter(({ peerId = '' }) => ids.includes(peerId));
    },
  };
}

/**
 * Fails over between the hosts of a token file, to encrypt or decrypt. A host that was skipped is
 * not tried again, and after a final error the command stays with the host that reported it.
 */
export function tokenFailover(
  endpoints: readonly Endpoint[],
  onSkip: (error: BzzzError) => unknown,
): Failover {
  const hosts = endpoints.map(hostAt);
  const dispatcher = dispatcherOf(hosts, UNTIL_HOLDERS);
  return {
    get hosts() {
      return hostsOf(dispatcher);
    },
    async run({ method, path, call, signal }, send) {
      let failed: { readonly host: HttpHost; readonly error: BzzzError } | undefined;
      const attempt = async (one: Host, aborted: AbortSignal) => {
        const host = one as HttpHost;
        failed?.host.update(undefined);
        if (failed) await onSkip(failed.error);
        return send({ host, call, signal: aborted }).catch((thrown: unknown) => {
          failed = { host, error: toBzzzError(thrown) };
          throw thrown;
        });
      };
      const timeoutMs = Number.POSITIVE_INFINITY;
      try {
        return await dispatcher.run({ kind: 'other', method, path, timeoutMs, signal, attempt });
      } catch (thrown) {
        for (const host of hosts) host.isRemoved ||= failed !== undefined && host !== failed.host;
        throw thrown;
      }
    },
  };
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
    if (typeof timeoutMs !== 'number') return fields;
    const leastMs = Math.min(timeoutMs, MIN_ATTEMPT_MS);
    return { ...fields, timeoutMs: Math.max(leastMs, timeoutMs - spentMs) };
  };
  return { ...shorten(call), json: shorten(call.json), query: shorten(call.query ?? {}) };
}
