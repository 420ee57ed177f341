/**
 * Moves large content away from a host that leaves the cluster. Repair (repair.ts) places replicas
 * among all members, at its own pace. A handover places them among the remaining members, at once.
 * @module
 */

import type { PeerId } from '../../base/brands.ts';
import { counted } from '../../base/counted.ts';
import { BzzzError } from '../../base/errors.ts';
import { forEachConcurrently } from '../../base/worker-pool.ts';
import { holderOrder } from './holder-order.ts';
import type { Holders } from './holders.ts';
import type { BlockStore, Pin } from './store.ts';
import type { Survey } from './survey.ts';

export interface ContentHandoverDeps {
  readonly store: BlockStore;
  readonly survey: Survey;
  readonly holders: Holders;
}

/** A holder fetches this many contents from one member at a time. */
const PARALLEL = 2;

export class ContentHandover {
  readonly #replication: number;
  readonly #deps: ContentHandoverDeps;

  constructor(replication: number, deps: ContentHandoverDeps) {
    this.#replication = replication;
    this.#deps = deps;
  }

  /** The contents of which this host has every block. */
  list(): readonly Pin[] {
    const { store } = this.#deps;
    return store.pins().filter(({ root }) => store.complete(root));
  }

  /**
   * Gives a member the contents and keep statements that it lacks, of those that it holds once only
   * `remaining` are left. Contents that it refuses are skipped.
   * @throws PEER_UNREACHABLE if it does not respond; the signal's reason.
   */
  async sendTo(
    peer: PeerId,
    remaining: readonly PeerId[],
    pins: readonly Pin[],
    signal: AbortSignal,
    onSent: (bytes: number) => void,
  ): Promise<void> {
    const due = pins.filter(({ root }) =>
      holderOrder(root, remaining).slice(0, this.#replication).includes(peer),
    );
    const roots = due.map(({ root }) => root);
    const { answers } = await this.#deps.survey.ask(roots, () => [peer], signal);
    await forEachConcurrently(due, PARALLEL, async (pin) => {
      signal.throwIfAborted();
      const answer = answers.get(pin.root)?.get(peer);
      if (answer === undefined)
        throw new BzzzError('PEER_UNREACHABLE', `${peer} did not list its large content`);
      if (answer !== 'held') await this.#place(pin, [peer], answer === 'missing', signal, onSent);
    });
  }

  /**
   * Gives each content that none of `peers` has to any that accepts it.
   * @throws TOO_LARGE or PEER_UNREACHABLE if some are left; the signal's reason.
   */
  async placeRest(
    peers: readonly PeerId[],
    pins: readonly Pin[],
    signal: AbortSignal,
    onSent: (bytes: number) => void,
  ): Promise<void> {
    const { store } = this.#deps;
    const roots = pins.map(({ root }) => root);
    const outcomes: string[] = [];
    for (const root of await this.#missingOn(peers, roots, signal)) {
      const pin = store.pinned(root);
      if (pin === undefined) continue;
      const outcome = await this.#place(pin, holderOrder(root, peers), true, signal, onSent);
      signal.throwIfAborted();
      if (outcome !== 'placed' && store.complete(root)) outcomes.push(outcome);
    }
    if (outcomes.length === 0) return;
    const contents = counted(outcomes.length, 'large file');
    throw outcomes.includes('no space')
      ? new BzzzError('TOO_LARGE', `no other host has space for ${contents}`)
      : new BzzzError('PEER_UNREACHABLE', `no other host has fetched ${contents}`);
  }

  /** Returns the contents that none of `peers` has confirmed. */
  async #missingOn(
    peers: readonly PeerId[],
    roots: readonly string[],
    signal: AbortSignal,
  ): Promise<readonly string[]> {
    const { answers } = await this.#deps.survey.ask(roots, () => peers, signal);
    return roots.filter((root) =>
      peers.every((peer) => (answers.get(root)?.get(peer) ?? 'missing') === 'missing'),
    );
  }

  /**
   * Asks `peers` in turn until one holds the content, or shows that it has been deleted.
   * @param isNew false if only the keep statements are missing.
   */
  async #place(
    { list }: Pin,
    peers: readonly PeerId[],
    isNew: boolean,
    signal: AbortSignal,
    onSent: (bytes: number) => void,
  ): Promise<'placed' | 'no space' | 'failed'> {
    const { holders, store } = this.#deps;
    let sent = 0;
    const { held, gone, refusals } = await holders.find({
      list,
      peers,
      wanted: 1,
      quorum: 1,
      signal,
      check: isNew ? 'all' : 'ends',
      own: (cid) => store.get(cid),
      onProgress(bytes) {
        onSent(bytes - sent);
        sent = bytes;
      },
    });
    if (held.length + gone.length > 0) return 'placed';
    return refusals.length > 0 ? 'no space' : 'failed';
  }
}
