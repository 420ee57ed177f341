/**
 * Requests that wait for approval by users, before any holder hears of them. They exist only in
 * the requesting host's memory, for as long as their client waits. Holders verify the approvals
 * again, so this host is trusted only to honor a denial.
 * @module
 */
import { findUser, isExpired, mayUseKey } from '../../access/permissions.ts';
import type { AccessLists } from '../../access/replication/service.ts';
import type { Approval } from '../../access/statements.ts';
import { type AccessList, loginCaller } from '../../access/types.ts';
import type { StatementVerifier, Verified } from '../../access/verifier.ts';
import { BoundedMap } from '../../base/bounded-map.ts';
import type { KeyId } from '../../base/brands.ts';
import { toHex } from '../../base/bytes.ts';
import { encode } from '../../base/codec.ts';
import { counted } from '../../base/counted.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { isoTime } from '../../base/iso-time.ts';
import type { Clock } from '../../base/ports.ts';
import {
  notPending,
  PENDING_LIMITS,
  type PendingView,
  pendingId,
} from '../../mpc/api/approval-schemas.ts';
import type { DecisionView } from '../../mpc/api/responses.ts';
import { approverOf } from '../../mpc/policy/guard.ts';
import type { PendingApproval } from '../../mpc/runtime/decisions.ts';
import type { CollectApprovals } from '../../mpc/runtime/users.ts';
import type { EventLog } from '../../system/log/events.ts';

interface Deps {
  readonly clock: Clock;
  readonly emit: EventLog['emit'];
  readonly lists: Pick<AccessLists, 'serving' | 'onChange'>;
  readonly verifier: Pick<StatementVerifier, 'verify'>;
}

type Need = Parameters<CollectApprovals>[0];

export interface Collected {
  readonly approvals: readonly Uint8Array[];
  readonly decisions: readonly DecisionView[];
}

interface GivenApproval {
  readonly bytes: Uint8Array;
  readonly verified: Verified<Approval>;
  readonly decision: DecisionView;
}

interface Listed {
  /** The requester. */
  readonly user: string;
  view: PendingView;
}

interface Waiting extends Listed {
  readonly need: Need;
  /** By user, so that a second credential adds nothing. */
  readonly approvals: Map<string, GivenApproval>;
  readonly outcome: PromiseWithResolvers<Collected>;
}

const bytesOf = ({ content }: Need): number =>
  (content?.message instanceof Uint8Array ? content.message.length : 0) +
  (content?.shown?.length ?? 0);

const spooledBytesOf = ({ content }: Need): number =>
  content === undefined || content.message instanceof Uint8Array ? 0 : content.message.length;

/** Clients do not fail over after this error, because the next host would ask the approvers again. */
const refusal = ({ view }: Listed, message: string, hint: string): BzzzError =>
  new BzzzError('REFUSED_BY_POLICY', message, {
    why: `key ${view.key.name} requires approval by other users`,
    hint,
    details: {
      rule: 'approvals',
      sessionId: view.id,
      waitingFor: view.waitingFor,
      decisions: view.decisions,
    },
  });

/** Methods take the name of the calling user, who sees only own requests and those to approve. */
export class PendingRequests {
  readonly #deps: Deps;
  readonly #waiting = new Map<string, Waiting>();
  readonly #ended = new BoundedMap<string, Listed>(PENDING_LIMITS.ended);

  constructor(deps: Deps) {
    this.#deps = deps;
    deps.lists.onChange(() => {
      for (const entry of this.#waiting.values()) this.#update(entry);
    });
  }

  /**
   * Waits until enough users have approved a request.
   * @throws REFUSED_BY_POLICY after a denial or the deadline, or if the requester loses the
   * permission; BUSY; CONFLICT; DRAINING; the signal's reason.
   */
  async collect(need: Need): Promise<Collected> {
    const { clock } = this.#deps;
    const { signal, deadline } = need;
    signal.throwIfAborted();
    const entry = this.#add(need);
    const abort = (): void =>
      this.#end(entry, 'cancelled', toBzzzError(signal.reason, 'INTERRUPTED'));
    signal.addEventListener('abort', abort);
    const cancelTimer = clock.after(Math.max(0, deadline - clock.now()), () => {
      const message = `the request timed out while it needed ${counted(entry.view.needs, 'more approval')}`;
      this.#end(
        entry,
        'expired',
        refusal(entry, message, 'repeat it with a longer --timeout, or timeoutMs in the library'),
      );
    });
    try {
      this.#update(entry);
      if (entry.view.state === 'waiting') this.#announce(entry);
      return await entry.outcome.promise;
    } finally {
      cancelTimer();
      signal.removeEventListener('abort', abort);
    }
  }

  /** Ends all requests, so that their clients fail over. */
  drain(): void {
    const error = new BzzzError('DRAINING', 'this host is shutting down');
    for (const entry of this.#waiting.values()) this.#end(entry, 'cancelled', error);
  }

  get waitingCount(): number {
    return this.#waiting.size;
  }

  isWaiting(id: string): boolean {
    return this.#waiting.has(id);
  }

  list(user: string): readonly PendingView[] {
    return [...this.#waiting.values(), ...this.#ended.values()]
      .filter((entry) => this.#maySee(user, entry))
      .map(({ view }) => view);
  }

  /** @throws NOT_FOUND. */
  content(user: string, id: string): Need['content'] {
    this.#find(user, id);
    return this.#waiting.get(id)?.need.content;
  }

  /** @throws NOT_FOUND, CONFLICT, REFUSED_BY_POLICY, and the errors of the verifier. */
  async approve(user: string, id: string, bytes: Uint8Array, reason: string): Promise<PendingView> {
    const { verifier, lists, clock } = this.#deps;
    const verified = await verifier.verify('approval', bytes);
    const entry = this.#findWaiting(user, id);
    const { key, request } = entry.need;
    const { name } = approverOf(lists.serving(), key, request.body, verified, clock.wallMs());
    if (name !== user)
      throw refusal(entry, `the approval is signed by user ${name}`, `log in as user ${name}`);
    this.#dropInvalid(entry, lists.serving());
    if (entry.approvals.has(name)) {
      const message = `user ${name} has already approved this request`;
      throw refusal(entry, message, 'ask another person to approve it');
    }
    const decision = this.#record(entry, 'approved', name, reason);
    entry.approvals.set(name, { bytes, verified, decision });
    this.#update(entry);
    return entry.view;
  }

  /**
   * One denial ends a request. Requesters can deny their own.
   * @throws NOT_FOUND, CONFLICT.
   */
  deny(user: string, id: string, reason: string): PendingView {
    const { view } = this.#find(user, id);
    if (view.state === 'denied') return view;
    const entry = this.#findWaiting(user, id);
    const decisions = [...(view.decisions ?? []), this.#record(entry, 'denied', user, reason)];
    entry.view = { ...view, decisions };
    const message = `user ${user} denied the request${reason === '' ? '' : `: ${reason}`}`;
    this.#end(entry, 'denied', refusal(entry, message, `ask ${user} before you repeat it`));
    return entry.view;
  }

  #add(need: Need): Waiting {
    const { lists, clock } = this.#deps;
    const { keyId, suite, groupKey, name: ownName } = need.key;
    const { body } = need.request;
    const { keys, clusterId } = lists.serving();
    const names = keys.flatMap(([name, id]) => (id === keyId ? name : []));
    const name = names.includes(ownName) ? ownName : (names[0] ?? ownName);
    const key = { name, keyId, suite, groupKey: toHex(groupKey) };
    const id = pendingId(clusterId, body, key);
    if (this.#waiting.has(id) || this.#ended.get(id)?.view.state === 'denied') {
      throw new BzzzError('CONFLICT', `request ${id} is already pending or was denied`, {
        hint: `run \`bzzz session show ${id}\``,
      });
    }
    this.#checkLimits(need, name);
    const view: PendingView = {
      id,
      request: encode(body).toBase64(),
      key,
      state: 'waiting',
      needs: 0,
      ...(need.needs > (need.key.guard?.approvals ?? 0) && {
        cause: need.isOverTotal ? 'total' : 'rule',
      }),
      waitingFor: [],
      createdAt: isoTime(clock.wallMs()),
      deadline: isoTime(clock.wallMs() + need.deadline - clock.now()),
    };
    const outcome = Promise.withResolvers<Collected>();
    const entry = { user: body.user, view, need, approvals: new Map(), outcome };
    this.#ended.delete(id);
    this.#waiting.set(id, entry);
    return entry;
  }

  /** Fair share: a key must leave as much of each limit free as it uses, so it cannot block another. */
  #checkLimits(need: Need, keyName: string): void {
    const { perUser, perHost, bytes, spooledBytes } = PENDING_LIMITS;
    const { user } = need.request.body;
    const others = [...this.#waiting.values()].map((one) => one.need);
    const ofKey = others.filter(({ key }) => key.keyId === need.key.keyId);
    const check = (limit: number, costOf: (one: Need) => number, problem: string): void => {
      const sum = (all: readonly Need[]): number => all.reduce((n, one) => n + costOf(one), 0);
      const [cost, own] = [costOf(need), sum(ofKey)];
      const free = limit - sum(others) - cost;
      // A key's first request may take what is left.
      if (cost === 0 || free >= (own === 0 ? 0 : own + cost)) return;
      throw new BzzzError('BUSY', `${problem} waiting for approval on this host`, {
        why: `key ${keyName} has ${ofKey.length} of the ${others.length} requests that are waiting`,
        hint: 'wait until the requests in `bzzz session ls` are approved or denied',
        details: { rule: 'approvals', sent: false },
      });
    };
    const isOwn = (one: Need): number => Number(one.request.body.user === user);
    check(perUser, isOwn, `user ${user} has too many requests`);
    check(perHost, () => 1, 'too many requests are');
    check(bytes, bytesOf, 'too much data is');
    check(spooledBytes, spooledBytesOf, 'too many large messages are');
  }

  /** Writes a decision to the audit log. */
  #record(
    { view, need }: Waiting,
    state: DecisionView['state'],
    user: string,
    reason: string,
  ): DecisionView {
    const peerId = need.request.body.via;
    const decision = { peerId, state, by: loginCaller(user), ...(reason !== '' && { reason }) };
    const { name: key, keyId } = need.key;
    this.#deps.emit('approval.decided', { sessionId: view.id, key, keyId, ...decision });
    return decision;
  }

  #announce({ user, view, need }: Waiting): void {
    const approval: PendingApproval = {
      sessionId: view.id,
      kind: need.content === undefined ? 'decrypt' : 'sign',
      key: view.key.name,
      requester: need.request.body.via,
      requestedBy: loginCaller(user),
      approvers: [],
      users: view.waitingFor,
      needs: view.needs,
      deadline: view.deadline,
      meta: need.content?.meta,
    };
    this.#deps.emit('approval.pending', approval);
  }

  /** Applies the current list, and ends the request if it has enough approvals or cannot get them. */
  #update(entry: Waiting): void {
    const { key } = entry.need;
    let list: AccessList;
    try {
      list = this.#deps.lists.serving();
      entry.need.recheck();
    } catch (thrown) {
      this.#end(entry, 'cancelled', toBzzzError(thrown));
      return;
    }
    this.#dropInvalid(entry, list);
    const given = [...entry.approvals.values()];
    const decisions = given.map(({ decision }) => decision);
    const needs = entry.need.needs - given.length;
    const waitingFor = list.users
      .map(({ name }) => name)
      .filter((name) => name !== entry.user && !entry.approvals.has(name))
      .filter((name) => this.#mayApprove(name, key.keyId));
    entry.view = { ...entry.view, needs, waitingFor, decisions };
    if (needs === 0) {
      this.#end(entry, 'approved', { approvals: given.map(({ bytes }) => bytes), decisions });
    } else if (waitingFor.length < needs) {
      const message = `the request needs ${counted(needs, 'approval')}, but ${counted(waitingFor.length, 'other user')} can approve it`;
      const hint = `more users need the permission approve:${entry.view.key.name}, which an administrator grants with \`bzzz user edit\``;
      this.#end(entry, 'cancelled', refusal(entry, message, hint));
    }
  }

  #dropInvalid({ need, approvals }: Waiting, list: AccessList): void {
    for (const [name, { verified }] of approvals) {
      try {
        approverOf(list, need.key, need.request.body, verified, this.#deps.clock.wallMs());
      } catch {
        // The approver has lost the permission or the credential, or the login has expired.
        approvals.delete(name);
      }
    }
  }

  #end(entry: Waiting, state: PendingView['state'], outcome: Collected | BzzzError): void {
    const { user, view } = entry;
    if (view.state !== 'waiting') return;
    entry.view = { ...view, state, waitingFor: [] };
    this.#waiting.delete(view.id);
    this.#ended.set(view.id, { user, view: entry.view });
    if (outcome instanceof BzzzError) entry.outcome.reject(outcome);
    else entry.outcome.resolve(outcome);
  }

  #mayApprove(name: string, keyId: KeyId): boolean {
    const list = this.#deps.lists.serving();
    const user = findUser(list, name);
    if (user === undefined || isExpired(user, this.#deps.clock.wallMs())) return false;
    return mayUseKey(list, user, { scope: 'approve', keyId });
  }

  #maySee(name: string, { user, view }: Listed): boolean {
    return name === user || this.#mayApprove(name, view.key.keyId as KeyId);
  }

  #find(user: string, id: string): Listed {
    const entry = this.#waiting.get(id) ?? this.#ended.get(id);
    if (entry !== undefined && this.#maySee(user, entry)) return entry;
    throw new BzzzError('NOT_FOUND', `user ${user} has no such request to approve on this host`, {
      hint: 'run `bzzz session ls` to list pending approvals',
    });
  }

  #findWaiting(user: string, id: string): Waiting {
    const { view } = this.#find(user, id);
    const entry = this.#waiting.get(id);
    if (entry === undefined) throw notPending(view);
    return entry;
  }
}
