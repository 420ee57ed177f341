/** Planted bugs that the message simulator must find. */
import type { Edit } from '../mutants.ts';

interface MessageMutant extends Edit {
  readonly name: string;
  /** Part of the reported violation. */
  readonly expects: string;
  /** The simulator's options. A whole seed takes minutes, and may miss a rare message. */
  readonly flags: readonly string[];
}

export const MESSAGE_MUTANTS: readonly MessageMutant[] = [
  {
    name: 'the leader proposes an entry that its schema rejects',
    file: 'src/election/machine/roster-entries.ts',
    snippet: '    crypto.hash(body);\n',
    replacement: '',
    expects: 'leader election has stopped on this host',
    flags: ['--proposals'],
  },
];
