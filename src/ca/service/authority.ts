/**
 * One managed CA on this host: its operations, and the background work that replicates its state,
 * renews its revocation list and deletes what has expired.
 * @module
 */
import { backoff } from '../../base/backoff.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import { Task, type TaskContext } from '../../base/task.ts';
import type { AuthorityRequest, Clearance } from '../../mpc/policy/authority.ts';
import type { CaState } from '../state/ca-state.ts';
import { isDue, type SignedList } from '../state/revocations.ts';
import { CA_LIMITS, HOUR_MS, MINUTE_MS } from '../types.ts';
import { type Claim, claimCodec, type SyncRequest, type SyncResponse } from './messages.ts';
import type { CaDeps, Caller } from './ports.ts';
import { Publisher, type Revoked, type RevokeRequest } from './publisher.ts';
import { Replication } from './replication.ts';
import { Reviewer } from './review.ts';
import { type Search, type SearchResult, searchCluster, searchPage } from './search.ts';

/** Holders take turns by index, so that usually only one of them renews a list. */
const STAGGER_MS = 2_000;

/** The time until a background task runs again. */
const delayAfter = (failures: number): number =>
  failures === 0 ? HOUR_MS : backoff(failures, 1_000, 15 * MINUTE_MS);

export class Authority {
  readonly state: CaState;
  readonly #deps: CaDeps;
  readonly #replication: Replication;
  readonly #reviewer: Reviewer;
  readonly #publisher: Publisher;
  readonly #tasks: readonly Task[];
  /** Why this host's last attempt to renew the list failed, while the list is still due. */
  renewalError: string | undefined;

  constructor(state: CaState, deps: CaDeps) {
    this.state = state;
    this.#deps = deps;
    this.#replication = new Replication(state, deps);
    this.#reviewer = new Reviewer(state, this.#replication, deps);
    this.#publisher = new Publisher(state, this.#replication, deps);
    const renewal = new Task(deps.clock, (context) => this.#keepListCurrent(context));
    this.#tasks = [new Task(deps.clock, (context) => this.#keepInSync(context)), renewal];
    state.onChange((change) => {
      if (change !== 'inventory') renewal.wake();
    });
  }

  start(): void {
    for (const task of this.#tasks) task.start();
  }

  /** Call it when a peer connects or the key changes. */
  wake(): void {
    for (const task of this.#tasks) task.wake();
  }

  async stop(): Promise<void> {
    await Promise.all(this.#tasks.map((task) => task.stop()));
  }

  review(request: AuthorityRequest): Promise<Clearance> {
    return this.#reviewer.review(request);
  }

  async respond(request: SyncRequest): Promise<SyncResponse> {
    if (request.op !== 'search') return this.#replication.respond(request);
    return { entries: searchPage(this.state, request.filter, request.after) };
  }

  /** See {@link Replication.handOver}. */
  readonly handOver: Replication['handOver'] = (...args) => this.#replication.handOver(...args);

  search(search: Search): Promise<SearchResult> {
    return searchCluster(this.state, this.#replication, this.#deps, search);
  }

  /** Has a certificate signed, and returns it. @throws the errors of signing. */
  async issue(
    message: Uint8Array,
    { claim, ...options }: Caller & { readonly claim?: Claim; readonly timeoutMs: number },
    signal: AbortSignal,
  ): Promise<Uint8Array> {
    const { key, format } = this.state;
    const encoded = claim && { claim: claimCodec.encode(claim) };
    const request = { ...options, ...encoded, key: key.keyId, message };
    return format.encodeCertificate(message, await this.#deps.sign(request, signal));
  }

  /** The caller must have checked the client's permission. @throws see `Publisher.revoke`. */
  async revoke(request: RevokeRequest, signal: AbortSignal): Promise<Revoked> {
    const { serials, caller } = request;
    const invalid = serials.find((serial) => !this.state.format.isSerial(serial));
    if (invalid !== undefined)
      throw new BzzzError('BAD_REQUEST', `invalid serial number ${JSON.stringify(invalid)}`);
    const limit = CA_LIMITS.serialsPerRequest;
    if (serials.length > limit)
      throw new BzzzError('TOO_LARGE', `one request can revoke at most ${limit} certificates`);
    // Check the serials before the request is batched. The holders would refuse the whole list, and
    // so fail the other requests in it too.
    this.#reviewer.admitSerials({ via: this.#deps.self, by: caller.requestedBy }, serials);
    return this.#publisher.revoke(request, signal);
  }

  /** Renews the list now if it is due. @throws the errors of signing. */
  renewList(signal: AbortSignal): Promise<void> {
    return this.#publisher.renew(signal);
  }

  /** Merges a client's copy of a list, and sends it to the other hosts. @throws BAD_REQUEST. */
  async importList(list: Uint8Array): Promise<SignedList> {
    const stored = await this.state.lists.add(list);
    await this.#replication.push({ op: 'add-list', list, serials: [] });
    return stored;
  }

  /** Like {@link importList}, for the CA's own certificate. */
  async importChain(chain: readonly Uint8Array[]): Promise<void> {
    await this.state.addChain(chain);
    await this.#replication.push({ op: 'add-chain', chain });
  }

  /** Like {@link importList}, for certificates that the inventory may lack. */
  async importCertificate(...all: readonly Uint8Array[]): Promise<void> {
    const certificates = all.map(
      (certificate) => ({ certificate, source: 'import', via: this.#deps.self, by: '' }) as const,
    );
    if ((await this.state.inventory.add(certificates, { sync: true })) > 0)
      await this.#replication.push({ op: 'add-certificates', certificates });
  }

  async #keepInSync({ wait }: TaskContext): Promise<void> {
    const { peers, log } = this.#deps;
    let failures = 0;
    do {
      await this.state.prune().catch((error: unknown) => {
        log.warn({ error: errorText(error) }, 'failed to delete expired certificates');
      });
      const done = await this.#replication.askAll((peer) =>
        this.#replication.pull(peer, 'replica'),
      );
      const isInSync = !this.state.isWaiting && peers().every((peer) => done.has(peer));
      failures = isInSync ? 0 : failures + 1;
    } while (await wait(delayAfter(failures)));
  }

  async #keepListCurrent({ wait, sleep, signal }: TaskContext): Promise<void> {
    const { clock, self, log } = this.#deps;
    let attempts = 0;
    do {
      const { key, lists, isWaiting, isAdopting } = this.state;
      const index = key.parties.find(({ peerId }) => peerId === self)?.index;
      if (
        !index ||
        key.isRetired ||
        isWaiting ||
        isAdopting ||
        !isDue(lists.state, clock.wallMs())
      ) {
        attempts = 0;
        this.renewalError = undefined;
        continue;
      }
      attempts++;
      if (!(await sleep(index * STAGGER_MS))) return;
      await this.renewList(signal).catch((thrown: unknown) => {
        const error = errorText(thrown);
        if (this.renewalError === undefined && !signal.aborted)
          log.warn({ key: key.name, error }, 'failed to renew the revocation list; retrying');
        this.renewalError = error;
      });
    } while (await wait(delayAfter(attempts)));
  }
}
