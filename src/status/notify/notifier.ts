/**
 * Decides which notifications this host sends to the webhook in `notify.url`. Approval requests come
 * from the node event `approval.pending`, and `warning.raised` from the list of warnings. The other
 * events track single hosts, keys and users, so they read the facts behind that list.
 *
 * Every host observes the same things, so hosts with the same URL choose one *sender* for each
 * notification, without any extra messages: each announces a hash of its URL and since when it has
 * used it, and the connected host that has used it longest sends. A host that has just restarted
 * has forgotten what was reported, and this order makes it the last choice. A host whose
 * deliveries fail announces itself as the last choice too, so that the next host sends as well.
 * @module
 */

import type { User } from '../../access/types.ts';
import { dueTokens } from '../../auth/token-lifecycle.ts';
import type { TokenInfo } from '../../auth/token-store.ts';
import { compareText, sha256, toHex, utf8Bytes } from '../../base/bytes.ts';
import { coarseClock } from '../../base/coarse-clock.ts';
import { BzzzError } from '../../base/errors.ts';
import { REPORT_IT } from '../../base/hints.ts';
import { memoizeWeak } from '../../base/memoize.ts';
import type { Cancel } from '../../base/ports.ts';
import { every, Timer } from '../../base/task.ts';
import { isIgnored } from '../../base/warning-ids.ts';
import type { CaProblem } from '../../ca/health.ts';
import type { PendingApproval } from '../../mpc/runtime/decisions.ts';
import type { NotifyState } from '../../net/announcement.ts';
import type { KeyAvailability } from '../../node/key-availability.ts';
import type { Node } from '../../node/node.ts';
import { shortNameOf } from '../../roster/reference.ts';
import type { PendingChangeView } from '../../schemas/schemas.ts';
import { accessNotes, accessRisks, dueUsers, EXPIRY_STATES } from '../access-risks.ts';
import { keysAtRisk } from '../key-risks.ts';
import { pendingChangesOf } from '../member-views.ts';
import type { RiskFacts } from '../risk-facts.ts';
import { riskFacts } from '../risk-facts.ts';
import { identityRisks, shownCaProblems } from '../risks.ts';
import { snapshotRisks } from '../snapshot-risks.ts';
import { type WarningContext, warningsOf } from '../warnings.ts';
import { Debouncer } from './debouncer.ts';
import { type Body, type BodyFormat, encodeBody, formatFor } from './formats.ts';
import {
  approvalNotification,
  hostNotification,
  inert,
  type KeyEvent,
  keyNotification,
  MAX_LISTED,
  type Notification,
  RISK_EVENTS,
  type RiskEvent,
  riskNotification,
  rosterNotification,
  testNotification,
  tokenNotification,
  userNotification,
} from './messages.ts';
import { RefusalDigest } from './refusal-digest.ts';
import { WarningTracker } from './warning-tracker.ts';
import { failureCause, isDelivered, post, WEBHOOK_LIMITS, Webhook } from './webhook.ts';

const CHECK_MS = 2_000;
/** The list of warnings reads files, so it is built only twice per `notify.delay`, or this often. */
const WARNINGS_MS = 30_000;
/** The `sinceMs` of a host whose deliveries fail. */
const LAST_CHOICE = Number.MAX_SAFE_INTEGER;
/** Old shares are reported only if a holder takes this long to confirm its new share. */
const RETAINED_MS = 3_600_000;
/**
 * Approval requests are collected until none has arrived for a moment, and sent together. Key
 * changes get longer, because replacing a host proposes one for each of its keys.
 */
const BATCH = { quietMs: 200, changeQuietMs: 2_000, maxMs: 10_000, requests: 8_192 } as const;

/** Hosts agree on an automatic change of voters within seconds. */
const ROSTER_DELAY_MS = 6_000;

/** Leaves time to finish setting up a CA, and for a host to catch up after a start. */
const CA_DELAY_MS = 600_000;

const SETUP_DELAY_MS = 3_600_000;

/** These delays leave time for retries, and for an operator to set the list on every host. */
const RISK_DELAYS: readonly (readonly [RiskEvent, ms: number])[] = [
  ['identity.copied', 0],
  ['key.no-backup', SETUP_DELAY_MS],
  ['snapshot.missing', SETUP_DELAY_MS],
  ['snapshot.old', 600_000],
  ['snapshot.failed', 600_000],
  ['recovery.mismatch', 0],
  ['recovery.unprotected', SETUP_DELAY_MS],
  ['access.fork', 0],
  ['access.missing', 600_000],
  ['access.suspended', 600_000],
  ['access.no-listener', 600_000],
  ['access.stale-key', 600_000],
];

/**
 * Every host that notices one of these reports it, because the sender may not see it.
 */
const LOCAL_EVENTS: readonly RiskEvent[] = [
  'identity.copied',
  'key.no-backup',
  'snapshot.failed',
  'recovery.mismatch',
  'recovery.unprotected',
  'access.fork',
  'access.no-listener',
];

const idsOf = memoizeWeak(
  (keys: readonly KeyAvailability[]): ReadonlySet<string> =>
    new Set(keys.map(({ keyId }) => keyId)),
);

/** Turns successive risk facts into notifications about hosts, keys and users. Pure. */
export class OutageTracker {
  readonly #down = new Debouncer();
  readonly #keys = new Map<KeyEvent, Debouncer>();
  readonly #risks = new Map<RiskEvent, Debouncer>();
  readonly #cas = new Debouncer();
  readonly #users = { expiring: new Debouncer(), expired: new Debouncer() };

  /**
   * @param isSender whether this host is the sender, if the hosts that match `isExcluded` are left out.
   */
  observe(
    facts: RiskFacts,
    nowMs: number,
    delayMs: number,
    isSender: (isExcluded: (peerId: string) => boolean) => boolean,
  ): readonly Notification[] {
    const { hosts } = facts;
    const downNow = new Set(hosts.flatMap(({ isDown, peerId }) => (isDown ? peerId : [])));
    const down = this.#down.observe(downNow, nowMs, delayMs);
    // A host does not know that it was reported as down, so it cannot report its own return.
    const sends = isSender((peerId) => this.#down.isRaised(peerId) || down.cleared.has(peerId));
    const { depleted, unusable, badShare, retaining } = keysAtRisk(facts.keys);
    const report = (
      event: KeyEvent,
      keys: readonly KeyAvailability[],
      minDelayMs = 0,
    ): readonly Notification[] => {
      const debouncer = this.#keys.getOrInsertComputed(event, () => new Debouncer());
      const { raised } = debouncer.observe(idsOf(keys), nowMs, Math.max(delayMs, minDelayMs));
      // Each host reports the old shares that it retains itself.
      if (raised.size === 0 || !(sends || event === 'key.old-shares')) return [];
      const due = keys.filter(
        ({ keyId, spare }) => raised.has(keyId) && (event !== 'key.no-spare' || spare === 0),
      );
      return [keyNotification(event, due, facts)];
    };
    const self = hosts.find(({ isSelf }) => isSelf)?.name ?? '';
    const risks = [
      ...snapshotRisks(facts),
      ...identityRisks(facts),
      ...accessRisks(facts),
      ...accessNotes(facts),
    ].filter(({ id }) => !isIgnored(id, facts.ignored));
    const ofRisks = RISK_DELAYS.flatMap(([event, minDelayMs]) => {
      const found = risks.filter(({ id }) => id === RISK_EVENTS[event]);
      if (found.length === 0 && !this.#risks.has(event)) return [];
      const debouncer = this.#risks.getOrInsertComputed(event, () => new Debouncer());
      const holding = new Set(found.map(({ id }) => id));
      const { raised } = debouncer.observe(holding, nowMs, Math.max(delayMs, minDelayMs));
      const isShared = !LOCAL_EVENTS.includes(event);
      return raised.size > 0 && (sends || !isShared) ? riskNotification(event, found, self) : [];
    });
    const ofUsers = EXPIRY_STATES.map((state) => {
      const idOf = ({ name, expires }: User): string => `${name} ${expires}`;
      // A starting host may have an old list, and does not know the other senders yet.
      const isSilent = facts.isStarting || isIgnored(`user-${state}`, facts.ignored);
      const due = isSilent ? [] : dueUsers(facts.access?.list, state, facts.wallMs);
      const { raised } = this.#users[state].observe(new Set(due.map(idOf)), nowMs, delayMs);
      return userNotification(
        state,
        due.filter((user) => sends && raised.has(idOf(user))),
      );
    });
    const among = (ids: ReadonlySet<string>) =>
      hosts.filter((host) => sends && ids.has(host.peerId));
    return [
      hostNotification('host.down', among(down.raised), self),
      hostNotification('host.back', among(down.cleared), self),
      ...report('key.bad-share', badShare),
      ...report('key.no-spare', depleted),
      ...report('key.cannot-sign', unusable),
      ...report('key.old-shares', retaining, RETAINED_MS),
      ...ofRisks,
      ...ofUsers,
      ...this.#observeCas(facts, nowMs, delayMs, sends).map(([kind, found]) =>
        riskNotification(`ca.${kind}`, found, self),
      ),
    ].filter(({ count }) => count > 0);
  }

  /** Returns the new problems by kind. Only the affected host knows of a restore or its listener. */
  #observeCas(
    facts: RiskFacts,
    nowMs: number,
    delayMs: number,
    isSender: boolean,
  ): readonly [CaProblem['kind'], CaProblem[]][] {
    const problems = shownCaProblems(facts);
    const holding = new Set(problems.map(({ occurrence }) => occurrence));
    const { raised } = this.#cas.observe(holding, nowMs, Math.max(delayMs, CA_DELAY_MS));
    const due = problems.filter(
      ({ kind, occurrence }) =>
        raised.has(occurrence) && (isSender || kind === 'restored' || kind === 'listener'),
    );
    return [...Map.groupBy(due, ({ kind }) => kind)];
  }
}

/** Reports each API token once before it expires, and once afterwards. Pure. */
export class ExpiryTracker {
  #reported = new Set<string>();

  observe(
    tokens: readonly TokenInfo[],
    wallMs: number,
    host: string,
    ignored: readonly string[] = [],
  ): readonly Notification[] {
    const before = this.#reported;
    this.#reported = new Set();
    return (['expiring', 'expired'] as const).flatMap((status) => {
      const due = isIgnored(`token-${status}`, ignored) ? [] : dueTokens(tokens, status, wallMs);
      for (const { id } of due) this.#reported.add(`${status} ${id}`);
      const fresh = due.filter(({ id }) => !before.has(`${status} ${id}`));
      return fresh.length === 0 ? [] : tokenNotification(status, fresh, wallMs, host);
    });
  }
}

/** Sends notifications to one URL. */
class Notifier {
  readonly state: NotifyState;
  readonly #context: WarningContext;
  readonly #node: Node;
  readonly #url: string;
  readonly #webhook: Webhook;
  readonly #outages = new OutageTracker();
  readonly #rosterChanges = new Debouncer();
  readonly #expiries = new ExpiryTracker();
  readonly #warnings = new WarningTracker();
  readonly #refusals = new RefusalDigest();
  readonly #timer: Timer;
  readonly #cleanups: readonly Cancel[];
  #batch: PendingApproval[] = [];
  #batchSince = 0;
  #isFailing = false;
  /** Infinite during a check, so that checks do not pile up behind a hanging disk. */
  #warningsDueMs = 0;

  constructor(context: WarningContext, url: string) {
    const { node } = context;
    const { clock, random, log, events } = node.deps;
    const hash = sha256(utf8Bytes(`bzzz/${node.roster.view.clusterId}/notify/1 ${url}`));
    this.state = { receiver: toHex(hash.subarray(0, 8)), sinceMs: Math.floor(clock.wallMs()) };
    this.#context = context;
    this.#node = node;
    this.#url = url;
    const env = { clock, random, log: log.child({ component: 'notify' }) };
    const receiver = () => ({ url, proxy: node.liveSettings.current.notifyProxy });
    this.#webhook = new Webhook(receiver, node.notifications, env);
    this.#timer = new Timer(clock);
    const queue = events.subscribe();
    this.#cleanups = [
      () => events.release(queue),
      node.party.refusals.listeners.add((refusal) => this.#refusals.add(refusal)),
      every(coarseClock(clock), CHECK_MS, () => this.#check()),
    ];
    void (async () => {
      for await (const item of queue) {
        if (item.kind === 'item' && item.value.kind === 'approval.pending')
          this.#collect(item.value.data as PendingApproval);
      }
    })();
  }

  stop(): void {
    for (const cleanup of this.#cleanups) cleanup();
    this.#timer.clear();
    void this.#webhook.stop();
  }

  #check(): void {
    const { roster, deps, liveSettings, tokens } = this.#node;
    if (roster.status !== 'member') return;
    this.#announceFailure();
    const { notifyDelay, ignoreWarnings } = liveSettings.current;
    const isSender = (isExcluded: (peerId: string) => boolean): boolean =>
      this.#senders().find((peerId) => !isExcluded(peerId)) === roster.self;
    const all = this.#outages.observe(
      riskFacts(this.#node),
      deps.clock.now(),
      notifyDelay,
      isSender,
    );
    // Tokens belong to one host, so each host reports its own.
    const expiries = this.#expiries.observe(
      tokens.listAll(),
      deps.clock.wallMs(),
      ownName(this.#node),
      ignoreWarnings,
    );
    const refusals = this.#refusals.take(deps.clock.now(), ownName(this.#node));
    for (const notification of [...all, ...expiries, ...refusals]) this.#send(notification);
    this.#checkRosterChanges();
    if (deps.clock.now() >= this.#warningsDueMs) void this.#checkWarnings(notifyDelay);
  }

  async #checkWarnings(delayMs: number): Promise<void> {
    const { roster, deps } = this.#node;
    const nowMs = deps.clock.now();
    this.#warningsDueMs = Infinity;
    try {
      const warnings = await warningsOf(this.#context);
      const observer = { name: ownName(this.#node), isSender: this.#senders()[0] === roster.self };
      for (const one of this.#warnings.observe(warnings, nowMs, delayMs, observer)) this.#send(one);
    } catch (err) {
      deps.log.warn({ err, hint: REPORT_IT }, 'failed to check the warnings for notifications');
    } finally {
      this.#warningsDueMs = nowMs + Math.min(delayMs / 2, WARNINGS_MS);
    }
  }

  /** This host keeps its own place in `#senders`, so no notification is lost while the news travels. */
  #announceFailure(): void {
    const { notifications, network } = this.#node;
    const isFailing = notifications.failure !== undefined;
    if (isFailing === this.#isFailing) return;
    this.#isFailing = isFailing;
    const notify = isFailing ? { ...this.state, sinceMs: LAST_CHOICE } : this.state;
    network.announcer.update({ notify });
  }

  /** The host that wants a change is the last choice as the sender, because it may be compromised. */
  #checkRosterChanges(): void {
    const pending = pendingChangesOf(this.#node);
    const idOf = ({ change, host }: PendingChangeView): string => `${change} ${host?.peerId}`;
    const nowMs = this.#node.deps.clock.now();
    const { raised } = this.#rosterChanges.observe(
      new Set(pending.map(idOf)),
      nowMs,
      ROSTER_DELAY_MS,
    );
    const due = pending.filter((one) => {
      if (!raised.has(idOf(one))) return false;
      const senders = this.#senders();
      return (
        (senders.find((peerId) => !one.approvedBy.includes(peerId)) ?? senders[0]) ===
        this.#node.roster.self
      );
    });
    if (due.length > 0) this.#send(rosterNotification(due));
  }

  #collect(request: PendingApproval): void {
    const now = this.#node.deps.clock.now();
    if (this.#batch.length === 0) this.#batchSince = now;
    if (this.#batch.push(request) >= BATCH.requests) {
      this.#flush();
      return;
    }
    const quietMs = request.kind === 'change' ? BATCH.changeQuietMs : BATCH.quietMs;
    const leftMs = Math.max(0, this.#batchSince + BATCH.maxMs - now);
    this.#timer.set(Math.min(quietMs, leftMs), () => this.#flush());
  }

  /**
   * Only the requester and the approvers see a request. The requester is preferred as the sender,
   * because a holder may have refused the request under its own policy.
   */
  #flush(): void {
    const { roster, network } = this.#node;
    const senders = this.#senders();
    const own = this.#batch.splice(0).filter(({ requester, approvers }) => {
      if (senders.includes(requester)) return requester === roster.self;
      return senders.find((peerId) => approvers.includes(peerId)) === roster.self;
    });
    if (own.length === 0) return;
    const members = network.names.list();
    const all = [...members, ...network.names.removed()];
    const nameOf = (peerId: string): string =>
      shortNameOf(members.some((member) => member.peerId === peerId) ? members : all, peerId);
    this.#send(approvalNotification(own.slice(0, MAX_LISTED), own.length, nameOf));
  }

  /** This host and the connected hosts that have the same URL, in order of precedence. */
  #senders(): readonly string[] {
    const { roster, network } = this.#node;
    const others = network.peers().flatMap(({ peerId, connected, announcement }) => {
      const { notify, draining } = announcement ?? {};
      const isCandidate = connected && !draining && notify?.receiver === this.state.receiver;
      return isCandidate ? [{ peerId, ...notify }] : [];
    });
    return [{ peerId: roster.self, ...this.state }, ...others]
      .sort((a, b) => a.sinceMs - b.sinceMs || compareText(a.peerId, b.peerId))
      .map(({ peerId }) => peerId);
  }

  #send(notification: Notification): void {
    this.#webhook.send(compose(this.#node, this.#url, notification).body);
  }
}

const ownName = ({ network, roster }: Node): string =>
  shortNameOf(network.names.list(), roster.self);

/** Adds the fields that every notification has, and encodes it. */
function compose(
  node: Node,
  url: string,
  { event, text, ...details }: Notification,
): { readonly id: string; readonly format: BodyFormat; readonly body: Body } {
  const { roster, liveSettings, deps } = node;
  const cluster = roster.view.clusterName;
  const fields = {
    event,
    text: `[${inert(cluster)}] ${text}`,
    id: toHex(deps.random.bytes(8)),
    time: new Date(deps.clock.wallMs()).toISOString(),
    cluster,
    sender: ownName(node),
    ...details,
  };
  const format = formatFor(url, liveSettings.current.notifyFormat);
  return { id: fields.id, format, body: encodeBody(format, fields) };
}

/**
 * Sends one notification at once, without retries.
 * @throws BAD_CONFIG if no URL is set, or NOT_DELIVERED.
 */
export async function sendTestNotification(
  node: Node,
  signal: AbortSignal,
): Promise<{ id: string; format: BodyFormat; status: number }> {
  const { notifyUrl: url, notifyProxy: proxy } = node.liveSettings.current;
  if (url === undefined) {
    throw new BzzzError('BAD_CONFIG', 'notifications are off on this host', {
      why: 'the setting notify.url is not set',
      hint: 'set notify.url to the URL of a webhook',
    });
  }
  const { id, format, body } = compose(node, url, testNotification(ownName(node)));
  const { timeoutMs } = WEBHOOK_LIMITS;
  const response = await post({ url, proxy }, body, { clock: node.deps.clock, signal, timeoutMs });
  if (response.status !== undefined && isDelivered(response)) {
    node.notifications.failure = undefined;
    return { id, format, status: response.status };
  }
  throw new BzzzError(
    'NOT_DELIVERED',
    `failed to deliver the notification: ${failureCause(response)}`,
    {
      why: `it was sent in the format ${format}, ${proxy === undefined ? 'without a proxy' : 'through the proxy'}`,
    },
  );
}

/** Sends notifications whenever `notify.url` is set, until the returned function is called. */
export function startNotifications(context: WarningContext): Cancel {
  const { node } = context;
  let url: string | undefined;
  let notifier: Notifier | undefined;
  const apply = (): void => {
    const { notifyUrl } = node.liveSettings.current;
    if (notifyUrl === url) return;
    url = notifyUrl;
    notifier?.stop();
    notifier = url === undefined ? undefined : new Notifier(context, url);
    void node.listening.then(() => node.network.announcer.update({ notify: notifier?.state }));
  };
  apply();
  const unsubscribe = node.liveSettings.onChange(apply);
  return () => {
    unsubscribe();
    notifier?.stop();
  };
}
