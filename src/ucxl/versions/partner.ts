/**
 * What a member is asked while this host follows it. One that hangs or lies must not keep this host
 * from following the others, so a run ends with its signal, and with an answer that leads back.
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
  /** False while this host exchanges nothing. */
  readonly isOpen: () => boolean;
  /** The disk of a member was replaced by an older copy, or by an empty one. */
  readonly wentBack: (peer: PeerId) => void;
}

/** For an answer of 512 KiB on a slow line. */
const ANSWER_MS = 30_000;

/** The error while the operator wants nothing exchanged. */
export const closed = (): BzzzError =>
  new BzzzError('BUSY', 'this host exchanges no versions at present');

/** A member during one run. All methods throw what ended the run, or BAD_MESSAGE. */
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

  /** Name of the feed that it gave last. */
  get life(): string {
    return this.#life;
  }

  /**
   * The part of its feed that follows `cursor`.
   * @param hash of this host's sums. @param checkpoint the last one that this member signed.
   */
  async feed(cursor: Cursor | undefined, hash: Uint8Array, checkpoint?: Uint8Array): Promise<Feed> {
    const question = { life: cursor?.life ?? null, from: cursor?.n ?? 0, hash };
    const body = encodeFollow({ ...question, ...(checkpoint && { checkpoint }) });
    const feed = decodeFeed(await this.#ask(TOPICS.follow, body));
    // Between two runs its name changes, and its disk may be another one, but not with each answer.
    const isFirst = !this.#hasBegun && feed.from <= question.from;
    const isNext = feed.life === question.life && feed.from === question.from;
    this.#hasBegun = true;
    this.#life = feed.life;
    if (!isFirst && !isNext) throw this.#fault('did not go on where it was asked to');
    if (feed.from < question.from) this.#deps.wentBack(this.peer);
    return feed;
  }

  /** The highest open versions of an address. */
  async newest(at: string): Promise<readonly VersionId[]> {
    return (await this.#list([], undefined, at)).ids.slice(0, SHOWN);
  }

  async sums(): Promise<Sums> {
    return (await this.#list([])).sums;
  }

  /** Ids that begin with one of these bytes, ascending. */
  async ids(bytes: readonly string[], after: VersionId | undefined): Promise<Listed['ids']> {
    const { ids } = await this.#list(bytes, after);
    if (ids.every((id, i) => id > (ids[i - 1] ?? after ?? ''))) return ids;
    throw this.#fault('listed them in another order');
  }

  /** Rejects a response that has more items than the part of the request that it covers. */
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

/** Rejects with the reason of the signal if it aborts first. Nothing of the work is kept then. */
function unlessAborted<T>(signal: AbortSignal, work: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(signal.reason);
    signal.addEventListener('abort', abort, { once: true });
    const end = (): void => signal.removeEventListener('abort', abort);
    work.then(resolve, reject).finally(end);
  });
}
