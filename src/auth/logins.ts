/**
 * The bearer tokens of logged-in users. They exist only in this host's memory, so a compromised host
 * learns no secret that another host accepts. A token stands for an identity, whose user and
 * permissions are looked up in the current access list on every use.
 *
 * An expired token starts no new requests, but running ones continue, because a request may wait
 * hours for approval. They are canceled when the user loses a permission, logs out or expires, when
 * the identity's proof expires, and when this host stops serving users.
 * @module
 */

import { timingSafeEqual } from 'node:crypto';
import { getEventListeners } from 'node:events';
import { type Identity, userOf, validityOf } from '../access/identity.ts';
import type { AccessLists } from '../access/replication/service.ts';
import type { Login as LoginStatement } from '../access/statements.ts';
import {
  ACCESS_LIMITS,
  type AccessList,
  loginCaller,
  MAX_USERS,
  type User,
} from '../access/types.ts';
import type { StatementVerifier } from '../access/verifier.ts';
import type { AuditEvent } from '../audit/row.ts';
import { REPORT_INTERVAL_MS } from '../audit/violations.ts';
import type { PeerId } from '../base/brands.ts';
import { sha256, toHex } from '../base/bytes.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { LOG_IN_AGAIN } from '../base/hints.ts';
import { isoTime } from '../base/iso-time.ts';
import type { Env } from '../base/ports.ts';
import { Timer } from '../base/task.ts';
import { bearerOf, parseBearer } from '../base/token-text.ts';
import { Allowance } from '../system/limits/allowance.ts';
import { runAs } from '../system/limits/sender.ts';
import type { Grant, TokenGrant } from './scope.ts';
import {
  type ExpandSelf,
  isNarrowed,
  type PrefixOf,
  rightsOf,
  type UserRights,
} from './user-rights.ts';

export const LOGIN_LIMITS = {
  tokenMs: 3_600_000,
  /** Many more than a user can have running requests (listener/request-slots.ts). */
  tokensPerUser: 1_024,
  /** Per user and ten minutes. Further logins are counted in one row. */
  auditRows: 3,
} as const;

/** The longest interval between checks for expiry, in case the wall clock jumps. */
const SWEEP_MS = 60_000;

export interface LoginsDeps extends Pick<Env, 'clock' | 'random'> {
  readonly self: PeerId;
  readonly lists: Pick<AccessLists, 'started' | 'serving' | 'mode' | 'current' | 'onChange'>;
  readonly verifier: Pick<StatementVerifier, 'verify'>;
  /** The pin of this host's TLS key, if it listens on the network. */
  readonly pin: () => string | undefined;
  /** Whether this host was removed from the cluster, and so no longer learns of changes. */
  readonly isRemoved: () => boolean;
  readonly expand: ExpandSelf;
  readonly prefixOf?: PrefixOf;
  readonly record: (event: AuditEvent) => void;
}

interface Entry {
  readonly id: string;
  readonly hash: Uint8Array;
  readonly identity: Identity;
  readonly expiresMs: number;
  rights: UserRights;
  /** Cancels the running requests. */
  readonly end: AbortController;
}

const nameOf = ({ rights }: Entry): string => rights.login.user.name;

/** Each running request listens for the end of its token. */
const isIdle = ({ end }: Entry): boolean => getEventListeners(end.signal, 'abort').length === 0;

const endOf = ({ identity, rights }: Pick<Entry, 'identity' | 'rights'>): number =>
  Math.min(validityOf(identity).to, rights.login.user.expires ?? Number.POSITIVE_INFINITY);

const grantOf = ({ rights, end }: Entry): TokenGrant => ({
  ...rights,
  actor: rights.token,
  ended: end.signal,
});

/** Only for idle tokens, because clients resend a request that fails with this code. */
const tokenEnded = (): BzzzError => new BzzzError('NO_TOKEN', 'the login token has expired');

export class Logins {
  readonly #deps: LoginsDeps;
  readonly #byId = new Map<string, Entry>();
  /** Each user's tokens, least recently used first. */
  readonly #byUser = new Map<string, Set<Entry>>();
  readonly #rights = new WeakMap<User, UserRights>();
  readonly #audited: Allowance;
  readonly #timer: Timer;
  #sweepAtMs = 0;
  #isStopped = false;

  constructor(deps: LoginsDeps) {
    this.#deps = deps;
    this.#timer = new Timer(deps.clock);
    const limits = { windowMs: REPORT_INTERVAL_MS, reserved: 0, senders: MAX_USERS };
    this.#audited = new Allowance({ ...limits, entries: LOGIN_LIMITS.auditRows }, deps.clock);
    deps.lists.onChange(() => this.review());
  }

  /**
   * Exchanges a signed login statement for a token.
   * @throws BAD_MESSAGE, UNAUTHORISED; an error with `details.access` if this host serves no users.
   */
  async logIn(
    statement: Uint8Array,
  ): Promise<{ readonly token: string; readonly expiresMs: number; readonly grant: TokenGrant }> {
    const { lists, verifier, clock, random } = this.#deps;
    await lists.started();
    this.#checkHost();
    if (lists.mode !== 'forked') lists.serving();
    const { body, identity } = await verifier.verify('login', statement);
    this.#checkStatement(body);
    const rights = this.#resolve(identity);
    const id = toHex(random.bytes(8));
    const secret = Buffer.from(random.bytes(32)).toString('base64url');
    const endMs = endOf({ identity, rights });
    const expiresMs = Math.floor(Math.min(clock.wallMs() + LOGIN_LIMITS.tokenMs, endMs));
    const hash = sha256(secret);
    const entry = { id, hash, identity, expiresMs, rights, end: new AbortController() };
    this.#add(entry);
    this.#audit(entry);
    return { token: bearerOf({ id, secret }), expiresMs, grant: grantOf(entry) };
  }

  /** Returns the rights of a login token, or undefined if it is unknown or has ended. */
  check(bearer: string): TokenGrant | undefined {
    const given = parseBearer(bearer);
    const entry = given && this.#byId.get(given.id);
    if (given === undefined || entry === undefined) return undefined;
    if (!timingSafeEqual(sha256(given.secret), entry.hash)) return undefined;
    if (this.#deps.clock.wallMs() >= entry.expiresMs || !this.#refresh(entry)) return undefined;
    const own = this.#byUser.get(nameOf(entry));
    own?.delete(entry);
    own?.add(entry);
    return grantOf(entry);
  }

  /** Ends the caller's token. Returns false if the caller is not a user. */
  logOut(grant: Grant): boolean {
    if (typeof grant === 'string' || grant.login === undefined) return false;
    const { name } = grant.login.user;
    for (const entry of this.#byUser.get(name) ?? []) {
      if (entry.end.signal !== grant.ended) continue;
      this.#remove(
        entry,
        new BzzzError('UNAUTHORISED', `user ${name} logged out`, { hint: LOG_IN_AGAIN }),
      );
    }
    return true;
  }

  /** Applies the current list to all tokens, and cancels the requests that it no longer allows. */
  review(): void {
    for (const entry of this.#byId.values()) this.#refresh(entry);
  }

  stop(): void {
    this.#isStopped = true;
    this.review();
    this.#timer.clear();
    this.#audited.flush();
  }

  #checkStatement({ peerId, pin, expires }: LoginStatement): void {
    const { self, clock } = this.#deps;
    if (peerId !== self || pin !== this.#deps.pin()) {
      const other = peerId === self ? 'TLS key' : 'host';
      throw new BzzzError('UNAUTHORISED', `the login was signed for another ${other}`, {
        hint: 'ask an administrator for the output of `bzzz access link`, and log in with it',
        details: { access: 'wrong-host' },
      });
    }
    // Clients ask for five minutes, so both bounds tolerate a clock skew of ten.
    const leftMs = expires - clock.wallMs();
    if (leftMs > -ACCESS_LIMITS.clockSkewMs && leftMs <= ACCESS_LIMITS.loginMs) return;
    const problem = leftMs < 0 ? 'has expired' : 'is dated in the future';
    throw new BzzzError('UNAUTHORISED', `the login ${problem}`, {
      why: `the time on the host is ${isoTime(clock.wallMs())}`,
      hint: 'check the clocks of this machine and of the host',
      details: { login: 'stale' },
    });
  }

  #checkHost(): void {
    if (this.#isStopped) throw new BzzzError('DRAINING', 'the daemon is shutting down');
    if (!this.#deps.isRemoved()) return;
    throw new BzzzError('REMOVED_FROM_ROSTER', 'this host was removed from the cluster', {
      hint: 'use another host',
      details: { access: 'removed' },
    });
  }

  #resolve(identity: Identity): UserRights {
    const { lists, clock } = this.#deps;
    this.#checkHost();
    let list: AccessList;
    try {
      list = lists.serving();
    } catch (thrown) {
      // Administrators must read the lists of a forked host in order to merge them.
      const user = lists.mode === 'forked' ? this.#lastKnownUser(identity) : undefined;
      if (user?.admin !== true) throw thrown;
      const login = { user, may: [], forked: toBzzzError(thrown) };
      return { token: loginCaller(user.name), may: [], login };
    }
    return this.#rightsOf(list, userOf(list, identity, clock.wallMs()));
  }

  #lastKnownUser(identity: Identity): User | undefined {
    const { lists, clock } = this.#deps;
    try {
      return lists.current && userOf(lists.current.list, identity, clock.wallMs());
    } catch {
      return undefined; // The list may be outdated, so its refusal is not final.
    }
  }

  #rightsOf(list: AccessList, user: User): UserRights {
    return this.#rights.getOrInsertComputed(user, () =>
      rightsOf(list, user, this.#deps.expand, this.#deps.prefixOf),
    );
  }

  /** @returns false if the token has ended. */
  #refresh(entry: Entry): boolean {
    let rights: UserRights;
    try {
      rights = this.#resolve(entry.identity);
    } catch (thrown) {
      this.#remove(entry, toBzzzError(thrown));
      return false;
    }
    const name = nameOf(entry);
    if (rights.login.user.name !== name || isNarrowed(entry.rights, rights)) {
      const changed = new BzzzError('UNAUTHORISED', `the permissions of user ${name} changed`, {
        why: 'running requests are canceled when their user loses a permission',
        hint: 'run `bzzz whoami` to see the current permissions, and try again',
      });
      this.#remove(entry, rights.login.forked ?? changed);
      return false;
    }
    entry.rights = rights;
    this.#sweepBy(endOf(entry));
    return true;
  }

  #add(entry: Entry): void {
    const own = this.#byUser.get(nameOf(entry)) ?? new Set();
    if (own.size >= LOGIN_LIMITS.tokensPerUser) {
      const oldest = [...own].find(isIdle);
      if (oldest === undefined)
        throw new BzzzError('BUSY', `user ${nameOf(entry)} has too many logins in use`);
      this.#remove(oldest, tokenEnded());
    }
    this.#byUser.set(nameOf(entry), own.add(entry));
    this.#byId.set(entry.id, entry);
    this.#sweepBy(endOf(entry));
  }

  #remove(entry: Entry, reason: BzzzError): void {
    const own = this.#byUser.get(nameOf(entry));
    own?.delete(entry);
    if (own?.size === 0) this.#byUser.delete(nameOf(entry));
    this.#byId.delete(entry.id);
    entry.end.abort(reason);
  }

  #sweepBy(wallMs: number): void {
    if (this.#timer.isPending && this.#sweepAtMs <= wallMs) return;
    const nowMs = this.#deps.clock.wallMs();
    this.#sweepAtMs = Math.min(wallMs, nowMs + SWEEP_MS);
    this.#timer.set(this.#sweepAtMs - nowMs, () => this.#sweep());
  }

  #sweep(): void {
    const nowMs = this.#deps.clock.wallMs();
    for (const entry of this.#byId.values()) {
      if (nowMs >= entry.expiresMs && isIdle(entry)) this.#remove(entry, tokenEnded());
      else if (nowMs >= endOf(entry)) this.#refresh(entry);
      else this.#sweepBy(endOf(entry));
    }
  }

  #audit(entry: Entry): void {
    const { identity } = entry;
    const actor = loginCaller(nameOf(entry));
    const credential =
      identity.type === 'ssh'
        ? identity.fingerprint
        : `${identity.claims.iss} sub=${identity.claims.sub}`;
    const write = (count: number): void => {
      const details = { credential, ...(count > 1 && { omitted: count - 1 }) };
      runAs(actor, () =>
        this.#deps.record({ actor, action: 'user.login', outcome: 'ok', details }),
      );
    };
    if (this.#audited.take(actor, 'login', write)) write(1);
  }
}
