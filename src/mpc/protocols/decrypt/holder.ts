/**
 * A holder's side of the exchange. The holder does not trust the requester. It checks, in this
 * order, the input, the requester, the key's status, the epoch, the user, the policy program and the
 * rate limit. Only then does it open its share.
 *
 * Partial results go into the response and nowhere else. A repeated request is checked, charged,
 * computed and audited again.
 * @module
 */
import type { PeerId } from '../../../base/brands.ts';
import { BzzzError } from '../../../base/errors.ts';
import { EventCounters } from '../../../base/event-counters.ts';
import {
  createOwnPartials,
  createPartials,
  type OwnPartials,
} from '../../../threshold/decrypt/partials.ts';
import type { KeyShare } from '../../../threshold/types.ts';
import { checkEpoch } from '../../keys/epoch.ts';
import { type Attribution, needsList, reportedUser } from '../../policy/guard.ts';
import { type PolicyInput, runProgram } from '../../policy/policy-program.ts';
import { checkRate } from '../../policy/rate.ts';
import { ensureKey, openOwnShare, ownParticipant } from '../../runtime/admit.ts';
import type { Services } from '../../runtime/services.ts';
import { checkServing, verifyEvidence } from '../../runtime/users.ts';
import type { KeyInfo } from '../../types.ts';
import {
  checkDecryptingUser,
  checkInput,
  checkMayDecrypt,
  createRequest,
  type DecryptionRequest,
  summaryOf,
} from './request.ts';
import type { DecryptMessage, ResponseMessage } from './wire.ts';

/** Computes the response to a request that has passed all checks. */
type Compute<Result> = (request: DecryptionRequest, share: KeyShare) => Result;

export class Holder {
  /** The requests that this host has answered with partial results, or refused by policy. */
  readonly counters = new EventCounters(['answered', 'refused'] as const);
  readonly #services: Services;

  constructor(services: Services) {
    this.#services = services;
  }

  /**
   * @param from the requester, as authenticated by the connection.
   * @throws BAD_MESSAGE, NOT_A_MEMBER, NOT_FOUND, STALE_EPOCH, REFUSED_BY_POLICY, BUSY,
   * SHARE_CORRUPT.
   */
  async respond(from: PeerId, message: DecryptMessage): Promise<ResponseMessage> {
    const { keyId, epoch, link, input } = message;
    const { key } = await ensureKey(from, { keyId, keyEpoch: epoch }, this.#services, link);
    // The input comes first, so that an invalid label never reaches a log.
    checkInput(key, input);
    return this.#serve(from, key, message, (request, share) => ({
      type: 'partials' as const,
      partials: createPartials(request, share, this.#services.deps.random),
    }));
  }

  /**
   * Like {@link respond}, for this host's own requester, which has already validated the input.
   * All other checks apply.
   */
  respondToSelf(message: DecryptMessage): Promise<OwnPartials> {
    const { self, deps } = this.#services;
    return this.#serve(self, deps.keyring.get(message.keyId).key, message, createOwnPartials);
  }

  async #serve<Result>(
    from: PeerId,
    key: KeyInfo,
    { epoch, link, input, origin, operationId, evidence: encoded }: DecryptMessage,
    compute: Compute<Result>,
  ): Promise<Result> {
    const { clusterId, deps } = this.#services;
    checkEpoch(key, epoch, link);
    const request = createRequest(clusterId, key, input, {
      requester: from,
      requestedBy: origin.by,
      operationId,
    });
    try {
      // A starting host refuses with BUSY instead of waiting, and the requester asks again.
      if (needsList(key, origin.by)) checkServing(deps);
      const evidence = encoded && (await verifyEvidence(key, encoded, deps));
      return await this.#answer({ ...request, evidence }, compute);
    } catch (thrown) {
      if (thrown instanceof BzzzError && thrown.code === 'REFUSED_BY_POLICY') {
        const refusal = { code: thrown.code, message: thrown.message, rule: thrown.details.rule };
        this.counters.add('refused');
        if (from !== this.#services.self) this.#services.refusals.add(key.name, 'holder', thrown);
        deps.emit('key.decrypt-refused', {
          ...eventOf(request),
          ...reportedUser(origin.by),
          ...refusal,
        });
      }
      throw thrown;
    }
  }

  async #answer<Result>(request: DecryptionRequest, compute: Compute<Result>): Promise<Result> {
    const { deps, rates } = this.#services;
    const { key, points } = request;
    this.#check(request);
    await runProgram(deps.policyProgram, () => policyInput(request));
    this.#check(request);
    checkRate(deps.keyring.get(key.keyId).key, rates, deps.clock.now(), points.length);
    const share = await openOwnShare(key, this.#services);
    using _owned = share.signingShare;
    // Nothing is awaited between this check and the computation, so a change of the key either
    // takes effect here or comes too late.
    const user = this.#check(request);
    deps.emit('key.decrypted', { ...eventOf(request), ...user });
    this.counters.add('answered');
    return await compute(request, share);
  }

  /**
   * Checks a request against this host's current state.
   * @returns the user, if the caller is one.
   * @throws the errors of `checkMayDecrypt`, `checkEpoch` and `checkDecryptingUser`.
   */
  #check(request: DecryptionRequest): Attribution | undefined {
    const { self, deps } = this.#services;
    const { key } = request;
    const current = checkMayDecrypt(key.keyId, request.requester, this.#services);
    checkEpoch(current, key.epoch, key.sid);
    ownParticipant(self, current.parties);
    return checkDecryptingUser(current, request, deps);
  }
}

function eventOf({
  key,
  requester,
  requestedBy: claimedClient,
  operationId,
  requestId,
  points,
  label,
}: DecryptionRequest) {
  const { keyId, name, epoch } = key;
  return {
    keyId,
    name,
    epoch,
    requester,
    claimedClient,
    operationId,
    requestId,
    count: points.length,
    label,
  };
}

/** A decryption has no session and no message, so the request id stands in for both hashes. */
function policyInput(request: DecryptionRequest): PolicyInput {
  const { key, requester, requestId } = request;
  const { keyId, name, suite, purpose, policy } = key;
  return {
    v: 1,
    sessionId: requestId,
    key: { keyId, name, suite },
    purpose,
    requester,
    policy,
    messageHash: requestId,
    messageSize: 0,
    message: null,
    what: summaryOf(request),
  };
}
