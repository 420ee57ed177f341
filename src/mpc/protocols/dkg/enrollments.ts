/**
 * Runs enrollments on the host that proposes a new key. When peer discovery fails and too few
 * participants are connected, the request waits and prints a token. Operators pass the token to
 * other members, which dial this host and enroll. The key is created as soon as enough members are
 * connected.
 *
 * Enrollments are kept only in memory, and end when the client disconnects or the daemon stops.
 * @module
 */
import { BoundedMap } from '../../../base/bounded-map.ts';
import type { ClusterId, PeerId } from '../../../base/brands.ts';
import { toHex } from '../../../base/bytes.ts';
import { BzzzError, toBzzzError } from '../../../base/errors.ts';
import type { Cancel } from '../../../base/ports.ts';
import type { Role } from '../../../roster/types.ts';
import type { SuiteName } from '../../../threshold/suite-names.ts';
import { suiteOf } from '../../../threshold/suites/index.ts';
import type { CreateKeyRequest } from '../../api/requests.ts';
import type { EnrollmentView } from '../../api/responses.ts';
import { type Composition, checkComposition } from '../../composition.ts';
import type { PartyPool } from '../../pool.ts';
import { timeoutOf } from '../../runtime/plan.ts';
import type { PartyDeps, PartyOptions } from '../../runtime/ports.ts';
import { isShortage } from '../../runtime/presence.ts';
import { JTI_BYTES, TOPICS, wire } from '../../runtime/wire.ts';
import { selectParties } from '../../selection.ts';
import {
  countEnrolled,
  type Eligible,
  type EndReason,
  type Enrollment,
  type EnrollmentEffect,
  type EnrollmentInput,
  enrollmentEnded,
  newEnrollment,
  stepEnrollment,
} from './enrollment.ts';
import { signEnrollmentToken } from './enrollment-token.ts';

/** The limit on open enrollments, and on the completed ones that are remembered. */
const MAX_ENROLLMENTS = 16;

/** A key request that waits for participants. */
export interface EnrollmentRequest {
  readonly name: string;
  readonly suite: SuiteName;
  readonly composition: Composition;
  readonly timeoutMs: number;
  /** Why peer discovery is failing. Error details have it in the field `trouble`. */
  readonly discoveryError: string;
  /** The error for the client if too few members enroll. */
  readonly shortage: BzzzError;
}

/** Creates the key with participants from `pool`, within the remaining time. */
type CreateKey<T> = (timeoutMs: number, pool: PartyPool) => Promise<T>;

interface Waiting {
  /** The token's id, in hex. */
  readonly jti: string;
  readonly request: EnrollmentRequest;
  readonly token: string;
  /** The deadline on the monotonic clock. `expiresAt` is the same moment on the wall clock. */
  readonly deadline: number;
  readonly expiresAt: number;
  readonly stop: Cancel[];
  readonly complete: (pool: PartyPool, timeoutMs: number) => void;
  readonly fail: (error: BzzzError) => void;
  state: Enrollment;
}

/** Whether the cluster has enough members of each requested role, connected or not. */
export function hasMembersFor(
  request: CreateKeyRequest,
  { roster }: Pick<PartyDeps, 'roster'>,
): boolean {
  const roles = [...roster().members.values()].map(({ role }) => role);
  return [...checkComposition(request).byRole].every(
    ([role, count]) => roles.filter((other) => other === role).length >= count,
  );
}

/**
 * Decides whether a failed key request may wait for members to enroll. It may wait only if it
 * failed for lack of participants, peer discovery is failing, and the cluster has enough members.
 */
export function enrollmentRequest(
  request: CreateKeyRequest,
  thrown: unknown,
  options: PartyOptions,
  deps: Pick<PartyDeps, 'pool' | 'roster' | 'suites'>,
): EnrollmentRequest | undefined {
  const discoveryError = deps.pool.discoveryError();
  if (discoveryError === undefined || request.participants !== undefined) return undefined;
  if (!isShortage(thrown) || !hasMembersFor(request, deps)) return undefined;
  const composition = checkComposition(request);
  const timeoutMs = timeoutOf(request.timeoutMs, options);
  const { name: suite } = suiteOf(request.suite, deps.suites);
  return {
    name: request.name,
    suite,
    composition,
    timeoutMs,
    discoveryError,
    shortage: thrown,
  };
}

type EnrollmentDeps = Pick<
  PartyDeps,
  'direct' | 'reach' | 'pool' | 'roster' | 'signer' | 'random' | 'clock' | 'log' | 'emit'
>;

export class Enrollments {
  readonly #deps: EnrollmentDeps;
  readonly #clusterId: ClusterId;
  /** The open enrollments, by token id. */
  readonly #waiting = new Map<string, Waiting>();
  /** Recently completed enrollments. The join request of a chosen participant may still arrive. */
  readonly #complete = new BoundedMap<string, Enrollment>(MAX_ENROLLMENTS);

  constructor(deps: EnrollmentDeps, clusterId: ClusterId) {
    this.#deps = deps;
    this.#clusterId = clusterId;
  }

  get timers(): number {
    return this.#waiting.size;
  }

  /** Starts serving join requests. */
  start(): void {
    this.#deps.direct.handle(TOPICS.join, async (from, bytes) => {
      const jti = toHex(wire.readJoin(bytes));
      const waiting = this.#waiting.get(jti);
      return waiting === undefined ? this.#enrollLate(jti, from) : this.#enroll(waiting, from);
    });
  }

  /** Whether an open enrollment reserves this key name. */
  nameTaken(name: string): boolean {
    return [...this.#waiting.values()].some(({ request }) => request.name === name);
  }

  list(): readonly EnrollmentView[] {
    return [...this.#waiting.values()].map((waiting) => this.#view(waiting));
  }

  /** Ends all enrollments with DRAINING. */
  drain(): void {
    for (const waiting of this.#waiting.values()) {
      this.#step(waiting, { type: 'end', reason: 'draining' });
    }
  }

  /**
   * Opens an enrollment and waits for it to complete.
   * @param make is called on completion, when the enrollment has released the key name.
   * @throws the request's `shortage` at the deadline; INTERRUPTED if the signal aborts; DRAINING;
   * BUSY if too many enrollments are open; the errors of `make`.
   */
  wait<T>(request: EnrollmentRequest, signal: AbortSignal, make: CreateKey<T>): Promise<T> {
    if (this.#waiting.size >= MAX_ENROLLMENTS) {
      throw new BzzzError('BUSY', `${MAX_ENROLLMENTS} keys are already waiting for hosts to join`);
    }
    return new Promise((resolve, reject) => {
      const waiting = this.#open(request, {
        complete: (pool, timeoutMs) => resolve(make(timeoutMs, pool)),
        fail: reject,
      });
      const gone = (): void => void this.#step(waiting, { type: 'end', reason: 'gone' });
      const { clock, pool, direct } = this.#deps;
      const late = (): void => void this.#step(waiting, { type: 'end', reason: 'deadline' });
      signal.addEventListener('abort', gone, { once: true });
      waiting.stop.push(
        () => signal.removeEventListener('abort', gone),
        clock.after(request.timeoutMs, late),
        pool.watch(() => this.#checkComplete(waiting)),
        direct.onPeer(() => this.#checkComplete(waiting)),
      );
      this.#announce(waiting);
    });
  }

  #open(request: EnrollmentRequest, ends: Pick<Waiting, 'complete' | 'fail'>): Waiting {
    const { random, signer, clock, reach } = this.#deps;
    const { name, suite, composition, timeoutMs } = request;
    const jti = new Uint8Array(random.bytes(JTI_BYTES));
    const { threshold, parties, byRole } = composition;
    const config = { jti, name, suite, threshold, parties, ttlMs: timeoutMs };
    const addresses = reach.addresses();
    const waiting: Waiting = {
      jti: toHex(jti),
      request,
      ...ends,
      stop: [],
      token: signEnrollmentToken(this.#clusterId, { ...config, addresses }, signer),
      deadline: clock.now() + timeoutMs,
      expiresAt: clock.wallMs() + timeoutMs,
      state: newEnrollment(byRole, this.#enrollSelf(composition)),
    };
    this.#waiting.set(waiting.jti, waiting);
    return waiting;
  }

  /**
   * The proposer enrolls itself if the key needs a participant with the proposer's role. An
   * operator expects the host on which a key was requested to hold a share.
   */
  #enrollSelf({ byRole }: Composition): ReadonlyMap<PeerId, Role> {
    const { roster, signer } = this.#deps;
    const role = roster().members.get(signer.peerId)?.role;
    return role !== undefined && byRole.has(role) ? new Map([[signer.peerId, role]]) : new Map();
  }

  /**
   * @returns the encoded response.
   * @throws the error for the joining member.
   */
  #enroll(waiting: Waiting, from: PeerId): Uint8Array {
    const role = this.#deps.roster().members.get(from)?.role;
    const before = waiting.state;
    const [effect] = this.#step(waiting, { type: 'join', peer: from, role });
    if (effect?.type === 'refuse') throw effect.error;
    if (waiting.state !== before) {
      this.#deps.log.info({ name: waiting.request.name, peer: from }, 'host joined key generation');
    }
    const { need, have } = this.#counts(waiting);
    this.#checkComplete(waiting);
    return wire.joinResponse({ need, have });
  }

  /**
   * Handles a join request after the enrollment's end.
   * @throws SESSION_EXPIRED unless the sender was chosen.
   */
  #enrollLate(jti: string, from: PeerId): Uint8Array {
    const state = this.#complete.get(jti);
    if (state === undefined) throw enrollmentEnded();
    const [effect] = stepEnrollment(state, { type: 'join', peer: from, role: undefined }).effects;
    if (effect?.type === 'refuse') throw effect.error;
    return wire.joinResponse({ need: state.enrolled.size, have: state.enrolled.size });
  }

  #checkComplete(waiting: Waiting): void {
    this.#step(waiting, { type: 'look', eligible: this.#eligible(waiting) });
  }

  #eligible({ request: { composition, suite } }: Waiting): Eligible {
    return new Map(
      [...composition.byRole.keys()].map((role) => [
        role,
        this.#deps.pool.eligible(suite, role).map(({ peerId }) => peerId),
      ]),
    );
  }

  #counts(waiting: Waiting): { readonly need: number; readonly have: number } {
    return countEnrolled(waiting.request.composition.byRole, this.#eligible(waiting));
  }

  #step(waiting: Waiting, input: EnrollmentInput): readonly EnrollmentEffect[] {
    const { state, effects } = stepEnrollment(waiting.state, input);
    waiting.state = state;
    for (const effect of effects) {
      if (effect.type === 'complete') this.#createKey(waiting, effect.parties);
      if (effect.type === 'ended') this.#end(waiting, effect.reason);
    }
    return effects;
  }

  /**
   * Closes the enrollment, which releases the key name. `complete` then starts the key generation,
   * which checks and reserves the name again.
   */
  #createKey(waiting: Waiting, parties: ReadonlySet<PeerId>): void {
    this.#close(waiting);
    this.#complete.set(waiting.jti, waiting.state);
    const { pool, clock } = this.#deps;
    const left = Math.max(1, Math.floor(waiting.deadline - clock.now()));
    const chosen: PartyPool = {
      ...pool,
      eligible: (suite, role) =>
        pool.eligible(suite, role).filter(({ peerId }) => parties.has(peerId)),
    };
    waiting.complete(chosen, left);
  }

  #end(waiting: Waiting, reason: EndReason): void {
    this.#close(waiting);
    const { name } = waiting.request;
    this.#deps.log.info({ name, reason }, 'stopped waiting for hosts to join key generation');
    if (reason === 'gone') waiting.fail(new BzzzError('INTERRUPTED', 'the request was canceled'));
    else if (reason === 'deadline') waiting.fail(this.#shortage(waiting));
    else
      waiting.fail(
        new BzzzError(
          'DRAINING',
          `the daemon began shutting down while key ${name} was waiting for hosts to join`,
        ),
      );
  }

  /**
   * The error for the deadline: the current lack of participants, and why discovery was failing.
   */
  #shortage({ request: { discoveryError, shortage, composition, suite } }: Waiting): BzzzError {
    let now = shortage;
    try {
      selectParties(composition, suite, this.#deps.pool, new Uint8Array(32));
    } catch (thrown) {
      now = toBzzzError(thrown);
    }
    return new BzzzError(now.code, now.message, {
      why: [discoveryError, now.why ?? ''].filter((part) => part !== '').join('; '),
      hint: 'retry with --timeout 10m, and run `bzzz session join TOKEN` on the other hosts while the command waits',
      details: { ...now.details, trouble: discoveryError },
    });
  }

  #close(waiting: Waiting): void {
    for (const stop of waiting.stop.splice(0)) stop();
    this.#waiting.delete(waiting.jti);
  }

  #announce(waiting: Waiting): void {
    const { name, token, reason, need, have } = this.#view(waiting);
    const { log, emit } = this.#deps;
    log.warn(
      {
        name,
        need,
        have,
        reason,
        hint: 'run `bzzz session join TOKEN` on the other hosts, with the token that `bzzz key create` printed',
      },
      'host discovery is failing; waiting for hosts to join key generation manually',
    );
    emit('session.gathering', { name, token, reason, need, have });
  }

  #view(waiting: Waiting): EnrollmentView {
    const { request, token, state, expiresAt } = waiting;
    const { name, suite, composition, discoveryError } = request;
    const { signer } = this.#deps;
    return {
      name,
      suite,
      threshold: composition.threshold,
      reason: discoveryError,
      ...this.#counts(waiting),
      joined: [...state.enrolled.keys()].filter((peer) => peer !== signer.peerId),
      token,
      expiresAt: new Date(expiresAt).toISOString(),
    };
  }
}
