/**
 * The requester's side of the exchange. It asks all connected holders at once, except slow ones, and
 * repeats the request until its {@link Tally} has an outcome. There is no proposal, record or takeover
 * as in signing, because nobody needs the result if the requester fails.
 * @module
 */
import type { KeyId, PeerId, RequestId } from '../../../base/brands.ts';
import { type BzzzError, toBzzzError } from '../../../base/errors.ts';
import { pause, Wakeup } from '../../../base/pause.ts';
import type { OwnPartials } from '../../../threshold/decrypt/partials.ts';
import type { VerifiedEvidence } from '../../policy/guard.ts';
import { RateQueue } from '../../policy/rate-queue.ts';
import { connectedPeers } from '../../runtime/presence.ts';
import type { Services } from '../../runtime/services.ts';
import { throwIfAborted } from '../../runtime/wait.ts';
import type { KeyInfo } from '../../types.ts';
import type { Holder } from './holder.ts';
import { checkDecryptingUser, checkMayDecrypt, createRequest, type Input } from './request.ts';
import { Tally } from './tally.ts';
import { type DecryptMessage, decryptRpc, type ResponseMessage } from './wire.ts';

/** How often a request that is waiting rechecks connections, deadlines and its abort signal. */
const TICK_MS = 100;

/** A client's call. */
export interface Job {
  /** The caller, such as `token vault`. */
  readonly requestedBy: string;
  /** Correlates the hosts' audit entries. */
  readonly operationId?: string | undefined;
  /** On the monotonic clock. */
  readonly deadline: number;
  readonly signal: AbortSignal;
  /** Set if the key is guarded. */
  readonly evidence?: VerifiedEvidence | undefined;
}

export interface SharedSecrets {
  readonly requestId: RequestId;
  /** One for each point of the input. The caller must wipe them. */
  readonly secrets: readonly Uint8Array[];
}

export class Requester {
  readonly #services: Services;
  /** This host's own holder, which is called without the network. */
  readonly #holder: Holder;
  readonly #rates: RateQueue;

  constructor(services: Services, holder: Holder) {
    this.#services = services;
    this.#holder = holder;
    this.#rates = new RateQueue(services.deps.clock, (...all) => services.spending.take(...all));
  }

  /**
   * Asks the holders to multiply the input's points by a key. If the key gets new shares meanwhile,
   * the request starts over with them.
   * @param input must be valid for the key. This host's own holder does not check it again.
   * @throws INTERRUPTED; the errors of `checkMayDecrypt`, `RateQueue.enter` and `Tally.outcome`.
   */
  async multiply(keyId: KeyId, input: Input, job: Job): Promise<SharedSecrets> {
    const { deps, self, clusterId } = this.#services;
    const { clock } = deps;
    const { requestedBy, deadline, signal, evidence } = job;
    const client = { requester: self, requestedBy, evidence };
    const count = 'points' in input ? input.points.length : 1;
    const allowedKey = (): KeyInfo => {
      const current = checkMayDecrypt(keyId, self, this.#services);
      checkDecryptingUser(current, { ...client, input }, deps);
      return current;
    };
    await this.#rates.enter(allowedKey(), job, count);
    let tally: Tally | undefined;
    const wakeup = new Wakeup();
    try {
      for (;;) {
        throwIfAborted(signal);
        const key = allowedKey();
        if (tally?.request.key.sid !== key.sid) {
          tally?.wipe();
          tally = new Tally(createRequest(clusterId, key, input, client), clock.now());
        }
        const isSlow = (peer: PeerId): boolean =>
          deps.reach.isSlow(peer) && !deps.reach.needsProbe(peer, decryptRpc.topic);
        for (const peer of tally.takeDue(clock.now(), connectedPeers(deps), isSlow)) {
          const asked = this.#ask(peer, tally, input, job).finally(() => wakeup.wake());
          this.#services.background('request a partial decryption', asked);
        }
        const secrets = tally.outcome(clock.now(), deadline);
        if (secrets !== undefined) return { requestId: tally.request.requestId, secrets };
        await pause(clock, TICK_MS, wakeup.signal);
        wakeup.reset();
      }
    } finally {
      tally?.wipe();
    }
  }

  async #ask(peer: PeerId, tally: Tally, input: Input, job: Job): Promise<void> {
    const { deps, self, certificates } = this.#services;
    const { key, requestId } = tally.request;
    const { keyId, name, epoch, sid: link } = key;
    const remainingMs = Math.max(0, Math.floor(job.deadline - deps.clock.now()));
    const origin = { by: job.requestedBy, remainingMs };
    const caller = { origin, ...(job.evidence && { evidence: job.evidence.encoded }) };
    const response = await this.#call(peer, {
      type: 'decrypt',
      keyId,
      epoch,
      link,
      input,
      ...caller,
      ...(job.operationId && { operationId: job.operationId }),
    });
    const isStale = 'code' in response && response.code === 'STALE_EPOCH';
    if (isStale && peer !== self) await certificates.pull(peer);
    if (!tally.record(peer, response, deps.clock.now())) return;
    const fields = { peerId: peer, keyId, name, epoch, requestId };
    const hint = 'investigate that host, and replace it with `bzzz roster replace OLD NEW`';
    deps.log.warn({ ...fields, hint }, 'a holder sent an invalid partial result');
    deps.emit('key.invalid-partial', fields);
  }

  /** Never rejects. */
  async #call(
    peer: PeerId,
    message: DecryptMessage,
  ): Promise<ResponseMessage | OwnPartials | BzzzError> {
    const { deps, self } = this.#services;
    try {
      if (peer !== self) return await decryptRpc.call(deps.direct, peer, message);
      // Let the requests to the other holders leave before this host starts to compute.
      await deps.nextTurn();
      return await this.#holder.respondToSelf(message);
    } catch (thrown) {
      return toBzzzError(thrown);
    }
  }
}
