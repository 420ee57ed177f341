/**
 * A watchdog for sessions. It warns about sessions on this host that make no progress. It also
 * observes sessions that run on other hosts, and marks such a session as expired if no outcome is
 * reported by its deadline and its proposer has published no result. One timer serves all sessions,
 * and it stops when there is nothing to watch.
 * @module
 */

import type { Millis, SessionId } from '../../base/brands.ts';
import { toBzzzError } from '../../base/errors.ts';
import { CHECK_DISK } from '../../base/hints.ts';
import { Timer } from '../../base/task.ts';
import type { EventData } from '../sessions/events.ts';
import { isTerminal, RESULT_NOTE } from '../sessions/fold.ts';
import type { KnownSession } from '../sessions/store.ts';
import type { SignedProposal } from '../types.ts';
import type { ActiveSession } from './active-session.ts';
import type { PartyDeps } from './ports.ts';
import type { SessionReports } from './reports.ts';

const TICK_MS = 1_000;
/** Extra time before an observed session expires, because observers learn the outcome by gossip. */
const OBSERVER_GRACE_MS = 2_000;

interface WatchdogDeps extends Pick<PartyDeps, 'clock' | 'sessions' | 'log'> {
  readonly reports: Pick<SessionReports, 'emit'>;
  /** See `SessionKind.findCompletion`. */
  readonly findCompletion: (signed: SignedProposal) => Promise<EventData | undefined> | undefined;
}

export class SessionWatchdog {
  readonly #deps: WatchdogDeps;
  readonly #stallMs: number;
  readonly #sessions: () => readonly ActiveSession[];
  /** The deadlines of observed sessions, on the monotonic clock. */
  readonly #deadlines = new Map<SessionId, Millis>();
  readonly #stalled = new WeakSet<ActiveSession>();
  readonly #timer: Timer;
  #closed = false;

  constructor(deps: WatchdogDeps, stallMs: number, session: () => readonly ActiveSession[]) {
    this.#deps = deps;
    this.#timer = new Timer(deps.clock);
    this.#stallMs = stallMs;
    this.#sessions = session;
  }

  get timers(): number {
    return Number(this.#timer.isPending);
  }

  /**
   * Observes the sessions that were unfinished before a restart. Each gets only the rest of its
   * timeout, or a host that restarts often would never end it (invariant S1). The cap at the full
   * timeout covers a wall clock that was set back.
   */
  resume(): void {
    const { sessions, clock } = this.#deps;
    for (const { signed, view, receivedAtMs } of sessions.list()) {
      if (isTerminal(view.state)) continue;
      const elapsedMs = Math.max(0, clock.wallMs() - receivedAtMs);
      this.#expireAfter(signed.sid, Math.max(0, signed.proposal.ttlMs - elapsedMs));
    }
  }

  /**
   * Sets the deadline of a session that other hosts run. The timeout counts from now, because the
   * hosts' clocks may differ. A second call for the same session does not extend the deadline.
   */
  observe({ sid, proposal }: SignedProposal): void {
    if (!this.#deadlines.has(sid)) this.#expireAfter(sid, proposal.ttlMs);
  }

  #expireAfter(sid: SessionId, ms: number): void {
    const deadline = (this.#deps.clock.now() + ms + OBSERVER_GRACE_MS) as Millis;
    this.#deadlines.set(sid, deadline);
    this.wake();
  }

  /** Starts the timer unless it is running. */
  wake(): void {
    if (!this.#closed && !this.#timer.isPending) this.#timer.set(TICK_MS, () => this.#tick());
  }

  close(): void {
    this.#closed = true;
    this.#timer.clear();
    this.#deadlines.clear();
  }

  #tick(): void {
    const now = this.#deps.clock.now();
    const running = this.#sessions().filter(({ ended }) => !ended);
    for (const session of running) this.#check(session, now);
    for (const [sid, deadline] of this.#deadlines) this.#sweep(sid, deadline, now);
    if (running.length > 0 || this.#deadlines.size > 0) this.wake();
  }

  #check(session: ActiveSession, now: Millis): void {
    const idleMs = now - session.lastProgress;
    if (idleMs < this.#stallMs) {
      this.#stalled.delete(session);
    } else if (!this.#stalled.has(session)) {
      this.#stalled.add(session);
      const { reports, log } = this.#deps;
      log.warn(
        {
          sessionId: session.sid,
          idleMs,
          hint: 'run `bzzz session show ID` to see which hosts are not responding',
        },
        'session is not making progress',
      );
      reports.emit(session.sid, 'stalled', { idleMs: Math.round(idleMs) });
    }
  }

  /**
   * Only a running state machine prevents expiry, because an ended machine may have been unable to
   * record its outcome. That happens if this host refused the session and later resumed it for a
   * peer: the event log accepts no outcome after a refusal.
   */
  #runs(sid: SessionId): boolean {
    return this.#sessions().some((session) => session.sid === sid && !session.ended);
  }

  #sweep(sid: SessionId, deadline: Millis, now: Millis): void {
    const known = this.#deps.sessions.get(sid);
    const runs = this.#runs(sid);
    if (known === undefined || isTerminal(known.view.state)) {
      this.#deadlines.delete(sid);
    } else if (now >= deadline && !runs) {
      this.#deadlines.delete(sid);
      this.#end(known).catch((thrown: unknown) => this.#warn(sid, 'store', thrown));
    }
  }

  /** Ends a session whose deadline has passed. Only its completion event may have been lost. */
  async #end({ signed, participating }: KnownSession): Promise<void> {
    const { sessions, reports } = this.#deps;
    const { sid, proposal } = signed;
    const completion = participating ? undefined : await this.#findCompletion(signed);
    // The session may have been evicted, ended or joined during the lookup.
    const known = sessions.get(sid);
    if (this.#closed || known === undefined || isTerminal(known.view.state)) return;
    if (this.#runs(sid)) {
      this.observe(signed);
    } else if (
      completion !== undefined &&
      !known.participating &&
      (await sessions.append(sid, 'note', { ...completion, what: RESULT_NOTE }))
    ) {
      reports.emit(sid, 'completed', completion, proposal.proposer);
    } else {
      const event = {
        code: 'SESSION_EXPIRED',
        message: 'no result was reported before the deadline',
      };
      if (await sessions.append(sid, 'expired', event)) reports.emit(sid, 'expired', event);
    }
  }

  /** A disk error is only logged, because the session must still end (invariant S1). */
  async #findCompletion(signed: SignedProposal): Promise<EventData | undefined> {
    try {
      return await this.#deps.findCompletion(signed);
    } catch (thrown) {
      this.#warn(signed.sid, 'look up', thrown);
      return undefined;
    }
  }

  #warn(sessionId: SessionId, action: 'store' | 'look up', thrown: unknown): void {
    const { code, message } = toBzzzError(thrown);
    this.#deps.log.warn(
      { sessionId, code, hint: CHECK_DISK },
      `failed to ${action} the session result: ${message}`,
    );
  }
}
