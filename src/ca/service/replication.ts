/**
 * Replicates one CA's state to every host. A host pushes what it has had signed, and anti-entropy
 * with range digests repairs what was missed. Receivers verify everything, so no peer is trusted.
 * @module
 */

import type { PeerId } from '../../base/brands.ts';
import { taggedHashHex, toHex } from '../../base/bytes.ts';
import { type DiskUse, throwIfRefused } from '../../base/disk-reserve.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import { pause } from '../../base/pause.ts';
import {
  differingRanges,
  digestsFromWire,
  digestsToWire,
  rootHash,
} from '../../base/reconciliation.ts';
import { SingleFlight } from '../../base/single-flight.ts';
import { isHolder } from '../../mpc/keys/key-entry.ts';
import type { CaState } from '../state/ca-state.ts';
import { INVENTORY_TAG, type Issued } from '../state/inventory.ts';
import { readList } from '../state/revocations.ts';
import type { ManagedKey } from '../types.ts';
import { caSync, MAX_KNOWN_IDS, PAGE, type SyncRequest, type SyncResponse } from './messages.ts';
import type { CaDeps } from './ports.ts';

const REQUEST_MS = 10_000;
/** How long to wait for peers whose response is useful but not required. */
const PATIENCE_MS = 1_000;
const SECOND_COPY_MS = 3_000;

type WithoutKey<T> = T extends unknown ? Omit<T, 'keyId'> : never;
type Summary = NonNullable<SyncResponse['summary']>;

const sizeOf = (certificates: readonly Issued[]): number =>
  certificates.reduce((sum, { certificate }) => sum + certificate.length, 0);

/** The CA's certificate may have expired, which must not stop the inventory's repair. */
function ignoreExpired(error: unknown): void {
  if (!(error instanceof BzzzError && error.code === 'BAD_REQUEST')) throw error;
}

export class Replication {
  readonly #state: CaState;
  readonly #deps: CaDeps;
  readonly #listPulls = new SingleFlight<PeerId, Summary>();
  readonly #pulls = new SingleFlight<PeerId>();
  /** The peers that were not waiting when this host fetched all their lists. */
  readonly #sources = new Set<PeerId>();

  constructor(state: CaState, deps: CaDeps) {
    this.#state = state;
    this.#deps = deps;
    state.onChange((change) => {
      if (change === 'waiting') this.#sources.clear();
    });
  }

  call(peer: PeerId, request: WithoutKey<SyncRequest>): Promise<SyncResponse> {
    const { keyId } = this.#state.key;
    return caSync.call(this.#deps.direct, peer, { ...request, keyId }, REQUEST_MS);
  }

  /**
   * Asks all connected peers, and returns the responses of those that succeed. Once `isEnough` holds,
   * the others get only one more second, so that a frozen host causes little delay.
   */
  async askAll<T>(
    ask: (peer: PeerId) => Promise<T>,
    isEnough: (responses: ReadonlyMap<PeerId, T>) => boolean = () => true,
  ): Promise<Map<PeerId, T>> {
    const { peers, clock, log } = this.#deps;
    const responses = new Map<PeerId, T>();
    const enough = Promise.withResolvers<void>();
    const done = new AbortController();
    if (isEnough(responses)) enough.resolve();
    const all = peers().map(async (peer) => {
      try {
        responses.set(peer, await ask(peer));
        if (isEnough(responses)) enough.resolve();
      } catch (error) {
        log.debug({ peer, error: errorText(error) }, 'a CA request failed');
      }
    });
    await Promise.race([
      Promise.all(all),
      enough.promise.then(() => pause(clock, PATIENCE_MS, done.signal)),
      pause(clock, 3 * REQUEST_MS, done.signal),
    ]);
    done.abort();
    return new Map(responses);
  }

  /** Best effort. It never rejects. */
  async push(request: WithoutKey<SyncRequest>): Promise<void> {
    await this.askAll((peer) => this.call(peer, request));
  }

  /** Like {@link push}, but resolves as soon as one other holder has stored the certificates. */
  async pushCertificates(certificates: readonly Issued[]): Promise<void> {
    const { peers, clock, log } = this.#deps;
    const copied = Promise.withResolvers<void>();
    const cancel = clock.after(SECOND_COPY_MS, copied.resolve);
    const all = peers().map(async (peer) => {
      try {
        await this.call(peer, { op: 'add-certificates', certificates });
        if (isHolder(this.#state.key, peer)) copied.resolve();
      } catch (error) {
        log.debug({ peer, error: errorText(error) }, 'failed to push a certificate');
      }
    });
    await Promise.race([copied.promise, Promise.all(all)]);
    cancel();
  }

  /** Fetches the peers' revocation lists. @param required a peer that is worth a longer wait. */
  async pullLists(required: PeerId = this.#deps.self): Promise<void> {
    await this.askAll(
      (peer) => this.#pullLists(peer),
      (done) => required === this.#deps.self || done.has(required),
    );
  }

  /** Fetches everything that this host lacks. */
  pull(peer: PeerId, use: DiskUse = 'request'): Promise<void> {
    return this.#pulls.run(peer, async () => {
      const theirs = await this.#pullLists(peer);
      const ours = this.#summary();
      if (theirs.chain !== ours.chain) await this.#pullChain(peer);
      if (theirs.inventory !== ours.inventory) await this.#pullInventory(peer, use);
    });
  }

  /** Sends a peer everything that it lacks. @throws its error; the signal's reason. */
  async handOver(
    peer: PeerId,
    signal: AbortSignal,
    onSent: (bytes: number) => void,
  ): Promise<void> {
    const { chain, lists, inventory } = this.#state;
    const { summary: theirs } = await this.call(peer, { op: 'summary' });
    const ours = this.#summary();
    for (const { id, encoded: list } of lists.state.lists) {
      if (theirs?.lists.includes(id)) continue;
      await this.call(peer, { op: 'add-list', list, serials: [] });
      onSent(list.length);
    }
    if (chain !== undefined && theirs?.chain !== ours.chain)
      await this.call(peer, { op: 'add-chain', chain: chain.certificates }).catch(ignoreExpired);
    if (theirs?.inventory === ours.inventory) return;
    const digests = digestsFromWire((await this.call(peer, { op: 'digests' })).digests ?? []);
    for (const range of differingRanges(inventory.digests(), digests)) {
      for await (const certificates of this.#pages(range, new Set())) {
        signal.throwIfAborted();
        await this.call(peer, { op: 'add-certificates', certificates });
        onSent(sizeOf(certificates));
      }
    }
  }

  async respond(request: Exclude<SyncRequest, { op: 'search' }>): Promise<SyncResponse> {
    const { chain, lists, inventory } = this.#state;
    switch (request.op) {
      case 'summary':
        return { summary: this.#summary() };
      case 'chain':
        return chain ? { chain: chain.certificates } : {};
      case 'list': {
        const list = lists.state.lists.find(({ id }) => id === request.id);
        return list ? { list: list.encoded } : {};
      }
      case 'digests':
        return { digests: digestsToWire(inventory.digests()) };
      case 'range':
        return {
          certificates:
            (await this.#pages(request.range, new Set(request.known)).next()).value ?? [],
        };
      case 'add-chain':
        await this.#state.addChain(request.chain);
        return {};
      case 'add-certificates':
        await this.#addReplicas(request.certificates, 'replica');
        return {};
      case 'add-list': {
        await lists.add(request.list);
        const floor = await this.#state.confirm(request.serials, request.isRoutine ?? false);
        return floor === undefined ? {} : { floor: String(floor) };
      }
    }
  }

  #summary(): Summary {
    const { chain, lists, inventory, isWaiting } = this.#state;
    return {
      chain: chain ? taggedHashHex('bzzz/ca/chain', ...chain.certificates) : '',
      lists: lists.state.lists.map(({ id }) => id),
      inventory: toHex(rootHash(INVENTORY_TAG, inventory.digests())),
      isWaiting,
    };
  }

  #pullLists(peer: PeerId): Promise<Summary> {
    const { lists } = this.#state;
    return this.#listPulls.run(peer, async () => {
      const { summary } = await this.call(peer, { op: 'summary' });
      if (summary === undefined) throw new BzzzError('BAD_MESSAGE', 'the CA summary is missing');
      const [hasLists, peerHasLists] = [lists.state.lists.length > 0, summary.lists.length > 0];
      for (const id of summary.lists) {
        if (lists.state.lists.some((known) => known.id === id)) continue;
        const { list } = await this.call(peer, { op: 'list', id });
        // A new host that gets its first list from a restored one lacks the same revocations.
        const isFirst = lists.state.lists.length === 0;
        if (summary.isWaiting && isFirst && list && readList(this.#state.format, list))
          await this.#state.suspend();
        if (list === undefined || (await lists.add(list)).id !== id)
          throw new BzzzError('CONFLICT', 'the peer has replaced its revocation list');
      }
      // A new host without a list is not waiting yet, but cannot vouch for anything.
      const isSource = !summary.isWaiting && (peerHasLists || !hasLists);
      if (this.#state.isWaiting && isSource) await this.#caughtUpWith(peer);
      return summary;
    });
  }

  /** Any threshold of other holders includes one that has each confirmed revocation. */
  async #caughtUpWith(peer: PeerId): Promise<void> {
    const { key, formerKey } = this.#state;
    this.#sources.add(peer);
    const hasThreshold = (of: ManagedKey): boolean => {
      const others = of.parties.length - Number(isHolder(of, this.#deps.self));
      const sources = [...this.#sources].filter((source) => isHolder(of, source)).length;
      return sources >= Math.max(1, Math.min(of.threshold, others));
    };
    if (hasThreshold(key) || (formerKey && hasThreshold(formerKey))) await this.#state.resume();
  }

  async #pullChain(peer: PeerId): Promise<void> {
    const { chain } = await this.call(peer, { op: 'chain' });
    if (chain === undefined) return;
    await this.#state.addChain(chain).catch(ignoreExpired);
  }

  async #pullInventory(peer: PeerId, use: DiskUse): Promise<void> {
    const { inventory } = this.#state;
    const theirs = digestsFromWire((await this.call(peer, { op: 'digests' })).digests ?? []);
    for (const range of theirs.keys()) {
      const differs = (): boolean => differingRanges(inventory.digests(), theirs).includes(range);
      await this.#pullRange(peer, range, differs, use);
    }
  }

  /** The range must grow with each page, so a faulty peer cannot keep this loop running. */
  async #pullRange(
    peer: PeerId,
    range: string,
    differs: () => boolean,
    use: DiskUse,
  ): Promise<void> {
    const { inventory } = this.#state;
    while (differs()) {
      const known = inventory.inRange(range).map(({ id }) => id);
      // A requester can choose serials that put all its certificates in one range.
      if (known.length > MAX_KNOWN_IDS) {
        for (const digit of '0123456789abcdef')
          await this.#pullRange(peer, range + digit, differs, use);
        return;
      }
      const { certificates = [] } = await this.call(peer, { op: 'range', range, known });
      await this.#addReplicas(certificates, use);
      // Another peer may have delivered the same page first, which is progress too.
      if (inventory.inRange(range).length <= known.length) return;
    }
  }

  async #addReplicas(certificates: readonly Issued[], use: DiskUse): Promise<void> {
    throwIfRefused(this.#deps.reserve?.take(use, sizeOf(certificates)));
    await this.#state.inventory.add(certificates);
  }

  async *#pages(
    range: string,
    known: ReadonlySet<string>,
  ): AsyncGenerator<readonly Issued[], undefined> {
    const { inventory } = this.#state;
    let page: Issued[] = [];
    let bytes = 0;
    // The latest expiry comes first, because the peer may discard what this host has yet to delete.
    for (const { id } of inventory.inRange(range).toSorted((a, b) => b.until - a.until)) {
      const issued = known.has(id) ? undefined : await inventory.read(id);
      if (issued === undefined) continue;
      page.push(issued);
      bytes += issued.certificate.length;
      if (page.length < PAGE.items && bytes <= PAGE.bytes) continue;
      yield page;
      [page, bytes] = [[], 0];
    }
    if (page.length > 0) yield page;
  }
}
