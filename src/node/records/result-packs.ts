/**
 * Publishes signing results in packs (pack-format.ts).
 *
 * Every member stores every pack, because the results in one pack have different replica sets. New
 * packs are therefore made only while every member would store each result anyway. They stay
 * readable when the cluster grows, until they are evicted.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { equalBytes } from '../../base/bytes.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Clock, Signer } from '../../base/ports.ts';
import type { TagSupport } from '../../base/tags.ts';
import type { Rules } from '../../dht/rules.ts';
import type { ValidatingDatastore } from '../../dht/storage/validating-datastore.ts';
import { PACKS, type RecordStore } from '../../dht/store.ts';
import type { PacksPort, ResultToPublish } from '../../mpc/runtime/ports.ts';
import { MIN_PACKED, type PackCluster, signPack } from './pack-format.ts';

export interface ResultPacksDeps {
  readonly cluster: PackCluster;
  readonly signer: Signer;
  readonly clock: Clock;
  readonly members: () => readonly PeerId[];
  readonly reachesAllMembers: () => boolean;
  readonly tags: TagSupport;
  readonly rules: Rules;
  readonly datastore: ValidatingDatastore;
  readonly store: Pick<RecordStore, 'put'>;
}

type Results = readonly ResultToPublish[];

export class ResultPacks implements PacksPort {
  readonly #deps: ResultPacksDeps;

  constructor(deps: ResultPacksDeps) {
    this.#deps = deps;
  }

  /**
   * A member that is offline does not prevent packs, as long as a quorum can store them. If it
   * returns without support for them, it reads the results from the others.
   */
  isAvailable(): boolean {
    const { reachesAllMembers, tags } = this.#deps;
    if (!reachesAllMembers()) return false;
    const members = this.#deps.members();
    const able = members.filter((peer) => tags.supports(peer, 'packs/1'));
    const isAnyUnable = members.some((peer) => tags.support(peer, 'packs/1') === 'no');
    return !isAnyUnable && 2 * able.length > members.length;
  }

  async publish(results: Results): Promise<Results> {
    if (!this.isAvailable()) return results;
    const packs = await this.#deps.datastore.packs();
    // Further results at an address stay single records, which replicas merge into one per author.
    const first = new Map<string, ResultToPublish>();
    for (const result of results) if (!packs.has(result.id)) first.getOrInsert(result.id, result);
    if (first.size < MIN_PACKED) return results;
    await this.#put([...first.values()]);
    return results.filter((result) => first.get(result.id) !== result);
  }

  async missing(results: Results): Promise<Results> {
    const packs = await this.#deps.datastore.packs();
    const missing: ResultToPublish[] = [];
    for (const result of results) {
      const entries = await packs.entries(result.id);
      const isPacked = entries.some(
        ({ writer, body }) => writer === result.author && equalBytes(body, result.record),
      );
      if (!isPacked) missing.push(result);
    }
    return missing;
  }

  async #put(results: Results): Promise<void> {
    const { cluster, signer, clock, rules, datastore, store } = this.#deps;
    const { suffix, value } = signPack(results, cluster, signer, clock.wallMs());
    if (value.length > LIMITS.recordBytes) {
      const half = results.length >> 1;
      await Promise.all([this.#put(results.slice(0, half)), this.#put(results.slice(half))]);
      return;
    }
    // A put succeeds once it is in the journal, but only the datastore's packs can be read. The
    // datastore's evictions also bound the size of those in the journal.
    await datastore.store(rules.key(PACKS, suffix), value);
    await store.put(PACKS, suffix, value, { shared: true });
  }
}
