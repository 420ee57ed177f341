/**
 * Forwards a client's requests to the holders of one CA, and combines their reports. Any holder may
 * lie or never respond, so results need a quorum, and certificates are verified.
 * @module
 */

import { BoundedMap } from '../../base/bounded-map.ts';
import type { PeerId } from '../../base/brands.ts';
import { deadline } from '../../base/deadline.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { unlessAborted } from '../../base/pause.ts';
import { type PeerSpeed, slowLast } from '../../base/slow-peers.ts';
import { isHolder } from '../../mpc/keys/key-entry.ts';
import type { CaDeps } from '../service/ports.ts';
import type { CaState } from '../state/ca-state.ts';
import { type AcmeHolder, REMEMBERED_ORDERS, SIGN_TIMEOUT_MS } from './holder.ts';
import type { SignedRequest } from './jws.ts';
import {
  type ChallengeId,
  caAcme,
  DETAIL_LENGTH,
  type HolderRequest,
  type Report,
} from './messages.ts';
import type { Order } from './order.ts';
import { PROBE_TIMEOUT_MS } from './ports.ts';
import { isRateLimit, Problem, publicText } from './problem.ts';
import type { Validations } from './validations.ts';
import { type AuthorizationState, isProbing, tally, type Verdict } from './verdict.ts';

/** Some clients wait only 15 seconds for the response to a poll or to `finalize`. */
const TIMEOUTS_MS = { status: 3_000, validate: PROBE_TIMEOUT_MS + 3_000, finalize: 8_000 };
/** For this long, a holder that has seen no response to a challenge assumes that there is none. */
const NEW_ORDER_MS = 3_000;

export interface QuorumDeps extends Pick<CaDeps, 'self' | 'clock' | 'direct' | 'peers'> {
  readonly nameOf: (peer: PeerId) => string;
  readonly speed: Pick<PeerSpeed, 'isSlow'>;
  /** Shared by all CAs. */
  readonly validations: Validations;
}

interface Survey {
  readonly reports: Map<PeerId, Report>;
  readonly errors: Map<PeerId, BzzzError>;
  certificate?: Uint8Array | undefined;
}

const newSurvey = (): Survey => ({ reports: new Map(), errors: new Map() });

const idOf = ({ serial }: Order, index: number): string => `${serial}/${index}`;

/** The longest wait that two holders report, because a faulty one could keep the client away. */
function waitOf(errors: readonly BzzzError[]): number | undefined {
  const [longest, second] = errors
    .map(({ details: { waitMs } }) => (typeof waitMs === 'number' && waitMs > 0 ? waitMs : 0))
    .sort((a, b) => b - a);
  return (second ?? longest) || undefined;
}

type Progress = 'pending' | 'ready' | 'invalid';

function progressOf(states: readonly (AuthorizationState | undefined)[]): Progress {
  if (states.some((state) => state?.status === 'invalid')) return 'invalid';
  return states.every((state) => state?.status === 'valid') ? 'ready' : 'pending';
}

export class Quorum {
  readonly #state: CaState;
  readonly #holder: AcmeHolder;
  readonly #deps: QuorumDeps;
  /** Only a cache, which saves polls a round trip. */
  readonly #verdicts = new BoundedMap<string, Verdict>(REMEMBERED_ORDERS);
  /** Until when success waits for a holder that claims to be probing, on the monotonic clock. */
  readonly #patience = new BoundedMap<string, number>(REMEMBERED_ORDERS);

  constructor(state: CaState, holder: AcmeHolder, deps: QuorumDeps) {
    this.#state = state;
    this.#holder = holder;
    this.#deps = deps;
  }

  /** Asks the holders, unless this host runs the validation or knows its result. */
  async authorization(order: Order, index: number): Promise<AuthorizationState> {
    const { clock, self } = this.#deps;
    const id = idOf(order, index);
    const own = this.#ownState(order, index);
    const patience = this.#patience.get(id);
    if (own && (patience ?? -Infinity) <= clock.now()) return own;
    const isNew =
      own === undefined &&
      Math.abs(clock.wallMs() - order.createdAt) < NEW_ORDER_MS &&
      isHolder(this.#state.key, self) &&
      !this.#holder.hasSeen(order.serial, index);
    if (isNew) return { status: 'pending' };
    const survey = await this.#poll(order, (soFar) => {
      if (this.#known(order, index)?.status === 'invalid') return true;
      return this.#isConclusive(soFar, order, [index]);
    });
    const state = this.#ownState(order, index) ?? this.#tally(survey, index);
    const isWaiting = (this.#patience.get(id) ?? -Infinity) > clock.now();
    if (state.status === 'valid' && isWaiting && isProbing(survey.reports, index))
      return { status: 'processing', type: state.type };
    this.#patience.delete(id);
    return state;
  }

  /** The status of an order that has no certificate, as of the last request to the holders. */
  progress(order: Order): Progress {
    return progressOf(order.names.map((_, index) => this.#ownState(order, index)));
  }

  /** Asks the holders if the certificate has not reached this host. */
  async certificate(order: Order): Promise<Uint8Array | undefined> {
    const stored = await this.#holder.certificate(order.serial);
    const isEnough = (soFar: Survey): boolean =>
      this.progress(order) === 'invalid' || this.#isConclusive(soFar, order, order.names.keys());
    return stored ?? (await this.#poll(order, isEnough)).certificate;
  }

  /**
   * Starts a validation in the background, and briefly waits for its verdict.
   * @param sender identifies the client for concurrency limits.
   * @param release frees the request's slot once the validation's own limit applies.
   * @throws Problem if too few holders are connected; BUSY.
   */
  async validate(
    order: Order,
    { index, type }: ChallengeId,
    jws: Uint8Array,
    sender: string,
    release: () => void,
  ): Promise<AuthorizationState> {
    const { keyId, threshold } = this.#state.key;
    if (this.#ownState(order, index)) return this.authorization(order, index);
    const undecided = (survey: Survey): Problem => {
      const detail = `${threshold} holders must validate the name (${this.#explain(survey, index)})`;
      const isBusy = [...survey.errors.values()].some(isRateLimit);
      return new Problem(isBusy ? 'rateLimited' : 'serverInternal', detail);
    };
    if (this.#holders().length < threshold) throw undecided(newSurvey());
    const id = idOf(order, index);
    release();
    await this.#deps.validations.start({
      id,
      type,
      sender,
      attempt: async (onFailed) => {
        const survey = await this.#askAll(order, { op: 'validate', keyId, jws }, (soFar) => {
          const status = this.#known(order, index)?.status;
          if (status === 'invalid') onFailed();
          return status !== undefined && this.#lacksOnlySlow(soFar);
        });
        this.#patience.delete(id);
        return this.#known(order, index) ? undefined : undecided(survey);
      },
      giveUp: ({ type: problem, message }) =>
        this.#decide(id, { status: 'invalid', type, failure: { type: problem, detail: message } }),
    });
    return this.#ownState(order, index) ?? { status: 'processing', type };
  }

  /** Returns the order's certificate, and has it signed if there is none yet. @throws Problem. */
  async finalize(order: Order, { jws, account }: SignedRequest): Promise<Uint8Array> {
    // Slow holders do not matter here: another host may have told the client that it has passed.
    const verdicts = () => order.names.map((_, index) => this.#known(order, index));
    const isDecided = () => progressOf(verdicts()) !== 'pending';
    const issued =
      (await this.#holder.certificate(order.serial)) ??
      (isDecided() ? undefined : (await this.#poll(order, isDecided)).certificate);
    if (issued) return issued;
    const progress = progressOf(verdicts());
    if (progress !== 'ready')
      throw new Problem('orderNotReady', `the order is ${progress}: not all its names are valid`);
    const hasValidated = (peer: PeerId): number =>
      Number(verdicts().every((one) => one?.status === 'valid' && one.holders.includes(peer)));
    const request = { op: 'finalize', keyId: this.#state.key.keyId, jws } as const;
    const survey = newSurvey();
    const holders = this.#holders().sort((a, b) => hasValidated(b) - hasValidated(a));
    for (const peer of slowLast(holders, this.#deps.speed)) {
      await this.#ask(peer, order, request, survey);
      const { certificate } = survey;
      if (certificate === undefined) continue;
      const copy = { certificate, source: 'acme', via: peer, by: account.thumbprint } as const;
      // The other holder may fail, or withhold the certificate, before the download.
      if (peer !== this.#deps.self) await this.#state.inventory.add([copy]);
      return certificate;
    }
    const errors = [...survey.errors.values()];
    const detail = `the certificate was not signed (${this.#explain(survey)})`;
    const revoked = errors.filter(({ details }) => details.rule === 'ca-revoked-key').length;
    if (revoked > 0 && errors.length - revoked < this.#state.key.threshold) {
      const advice = 'create a new private key, and order the certificate again';
      throw new Problem('badCSR', `the key in the CSR belongs to a revoked certificate; ${advice}`);
    }
    if (errors.some(isRateLimit))
      throw new Problem('rateLimited', detail, { waitMs: waitOf(errors) });
    const isFinal = errors.length > 0 && errors.every(({ code }) => code === 'REFUSED_BY_POLICY');
    throw new Problem(isFinal ? 'unauthorized' : 'serverInternal', detail);
  }

  #known(order: Order, index: number): Verdict | undefined {
    return this.#verdicts.get(idOf(order, index));
  }

  /** A verdict is final. */
  #decide(id: string, verdict: Verdict): void {
    if ((this.#verdicts.get(id) ?? verdict).status === verdict.status)
      this.#verdicts.set(id, verdict);
  }

  /** What this host knows without asking. Success does not count while its validation runs. */
  #ownState(order: Order, index: number): AuthorizationState | undefined {
    const known = this.#known(order, index);
    const type = this.#deps.validations.typeOf(idOf(order, index));
    return type && known?.status !== 'invalid' ? { status: 'processing', type } : known;
  }

  /** The connected holders, with this host first. */
  #holders(): PeerId[] {
    const { self, peers } = this.#deps;
    return [self, ...peers()].filter((peer) => isHolder(this.#state.key, peer));
  }

  #lacksOnlySlow({ reports, errors }: Survey): boolean {
    const { speed } = this.#deps;
    return this.#holders().every(
      (peer) => reports.has(peer) || errors.has(peer) || speed.isSlow(peer),
    );
  }

  /**
   * Whether a poll about some names can do without the slow holders. It cannot if the others have
   * seen a response to a challenge but give no verdict, because a slow holder's vote may decide.
   */
  #isConclusive(survey: Survey, order: Order, indexes: Iterable<number>): boolean {
    const reports = [...survey.reports.values()];
    if (reports.length < this.#state.key.threshold || !this.#lacksOnlySlow(survey)) return false;
    const isUndecided = (index: number): boolean =>
      !this.#known(order, index) &&
      reports.some(({ results }) => results.some((one) => one.index === index));
    return ![...indexes].some(isUndecided);
  }

  #poll(order: Order, isEnough: (survey: Survey) => boolean): Promise<Survey> {
    const request = { op: 'status', keyId: this.#state.key.keyId, serial: order.serial } as const;
    return this.#askAll(
      order,
      request,
      (survey) => isEnough(survey) || (!!survey.certificate && this.progress(order) === 'ready'),
    );
  }

  /** Updates the verdicts after each holder's response. */
  async #askAll(
    order: Order,
    request: HolderRequest,
    isEnough: (survey: Survey) => boolean,
  ): Promise<Survey> {
    const survey = newSurvey();
    const enough = Promise.withResolvers<void>();
    const all = this.#holders().map(async (peer) => {
      await this.#ask(peer, order, request, survey);
      for (const index of order.names.keys()) {
        const [id, state] = [idOf(order, index), this.#tally(survey, index)];
        if (state.status === 'pending' || state.status === 'processing') continue;
        if (
          state.status === 'valid' &&
          !this.#verdicts.get(id) &&
          !this.#deps.validations.typeOf(id)
        )
          this.#patience.set(id, this.#deps.clock.now() + TIMEOUTS_MS.validate);
        this.#decide(id, state);
      }
      if (isEnough(survey)) enough.resolve();
    });
    await Promise.race([Promise.all(all), enough.promise]);
    return survey;
  }

  /** Adds one holder's report or error to the survey. */
  async #ask(peer: PeerId, order: Order, request: HolderRequest, survey: Survey): Promise<void> {
    const { self, clock, direct } = this.#deps;
    const isSigning = peer === self && request.op === 'finalize';
    const timeoutMs = isSigning ? SIGN_TIMEOUT_MS : TIMEOUTS_MS[request.op];
    const { signal, end } = deadline(clock, timeoutMs);
    try {
      const report: Report = await unlessAborted(
        signal,
        peer === self
          ? this.#holder.respond(self, request)
          : caAcme.call(direct, peer, request, timeoutMs),
      );
      const { certificate } = report;
      if (certificate && !this.#belongsTo(order, certificate))
        throw new BzzzError('BAD_MESSAGE', 'sent a certificate that is not for this order');
      survey.certificate ??= certificate;
      survey.reports.set(peer, report);
    } catch (error) {
      survey.errors.set(peer, toBzzzError(error));
    } finally {
      end();
    }
  }

  #belongsTo({ serial, names }: Order, certificate: Uint8Array): boolean {
    const { format } = this.#state;
    const message = format.verifyCertificate(certificate);
    const leaf = message && format.readLeaf(message);
    return leaf?.serial === serial && String(leaf.names) === String(names);
  }

  #tally(survey: Survey, index: number): AuthorizationState {
    return tally(survey.reports, index, this.#state.key, () => this.#explain(survey, index));
  }

  /** Lists what each holder reported. */
  #explain({ reports, errors }: Survey, index?: number): string {
    const lines = this.#state.key.parties.map(({ peerId }) => {
      const result = reports.get(peerId)?.results.find((one) => one.index === index);
      const error = errors.get(peerId);
      const outcome = result && (result.failure?.detail ?? 'valid');
      const silence = this.#holders().includes(peerId) ? 'no result' : 'not connected';
      const text = error ? publicText(error) : (outcome ?? silence);
      return `${this.#deps.nameOf(peerId)}: ${text.slice(0, DETAIL_LENGTH)}`;
    });
    return lines.join('; ');
  }
}
