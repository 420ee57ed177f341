/**
 * A holder's part in ACME, for one CA. It trusts only the client's signature and its own probes,
 * because the host that serves the client may be compromised.
 * @module
 */

import { BoundedMap } from '../../base/bounded-map.ts';
import type { PeerId } from '../../base/brands.ts';
import { equalBytes } from '../../base/bytes.ts';
import { SingleFlight } from '../../base/single-flight.ts';
import { isHolder } from '../../mpc/keys/key-entry.ts';
import type { Authority } from '../service/authority.ts';
import type { CaDeps } from '../service/ports.ts';
import type { Serial } from '../types.ts';
import { baseUrlOf, certificateFor, checkOrder, offeredChallenges } from './certificate.ts';
import type { FairLimit } from './fair-limit.ts';
import { type SignedRequest, verifyRequest } from './jws.ts';
import {
  type ChallengeId,
  DETAIL_LENGTH,
  type HolderRequest,
  type Report,
  type Result,
} from './messages.ts';
import { baseName, checkAge, type Order, orderOf, tokenOf } from './order.ts';
import type { ProbePort } from './ports.ts';
import { Problem } from './problem.ts';
import { isSameChallenge } from './verdict.ts';

export const REMEMBERED_ORDERS = 4_096;
export const SIGN_TIMEOUT_MS = 15_000;
/** The sender is the forwarding host. */
export const PROBES = { what: 'ACME validations', total: 128, perSender: 48, waitMs: 2_000 };
/** A repeated request runs a failed probe again, once the failure is this old. */
export const REPROBE_MS = 3_000;
/** Signing continues without the client, whose retry then finds the certificate. */
const NEVER = new AbortController().signal;

/** `at` is on the monotonic clock. */
interface Outcome {
  readonly result: Result;
  readonly at: number;
}

export interface HolderDeps extends Pick<CaDeps, 'self' | 'clock'> {
  readonly probes: ProbePort;
  readonly rememberedOrders?: number;
  /** Anyone can cause failures, so they must not evict successes. All CAs share this table. */
  readonly failed: BoundedMap<Serial, readonly Outcome[]>;
  /** Shared by all CAs. */
  readonly probeLimit: FairLimit;
  /** Shared by one creator's CAs, because any member can create a CA whose sessions stall. */
  readonly signLimit: FairLimit;
}

export class AcmeHolder {
  readonly #authority: Authority;
  readonly #deps: HolderDeps;
  /** Clients withdraw their responses before they finalize, so the results must be kept. */
  readonly #passed: BoundedMap<Serial, readonly Outcome[]>;
  readonly #probing = new Set<ChallengeId & { readonly serial: Serial }>();
  readonly #running = new SingleFlight<string>();

  constructor(authority: Authority, deps: HolderDeps) {
    this.#authority = authority;
    this.#deps = deps;
    const { rememberedOrders = REMEMBERED_ORDERS } = deps;
    this.#passed = new BoundedMap(rememberedOrders);
  }

  /** Idempotent, because a request can be replayed through any host. @throws Problem, BUSY. */
  async respond(from: PeerId, message: HolderRequest): Promise<Report> {
    if (!isHolder(this.#authority.state.key, this.#deps.self))
      throw new Problem('unauthorized', 'the host is not a holder of the CA');
    if (message.op === 'status') return this.#report(message.serial);
    const { request, order } = this.#verify(message.jws);
    if (message.op === 'validate') await this.#validate(from, request, order);
    else await this.#finalize(from, request, order);
    return this.#report(order.serial);
  }

  /** Implements `CaDeps.reviewOrder`. */
  review(message: Uint8Array, jws: Uint8Array): string {
    const { request, order } = this.#verify(jws);
    if (!equalBytes(this.#rebuild(request, order), message))
      throw new Problem('unauthorized', 'the certificate is not the one that the client requested');
    return request.account.thumbprint;
  }

  /** Whether this holder has received a response to a challenge for this name of the order. */
  hasSeen(serial: Serial, index: number): boolean {
    const { results, probing = [] } = this.#challenges(serial);
    return [...results, ...probing].some((one) => one.index === index);
  }

  async certificate(serial: Serial): Promise<Uint8Array | undefined> {
    const { inventory } = this.#authority.state;
    const entry = inventory.bySerial(serial).find(({ isSigned }) => isSigned);
    return entry && (await inventory.read(entry.id))?.certificate;
  }

  async #report(serial: Serial): Promise<Report> {
    const certificate = await this.certificate(serial);
    return { ...this.#challenges(serial), ...(certificate && { certificate }) };
  }

  #challenges(serial: Serial): Report {
    const probing = [...this.#probing]
      .filter((one) => one.serial === serial)
      .map(({ index, type }) => ({ index, type }));
    const results = this.#outcomes(serial).map(({ result }) => result);
    return { results, ...(probing.length > 0 && { probing }) };
  }

  #outcomes(serial: Serial): readonly Outcome[] {
    return [...(this.#passed.get(serial) ?? []), ...(this.#deps.failed.get(serial) ?? [])];
  }

  #verify(jws: Uint8Array): { request: SignedRequest; order: Order } {
    const { key } = this.#authority.state;
    const request = verifyRequest(jws, baseUrlOf(key));
    const order = orderOf(key.keyId, request);
    checkAge(order, this.#deps.clock.wallMs());
    return { request, order };
  }

  async #validate(from: PeerId, request: SignedRequest, order: Order): Promise<void> {
    const { state } = this.#authority;
    const { clock, probes, probeLimit, failed } = this.#deps;
    const challenge = offeredChallenges(state.key, order).find(({ path }) => path === request.path);
    // A request without a payload only polls the challenge. Its client may not serve the response
    // yet, so a probe could fail an order that would have succeeded.
    if (challenge === undefined || request.payload.length === 0)
      throw new Problem('unauthorized', 'the client did not respond to a challenge of this order');
    checkOrder(state, order, clock.wallMs());
    const { index, name, type, path } = challenge;
    const token = tokenOf(order, name);
    const keyAuthorization = `${token}.${request.account.thumbprint}`;
    const { serial } = order;
    const isThis = ({ result }: Outcome): boolean => isSameChallenge(result, challenge);
    const probe = async (): Promise<void> => {
      const running = { serial, index, type };
      this.#probing.add(running);
      const found = await probes.check({ type, name: baseName(name), token, keyAuthorization });
      this.#probing.delete(running);
      const failure = found && { type: found.type, detail: found.detail.slice(0, DETAIL_LENGTH) };
      const earlier = failed.get(serial);
      if (earlier)
        failed.set(
          serial,
          earlier.filter((one) => !isThis(one)),
        );
      const table = failure ? failed : this.#passed;
      const result = { index, type, ...(failure && { failure }) };
      table.set(serial, [...(table.get(serial) ?? []), { result, at: clock.now() }]);
    };
    // Each host waits in its own queue, so that a busy one cannot fail another's request.
    await probeLimit.run(from, async () => {
      const known = this.#outcomes(serial).find(isThis);
      if (known && !(known.result.failure && clock.now() >= known.at + REPROBE_MS)) return;
      await this.#running.run(path, probe);
    });
  }

  async #finalize(from: PeerId, request: SignedRequest, order: Order): Promise<void> {
    if (await this.certificate(order.serial)) return;
    const message = this.#rebuild(request, order);
    const claim = { kind: 'acme', jws: request.jws } as const;
    const sign = async (): Promise<void> => {
      if ((await this.certificate(order.serial)) === undefined)
        await this.#authority.issue(message, { claim, timeoutMs: SIGN_TIMEOUT_MS }, NEVER);
    };
    await this.#deps.signLimit.run(from, () => this.#running.run(request.path, sign));
  }

  #rebuild(request: SignedRequest, order: Order): Uint8Array {
    const { state } = this.#authority;
    if (request.path !== `finalize/${order.encoded}`)
      throw new Problem('unauthorized', 'the client did not finalize this order');
    const passed = this.#passed.get(order.serial) ?? [];
    // The rule may have changed since the validation, and now require another type of challenge.
    const met = offeredChallenges(state.key, order).filter((offered) =>
      passed.some(({ result }) => isSameChallenge(result, offered)),
    );
    const missing = order.names.find((name) => !met.some((one) => one.name === name));
    if (missing !== undefined)
      throw new Problem('orderNotReady', `the holder has not validated ${missing} for this order`);
    return certificateFor(state, order, request.payload, this.#deps.clock.wallMs());
  }
}
