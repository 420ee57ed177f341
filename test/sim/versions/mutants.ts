/** Ways to break the keeping of versions on purpose, one rule each; see ../mutants.ts. */
import type { Edit } from '../mutants.ts';
import type { Invariant } from '../violation.ts';

export interface VersionMutant {
  readonly name: string;
  readonly edits: readonly Edit[];
  /** Of these one must be found broken. */
  readonly expects: readonly Invariant[];
  /** The first seed that finds it, where that is not 1; see ../mutate.ts. */
  readonly seed?: number;
}

const ADMISSION = 'src/ucxl/versions/admission.ts';
const FOLLOWING = 'src/ucxl/versions/pull-replicator.ts';
const FEED_NAMES = 'src/ucxl/versions/incarnations.ts';
const STORE = 'src/ucxl/versions/store.ts';
const IS_HIGHER = 'const isHigher = before === undefined || byRank(version, before) < 0;';

export const VERSION_MUTANTS: readonly VersionMutant[] = [
  {
    name: 'the clock decides which version is the newest',
    edits: [
      {
        file: ADMISSION,
        snippet: IS_HIGHER,
        replacement: 'const isHigher = before === undefined || version.timeMs > before.timeMs;',
      },
    ],
    expects: ['A2'],
  },
  {
    name: 'a sibling is dropped',
    edits: [
      {
        file: ADMISSION,
        snippet: '  return new Insertion(batch, version, address, context).run(n, parents);',
        replacement: `  const row = await batch.get(rowKeys.address(address));
  const head = row === undefined ? undefined : readLatestRow(row);
  if (head?.seq === version.seq && byRank(head, version) < 0) return { state: 'known' };
  return new Insertion(batch, version, address, context).run(n, parents);`,
      },
    ],
    expects: ['A5', 'A8'],
  },
  {
    name: 'a deletion is forgotten',
    edits: [
      {
        file: ADMISSION,
        snippet: IS_HIGHER,
        replacement: `const isHigher = before === undefined ||
      (version.pin !== null && byRank(version, before) < 0);`,
      },
    ],
    expects: ['A1', 'A2'],
  },
  {
    name: 'a version is told of before it is on the disk',
    edits: [
      {
        file: STORE,
        snippet: 'await kv.batch(batch.ops, { sync: true });',
        replacement: 'await kv.batch(batch.ops);',
      },
    ],
    expects: ['A2', 'A8'],
  },
  {
    name: 'each host answers a repeated request with the version that it got first',
    edits: [
      {
        file: ADMISSION,
        snippet: 'if (before === undefined || byRank({ id, seq }, before) < 0) {',
        replacement: 'if (before === undefined) {',
      },
    ],
    expects: ['A9'],
  },
  {
    name: 'a cursor survives a missing parent',
    edits: [{ file: FOLLOWING, snippet: 'n: isComplete ? next : 0', replacement: 'n: next' }],
    expects: ['A5'],
    seed: 2,
  },
  {
    // Otherwise the names of feeds show where followers of an older disk go on.
    name: 'sums are not compared, and a feed keeps its name on an older disk',
    edits: [
      {
        file: FEED_NAMES,
        snippet: 'if (at < 0) return undefined;',
        replacement: 'if (at < 0) return n <= end ? n : undefined;',
      },
      {
        file: FEED_NAMES,
        snippet: 'if (next !== undefined) return Math.min(n, next.from);',
        replacement: '',
      },
      {
        file: FOLLOWING,
        snippet: 'if (this.#compared.get(feed) === hashes) return true;',
        replacement: 'return true;',
      },
    ],
    expects: ['A5'],
    seed: 116,
  },
];
