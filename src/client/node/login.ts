/**
 * A user's login to a cluster, for the client library and the command line. It obtains a separate
 * token from each host, adds that token and the user's evidence to requests, and follows changes of
 * the cluster's hosts.
 *
 * A command with a cached token loads no encoder.
 * @module
 */

import { randomBytes } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { HOSTS_HEADER, hostsDigest } from '../../access/hosts-digest.ts';
import type { Link } from '../../access/link.ts';
import type { LoginKey } from '../../access/statements.ts';
import { type HostAddress, LOGIN_NAME } from '../../access/types.ts';
import { NO_WAIT } from '../../base/batches.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { isoTime } from '../../base/iso-time.ts';
import { Listeners } from '../../base/listeners.ts';
import { unlessAborted } from '../../base/pause.ts';
import { MAX_NOTICE_MS, OPERATION_HEADER, parseBearer } from '../../base/token-text.ts';
import {
  agreedHosts,
  fieldsOf,
  followedHosts,
  type HostReport,
  MIN_WITNESSES,
  matches,
  readReport,
  selectableHosts,
  validHosts,
  validPeerIds,
  withoutObservers,
  witnessesOf,
} from '../known-hosts.ts';
import { migratePins } from '../legacy.ts';
import { isKeyOperation, mostTelling } from '../retry-policy.ts';
import { interrupted, onAbort } from '../signals.ts';
import {
  type Authenticator,
  type Endpoint,
  endpointOfHost,
  type LoginRequest,
  onlyPin,
  selectHost,
} from './endpoints.ts';
import { type CredentialSource, LoginKeys, type Prover } from './login-keys.ts';
import { idOf, type LoginStore } from './login-store.ts';
import { callHost } from './pinned-call.ts';
import { type TokenWarning, warnDaily } from './token-warnings.ts';

export interface LoginProfile {
  /** Identifies the user and the cluster on this machine. It is not secret. */
  readonly id: string;
  readonly link: Link;
  readonly credential: CredentialSource;
}

export interface LoginDeps {
  readonly prover?: Prover;
  readonly onWarning?: ((warning: TokenWarning) => void) | undefined;
  /** Called before the login key is used. It throws after a logout. */
  readonly checkActive?: () => void;
  /** @default Date.now */
  readonly now?: () => number;
}

/** One host's token, with that host's view of the user. Times are Unix times in ms. */
interface HostToken {
  readonly bearer: string;
  readonly expires: number;
  readonly user: string;
  readonly userExpires: number | null;
}

/** Starts the name of each stored fact. */
const FACT = 'confirmed-';
const MINUTE_MS = 60_000;
const STATEMENT_MS = 5 * MINUTE_MS;
const TOKEN_MS = 60 * MINUTE_MS;
/** All hosts are asked this often, because the one in use could conceal its own removal. */
const CURRENT_MS = MINUTE_MS;
/** The same for a host that the user has named, and therefore trusts. */
const POLL_INTERVAL_MS = 60 * MINUTE_MS;
/** While the majority does not confirm a reported change, the interval doubles from this. */
const UNCONFIRMED_INTERVAL_MS = 10_000;
/** Limits the polls that a lying host can cause in one process. */
const MIN_INTERVAL_MS = 1_000;
export const POLL_TIMEOUT_MS = 3_000;

const nonces = new WeakMap<object, Uint8Array>();

/** Returns the operation ID of a call, which is the same on every host that it tries. */
function nonceOf(request: Pick<LoginRequest, 'headers' | 'call'>): Uint8Array {
  const operationId = request.headers?.[OPERATION_HEADER];
  if (operationId) return Buffer.from(operationId, 'hex');
  return nonces.getOrInsertComputed(request.call ?? request, () => randomBytes(16));
}

/** A token belongs to one TLS key, so it is not sent to a host that was repinned. */
const tokenEntry = ({ peerId, pin }: HostAddress): string => `token-${idOf([peerId, pin].join())}`;

/** The entry with the hosts that have succeeded those of a hardened link. */
export const witnessEntry = (linked: readonly HostAddress[]): string =>
  `witnesses-${idOf(hostsDigest(linked))}`;

export class Login implements Authenticator {
  readonly id: string;
  readonly credential: CredentialSource;
  /** Notified when the known hosts have changed. */
  readonly changes = new Listeners<void>();
  readonly #store: LoginStore;
  readonly #keys: LoginKeys;
  readonly #deps: LoginDeps;
  readonly #now: () => number;
  readonly #warn: (warning: TokenWarning) => void;
  readonly #tokens = new Map<string, HostToken>();
  readonly #loggingIn = new Map<string, Promise<HostToken>>();
  /** The hosts in the link that the user supplied. */
  readonly #supplied: readonly HostAddress[];
  #linked: readonly HostAddress[];
  #link: Link;
  /** The known hosts, including observers. */
  #known: readonly HostAddress[];
  /** When a program last asked all hosts. */
  #askedAt = 0;
  #updating: Promise<unknown> | undefined;
  #digest: string;
  /** The last poll by any program, the digest that caused it, and the polls for it before. */
  #polled: { readonly at: number; readonly repeats: number; readonly digest: unknown } | undefined;
  #polledHereAt = 0;
  #polling: Promise<unknown> | undefined;

  constructor({ id, link, credential }: LoginProfile, store: LoginStore, deps: LoginDeps) {
    this.id = id;
    this.credential = credential;
    this.#store = store;
    this.#deps = deps;
    this.#now = deps.now ?? Date.now;
    this.#warn = warnDaily((warning) => deps.onWarning?.(warning));
    this.#keys = new LoginKeys(link.clusterId, credential, {
      store,
      prover: deps.prover,
      now: this.#now,
      warn: (message, expiresAt) => this.#warnOfExpiry(this.#user() ?? '', expiresAt, message),
    });
    this.#supplied = validHosts(link.hosts);
    this.#linked = this.#supplied;
    this.#link = { ...link, hosts: this.#supplied };
    this.#known = this.#supplied;
    this.#digest = hostsDigest(this.#known);
    this.#loadHosts();
    // The store reports no failure to write, and keeps the entries in memory.
    void migratePins(this, () =>
      [...store.names()].flatMap((name) => (name.startsWith(FACT) ? [store.get(name)] : [])),
    );
    const { at, repeats, digest } = fieldsOf(store.get('polled'));
    if (typeof at === 'number') this.#polled = { at, repeats: Number(repeats) || 0, digest };
  }

  /** The link, with the hosts that serve users now. */
  get link(): Link {
    return this.#link;
  }

  /** The hosts in the user's link. They change only if the link is hardened. */
  get linkedHosts(): readonly HostAddress[] {
    return this.#linked;
  }

  /** The peer IDs that two witnesses of a hardened link have reported as removed. */
  get formerHosts(): readonly string[] {
    return validPeerIds(this.#store.get('former'));
  }

  get selectableHosts(): readonly HostAddress[] {
    return selectableHosts(this.linkedHosts, this.#known);
  }

  get knownHosts(): readonly HostAddress[] {
    return this.#known;
  }

  /** Returns the peer IDs of the witnesses, or undefined if the login has only ever had one host. */
  witnessIds(): readonly string[] | undefined {
    const { linkedHosts, link } = this;
    if (link.hosts.length < 2 && linkedHosts.length < 2) return undefined;
    return witnessesOf(linkedHosts, link.hosts).map(({ peerId }) => peerId);
  }

  /**
   * Asks all hosts for changes, unless that was done within the last minute. A client calls this
   * before it chooses a host, so that no request goes to a removed host or an observer.
   * @param signal ends the poll, which the next request then repeats.
   * @returns undefined if the hosts are current. It never rejects: the request reports any failure.
   */
  updateHosts(signal?: AbortSignal): Promise<unknown> | undefined {
    const isRecent = (at: unknown): boolean => Math.abs(this.#now() - Number(at)) < CURRENT_MS;
    if (this.#known.length < 2 || isRecent(this.#askedAt)) return undefined;
    const askedAt = this.#store.get('asked');
    if (isRecent(askedAt)) {
      this.#askedAt = Number(askedAt);
      return void this.#loadHosts();
    }
    this.#updating ??= Promise.allSettled([this.refresh(POLL_TIMEOUT_MS, signal)]).finally(() => {
      this.#updating = undefined;
    });
    return this.#updating;
  }

  /**
   * Returns an endpoint for each host that serves users, starting with the preferred one.
   * @param selected host names, peer IDs or URLs to use instead.
   * @throws BAD_REQUEST.
   */
  endpoints(selected: readonly string[] = []): readonly Endpoint[] {
    const { hosts } = this.#link;
    const preferred = this.#store.get('preferred');
    const endpoints =
      selected.length > 0
        ? [...new Set(selected)].map((text) => selectHost(this.selectableHosts, text))
        : hosts
            .toSorted((a, b) => Number(b.peerId === preferred) - Number(a.peerId === preferred))
            .map(endpointOfHost);
    // The id includes the login, so that no other user delivers this user's queued writes.
    return endpoints.map((one) => ({ ...one, id: `${this.id}@${one.id}`, login: this }));
  }

  /** Like {@link endpoints}. A link has no observers, so an unknown name makes it ask the hosts. */
  async select(selected: readonly string[]): Promise<readonly Endpoint[]> {
    try {
      return this.endpoints(selected);
    } catch {
      // If no host responds, the error about the name is still the one to report.
      await Promise.allSettled([this.refresh(POLL_TIMEOUT_MS)]);
      return this.endpoints(selected);
    }
  }

  recall(subject: string): unknown {
    return this.#store.get(this.#factEntry(subject));
  }

  indexFacts(): Pick<Login, 'recall'> {
    const [names, digest] = [this.#store.names(), hostsDigest(this.#supplied)];
    return {
      recall: (subject) =>
        names.has(this.#factEntry(subject, digest)) ? this.recall(subject) : undefined,
    };
  }

  async remember(subject: string, fact: string): Promise<void> {
    if (this.recall(subject) !== fact) await this.#store.set(this.#factEntry(subject), fact);
  }

  /** A new link starts afresh, because its user may no longer trust the earlier witnesses. */
  #factEntry(subject: string, digest = hostsDigest(this.#supplied)): string {
    return FACT + idOf(`${digest} ${subject}`);
  }

  /** Makes later commands start with this host, which saves them the wait for one that is down. */
  async prefer(peerId: string | undefined): Promise<void> {
    if (peerId !== undefined) await this.#store.set('preferred', peerId);
  }

  /** Returns a login key that is valid until that Unix time in ms, or for as long as possible. */
  async loginKey(untilMs?: number): Promise<LoginKey> {
    this.#deps.checkActive?.();
    return this.#keys.get(untilMs);
  }

  /** Like {@link loginKey}, with the user's name. */
  async signer(untilMs?: number): Promise<LoginKey & { readonly user: string }> {
    return { ...(await this.loginKey(untilMs)), user: this.#user() ?? (await this.refresh()) };
  }

  async send<Request extends LoginRequest>(
    endpoint: Endpoint,
    pin: string | undefined,
    request: Request,
    transmit: (request: Request) => Promise<IncomingMessage>,
  ): Promise<IncomingMessage> {
    // A liveness check must not wait for a login.
    if (request.path === '/livez') return transmit(request);
    const attempt = async (rejected?: HostToken): Promise<IncomingMessage> => {
      const authorized = this.#authorize(onlyPin(endpoint, pin), request, rejected);
      const { token, outgoing } = await unlessAborted(request.signal, authorized);
      const response = await transmit(outgoing);
      if (response.statusCode !== 401 || rejected !== undefined) return response;
      response.destroy();
      return attempt(token);
    };
    const response = await attempt();
    this.#pollIfDue(response.headers[HOSTS_HEADER]);
    return response;
  }

  /** Resolves when no poll of the hosts is running. */
  async settled(): Promise<void> {
    await this.#polling;
  }

  /**
   * Asks all known hosts, and applies the changes that a majority of them report.
   * @returns the user's name.
   * @throws the most telling error, if no host accepts the login.
   */
  async refresh(timeoutMs?: number, signal?: AbortSignal): Promise<string> {
    await this.loginKey();
    this.#loadHosts();
    const { hosts } = this.#link;
    const witnesses = witnessesOf(this.linkedHosts, hosts).map(({ peerId }): string => peerId);
    const reports: HostReport[] = [];
    const errors: BzzzError[] = [];
    const decided = new AbortController();
    const stopListening = onAbort(() => decided.abort(), signal);
    const ask = async (host: HostAddress): Promise<void> => {
      const report = readReport(
        host.peerId,
        await this.#whoami(host, { signal: decided.signal, timeoutMs }),
      );
      if (report === undefined) throw invalidResponse(host);
      reports.push(report);
      // Once a majority of the hosts and of the witnesses agree, the others cannot change the result.
      const agreeing = reports.filter((one) => viewOf(one) === viewOf(report));
      const ofWitnesses = agreeing.filter(({ from }) => witnesses.includes(from));
      if (agreeing.length > hosts.length / 2 && ofWitnesses.length > witnesses.length / 2)
        decided.abort();
    };
    await Promise.all(
      hosts.map((host) => ask(host).catch((thrown) => errors.push(toBzzzError(thrown)))),
    );
    stopListening();
    if (signal?.aborted) throw interrupted();
    this.#askedAt = this.#now();
    const user = this.#user();
    if (reports.length === 0 || user === undefined) throw mostTelling(errors);
    await this.#learn(reports);
    await this.#store.set('asked', this.#askedAt);
    return user;
  }

  /** Ends the tokens. @returns the names of the hosts that did not confirm it. */
  async endTokens(): Promise<readonly string[]> {
    const end = async (host: HostAddress): Promise<string[]> => {
      const bearer = this.#cachedToken(host)?.bearer;
      if (bearer === undefined) return [];
      return callHost(host, 'POST /v1/logout', { bearer, timeoutMs: POLL_TIMEOUT_MS }).then(
        () => [],
        (thrown) => (toBzzzError(thrown).code === 'NO_TOKEN' ? [] : [host.name]),
      );
    };
    return (await Promise.all(this.#known.map(end))).flat();
  }

  async #authorize<Request extends LoginRequest>(
    endpoint: Endpoint,
    request: Request,
    rejected: HostToken | undefined,
  ): Promise<{ readonly token: HostToken; readonly outgoing: Request }> {
    const host = this.#known.find(
      ({ peerId, pin }) => endpoint.bearers.has(pin) && peerId === (endpoint.peerId ?? peerId),
    );
    if (host === undefined) {
      throw new BzzzError('DAEMON_UNREACHABLE', `${endpoint.name} was removed or replaced`, {
        hint: 'run `bzzz whoami` to list the hosts of the cluster',
        details: { sent: false },
      });
    }
    const token = this.#cachedToken(host, rejected) ?? (await this.#logInOnce(host, endpoint));
    const { user, userExpires, bearer } = token;
    if (userExpires !== null && userExpires - this.#now() <= MAX_NOTICE_MS) {
      const at = isoTime(userExpires);
      const remedy = `ask an administrator to run \`bzzz user edit ${user} --ttl DURATION\``;
      this.#warnOfExpiry(user, at, `user ${user} expires at ${at}; ${remedy}`);
    }
    const headers = { ...request.headers, authorization: `Bearer ${bearer}` };
    const outgoing = { ...request, headers: request.noWait ? { ...headers, ...NO_WAIT } : headers };
    const { parts } = request;
    const needsEvidence = (parts ?? [request]).some(({ method, path }) =>
      isKeyOperation(method, path),
    );
    if (!needsEvidence) return { token, outgoing };
    const { batchWithEvidence, withEvidence } = await import('./evidence.ts');
    const loginKey = (untilMs: number) => this.loginKey(untilMs);
    const requester = { user, via: host.peerId, loginKey };
    const signed = parts
      ? { ...outgoing, body: await batchWithEvidence(parts, requester, nonceOf) }
      : await withEvidence(outgoing, { ...requester, nonce: nonceOf(request) });
    return { token, outgoing: signed };
  }

  #warnOfExpiry(name: string, expiresAt: string, message: string): void {
    this.#warn({ status: 'expiring', name, expiresAt, host: this.#link.clusterName, message });
  }

  /** Returns the name that most hosts gave. With a false name, requests are merely refused. */
  #user(): string | undefined {
    const names = this.#known.flatMap((host) => this.#cachedToken(host)?.user ?? []);
    const count = (name: string): number => names.filter((other) => other === name).length;
    return names.toSorted((a, b) => count(b) - count(a))[0];
  }

  #cachedToken(host: HostAddress, rejected?: HostToken): HostToken | undefined {
    const entry = tokenEntry(host);
    const isUsable = (one: unknown): one is HostToken =>
      isHostToken(one) && one.expires > this.#now() && one.bearer !== rejected?.bearer;
    const known = this.#tokens.get(entry);
    const token = isUsable(known) ? known : this.#store.get(entry);
    if (!isUsable(token)) return undefined;
    this.#tokens.set(entry, token);
    return token;
  }

  /** Concurrent requests share one login. */
  #logInOnce(host: HostAddress, endpoint: Endpoint): Promise<HostToken> {
    const entry = tokenEntry(host);
    return this.#loggingIn.getOrInsertComputed(entry, () =>
      this.#logIn(host, endpoint, {})
        .then(({ token }) => token)
        .finally(() => this.#loggingIn.delete(entry)),
    );
  }

  async #logIn(host: HostAddress, endpoint: Endpoint, limits: Limits) {
    const key = await this.loginKey();
    const { signStatement } = await import('../../access/statements.ts');
    const statement = { peerId: host.peerId, pin: host.pin, expires: this.#now() + STATEMENT_MS };
    const json = { login: Buffer.from(signStatement('login', statement, key)).toString('base64') };
    const response = await callHost(endpoint, 'POST /v1/login', { ...limits, json }).catch(
      (thrown: unknown) => {
        // Whatever went wrong, the caller's own request has not been sent.
        throw toBzzzError(thrown).withDetails({ sent: false });
      },
    );
    const { token: bearer, expiresAt, user } = fieldsOf(response);
    // The clocks may differ, so the token is used for at least a minute.
    const leftMs = Math.min(TOKEN_MS, (timeOf(expiresAt) ?? 0) - this.#now()) - MINUTE_MS;
    const token = {
      bearer,
      expires: this.#now() + Math.max(MINUTE_MS, leftMs),
      user: fieldsOf(user).name,
      userExpires: timeOf(fieldsOf(user).expiresAt),
    };
    if (!isHostToken(token)) throw invalidResponse(host);
    this.#tokens.set(tokenEntry(host), token);
    await this.#store.set(tokenEntry(host), token);
    return { token: token as HostToken, response };
  }

  async #whoami(host: HostAddress, limits: Limits): Promise<unknown> {
    const bearer = this.#cachedToken(host)?.bearer;
    try {
      if (bearer) return await callHost(host, 'GET /v1/whoami', { ...limits, bearer });
    } catch (thrown) {
      if (toBzzzError(thrown).code !== 'NO_TOKEN') throw thrown;
    }
    return (await this.#logIn(host, endpointOfHost(host), limits)).response;
  }

  #pollIfDue(digest: unknown = this.#digest): void {
    const now = this.#now();
    if (this.#polling !== undefined || Math.abs(now - this.#polledHereAt) < MIN_INTERVAL_MS) return;
    const last = this.#polled;
    const ageMs = Math.abs(now - Math.max(last?.at ?? now, this.#askedAt));
    const retryMs = Math.min(POLL_INTERVAL_MS, UNCONFIRMED_INTERVAL_MS * 2 ** (last?.repeats ?? 0));
    const isDue =
      digest === this.#digest
        ? ageMs >= POLL_INTERVAL_MS
        : digest !== last?.digest || ageMs >= retryMs;
    // The first use only starts the interval, or a read-only client would poll for every command.
    if (!isDue && last !== undefined) return;
    this.#polled = {
      at: now,
      repeats: last && last.digest === digest ? last.repeats + 1 : 0,
      digest,
    };
    if (isDue) this.#polledHereAt = now;
    // A failed poll changes nothing, and is repeated later.
    this.#polling = Promise.allSettled([
      this.#store.set('polled', this.#polled),
      isDue && this.refresh(POLL_TIMEOUT_MS),
    ]).finally(() => {
      this.#polling = undefined;
    });
  }

  async #learn(reports: readonly HostReport[]): Promise<void> {
    const old = { linked: this.#linked, known: this.#known, former: this.formerHosts };
    const { linked, known, former } =
      this.#link.hardened === true
        ? followedHosts(old, reports)
        : { ...old, known: agreedHosts(old.linked, old.known, reports) };
    this.#linked = linked;
    const isMoved = this.#setHosts(known);
    // All entries change before anything else can load them.
    await Promise.all([
      former.length > old.former.length && this.#store.set('former', former),
      hostsDigest(linked) !== hostsDigest(old.linked) &&
        this.#store.set(witnessEntry(this.#supplied), linked),
      isMoved && this.#store.set('hosts', known),
    ]);
  }

  /** Takes over what other programs with the same login have learned. */
  #loadHosts(): void {
    if (this.#link.hardened === true) {
      const linked = validHosts(this.#store.get(witnessEntry(this.#supplied)));
      if (linked.length >= Math.min(MIN_WITNESSES, this.#supplied.length)) this.#linked = linked;
    }
    this.#setHosts(validHosts(this.#store.get('hosts')));
  }

  /** @returns whether the hosts have changed. */
  #setHosts(hosts: readonly HostAddress[]): boolean {
    const [digest, serving] = [hostsDigest(hosts), withoutObservers(hosts)];
    const isSame = digest === this.#digest && serving.length === this.#link.hosts.length;
    if (serving.length === 0 || isSame) return false;
    this.#known = hosts;
    this.#link = { ...this.#link, hosts: serving };
    this.#digest = digest;
    this.changes.emit();
    return true;
  }
}

interface Limits {
  readonly signal?: AbortSignal;
  readonly timeoutMs?: number | undefined;
}

const viewOf = ({ hosts, members, removed }: HostReport): string =>
  [
    hostsDigest(hosts),
    hostsDigest(withoutObservers(hosts)),
    ...members.map(({ peerId }) => peerId).sort(),
    JSON.stringify(removed ?? null),
  ].join();

const timeOf = (text: unknown): number | null =>
  (typeof text === 'string' && Date.parse(text)) || null;

function isHostToken(value: unknown): value is HostToken {
  const { bearer, expires, user, userExpires } = fieldsOf(value);
  return (
    typeof bearer === 'string' &&
    parseBearer(bearer) !== undefined &&
    typeof expires === 'number' &&
    matches(user, LOGIN_NAME) &&
    (userExpires === null || typeof userExpires === 'number')
  );
}

const invalidResponse = ({ name }: HostAddress): BzzzError =>
  new BzzzError('DAEMON_UNREACHABLE', `${name} sent an invalid response to the login`, {
    hint: 'run `bzzz doctor` on that host',
    details: { sent: false },
  });
