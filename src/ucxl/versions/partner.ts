/**
 * RPC client for one version sync with one peer. A hanging or lying peer must not block syncs with
 * other peers, so every request obeys the abort signal, and responses that make no progress are
 * rejected.
 * @module
 */

import type { PeerId, VersionId } from '../../base/brands.ts';
import type { Topic } from '../../base/budgets.ts';
import { fromHex } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import type { Direct } from '../../base/ports.ts';
import type { Cursor } from './feed-names.ts';
import type { Sums } from './sums.ts';
import {
  decodeFeed,
  decodeGiven,
  decodeListed,
  encodeFollow,
  encodeListWish,
  encodeWants,
  type Feed,
  type Given,
  type Listed,
  SHOWN,
  TOPICS,
  type Wants,
} from './wire.ts';

export interface PartnerDeps {
  readonly direct: Pick<Direct, 'request'>;
  /** False while replication is turned off. */
  readonly isOpen: () => boolean;
  /** Called when the peer's disk turns out to be an older copy or empty. */
  readonly wentBack: (peer: PeerId) => void;
}

/** Long enough for a 512 KiB response on a slow link. */
const ANSWER_MS = 30_000;

/** The error for requests while replication is turned off. */
export const closed = (): BzzzError =>
  new BzzzError('BUSY', 'this host exchanges no versions at present');

/**
 * All methods throw the signal's reason after an abort, and BAD_MESSAGE for an invalid response.
 */
export class Partner {
  readonly peer: PeerId;
  readonly #deps: PartnerDeps;
  readonly #signal: AbortSignal;
  #hasBegun = false;
  #life = '';

  constructor(deps: PartnerDeps, peer: PeerId, signal: AbortSignal) {
    this.#deps = deps;
    this.peer = peer;
    this.#signal = signal;
  }

  /** The peer's incarnation id, from its last feed response. */
  get life(): string {
    return this.#life;
  }

  /**
   * Requests the page of the peer's feed (its log of version ids) that starts at `cursor`.
   * @param hash the root hash of this host's range digests.
   * @param checkpoint the last checkpoint that the peer signed.
   */
  async feed(cursor: Cursor | undefined, hash: Uint8Array, checkpoint?: Uint8Array): Promise<Feed> {
    const question = { life: cursor?.life ?? null, from: cursor?.n ?? 0, hash };
    const body = encodeFollow({ ...question, ...(checkpoint && { checkpoint }) });
    const feed = decodeFeed(await this.#ask(TOPICS.follow, body));
    // Only the first response may change the incarnation or move the cursor back.
    const isFirst = !this.#hasBegun && feed.from <= question.from;
    const isNext = feed.life === question.life && feed.from === question.from;
    this.#hasBegun = true;
    this.#life = feed.life;
    if (!isFirst && !isNext) throw this.#fault('did not go on where it was asked to');
    if (feed.from < question.from) this.#deps.wentBack(this.peer);
    return feed;
  }

  /** Returns the ids of the peer's highest-ranked heads at an address. */
  async newest(at: string): Promise<readonly VersionId[]> {
    return (await this.#list([], undefined, at)).ids.slice(0, SHOWN);
  }

  async sums(): Promise<Sums> {
    return (await this.#list([])).sums;
  }

  /** Lists the peer's ids that start with one of these bytes, in ascending order. */
  async ids(bytes: readonly string[], after: VersionId | undefined): Promise<Listed['ids']> {
    const { ids } = await this.#list(bytes, after);
    if (ids.every((id, i) => id > (ids[i - 1] ?? after ?? ''))) return ids;
    throw this.#fault('listed them in another order');
  }

  /** Fetches versions and contents. Rejects a response with more items than it claims to cover. */
  async give(wants: Wants): Promise<Given> {
    const given = decodeGiven(await this.#ask(TOPICS.get, encodeWants(wants)));
    const { done, versions, contents } = given;
    if (done === 0) throw this.#fault('covered none');
    const ids = Math.min(done, wants.ids.length);
    const pins = Math.min(done - ids, wants.pins.length);
    const hasExtraVersions = wants.past !== true && versions.length > ids;
    if (hasExtraVersions || contents.length > pins) throw this.#fault('sent more than requested');
    return given;
  }

  async #list(bytes: readonly string[], after?: VersionId, at?: string): Promise<Listed> {
    const wish = {
      bytes,
      after: after === undefined ? null : (fromHex(after) ?? null),
      ...(at === undefined ? {} : { at }),
    };
    return decodeListed(await this.#ask(TOPICS.ids, encodeListWish(wish)));
  }

  #fault(what: string): BzzzError {
    return new BzzzError('BAD_MESSAGE', `${this.peer} was asked for versions, and ${what}`);
  }

  async #ask(topic: Topic, body: Uint8Array): Promise<Uint8Array> {
    this.#check();
    const request = this.#deps.direct.request(this.peer, topic, body, ANSWER_MS);
    const answer = await unlessAborted(this.#signal, request);
    this.#check();
    return answer;
  }

  #check(): void {
    this.#signal.throwIfAborted();
    if (!this.#deps.isOpen()) throw closed();
  }
}

/** Waits for `work`, or rejects with the signal's reason if that aborts first. */
function unlessAborted<T>(signal: AbortSignal, work: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(signal.reason);
    signal.addEventListener('abort', abort, { once: true });
    const end = (): void => signal.removeEventListener('abort', abort);
    work.then(resolve, reject).finally(end);
  });
}
