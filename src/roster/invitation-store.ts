/**
 * Stores the invitations that this node has issued, for `bzzz invite` to create, list and revoke.
 * An invitation lets one host join the cluster. The operator gives that host an invitation string,
 * which contains a signed token and a secret. Secrets are never stored, so the string is shown only
 * once. A string for several hosts contains one invitation per host, and these invitations form a
 * series.
 *
 * This store does not record whether an invitation was used. The roster (the cluster's membership
 * log) does, in the entry that admits the host.
 * @module
 */
import { z } from 'zod';
import type { PeerId } from '../base/brands.ts';
import { compareText, toHex } from '../base/bytes.ts';
import { decode, encode } from '../base/codec.ts';
import { durationText } from '../base/duration-text.ts';
import { BzzzError, type ErrorCode, toBzzzError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import type { Clock, KeyValue, KeyValueOp, Random, Signer } from '../base/ports.ts';
import { rosterField } from './fields.ts';
import { encodeInvitation, type Invitation } from './invitation.ts';
import type { TokenStatus } from './invitation-wire.ts';
import type { RosterService } from './service.ts';
import { issueTickets, seriesOf } from './tickets.ts';
import type { Role } from './types.ts';

type InvitationState = 'open' | 'used' | 'expired' | 'revoked';

export interface IssuedInvitation {
  /** The token's id in hex. */
  readonly id: string;
  readonly role: Role;
  readonly noVoter: boolean;
  /** Unix time in ms. */
  readonly expiresAt: number;
  readonly state: InvitationState;
  readonly usedBy?: PeerId;
}

export interface IssueOptions extends Pick<Invitation, 'issuerName' | 'members'> {
  readonly role: Role;
  readonly noVoter: boolean;
  readonly ttlMs: number;
  /** Shortens the lifetime, so that it ends by this time, in Unix ms. */
  readonly notAfter?: number | undefined;
  /** The number of hosts that the string admits. */
  readonly hosts: number;
  /** Multiaddrs where this node can be reached, best first. */
  readonly addresses: readonly string[];
  /** The hash of this host's access list. */
  readonly accessList?: string | undefined;
}

export interface InvitationStoreDeps {
  /** A namespace dedicated to invitations. */
  readonly store: KeyValue;
  readonly roster: RosterService;
  readonly signer: Signer;
  readonly random: Random;
  readonly clock: Clock;
}

const storedSchema = z.strictObject({
  v: z.literal(1),
  role: rosterField.role,
  noVoter: z.boolean(),
  expiresAt: rosterField.wallMs,
  revoked: z.boolean(),
});
type StoredInvitation = z.infer<typeof storedSchema>;

const STORED_BYTES = 256;
const ID_BYTES = 16;
const MIN_TTL_MS = 1_000;
/** How long an invitation stays listed after it expires, in ms. */
const KEEP_CLOSED_MS = 30 * 24 * 3_600_000;

/**
 * Errors after which the host will definitely not be admitted. After any other error, a leader may
 * still commit the admission.
 */
const FINAL_REFUSALS: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'APPROVAL_REQUIRED',
  'CONFLICT',
  'NOT_FOUND',
  'NOT_A_VOTER',
  'NOT_LEADER',
  'NOT_SUPPORTED',
  'REFUSED_BY_POLICY',
  'INVALID_INVITATION',
  'INVITATION_EXPIRED',
  'INVITATION_REVOKED',
  'INVITATION_USED',
]);

export class InvitationStore {
  readonly #deps: InvitationStoreDeps;
  /** Admissions in progress, by invitation id. */
  readonly #running = new Map<string, Set<Promise<unknown>>>();
  /** Invitations whose admission failed with an ambiguous error and may still be committed. */
  readonly #unsettled = new Set<string>();

  constructor(deps: InvitationStoreDeps) {
    this.#deps = deps;
  }

  /**
   * Creates one invitation per host, and a single string for all the invitations. The invitations
   * are on disk before the string is returned.
   * @returns the first invitation and the string.
   * @throws NOT_A_VOTER; BAD_USAGE if the TTL is out of range; CONFLICT if the store is full.
   */
  async issue(options: IssueOptions): Promise<IssuedInvitation & { readonly text: string }> {
    const { roster, signer, random, clock } = this.#deps;
    const {
      role,
      noVoter,
      ttlMs,
      notAfter = Number.POSITIVE_INFINITY,
      hosts,
      addresses,
      accessList,
    } = options;
    if (!(ttlMs >= MIN_TTL_MS && ttlMs <= LIMITS.invitationTtlMs)) {
      throw new BzzzError('BAD_USAGE', `invalid invitation lifetime: ${durationText(ttlMs)}`, {
        hint: 'specify a --ttl between 1 second and 30 days, such as 1h',
      });
    }
    return roster.exclusive(async (chain) => {
      if (!chain.view.voters.includes(roster.self)) {
        throw new BzzzError('NOT_A_VOTER', 'only a voter can create invitations', {
          why: chain.abandoned
            ? 'a roster rollback is pending'
            : `the voters are ${chain.view.voters.join(', ')}`,
        });
      }
      await this.#ensureCapacity(hosts);
      const { genesis, view } = chain;
      const expiresAt = Math.floor(Math.min(clock.wallMs() + ttlMs, notAfter));
      const [first, ...further] = issueTickets(
        signer,
        { clusterId: view.clusterId, role, noVoter, expiresAt },
        { id: random.bytes(ID_BYTES), secret: random.bytes(32), hosts },
      );
      const checkpoint = { epoch: view.epoch, head: view.head };
      const text = encodeInvitation(
        {
          ...first,
          genesis,
          checkpoint,
          addresses,
          issuerName: options.issuerName,
          members: options.members,
          accessList,
          hardened: view.hardenedAt !== undefined,
        },
        further,
      );
      const stored: StoredInvitation = { v: 1, role, noVoter, expiresAt, revoked: false };
      await this.#save([first, ...further].map(({ token }) => [toHex(token.id), stored]));
      return { id: toHex(first.token.id), role, noVoter, expiresAt, state: 'open', text };
    });
  }

  /** Returns all stored invitations, ordered by expiry. */
  async list(): Promise<readonly IssuedInvitation[]> {
    const issued = await this.#all();
    return issued.sort((a, b) => a.expiresAt - b.expiresAt || compareText(a.id, b.id));
  }

  /**
   * Permanently revokes all unused invitations of a series. Idempotent. Waits for admissions that
   * are already in progress, so that none succeeds after this returns.
   * @param idOrPrefix an invitation id in hex, or a prefix that identifies one series.
   * @returns the id of the series' first invitation.
   * @throws NOT_FOUND; CONFLICT if the prefix is ambiguous or all invitations are used;
   * LEADERSHIP_LOST if the revocation is stored but an earlier admission may still be committed.
   */
  async revoke(idOrPrefix: string): Promise<string> {
    const { roster } = this.#deps;
    const ids = await roster.exclusive(async () => {
      const series = await this.#find(idOrPrefix.toLowerCase());
      assertUnused(series);
      const records: [string, StoredInvitation][] = [];
      for (const { id, state } of series) {
        const stored = state === 'used' ? undefined : await this.#read(id);
        if (stored !== undefined && !stored.revoked)
          records.push([id, { ...stored, revoked: true }]);
      }
      await this.#save(records);
      return series.map(({ id }) => id);
    });
    const [first = ''] = ids;
    // New admissions now see the revocation. Wait for those already running, but only after leaving
    // `roster.exclusive`: they need the same lock to append their entry, and would deadlock.
    await Promise.allSettled(ids.flatMap((id) => [...(this.#running.get(id) ?? [])]));
    const series = await this.#find(first);
    assertUnused(series);
    const mayBeAdmitted = series.some(
      ({ id, state }) => state !== 'used' && this.#unsettled.has(id),
    );
    if (!mayBeAdmitted) return first;
    throw new BzzzError(
      'LEADERSHIP_LOST',
      `invitation ${first} was revoked, but it may already have been used`,
      {
        why: 'the leader changed while a host was joining with this invitation',
        hint: 'check `bzzz roster` shortly, and run `bzzz roster remove HOST` if an unwanted host has joined',
      },
    );
  }

  /** Returns the hosts that joined with a series. @throws like {@link revoke}, for the prefix. */
  async admittedBy(idOrPrefix: string): Promise<readonly PeerId[]> {
    return (await this.#find(idOrPrefix.toLowerCase())).flatMap(({ usedBy }) => usedBy ?? []);
  }

  /**
   * Revokes every invitation, before a rollback. The undone entries may be the only record that one
   * was used, and this host may not even have them. The caller must hold the roster's write lock.
   */
  async revokeAll(): Promise<void> {
    const all = await this.#all();
    await this.#save(
      all.map(({ id, role, noVoter, expiresAt }) => [
        id,
        { v: 1, role, noVoter, expiresAt, revoked: true },
      ]),
    );
  }

  /**
   * Runs `work`, the admission of a host with the invitation `id`, and tracks it so that
   * {@link revoke} can wait for it.
   * @param work receives the invitation's status.
   */
  async using<T>(id: Uint8Array, work: (status: TokenStatus) => Promise<T>): Promise<T> {
    const key = toHex(id);
    const running = this.#running.getOrInsertComputed(key, () => new Set());
    // Register in the same tick as the read, so that a concurrent `revoke` waits for this run.
    const run = this.statusOf(id).then(work);
    running.add(run);
    try {
      return await run;
    } catch (thrown) {
      const settled =
        !this.#deps.roster.hasCertifier || FINAL_REFUSALS.has(toBzzzError(thrown).code);
      if (!settled) this.#unsettled.add(key);
      throw thrown;
    } finally {
      running.delete(run);
      if (running.size === 0) this.#running.delete(key);
    }
  }

  /** Returns the status of the invitation with this token id. */
  async statusOf(id: Uint8Array): Promise<TokenStatus> {
    const stored = await this.#read(toHex(id));
    if (stored === undefined) return 'unknown';
    return stored.revoked ? 'revoked' : 'issued';
  }

  /** Returns all invitations of the series that the prefix identifies, ordered by id. */
  async #find(prefix: string): Promise<readonly IssuedInvitation[]> {
    const all = await this.#all();
    const found = all.filter(({ id }) => prefix !== '' && id.startsWith(prefix));
    const [series, another] = new Set(found.map(({ id }) => seriesOf(id)));
    if (series === undefined) {
      throw new BzzzError('NOT_FOUND', `invitation "${prefix}" not found on this host`, {
        hint: 'run `bzzz invite ls` on the host that issued the invitation',
      });
    }
    if (another !== undefined) {
      throw new BzzzError(
        'CONFLICT',
        `"${prefix}" is ambiguous: it matches ${found.length} invitations`,
        {
          hint: 'specify more digits of the ID',
        },
      );
    }
    return all.filter(({ id }) => seriesOf(id) === series);
  }

  async #save(records: readonly (readonly [string, StoredInvitation])[]): Promise<void> {
    const ops = records.map(
      ([key, stored]) => ({ type: 'put', key, value: encode(stored) }) as const,
    );
    if (ops.length > 0) await this.#deps.store.batch(ops, { sync: true });
  }

  async #read(id: string): Promise<StoredInvitation | undefined> {
    const bytes = await this.#deps.store.get(id);
    return bytes && decode('issued invitation', storedSchema, bytes, STORED_BYTES);
  }

  async #all(): Promise<IssuedInvitation[]> {
    const { store, roster, clock } = this.#deps;
    const { invitations } = roster.chain.membership;
    const out: IssuedInvitation[] = [];
    for await (const [id, bytes] of store.entries()) {
      const stored = decode('issued invitation', storedSchema, bytes, STORED_BYTES);
      const { role, noVoter, expiresAt, revoked } = stored;
      const usedBy = invitations.get(id);
      const expired = clock.wallMs() > expiresAt;
      const state = usedBy ? 'used' : revoked ? 'revoked' : expired ? 'expired' : 'open';
      const issued = { id, role, noVoter, expiresAt, state } as const;
      out.push(usedBy === undefined ? issued : { ...issued, usedBy });
    }
    return out;
  }

  /**
   * Deletes invitations that expired long ago. If the store is full, it also deletes the oldest
   * revoked and expired ones. An invitation without a record admits nobody.
   * @throws CONFLICT if there is still no room for `wanted` new invitations.
   */
  async #ensureCapacity(wanted: number): Promise<void> {
    const { store, clock } = this.#deps;
    const all = await this.list();
    const deleted: KeyValueOp[] = [];
    const isFull = (): boolean => all.length - deleted.length + wanted > LIMITS.invitations;
    for (const { id, state, expiresAt } of all) {
      const isOld = expiresAt + KEEP_CLOSED_MS < clock.wallMs();
      const isClosed = state === 'revoked' || state === 'expired';
      const mayBeAdmitted = this.#running.has(id) || this.#unsettled.has(id);
      if (isOld || (isFull() && isClosed && !mayBeAdmitted)) deleted.push({ type: 'del', key: id });
    }
    await store.batch(deleted, { sync: true });
    if (!isFull()) return;
    const kept = all.length - deleted.length;
    throw new BzzzError('CONFLICT', `too many invitations: this host already has ${kept}`, {
      why: `a host can store at most ${LIMITS.invitations} invitations, and keeps a used one until 30 days after it expires`,
      hint: 'revoke unused invitations with `bzzz invite revoke ID`, or run `bzzz invite` on another voter',
    });
  }
}

/** @throws CONFLICT if all invitations of the series are used. */
function assertUnused(series: readonly IssuedInvitation[]): void {
  if (series.some(({ state }) => state !== 'used')) return;
  throw new BzzzError('CONFLICT', `invitation ${series[0]?.id} has already been used`, {
    why: `it was used by ${series.map(({ usedBy }) => usedBy).join(', ')}`,
    hint: 'to remove a host from the cluster, run `bzzz roster remove HOST`',
  });
}
