/**
 * Lists the places in which a node can have a file's content, so that a purge reaches all of them.
 * A new cache or index of content must be added here.
 *
 * The block list of large content stays. Like a version record, it has only hashes, and a later
 * write of the same bytes can store it on a host that does not know of the new version yet.
 * @module
 */
import type { Blocks } from '../../dht/blocks/blocks.ts';
import { asBlockList } from '../../dht/blocks/list.ts';
import { datastoreKey, type Rules } from '../../dht/rules.ts';
import type { Journal } from '../../dht/storage/journal.ts';
import { KAD_PREFIX, type ValidatingDatastore } from '../../dht/storage/validating-datastore.ts';
import { prefixOf, type Store } from '../../storage/store.ts';
import { NAMESPACES } from '../../ucxl/namespaces.ts';
import { BALLOT_PREFIX } from '../../ucxl/versions/conditional/ballot-store.ts';
import type { OtherCopies } from '../../ucxl/versions/erase/eraser.ts';
import type { Purges } from '../../ucxl/versions/erase/purges.ts';
import { contentKey } from '../../ucxl/versions/store/content-store.ts';

/** The database namespaces that can have content. */
export const TABLES = {
  versions: 'versions',
  journal: 'records',
  blocks: 'blocks',
  links: 'links',
} as const;

export interface CopiesDeps {
  readonly store: Pick<Store, 'sweep' | 'sweepRows'>;
  readonly rules: Rules;
  readonly datastore: Pick<ValidatingDatastore, 'drop' | 'stored'>;
  readonly journal: Pick<Journal, 'drop' | 'read'>;
  readonly blocks: Pick<Blocks, 'erase'>;
  readonly purges: Pick<Purges, 'voidRequestsUntil'>;
  readonly clearCaches: () => Promise<void>;
}

const isList = (value: Uint8Array | undefined): boolean =>
  value !== undefined && asBlockList(value) !== undefined;

/** Whether a DHT content record has the bytes of purged content. */
export const isPurgedRecord = async (
  purges: Purges,
  pin: string,
  value: Uint8Array,
): Promise<boolean> => (await purges.isRevoked(pin)) && !isList(value);

export function otherCopies(deps: CopiesDeps): OtherCopies {
  const { store, rules, datastore, journal, blocks, purges } = deps;
  const namespace = NAMESPACES.content;
  const keyOf = (pin: string): Uint8Array => rules.key(namespace, pin);
  return {
    async delete(pin) {
      // Otherwise two hosts could keep restoring each other's replica with the same statement.
      await purges.voidRequestsUntil(pin, await blocks.erase(pin));
      const key = keyOf(pin);
      if (!isList(await journal.read(key))) await journal.drop([{ namespace, suffix: pin }]);
      if (!isList(await datastore.stored(key))) await datastore.drop(key);
    },
    async sweep(contents) {
      await deps.clearCaches();
      const isAll = contents === 'all';
      const pins = isAll ? [] : contents.map(({ pin }) => pin);
      if (isAll) await store.sweep(TABLES.versions, contentKey(''));
      const rows = [
        (pin: string) => prefixOf(TABLES.versions) + contentKey(pin),
        (pin: string) => `${prefixOf(TABLES.journal)}${namespace}/${pin}`,
        (pin: string) => datastoreKey(KAD_PREFIX, keyOf(pin)),
      ];
      for (const rowOf of rows) await store.sweepRows(pins.map(rowOf));
      // Deleted ballots have the contents of conditional writes.
      await store.sweep(TABLES.versions, BALLOT_PREFIX);
      await store.sweep(TABLES.links);
      // The blocks may have been deleted long ago, so their keys are not known.
      if (isAll || contents.some(({ isLarge }) => isLarge)) await store.sweep(TABLES.blocks);
    },
  };
}
