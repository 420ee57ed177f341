/**
 * Threshold decryption, as the API uses it: `tdh2` ciphertexts and age file keys. The service also
 * answers other hosts' requests. It returns only plaintexts that passed authentication, never a
 * shared secret, and it stores neither.
 *
 * A ciphertext identifies its key only by the public key or a hash of it, and any member can create
 * a key that claims the same public key. Every *candidate* key that matches is therefore tried at
 * the same time, so that such a key cannot block the real one.
 * @module
 */
import { equalBytes } from '../../../base/bytes.ts';
import { BzzzError, toBzzzError } from '../../../base/errors.ts';
import { EventCounters } from '../../../base/event-counters.ts';
import { LIMITS } from '../../../base/limits.ts';
import { HOST_APPROVAL_MESSAGES as OLD } from '../../../base/previous-release.ts';
import {
  equalUpToSign,
  pointOf,
  type Stanza,
  toEdwards,
  unwrapStanza,
} from '../../../threshold/decrypt/age.ts';
import {
  checkLabel,
  encryptTo,
  isValidHeader,
  keyHintOf,
  type Message,
  openCiphertext,
  parseCiphertext,
} from '../../../threshold/decrypt/tdh2.ts';
import { checkInUse } from '../../keys/usability.ts';
import { timeoutOf } from '../../runtime/plan.ts';
import type { Services } from '../../runtime/services.ts';
import {
  admitUser,
  approvalTimeoutMs,
  completeEvidence,
  type GuardedCall,
} from '../../runtime/users.ts';
import { DEFAULT_CALLER } from '../../sessions/approver.ts';
import type { KeyInfo } from '../../types.ts';
import { Holder } from './holder.ts';
import type { Input } from './request.ts';
import { checkMayDecrypt, keyRequestOf } from './request.ts';
import { type Job, Requester, type SharedSecrets } from './requester.ts';
import { decryptRpc } from './wire.ts';

/** The client's permissions, name and timeout for one decryption. */
export interface Caller extends GuardedCall {
  /**
   * Returns the candidate keys that the client may use.
   * @throws UNAUTHORISED if there are none.
   */
  readonly permit: (candidates: readonly KeyInfo[]) => readonly KeyInfo[];
  /** Names the client to the holders, such as `token vault`. */
  readonly requestedBy?: string;
  /** Correlates the hosts' audit entries. */
  readonly operationId?: string | undefined;
  /** @default the setting `sessions.timeout` */
  readonly timeoutMs?: number | undefined;
  readonly signal: AbortSignal;
}

export interface DecryptRequest extends Omit<Message, 'plaintext'> {
  readonly ciphertext: Uint8Array;
}

export interface Decrypted extends Omit<SharedSecrets, 'secrets'> {
  readonly plaintext: Uint8Array;
  readonly key: KeyInfo;
}

/** One exchange with a key's holders, and the authenticated decryption that follows it. */
interface Attempt {
  readonly input: Input;
  open(key: KeyInfo, secrets: readonly Uint8Array[]): Uint8Array | undefined;
}

/** All causes share one text, so that the error reveals nothing about a ciphertext. */
const notDecryptable = (): BzzzError =>
  new BzzzError('NOT_DECRYPTABLE', 'cannot decrypt the ciphertext');

export class Decryption {
  readonly holder: Holder;
  /** The outcomes of the requests that this host has sent to holders for its clients. */
  readonly counters = new EventCounters(['decrypted', 'unmatched', 'refused', 'failed'] as const);
  readonly #services: Services;
  readonly #requester: Requester;
  readonly #running = new Set<AbortController>();

  constructor(services: Services) {
    this.#services = services;
    this.holder = new Holder(services);
    this.#requester = new Requester(services, this.holder);
  }

  start(): void {
    const { direct } = this.#services.deps;
    decryptRpc.handle(direct, async (from, message) =>
      message.type === OLD.finished ? { type: OLD.noted } : this.holder.respond(from, message),
    );
  }

  close(): void {
    for (const request of this.#running) request.abort();
  }

  /**
   * Encrypts to a `tdh2` key. This needs only the public key, so no holder is asked.
   * @throws NOT_FOUND or CONFLICT for the key name; NOT_SUPPORTED for another suite;
   * REFUSED_BY_POLICY for a retired key; TOO_LARGE; BAD_REQUEST for an invalid label.
   */
  encrypt(name: string, message: Message): { ciphertext: Uint8Array; key: KeyInfo } {
    const { keyring, random } = this.#services.deps;
    const entry = keyring.get(name);
    const { key } = entry;
    // Nobody could decrypt for a retired key. A key that is only stopped here still works elsewhere.
    checkInUse(entry, this.#services.deps, [
      'stopped',
      'needs-start',
      'needs-recovery',
      'needs-list',
    ]);
    return { ciphertext: encryptTo(key, message, random), key };
  }

  /**
   * Decrypts a `tdh2` ciphertext. No holder is asked unless its header is valid and has this label.
   * @throws NOT_DECRYPTABLE; BAD_REQUEST for an invalid label or timeout; the errors of
   * `Caller.permit` and `Requester.multiply`.
   */
  async decrypt(request: DecryptRequest, caller: Caller): Promise<Decrypted> {
    checkLabel(request.label);
    const ciphertext = parseCiphertext(request.ciphertext, request.associatedData);
    if (ciphertext?.header.label !== request.label) throw notDecryptable();
    const { keyHint, header } = ciphertext;
    const candidates = this.#keys('tdh2').filter(
      ({ groupKey }) => equalBytes(keyHintOf(groupKey), keyHint) && isValidHeader(groupKey, header),
    );
    if (candidates.length === 0) throw notDecryptable();
    const attempt: Attempt = {
      input: { header },
      open: ({ groupKey }, [secret]) => secret && openCiphertext(groupKey, ciphertext, secret),
    };
    const decrypted = await this.#race(caller.permit(candidates), [attempt], caller);
    if (decrypted === undefined) throw notDecryptable();
    return decrypted;
  }

  /**
   * Unwraps the file key of an age file. Invalid stanzas are skipped.
   * @param recipient the X25519 public key.
   * @returns undefined if no stanza is for this recipient.
   * @throws NOT_FOUND if no key has this public key; BAD_REQUEST for an invalid timeout; the errors
   * of `Caller.permit` and `Requester.multiply`.
   */
  async unwrap(
    recipient: Uint8Array,
    stanzas: readonly Stanza[],
    caller: Caller,
  ): Promise<Decrypted | undefined> {
    const publicKey = toEdwards(recipient);
    const candidates = this.#keys('x25519').filter(
      ({ groupKey }) => publicKey !== undefined && equalUpToSign(groupKey, publicKey),
    );
    if (candidates.length === 0) {
      throw new BzzzError('NOT_FOUND', 'no x25519 key on this host matches the age identity', {
        hint: 'check the cluster, and export the identity with `bzzz key export NAME --format age-identity`',
      });
    }
    const keys = caller.permit(candidates);
    const valid = stanzas.flatMap((stanza) => {
      const point = pointOf(stanza);
      return point === undefined ? [] : [{ stanza, point }];
    });
    const attempts: Attempt[] = [];
    for (let start = 0; start < valid.length; start += LIMITS.decryptPoints) {
      const batch = valid.slice(start, start + LIMITS.decryptPoints);
      attempts.push({
        input: { points: batch.map(({ point }) => point) },
        open: (_key, secrets) =>
          batch
            .map(({ stanza }, i) => secrets[i] && unwrapStanza(recipient, stanza, secrets[i]))
            .find((fileKey) => fileKey !== undefined),
      });
    }
    return this.#race(keys, attempts, caller);
  }

  #keys(suite: KeyInfo['suite']): readonly KeyInfo[] {
    const { keyring } = this.#services.deps;
    return keyring.list().flatMap(({ key }) => (key.suite === suite ? [key] : []));
  }

  /**
   * Tries all keys at once, and returns the first plaintext. If there is none, throws the error of
   * the first key that failed, or returns undefined if none failed.
   */
  async #race(
    keys: readonly KeyInfo[],
    attempts: readonly Attempt[],
    caller: Caller,
  ): Promise<Decrypted | undefined> {
    const { requestedBy = DEFAULT_CALLER, operationId, signal } = caller;
    const timeoutMs = caller.timeoutMs ?? keys.map(approvalTimeoutMs).find(Boolean);
    const { deps, options } = this.#services;
    const deadline = deps.clock.now() + timeoutOf(timeoutMs, options, LIMITS.signRequestMs);
    const race = new AbortController();
    const job = {
      requestedBy,
      operationId,
      deadline,
      signal: AbortSignal.any([signal, race.signal]),
    };
    const winner = Promise.withResolvers<Decrypted>();
    const errors: BzzzError[] = [];
    const runs = keys.map(async (key) => {
      try {
        const admitted = await this.#withEvidence(key, attempts, job, caller);
        const decrypted = await this.#tryKey(key, attempts, admitted);
        if (decrypted !== undefined) winner.resolve(decrypted);
      } catch (thrown) {
        errors.push(toBzzzError(thrown).withDetails({ keyId: key.keyId }));
      }
    });
    this.#running.add(race);
    const decrypted = await Promise.race([winner.promise, Promise.all(runs).then(() => undefined)]);
    this.#running.delete(race);
    race.abort();
    const [error] = decrypted === undefined ? errors : [];
    if (error === undefined) {
      this.counters.add(decrypted === undefined ? 'unmatched' : 'decrypted');
      return decrypted;
    }
    // The client repeats a request that must wait for approval, and it is counted then.
    if (error.details.needsApproval !== true)
      this.counters.add(error.code === 'REFUSED_BY_POLICY' ? 'refused' : 'failed');
    throw error;
  }

  /** Admits the user, and collects approvals once for all attempts. The timeout then starts again. */
  async #withEvidence(
    key: KeyInfo,
    [first]: readonly Attempt[],
    job: Job,
    { evidence: encoded, collectApprovals }: GuardedCall,
  ): Promise<Job> {
    const { deps, self } = this.#services;
    const admitted = { ...job, evidence: await admitUser(key, job.requestedBy, encoded, deps) };
    if (!key.guard?.approvals || first === undefined) return admitted;
    const client = { ...admitted, requester: self, input: first.input };
    const request = keyRequestOf(checkMayDecrypt(key.keyId, self, this.#services), client);
    const remainingMs = job.deadline - deps.clock.now();
    const evidence = await completeEvidence(request, { ...job, collectApprovals }, deps);
    return { ...job, evidence, deadline: deps.clock.now() + remainingMs };
  }

  async #tryKey(
    key: KeyInfo,
    attempts: readonly Attempt[],
    job: Job,
  ): Promise<Decrypted | undefined> {
    for (const { input, open } of attempts) {
      const { secrets, ...source } = await this.#requester.multiply(key.keyId, input, job);
      const plaintext = open(key, secrets);
      for (const secret of secrets) secret.fill(0);
      if (plaintext !== undefined) return { plaintext, key, ...source };
    }
    return undefined;
  }
}
