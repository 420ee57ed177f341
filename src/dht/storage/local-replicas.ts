/**
 * Reads a DHT record from this node's disk. A node can have two replicas of a record: the *journal*
 * has the records that it wrote, and the *datastore* has those that it stores for the cluster. This
 * class merges the two. Every read of the record store starts here.
 * @module
 */
import { equalBytes } from '../../base/bytes.ts';
import type { Cancel } from '../../base/ports.ts';
import type { Counters } from '../counters.ts';
import type { Rules } from '../rules.ts';
import type { Stored } from '../store.ts';
import type { Journal } from './journal.ts';
import type { ValidatingDatastore } from './validating-datastore.ts';

export interface LocalReplicasDeps {
  readonly journal: Journal;
  readonly datastore: Pick<ValidatingDatastore, 'load' | 'onStored'>;
  readonly rules: Rules;
  readonly counters: Counters;
}

export class LocalReplicas {
  readonly #deps: LocalReplicasDeps;

  constructor(deps: LocalReplicasDeps) {
    this.#deps = deps;
  }

  /**
   * Ignores a corrupt replica.
   * @throws DISK_FAILED.
   */
  async read(key: Uint8Array): Promise<Uint8Array | undefined> {
    const { rules, journal, datastore, counters } = this.#deps;
    const [own, held] = await Promise.all([journal.read(key), datastore.load(key)]);
    if (held === undefined || (own !== undefined && equalBytes(own, held))) return own;
    let rule: ReturnType<Rules['check']>;
    try {
      rule = rules.check(key, held);
    } catch {
      counters.add('localCorrupt');
      return own;
    }
    return own === undefined ? held : rules.join(rule, own, held);
  }

  /** Calls `listener` whenever either replica changes. */
  subscribe(listener: (stored: Stored) => void): Cancel {
    const ends = [this.#deps.journal.onStored(listener), this.#deps.datastore.onStored(listener)];
    return () => {
      for (const end of ends) end();
    };
  }
}
