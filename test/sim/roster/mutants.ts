/** Planted bugs in the roster rollback, which the roster simulator must detect. */
import type { Edit } from '../mutants.ts';
import type { Invariant } from '../violation.ts';

interface RosterMutant extends Edit {
  readonly name: string;
  readonly expects: Invariant;
  /** The first seed that detects the bug. */
  readonly seed: number;
}

const ROLLBACK = 'src/roster/rollback.ts';
const OPERATIONS = 'src/api/operations/roster-history.ts';

export const ROSTER_MUTANTS: readonly RosterMutant[] = [
  {
    name: 'a rollback keeps an exhausted term',
    file: 'src/roster/recovery-rules.ts',
    snippet: 'Math.min(term, MAX_KEPT_TERM)',
    replacement: 'term',
    expects: 'RECOVERABLE',
    seed: 4,
  },
  {
    name: 'the advice makes the removed holders voters',
    file: 'src/mpc/redundancy/remedy-text.ts',
    snippet: "voters: ['HOST,...']",
    replacement: 'voters: [list(hosts)]',
    expects: 'AUTHORIZED',
    seed: 3,
  },
  {
    name: 'a readmission before the epoch needs no decision',
    file: ROLLBACK,
    snippet: 'const returned = changesOf(stored)',
    replacement: 'const returned = changesOf(stored).slice(epoch)',
    expects: 'AUTHORIZED',
    seed: 6,
  },
  {
    name: 'the remaining members are promoted automatically',
    file: 'src/roster/exclusions.ts',
    snippet: 'if (isUnnamed)',
    replacement: 'if (false)',
    expects: 'AUTHORIZED',
    seed: 4,
  },
  {
    name: 'a repetition succeeds unless a kept host was removed',
    file: ROLLBACK,
    snippet: 'if (changed === undefined &&',
    replacement: 'if ([...voters, ...readmit].every((peer) => members.has(peer)) &&',
    expects: 'AUTHORIZED',
    seed: 6,
  },
  {
    name: 'names come from the newest entries',
    file: OPERATIONS,
    snippet: '({ ...network.names.of(peer), formerName })',
    replacement: 'network.names.of(peer)',
    expects: 'AUTHORIZED',
    seed: 35,
  },
  {
    name: 'a placeholder admission hides a removal',
    file: ROLLBACK,
    snippet: ' && !member.isPlaceholder',
    replacement: '',
    expects: 'TRUTHFUL',
    seed: 3,
  },
  {
    name: 'the history hides conflicting entries',
    file: OPERATIONS,
    snippet: 'hash: toHex(hash),',
    replacement: '',
    expects: 'RECOVERABLE',
    seed: 4,
  },
  {
    name: 'the undone entries are accepted again',
    file: 'src/roster/chain.ts',
    snippet: 'if (rollback?.epoch === epoch - 1)',
    replacement: "if (rollback?.epoch === epoch - 1 && change.kind === 'recover')",
    expects: 'AUTHORIZED',
    seed: 1,
  },
  {
    name: 'a joining host keeps the undone entries',
    file: 'src/roster/chain.ts',
    snippet: 'isUnconfirmed ? forked',
    replacement: 'false ? forked',
    expects: 'RECOVERABLE',
    seed: 1,
  },
];
