/**
 * The results that this node knows, and the search for others. Equal requests have one address, so
 * an existing answer is found before anybody signs again (S6).
 * @module
 */
import { BoundedMap } from '../../../base/bounded-map.ts';
import type { ClusterId, PeerId, RequestId, SessionId } from '../../../base/brands.ts';
import { equalBytes } from '../../../base/bytes.ts';
import { isBadMessage, toBzzzError } from '../../../base/errors.ts';
import type { KeyValue } from '../../../base/ports.ts';
import type { SigningRequest } from '../../policy/request.ts';
import type { PartyDeps } from '../../runtime/ports.ts';
import { suiteOf } from '../../suites/index.ts';
import type { HashedMessage } from '../../suites/types.ts';
import type { SignProposal } from '../../types.ts';
import type { LargeMessages } from './large-messages.ts';
import {
  chooseResult,
  compareResults,
  type OpenedResult,
  openResult,
  type ResultRecord,
  resultAddress,
  signResult,
  type VerifiedResult,
} from './machine/result.ts';
import type { Outbox } from './outbox.ts';
import { ResultPublisher } from './result-publisher.ts';
import { SignatureStore } from './signature-store.ts';

/** Sealed results kept in memory, of about 1 KB each. */
const CACHE_SIZE = 4_096;

/** The parts of an opened result that are needed again. */
interface CachedResult extends Pick<OpenedResult, 'envelope' | 'cid'> {
  readonly signers: readonly PeerId[];
}

const toCached = ({ envelope, cid, record: { signers } }: OpenedResult): CachedResult => ({
  envelope,
  cid,
  signers,
});

/** @property readers the hosts that may have it. */
interface PrivateResult extends CachedResult {
  readonly readers: ReadonlySet<PeerId>;
}

interface ResultDeps
  extends Pick<
    PartyDeps,
    'records' | 'roster' | 'keyring' | 'suites' | 'signer' | 'clock' | 'logger'
  > {
  readonly outbox: Outbox;
  readonly answers: KeyValue;
  readonly large: Pick<LargeMessages, 'toVerify'>;
}

/** The results of this node. */
export class ResultCache {
  readonly #deps: ResultDeps;
  readonly #clusterId: ClusterId;
  readonly #publisher: ResultPublisher;
  readonly #signatures: SignatureStore;
  readonly #byRequest = new BoundedMap<RequestId, CachedResult>(CACHE_SIZE);
  readonly #bySession = new BoundedMap<SessionId, CachedResult>(CACHE_SIZE);
  readonly #private = new BoundedMap<SessionId, PrivateResult>(CACHE_SIZE);

  /** @param busy whether sessions are under way: publications wait for them. */
  constructor(deps: ResultDeps, clusterId: ClusterId, busy: () => boolean) {
    this.#deps = deps;
    this.#clusterId = clusterId;
    const done = (address: string): void => deps.outbox.drop(address);
    this.#publisher = new ResultPublisher({ ...deps, busy, done });
    this.#signatures = new SignatureStore({ kv: deps.answers, logger: deps.logger });
  }

  /** Timers under way. */
  get timers(): number {
    return this.#publisher.timers;
  }

  /** Takes up results that the last run did not publish. */
  resume(): void {
    for (const { address, role, record } of this.#deps.outbox.takeRecovered()) {
      try {
        const opened = openResult(record, this.#clusterId);
        this.#remember(opened.record.sid, opened);
        this.#publisher[role]({ address, record });
      } catch (thrown) {
        const { message } = toBzzzError(thrown);
        this.#deps.logger.error(
          { address, hint: 'ask for it again: the same request gives the same signature' },
          `a signature of the last run was not published: ${message}`,
        );
        this.#deps.outbox.leave(address);
      }
    }
  }

  /** Resolves when the result of a request, if this node learned one, outlives the process. */
  persisted(requestId: RequestId): Promise<void> {
    return this.#deps.outbox.written(this.address(requestId));
  }

  /** Stores unpublished results without the network: the node is stopping. */
  flush(): Promise<void> {
    return this.#publisher.flush();
  }

  close(): void {
    this.#publisher.close();
  }

  /**
   * Publishes a valid result, and remembers it unless a better one of its request is known.
   */
  keep(sid: SessionId, result: VerifiedResult, role: 'author' | 'witness'): void {
    const { requestId } = result.record;
    const publication = { address: this.address(requestId), record: result.envelope };
    this.#remember(sid, result);
    // The outbox has one place for each request, which belongs to the answer.
    const isCanonical = equalBytes(result.envelope, this.ofRequest(requestId) ?? result.envelope);
    if (isCanonical) this.#deps.outbox.hold({ ...publication, role });
    this.#publisher[role](publication);
  }

  /**
   * Remembers a result that is not published, for parties that missed the end of its session. It
   * answers no other request, and is on no disk.
   */
  keepPrivate(sid: SessionId, result: VerifiedResult, readers: ReadonlySet<PeerId>): void {
    this.#private.set(sid, { ...toCached(result), readers });
  }

  /** Only a holder can seal a result. */
  #storeSignature(record: ResultRecord): void {
    const { keyring, signer } = this.#deps;
    const holds = keyring
      .epochsOf(record.keyId)
      .some(({ parties }) => parties.some(({ peerId }) => peerId === signer.peerId));
    if (holds) void this.#signatures.add(record);
  }

  #remember(sid: SessionId, opened: OpenedResult): void {
    this.#bySession.set(sid, toCached(opened));
    const known = this.#byRequest.get(opened.record.requestId);
    if (known === undefined || compareResults(opened, known) < 0) this.#setCanonical(opened);
  }

  /** Makes a result the answer to its request, even after no store has it any more. */
  #setCanonical(opened: OpenedResult): void {
    this.#byRequest.set(opened.record.requestId, toCached(opened));
    this.#storeSignature(opened.record);
  }

  /** The result that ended a session here, if `reader` may have it. */
  ofSession(sid: SessionId, reader: PeerId): Uint8Array | undefined {
    const own = this.#private.get(sid);
    return own?.readers.has(reader) ? own.envelope : this.#bySession.get(sid)?.envelope;
  }

  /** The signers of the signature that ended a session here, as long as it is in memory. */
  signersOf(sid: SessionId): readonly PeerId[] {
    return (this.#private.get(sid) ?? this.#bySession.get(sid))?.signers ?? [];
  }

  /** The best result of a request in memory. */
  ofRequest(requestId: RequestId): Uint8Array | undefined {
    return this.#byRequest.get(requestId)?.envelope;
  }

  /** A result that this node stores, not verified yet. None for a fresh request. */
  async stored({ requestId, fresh }: SignProposal): Promise<Uint8Array | undefined> {
    if (fresh) return undefined;
    return (await this.#deps.records.candidates(this.address(requestId), 'local'))[0];
  }

  address(requestId: RequestId): string {
    return resultAddress(this.#deps.roster().clusterName, requestId);
  }

  /**
   * The answer to a request, verified against key and message. If no store has it any more, it is
   * sealed and published again.
   * @param where `local`: memory and this node's store. `anywhere`: the network too.
   */
  async find(
    request: SigningRequest,
    where: 'local' | 'anywhere',
  ): Promise<VerifiedResult | undefined> {
    const { requestId, key, messageHash } = request;
    const suite = suiteOf(key.suite, this.#deps.suites);
    const known = this.ofRequest(requestId);
    // The store is searched even with a result in memory: after a partition it may have a smaller
    // one, and all nodes must choose the same.
    const stored = await this.#deps.records.candidates(this.address(requestId), where);
    const all = known === undefined ? stored : [known, ...stored];
    const message =
      request.message instanceof Uint8Array
        ? request.message
        : await this.#verifiable(request.message, request, all);
    if (message === undefined) return undefined;
    // A signature stays valid when the key has a new epoch with other holders.
    const [, ...earlier] = this.#deps.keyring.epochsOf(key.keyId);
    const choose = (candidates: readonly Uint8Array[]): VerifiedResult | undefined => {
      for (const epoch of [key, ...earlier]) {
        const context = { key: epoch, message, messageHash, suite };
        const found = chooseResult(candidates, this.#clusterId, context);
        if (found !== undefined) return found;
      }
      return undefined;
    };
    const result = choose(all);
    if (result === undefined) return this.#restore(request, choose);
    if (known === undefined) this.#byRequest.set(requestId, toCached(result));
    else if (!equalBytes(known, result.envelope)) this.#setCanonical(result);
    return result;
  }

  /** A message above 1 MiB, with the hashes that verify these results and the stored answer. */
  async #verifiable(
    message: HashedMessage,
    { key, requestId }: SigningRequest,
    candidates: readonly Uint8Array[],
  ): Promise<HashedMessage | undefined> {
    const signature = await this.#signatures.get(requestId);
    const signatures = signature === undefined ? [] : [signature.signature];
    for (const candidate of candidates) {
      try {
        signatures.push(openResult(candidate, this.#clusterId).record.signature);
      } catch (error) {
        // Any member can write a candidate; `chooseResult` skips this one too.
        if (!isBadMessage(error)) throw error;
      }
    }
    return this.#deps.large.toVerify(message, key, signatures);
  }

  async #restore(
    { requestId, key, messageHash }: SigningRequest,
    choose: (candidates: readonly Uint8Array[]) => VerifiedResult | undefined,
  ): Promise<VerifiedResult | undefined> {
    const signature = await this.#signatures.get(requestId);
    if (signature === undefined) return undefined;
    const { keyId, suite, purpose, groupKey } = key;
    const request = { requestId, clusterId: this.#clusterId, messageHash };
    const record = { v: 1, ...request, keyId, suite, purpose, groupKey, ...signature } as const;
    const result = choose([signResult(record, this.#deps.signer)]);
    if (result !== undefined) this.keep(signature.sid, result, 'author');
    return result;
  }
}
