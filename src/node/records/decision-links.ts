/**
 * Answers operators' queries about the links between decision records. These are JSON documents
 * that state a decision and link to the decisions that it builds on. Each query first updates the
 * index of links from the newest version of each record, and then traverses the index.
 * @module
 */
import { toBzzzError } from '../../base/errors.ts';
import type { Clock, KeyValue } from '../../base/ports.ts';
import type { LinksResponse } from '../../schemas/record-link-schemas.ts';
import { nextTurn } from '../../system/system.ts';
import { series } from '../../ucxl/address.ts';
import { type LinkQuery, LinkWalks } from '../../ucxl/decisions/follow-links.ts';
import { LinkIndex } from '../../ucxl/decisions/link-index.ts';
import { parseConcrete } from '../../ucxl/parse.ts';
import type { Resolver } from '../../ucxl/resolver.ts';
import { parseSearchPattern } from '../../ucxl/versions/queries/search.ts';
import type { VersionStore } from '../../ucxl/versions/store/store.ts';
import type { Versions } from '../../ucxl/versions/versions.ts';

export interface DecisionLinksDeps {
  /** A storage namespace that nothing else uses. */
  readonly kv: KeyValue;
  readonly store: VersionStore;
  readonly versions: Pick<Versions, 'find' | 'isPurged' | 'isStale'>;
  readonly resolver: Pick<Resolver, 'resolve' | 'expand'>;
  readonly clock: Clock;
}

export class DecisionLinks {
  readonly #deps: DecisionLinksDeps;
  readonly #index: LinkIndex;
  readonly #walks: LinkWalks;

  constructor(deps: DecisionLinksDeps) {
    const { kv, store, resolver, clock } = deps;
    this.#deps = deps;
    this.#index = new LinkIndex({
      kv,
      store,
      nextTurn,
      async content(address, where) {
        try {
          return (await resolver.resolve(address, { localOnly: where === 'here' })).bytes;
        } catch (thrown) {
          // Only a disk failure fails the query. After any other error the result is marked as
          // partial, and the next query tries to read this record again.
          const { code, details } = toBzzzError(thrown);
          if (code === 'DISK_FAILED') throw thrown;
          // Purged content will never arrive, and has no links.
          return details.purged === true ? new Uint8Array() : undefined;
        }
      },
    });
    this.#walks = new LinkWalks(this.#index, clock);
  }

  /** Deletes the parts of purged records that the index has copied. */
  forgetPurged(): Promise<void> {
    return this.#index.forget((version) => this.#deps.versions.isPurged(version));
  }

  /**
   * @param isCurrent whether this host has just fetched the versions of a quorum.
   * @throws INVALID_ADDRESS; NOT_FOUND if the address has no record and no inbound links; the
   * errors of `LinkWalks.find`.
   */
  async find(address: string, query: LinkQuery, isCurrent = false): Promise<LinksResponse> {
    const { versions, resolver } = this.#deps;
    const start = resolver.expand(parseConcrete(series(parseSearchPattern(address))));
    const isIncomplete = await this.#index.update();
    const { found, next } = await this.#walks.find(series(start), query);
    if (found.length === 0 && query.after === undefined) await versions.find(start);
    return {
      found: found.map(({ words, ...one }) => ({
        ...one,
        id: words?.id ?? null,
        kind: words?.kind ?? null,
        status: words?.status ?? null,
      })),
      partial: isIncomplete || (!isCurrent && versions.isStale),
      next: next ?? null,
    };
  }
}
