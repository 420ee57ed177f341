/**
 * Applies each adopted access list to the rest of this host: it audits the change, and revokes the
 * host tokens of removed users, and the invitations that would outlast their creator's right to invite.
 *
 * Invitations are the only right that a user can store on a host. Logins, running requests, streams
 * and approvals keep their proof of identity, and check it against each new list themselves.
 *
 * It follows the log of lists with a durable cursor, so every list is applied at least once, even
 * after a crash. A restored host has no cursor, and applies all lists again, because its tokens may
 * be older than its lists.
 *
 * | key | value |
 * | --- | --- |
 * | `cursor` | the number of lists that have been applied |
 * | `invitation/ID` | the user who created the invitation |
 * @module
 */
import { z } from 'zod';
import { type SignedList, signersOf } from '../../access/list.ts';
import { credentialText } from '../../access/list-rules.ts';
import { findUser, keyIdIn, keyNamesOf } from '../../access/permissions.ts';
import type { AccessLists } from '../../access/replication/service.ts';
import type { AccessList, ListHash, User } from '../../access/types.ts';
import type { AuditEvent, Detail } from '../../audit/row.ts';
import type { TokenStore } from '../../auth/token-store.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { errorText, toBzzzError } from '../../base/errors.ts';
import { isoTime } from '../../base/iso-time.ts';
import type { Env, KeyValue } from '../../base/ports.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import { Timer } from '../../base/task.ts';
import type { InvitationStore } from '../../roster/invitation-store.ts';
import { seriesOf } from '../../roster/tickets.ts';
import { OWNER, runAs } from '../../system/limits/sender.ts';
import type { EventLog } from '../../system/log/events.ts';

const CURSOR = 'cursor';
const INVITATION = 'invitation/';
const ROW_BYTES = 128;
const RETRY_MS = 5_000;

export interface AccessChangesDeps extends Pick<Env, 'clock' | 'log'> {
  readonly kv: KeyValue;
  readonly lists: Pick<AccessLists, 'replica' | 'onChange'>;
  readonly readList: (hash: ListHash) => Promise<SignedList>;
  readonly tokens: Pick<TokenStore, 'revokeNamed'>;
  readonly invitations: Pick<InvitationStore, 'list' | 'revoke'>;
  readonly record: (event: AuditEvent) => void;
  readonly flushAudit: () => Promise<void>;
  readonly emit: EventLog['emit'];
}

/** Includes the keys' IDs, because giving a name to another key changes what a user may do. */
const describe = (list: AccessList, user: User): Record<string, Detail> => ({
  admin: user.admin,
  credentials: user.credentials.map(credentialText),
  may: user.may,
  allow: user.allow.map((pair) => pair.join('=')),
  keyIds: [...new Set(keyNamesOf(user))].flatMap((name) => keyIdIn(list, name) ?? []),
  ...(user.expires !== undefined && { expiresAt: isoTime(user.expires) }),
});

/**
 * Returns why a change of a user ends an invitation by that user, or undefined if it does not. A removed
 * credential may have been stolen, and an invitation does not record which credential created it.
 */
function whyInvitationEnds(
  before: User | undefined,
  after: User | undefined,
  expiresAt = 0,
): string | undefined {
  if (after === undefined) return 'was removed';
  if (!after.admin && !after.may.includes('operate')) return 'lost the permission operate';
  if (after.expires !== undefined && after.expires < expiresAt)
    return 'expires before the invitation';
  const kept = after.credentials.map(credentialText);
  const hasLost = before?.credentials.some((one) => !kept.includes(credentialText(one)));
  return hasLost ? 'lost a credential' : undefined;
}

export class AccessChanges {
  readonly #deps: AccessChangesDeps;
  readonly #queue = new SerialQueue();
  readonly #retry: Timer;
  #applied: number;
  #isStopped = false;

  private constructor(deps: AccessChangesDeps, applied: number) {
    this.#deps = deps;
    this.#applied = applied;
    this.#retry = new Timer(deps.clock);
    deps.lists.onChange(() => void this.#applyOrRetry());
  }

  /** Finishes interrupted work first, so that the API never accepts a token that is due for revocation. */
  static async open(deps: AccessChangesDeps): Promise<AccessChanges> {
    const row = await deps.kv.get(CURSOR);
    const applied = row === undefined ? 0 : decode(CURSOR, field.uint, row, ROW_BYTES);
    const changes = new AccessChanges(deps, applied);
    await changes.#applyOrRetry();
    return changes;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#retry.clear();
    await this.#queue.idle();
  }

  /** Resolves once all adopted lists have been applied. @throws DISK_FAILED. */
  apply(): Promise<void> {
    const { lists, readList, kv, flushAudit } = this.#deps;
    return this.#queue.run(async () => {
      const { log } = lists.replica;
      if (this.#applied >= log.length) return;
      const last = log[this.#applied - 1];
      let previous = last && (await readList(last.hash));
      for (const { hash, isInstalled } of log.slice(this.#applied)) {
        const next = await readList(hash);
        await this.#applyOne(previous?.list, next, isInstalled);
        await flushAudit();
        await kv.put(CURSOR, encode(this.#applied + 1), { sync: true });
        this.#applied++;
        previous = next;
      }
    });
  }

  /** Remembers who created an invitation. Call it before the user gets the invitation's secret. */
  invitedBy(user: string, id: string): Promise<void> {
    const { kv, invitations } = this.#deps;
    return this.#queue.run(async () => {
      const known = new Set((await invitations.list()).map((one) => INVITATION + one.id));
      for await (const [key] of kv.entries(INVITATION)) if (!known.has(key)) await kv.del(key);
      await kv.put(INVITATION + id, encode(user), { sync: true });
    });
  }

  /** The user who created the invitation with this ticket, unless it was created without a login. */
  async inviterOf(ticketId: string): Promise<string | undefined> {
    for await (const [, row] of this.#deps.kv.entries(INVITATION + seriesOf(ticketId)))
      return decode('inviter', z.string(), row, ROW_BYTES);
    return undefined;
  }

  async #applyOrRetry(): Promise<void> {
    try {
      await this.apply();
    } catch (thrown) {
      const error = errorText(thrown);
      this.#deps.log.warn({ error }, 'failed to apply a change of the access list; retrying');
      if (!this.#isStopped) this.#retry.set(RETRY_MS, () => void this.#applyOrRetry());
    }
  }

  async #applyOne(
    previous: AccessList | undefined,
    next: SignedList,
    installed: boolean,
  ): Promise<void> {
    const { hash, list } = next;
    const { serial, quorum } = list;
    const removed = (previous?.users ?? []).flatMap(({ name }) =>
      findUser(list, name) ? [] : name,
    );
    await this.#revoke(removed, previous, list);
    const signedBy = previous === undefined || installed ? [] : signersOf(previous, next);
    const added: string[] = [];
    const changed: string[] = [];
    // One row per user, because the audit log truncates long lists.
    for (const user of list.users) {
      const { name } = user;
      const before = previous && findUser(previous, name);
      const details = describe(list, user);
      if (before && JSON.stringify(describe(previous, before)) === JSON.stringify(details))
        continue;
      (before ? changed : added).push(name);
      this.#record(before ? 'user.changed' : 'user.added', { name, serial, signedBy, ...details });
    }
    for (const name of removed) this.#record('user.removed', { name, serial, signedBy });
    const summary = { hash, serial, quorum, installed, signedBy, added, changed, removed };
    this.#record('access.changed', summary);
    this.#deps.emit('access.changed', summary);
  }

  async #revoke(
    removed: readonly string[],
    previous: AccessList | undefined,
    list: AccessList,
  ): Promise<void> {
    const { kv, tokens, invitations, log } = this.#deps;
    for (const { id, name } of await tokens.revokeNamed(removed))
      this.#record('token.revoke', { id, name, reason: `user ${name.toLowerCase()} was removed` });
    let expiries: ReadonlyMap<string, number> | undefined;
    for await (const [key, row] of kv.entries(INVITATION)) {
      expiries ??= new Map((await invitations.list()).map((one) => [one.id, one.expiresAt]));
      const id = key.slice(INVITATION.length);
      const user = decode('inviter', z.string(), row, ROW_BYTES);
      const before = previous && findUser(previous, user);
      const reason = whyInvitationEnds(before, findUser(list, user), expiries.get(id));
      if (reason === undefined) continue;
      try {
        await invitations.revoke(id);
        this.#record('invitation.revoke', { id, reason: `user ${user} ${reason}` });
      } catch (thrown) {
        const { code, message, hint } = toBzzzError(thrown);
        if (code === 'LEADERSHIP_LOST') log.warn({ hint }, message);
        // A used or deleted invitation needs no revocation.
        else if (code !== 'CONFLICT' && code !== 'NOT_FOUND') throw thrown;
      }
      await kv.del(key);
    }
  }

  /** Writes as the owner, so that the sender's rate limit cannot suppress these audit rows. */
  #record(action: string, details: Readonly<Record<string, Detail>>): void {
    runAs(OWNER, () => this.#deps.record({ actor: 'self', action, outcome: 'ok', details }));
  }
}
