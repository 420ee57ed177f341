/**
 * Planted bugs in version replication, which the simulator must detect. Each is a textual edit of
 * the source that breaks one rule.
 */
import type { Edit } from '../mutants.ts';
import type { Invariant } from '../violation.ts';

export interface VersionMutant {
  readonly name: string;
  readonly edits: readonly Edit[];
  /** The simulator must report a violation of one of these. */
  readonly expects: readonly Invariant[];
  /** The first seed that detects the bug, if it is not 1. */
  readonly seed?: number;
}

const ADMISSION = 'src/ucxl/versions/store/admission.ts';
const REPLICATOR = 'src/ucxl/versions/sync/pull-replicator.ts';
const INCARNATIONS = 'src/ucxl/versions/store/incarnations.ts';
const STORE = 'src/ucxl/versions/store/store.ts';
const IS_HIGHER = 'const isHigher = before === undefined || byRank(version, before) < 0;';

export const VERSION_MUTANTS: readonly VersionMutant[] = [
  {
    name: 'a writer ignores the proposals that the voters have accepted',
    edits: [
      {
        file: 'src/ucxl/versions/conditional/proposer.ts',
        snippet: 'proposalFor(own, granted.accepted)',
        replacement: 'own',
      },
    ],
    expects: ['A11'],
    seed: 181,
  },
  {
    name: 'a proposal is chosen by one voter less than a majority',
    edits: [
      {
        file: 'src/ucxl/versions/conditional/reservation-client.ts',
        snippet: "tally(voters, (voter) => answers.get(voter) === 'yes') === 'won'",
        replacement:
          "voters.filter((voter) => answers.get(voter) === 'yes').length >= majority(voters.length) - 1",
      },
    ],
    expects: ['A11'],
  },
  {
    name: 'a ballot is not fsynced',
    edits: [
      {
        file: 'src/ucxl/versions/conditional/ballot-store.ts',
        snippet: '{ sync: true, immediate: true }',
        replacement: '{ immediate: true }',
      },
    ],
    expects: ['A11'],
  },
  {
    name: 'a quorum write does not read a majority first',
    edits: [
      {
        file: 'src/ucxl/versions/writer.ts',
        snippet: 'await exchange.catchUp.quorum.readMembers(at)',
        replacement: '{ ofMembers: true, spaceError: undefined }',
      },
    ],
    expects: ['A12'],
    seed: 606,
  },
  {
    name: 'timestamps decide which version is the latest',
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
        snippet: '  const history = await histories.edit(version.at);',
        replacement: `  if (!version.isCompaction && latest?.seq === version.seq && byRank(latest, version) < 0)
    return { state: 'known' };
  const history = await histories.edit(version.at);`,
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
    name: 'a version is acknowledged before it is fsynced',
    edits: [
      {
        file: STORE,
        snippet: 'commit({ sync: true, immediate: true })',
        replacement: 'commit()',
      },
    ],
    expects: ['A2', 'A8'],
  },
  {
    name: 'a retried request returns the version that arrived first',
    edits: [
      {
        file: 'src/ucxl/versions/store/request-index.ts',
        snippet: 'if (before === undefined || byRank({ id, seq }, before) < 0) {',
        replacement: 'if (before === undefined) {',
      },
      { file: STORE, snippet: 'await this.#duplicates.canonical(highest)', replacement: 'highest' },
    ],
    expects: ['A9'],
  },
  {
    name: 'the cursor advances despite a missing parent',
    edits: [{ file: REPLICATOR, snippet: 'n: isComplete ? next : 0', replacement: 'n: next' }],
    expects: ['A5'],
    seed: 2,
  },
  {
    // Both mechanisms must be broken, because either one alone recovers from a rollback.
    name: 'range digests are not compared, and incarnations are ignored',
    edits: [
      {
        file: INCARNATIONS,
        snippet: 'if (at < 0) return undefined;',
        replacement: 'if (at < 0) return n <= end ? n : undefined;',
      },
      {
        file: INCARNATIONS,
        snippet: 'if (next !== undefined) return Math.min(n, next.from);',
        replacement: '',
      },
      {
        file: REPLICATOR,
        snippet: 'if (this.#compared.get(feed) === hashes) return true;',
        replacement: 'return true;',
      },
    ],
    expects: ['A5'],
    seed: 116,
  },
  {
    name: 'a floor covers the versions of authors that its writer has not seen',
    edits: [
      {
        file: 'src/ucxl/versions/store/floor.ts',
        snippet: '(mark[0] === name || mark[0] === OTHERS)',
        replacement: 'true',
      },
    ],
    expects: ['A13'],
    seed: 2_000_006,
  },
  {
    name: 'a head stays although a version after a gap covers it',
    edits: [
      {
        file: ADMISSION,
        snippet: 'if (followsGap || version.isCompaction)',
        replacement: 'if (version.isCompaction)',
      },
    ],
    expects: ['A13'],
    seed: 2_000_003,
  },
  {
    name: 'a value expires a tenth early',
    edits: [
      {
        file: 'src/ucxl/versions/erase/expiry.ts',
        snippet: 'const DRIFT = 1.001;',
        replacement: 'const DRIFT = 0.9;',
      },
    ],
    expects: ['A14'],
    seed: 2_000_021,
  },
  {
    name: 'a version after a gap counts as concurrent with a purge marker',
    edits: [
      {
        file: 'src/ucxl/versions/erase/purge-rule.ts',
        snippet: 'if ((await concurrent.get(parent)) & bit) continue;',
        replacement:
          'if ((await concurrent.get(parent)) & bit || !(await history.seqOf(parent))) continue;',
      },
    ],
    expects: ['A10'],
    seed: 2_000_001,
  },
];
