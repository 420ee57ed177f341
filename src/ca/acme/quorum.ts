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
import { isHolder } from '../../mpc/keys/key-entry.ts';
import { ACME_CHALLENGES } from '../../mpc/policy/formats/x509-limits.ts';
import type { CaDeps } from '../service/ports.ts';
import type { CaState } from '../state/ca-state.ts';
import type { Serial } from '../types.ts';
import { type AcmeHolder, isSameChallenge, REMEMBERED_ORDERS, SIGN_TIMEOUT_MS } from './holder.ts';
import type { SignedRequest } from './jws.ts';
import { caAcme, DETAIL_LENGTH, type HolderRequest, type Report, type Result } from './messages.ts';
import type { Order } from './order.ts';
import { PROBE_TIMEOUT_MS } from './ports.ts';
import { isRateLimit, Problem, publicText } from './problem.ts';

/** Some clients wait only 15 seconds for a response. */
const TIMEOUTS_MS = { status: 3_000, validate: PROBE_TIMEOUT_MS + 3_000, finalize: 8_000 };
/** For this long, a holder that has seen no response to a challenge assumes that there is none. */
const NEW_ORDER_MS = 3_000;

export interface QuorumDeps extends Pick<CaDeps, 'self' | 'clock' | 'direct' | 'peers'> {
  readonly nameOf: (peer: PeerId) => string;
}

/** The final state of an authorization. */
export interface Verdict extends Result {
  /** The holders that are known to have validated the name. */
  readonly holders: readonly PeerId[];
}

interface Survey {
  readonly results: Map<PeerId, readonly Result[]>;
  readonly errors: Map<PeerId, BzzzError>;
  certificate?: Uint8Array | undefined;
}

const newSurvey = (): Survey => ({ results: new Map(), errors: new Map() });

export class Quorum {
  readonly #state: CaState;
  readonly #holder: AcmeHolder;
  readonly #deps: QuorumDeps;
  /** Only a cache, which saves polls a round trip. */
  readonly #verdicts = new BoundedMap<`${Serial}/${number}`, Verdict>(REMEMBERED_ORDERS);

  constructor(state: CaState, holder: AcmeHolder, deps: QuorumDeps) {
    this.#state = state;
    this.#holder = holder;
    this.#deps = deps;
  }

  /** Returns undefined while the authorization is pending. */
  async authorization(order: Order, index: number): Promise<Verdict | undefined> {
    const { clock, self } = this.#deps;
    const known = () => this.#known(order, index);
    const isNew =
      Math.abs(clock.wallMs() - order.createdAt) < NEW_ORDER_MS &&
      isHolder(this.#state.key, self) &&
      !this.#holder.results(order.serial).some((result) => result.index === index);
    if (!isNew && !known()) await this.#poll(order, () => known() !== undefined);
    return known();
  }

  /** The status of an order that has no certificate, as of the last request to the holders. */
  progress(order: Order): 'pending' | 'ready' | 'invalid' {
    const verdicts = order.names.map((_, index) => this.#known(order, index));
    if (verdicts.some((verdict) => verdict?.failure)) return 'invalid';
    return verdicts.includes(undefined) ? 'pending' : 'ready';
  }

  /** Asks the holders if the certificate has not reached this host. */
  async certificate(order: Order): Promise<Uint8Array | undefined> {
    const stored = await this.#holder.certificate(order.serial);
    return stored ?? this.#poll(order, () => this.progress(order) === 'invalid');
  }

  /** @throws Problem if too few holders respond for either verdict. */
  async validate(order: Order, index: number, jws: Uint8Array): Promise<Verdict> {
    const { keyId, threshold } = this.#state.key;
    const known = this.#known(order, index);
    if (known) return known;
    // Success must wait for every holder. The client withdraws its response next, and the fastest
    // holders may include one that will not sign.
    const hasFailed = () => this.#known(order, index)?.failure !== undefined;
    const survey = await this.#askAll(order, { op: 'validate', keyId, jws }, hasFailed);
    const verdict = this.#known(order, index);
    if (verdict) return verdict;
    const detail = `${threshold} holders must validate the name (${this.#explain(survey, index)})`;
    const isBusy = [...survey.errors.values()].some(isRateLimit);
    throw new Problem(isBusy ? 'rateLimited' : 'serverInternal', detail);
  }

  /** Returns the order's certificate, and has it signed if there is none yet. @throws Problem. */
  async finalize(order: Order, { jws, account }: SignedRequest): Promise<Uint8Array> {
    const isDecided = () => this.progress(order) !== 'pending';
    const issued =
      (await this.#holder.certificate(order.serial)) ??
      (isDecided() ? undefined : await this.#poll(order, isDecided));
    if (issued) return issued;
    const progress = this.progress(order);
    if (progress !== 'ready')
      throw new Problem('orderNotReady', `the order is ${progress}: not all its names are valid`);
    const hasValidated = (peer: PeerId): number =>
      Number(order.names.every((_, index) => this.#known(order, index)?.holders.includes(peer)));
    const request = { op: 'finalize', keyId: this.#state.key.keyId, jws } as const;
    const survey = newSurvey();
    for (const peer of this.#holders().sort((a, b) => hasValidated(b) - hasValidated(a))) {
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
    if (errors.some(isRateLimit)) throw new Problem('rateLimited', detail);
    const isFinal = errors.length > 0 && errors.every(({ code }) => code === 'REFUSED_BY_POLICY');
    throw new Problem(isFinal ? 'unauthorized' : 'serverInternal', detail);
  }

  #known({ serial }: Order, index: number): Verdict | undefined {
    return this.#verdicts.get(`${serial}/${index}`);
  }

  /** The connected holders, with this host first. */
  #holders(): PeerId[] {
    const { self, peers } = this.#deps;
    return [self, ...peers()].filter((peer) => isHolder(this.#state.key, peer));
  }

  /** Updates the verdicts, and returns the certificate if a holder has it. */
  async #poll(order: Order, isEnough: () => boolean): Promise<Uint8Array | undefined> {
    const request = { op: 'status', keyId: this.#state.key.keyId, serial: order.serial } as const;
    return (await this.#askAll(order, request, isEnough)).certificate;
  }

  async #askAll(order: Order, request: HolderRequest, isEnough: () => boolean): Promise<Survey> {
    const survey = newSurvey();
    const enough = Promise.withResolvers<void>();
    const all = this.#holders().map(async (peer) => {
      await this.#ask(peer, order, request, survey);
      for (const index of order.names.keys()) {
        const verdict = this.#tally(survey, index);
        if (verdict) this.#verdicts.set(`${order.serial}/${index}`, verdict);
      }
      if (isEnough() || (survey.certificate && this.progress(order) === 'ready')) enough.resolve();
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
      const { results, certificate }: Report = await unlessAborted(
        signal,
        peer === self
          ? this.#holder.respond(self, request)
          : caAcme.call(direct, peer, request, timeoutMs),
      );
      if (certificate && !this.#belongsTo(order, certificate))
        throw new BzzzError('BAD_MESSAGE', 'sent a certificate that is not for this order');
      survey.certificate ??= certificate;
      survey.results.set(peer, results);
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

  /** A challenge is invalid only if the holders that have not failed are too few to sign. */
  #tally(survey: Survey, index: number): Verdict | undefined {
    const { threshold, parties } = this.#state.key;
    let invalid: Verdict | undefined;
    for (const type of ACME_CHALLENGES) {
      const votes = [...survey.results].flatMap(([peer, results]) => {
        const result = results.find((one) => isSameChallenge(one, { index, type }));
        return result ? [{ peer, failure: result.failure }] : [];
      });
      const holders = votes.filter(({ failure }) => !failure).map(({ peer }) => peer);
      if (holders.length >= threshold) return { index, type, holders };
      const failures = votes.flatMap(({ failure }) => failure ?? []);
      const [first] = failures;
      if (first === undefined || parties.length - failures.length >= threshold) continue;
      const detail = `too few holders validated the name (${this.#explain(survey, index)})`;
      invalid = { index, type, holders, failure: { type: first.type, detail } };
    }
    return invalid;
  }

  /** Lists what each holder reported. */
  #explain({ results, errors }: Survey, index?: number): string {
    const lines = this.#state.key.parties.map(({ peerId }) => {
      const result = results.get(peerId)?.find((one) => one.index === index);
      const error = errors.get(peerId);
      const outcome = result && (result.failure?.detail ?? 'valid');
      const text = error ? publicText(error) : (outcome ?? 'no result');
      return `${this.#deps.nameOf(peerId)}: ${text.slice(0, DETAIL_LENGTH)}`;
    });
    return lines.join('; ');
  }
}
