/**
 * Mutants of the election machine, each of which breaks one rule. Every snippet must occur exactly
 * once in its file.
 */
import type { Invariant } from './violation.ts';

export interface Edit {
  readonly file: string;
  readonly snippet: string;
  readonly replacement: string;
}

export interface Mutant {
  readonly name: string;
  readonly edits: readonly Edit[];
  /** The simulator must report one of these invariants when all checks are on. */
  readonly expects: readonly Invariant[];
  /** The same with white-box checks off. Empty if runs are too short to show harm. */
  readonly outcomes: readonly Invariant[];
  /** The first seed that detects the mutant in each of the two modes. @default [1, 1] */
  readonly seeds?: readonly [expects: number, outcomes: number];
  /** Whether it takes the profile `--hardened` to detect the mutant. */
  readonly hardened?: true;
}

const ENDORSEMENT = 'src/roster/endorsement.ts';
const ENDORSEMENT_RULES = 'src/roster/endorsement-rules.ts';
const TERM_CEILING = 'src/election/machine/term-ceiling.ts';

const hardened = (name: string, expects: Invariant, seed: number, edit: Edit): Mutant => ({
  name,
  edits: [edit],
  expects: [expects],
  outcomes: [],
  seeds: [seed, 1],
  hardened: true,
});

const HARDENED_MUTANTS: readonly Mutant[] = [
  hardened('endorsements are not checked', 'M1', 1, {
    file: ENDORSEMENT,
    snippet: 'if (!needsEndorsements(roster, proposal.change)) {',
    replacement: 'return; {',
  }),
  hardened('repeated endorsements and those of other hosts count', 'M1', 2, {
    file: ENDORSEMENT,
    snippet: 'endorsers.filter((peer) => signers.includes(peer)).length',
    replacement: 'signers.length',
  }),
  hardened('an observer is an endorser', 'M1', 17, {
    file: ENDORSEMENT,
    snippet: "role === 'persistent' && !isPlaceholder",
    replacement: '!isPlaceholder',
  }),
  hardened('an endorsement does not cover the previous entry', 'M1', 231, {
    file: ENDORSEMENT,
    snippet: '[prev, change, invitationId ?? null]',
    replacement: '[change, invitationId ?? null]',
  }),
  hardened('an inviter endorses a host that did not present its invitation', 'M1', 40, {
    file: ENDORSEMENT_RULES,
    snippet: 'agrees && isRequested(proposal, facts)',
    replacement: 'agrees',
  }),
  hardened('an approval outlasts its change', 'M1', 27, {
    file: ENDORSEMENT_RULES,
    snippet: 'return peerOf(change) !== peerOf(subject);',
    replacement: 'return true;',
  }),
  hardened('a leader inherits an invalid entry', 'M2', 43, {
    file: 'src/election/machine/candidate.ts',
    snippet: 'if (brokenRule(roster, accepted.body) !== undefined) return null;',
    replacement: '',
  }),
  hardened("voters accept an entry whose term is below the roster's", 'M2', 28, {
    file: 'src/election/machine/rules.ts',
    snippet: 'body.term < roster.term',
    replacement: 'false',
  }),
  hardened('a host that a recovery left out is promoted automatically', 'M2', 16, {
    file: 'src/election/machine/voters.ts',
    snippet: ' && !wasLeftOut',
    replacement: '',
  }),
  hardened('a certificate proves a term above the ceiling', 'M2', 2, {
    file: 'src/election/machine/terms.ts',
    snippet: 'if (!mayAdopt(step, term)) return;',
    replacement: '',
  }),
  hardened('the term ceiling does not rise', 'M2', 9, {
    file: TERM_CEILING,
    snippet: 'TERMS_PER_MS = 16',
    replacement: 'TERMS_PER_MS = 0',
  }),
];

export const MUTANTS: readonly Mutant[] = [
  ...HARDENED_MUTANTS,
  {
    name: 'the hard state is never persisted',
    edits: [
      {
        file: 'src/election/machine/step-context.ts',
        snippet: "  step.effects.push({ type: 'persist', hard });\n",
        replacement: '',
      },
    ],
    expects: ['E2', 'E3'],
    outcomes: ['E1', 'E2', 'E3'],
    seeds: [1, 25],
  },
  {
    name: 'the vote is not persisted',
    edits: [
      {
        file: 'src/election/machine/step-context.ts',
        snippet: "step.effects.push({ type: 'persist', hard });",
        replacement: "step.effects.push({ type: 'persist', hard: { ...hard, votedFor: null } });",
      },
    ],
    expects: ['E3'],
    outcomes: ['E1', 'E3'],
    seeds: [1, 48],
  },
  {
    name: 'half of the voters form a quorum',
    edits: [
      {
        file: 'src/roster/entry.ts',
        snippet: 'Math.floor(voters / 2) + 1',
        replacement: 'Math.ceil(voters / 2)',
      },
    ],
    expects: ['E1'],
    outcomes: ['E1', 'E8'],
    seeds: [1, 2],
  },
  {
    name: 'messages from a stale term are accepted',
    edits: [
      {
        file: 'src/election/machine/rules.ts',
        snippet: 'term < hard.term;',
        replacement: 'term < hard.term - hard.term;',
      },
    ],
    expects: ['E5'],
    outcomes: ['E5'],
    seeds: [9, 9],
  },
  {
    name: 'the pre-vote is skipped',
    edits: [
      {
        file: 'src/election/machine/candidate.ts',
        snippet: '  if (isOnlyVoter(step)) {\n',
        replacement: '  if (isVoter(step)) {\n',
      },
    ],
    expects: ['E7'],
    outcomes: ['E7'],
    seeds: [34, 34],
  },
  {
    name: 'a voter that has a leader grants pre-votes',
    edits: [
      {
        file: 'src/election/machine/voter.ts',
        snippet: "  if (hasLiveLeader(step)) return 'led';\n",
        replacement: '',
      },
    ],
    expects: ['E4'],
    outcomes: ['E7'],
    seeds: [1, 2],
  },
  {
    name: 'votes go to candidates with an older roster',
    edits: [
      {
        file: 'src/election/machine/rules.ts',
        snippet: 'candidate.rosterTerm < voter.rosterTerm ||',
        replacement: 'candidate.rosterTerm < 0 &&',
      },
    ],
    expects: ['E8'],
    outcomes: ['E1', 'E8'],
    seeds: [22, 1095],
  },
  {
    name: 'a voter signs two entries in one epoch and term',
    edits: [
      {
        file: 'src/election/machine/rules.ts',
        snippet: 'accepted !== null && accepted.body.epoch === epoch && accepted.ballot >= ballot;',
        replacement:
          'accepted !== null && accepted.body.epoch === epoch && accepted.ballot > ballot;',
      },
    ],
    expects: ['E8'],
    outcomes: ['E8'],
    seeds: [6, 6],
  },
  {
    name: 'a new leader ignores the entries that its voters accepted',
    edits: [
      {
        file: 'src/election/machine/candidate.ts',
        snippet: '  return equalBytes(accepted.body.prev, roster.head) ? accepted : null;',
        replacement: '  return equalBytes(accepted.body.prev, roster.head) ? null : accepted;',
      },
    ],
    expects: ['E8'],
    outcomes: ['E8'],
    seeds: [6, 6],
  },
  {
    name: 'a new leader picks the accepted entry with the lower ballot',
    edits: [
      {
        file: 'src/election/machine/rules.ts',
        snippet: 'return y.ballot > x.ballot ? y : x;',
        replacement: 'return y.ballot > x.ballot ? x : y;',
      },
    ],
    expects: ['E8'],
    outcomes: ['E8'],
    seeds: [999, 999],
  },
  {
    name: 'a higher term in the roster is not adopted',
    edits: [
      {
        file: 'src/election/machine/machine.ts',
        snippet: "  if (term > step.state.hard.term) adoptTerm(step, term, 'quorum');\n",
        replacement: '',
      },
      {
        file: 'src/election/machine/rules.ts',
        snippet: 'Math.max(hard.term, roster.term) as Term',
        replacement: '(hard.term + Math.min(roster.term, 0)) as Term',
      },
    ],
    expects: ['E1'],
    outcomes: ['E1'],
    seeds: [62, 62],
  },
  {
    name: 'a higher term from a non-voter is adopted',
    edits: [
      {
        file: 'src/election/machine/terms.ts',
        snippet: '  if (!isVoter(step, from)) return hard.term;\n',
        replacement: '',
      },
    ],
    expects: ['E7'],
    outcomes: ['E7'],
    seeds: [49, 49],
  },
  {
    name: 'a voter can exhaust the terms',
    edits: [
      {
        file: 'src/election/machine/rules.ts',
        snippet: 'term <= known + LIMITS.termStep;',
        replacement: 'term <= known + Number.MAX_SAFE_INTEGER;',
      },
      {
        file: 'src/election/machine/rules.ts',
        snippet: 'term >= LIMITS.term && known < LIMITS.term',
        replacement: 'term > Number.MAX_SAFE_INTEGER && known < LIMITS.term',
      },
      { file: TERM_CEILING, snippet: 'TERMS_PER_MS = 16', replacement: 'TERMS_PER_MS = 2 ** 53' },
    ],
    expects: ['E7'],
    outcomes: ['E6'],
    seeds: [28, 230],
  },
  {
    name: 'a far higher term is adopted without proof',
    edits: [
      {
        file: 'src/election/machine/rules.ts',
        snippet: 'term <= known + LIMITS.termStep;',
        replacement: 'term <= known + LIMITS.term;',
      },
    ],
    expects: ['E7'],
    outcomes: [],
    seeds: [28, 1],
  },
  {
    name: 'a far higher term needs proof even while elections fail',
    edits: [
      {
        file: 'src/election/machine/terms.ts',
        snippet: 'state.failures >= STUCK_AFTER_FAILURES',
        replacement: 'state.failures >= 1e9 * STUCK_AFTER_FAILURES',
      },
    ],
    expects: ['E6'],
    outcomes: ['E6'],
    seeds: [69, 69],
  },
  {
    name: 'a leader without a quorum does not step down',
    edits: [
      {
        file: 'src/election/machine/leader.ts',
        snippet: '> timing.timeoutMs + graceMs) {',
        replacement: '> 1e9) {',
      },
    ],
    expects: ['E4'],
    outcomes: ['E4'],
    seeds: [6, 6],
  },
  {
    name: 'a leader never rests',
    edits: [
      {
        file: 'src/election/machine/rest.ts',
        snippet: 'const TIMEOUTS_BEFORE_REST = 3;',
        replacement: 'const TIMEOUTS_BEFORE_REST = 3_000;',
      },
    ],
    expects: ['REST'],
    outcomes: [],
    seeds: [4, 1],
  },
  {
    name: 'a leader rests beside a node without the tag',
    edits: [
      {
        file: 'src/election/machine/rest.ts',
        snippet: 'rest?.allConnected() !== true',
        replacement: 'rest === undefined',
      },
    ],
    expects: ['REST'],
    outcomes: [],
    seeds: [22, 1],
  },
  {
    name: 'wake is sent to nodes without the tag',
    edits: [
      {
        file: 'src/election/machine/rest.ts',
        snippet: 'peer !== self && rest?.supports(peer)',
        replacement: 'peer !== self',
      },
    ],
    expects: ['REST'],
    outcomes: [],
    seeds: [47, 1],
  },
  {
    name: 'a leader counts its own pause as silence',
    edits: [
      {
        file: 'src/election/machine/rest.ts',
        snippet: 'restUntil: idle.until, ',
        replacement: '',
      },
    ],
    expects: ['E7'],
    outcomes: [],
    seeds: [6, 1],
  },
  {
    name: 'a leader pauses before a majority has acknowledged',
    edits: [
      {
        file: 'src/election/machine/rest.ts',
        snippet: 'idle === null || acknowledgedAt < idle.since',
        replacement: 'idle === null',
      },
    ],
    expects: ['E4'],
    outcomes: [],
    seeds: [15, 1],
  },
  {
    name: 'a leader pauses for longer than it announced',
    edits: [
      {
        file: 'src/election/machine/rest.ts',
        snippet: 'nextHeartbeatAt: idle.until }',
        replacement: 'nextHeartbeatAt: idle.until + 300 }',
      },
    ],
    expects: ['E4'],
    outcomes: [],
    seeds: [2, 1],
  },
  {
    name: 'a woken leader does not resume its heartbeats',
    edits: [
      {
        file: 'src/election/machine/rest.ts',
        snippet: 'state.idle === null ? state.nextHeartbeatAt : context.now',
        replacement: 'state.nextHeartbeatAt',
      },
    ],
    expects: ['E4'],
    outcomes: [],
    seeds: [2, 1],
  },
  {
    name: 'a resting voter grants pre-votes',
    edits: [
      {
        file: 'src/election/machine/voter.ts',
        snippet: 'later(state.leaderHeardAt, state.restUntil)',
        replacement: 'state.leaderHeardAt',
      },
    ],
    expects: ['E4'],
    outcomes: [],
    seeds: [2, 1],
  },
  {
    name: 'a follower accepts a pause of any length',
    edits: [
      {
        file: 'src/election/machine/rest.ts',
        snippet: 'Math.min(next, timing.timeoutMs)',
        replacement: 'next',
      },
    ],
    expects: ['E6'],
    outcomes: [],
    seeds: [543, 1],
  },
  {
    name: 'a woken follower rests again at once',
    edits: [
      {
        file: 'src/election/machine/rest.ts',
        snippet: 'now - state.wokenAt < timing.timeoutMs',
        replacement: 'now < state.wokenAt',
      },
    ],
    expects: ['E6'],
    outcomes: [],
    seeds: [109, 1],
  },
  {
    name: 'a request wakes no other voter',
    edits: [
      {
        file: 'src/election/machine/rest.ts',
        snippet: "wasResting || source === 'local'",
        replacement: "wasResting && source === 'member'",
      },
    ],
    expects: ['E6'],
    outcomes: [],
    seeds: [2, 1],
  },
  {
    name: 'wake is not relayed',
    edits: [
      {
        file: 'src/election/machine/rest.ts',
        snippet: "wasResting || source === 'local'",
        replacement: "source === 'local'",
      },
    ],
    expects: ['E6'],
    outcomes: [],
    seeds: [2, 1],
  },
  {
    name: 'a woken voter keeps its late deadline',
    edits: [
      {
        file: 'src/election/machine/rest.ts',
        snippet: 'earlier(state.campaignAt, nextCampaignAt(step))',
        replacement: 'state.campaignAt',
      },
    ],
    expects: ['E6'],
    outcomes: [],
    seeds: [84, 1],
  },
  {
    name: 'a voter ignores its grace period',
    edits: [
      {
        file: 'src/election/machine/step-context.ts',
        snippet: 'if (leftMs <= 0) return false;',
        replacement: 'return false;',
      },
    ],
    expects: ['E7'],
    outcomes: [],
    seeds: [13, 1],
  },
  {
    name: 'a voter does not notice that its grace period shrinks',
    edits: [
      {
        file: 'src/election/machine/step-context.ts',
        snippet: 'Math.min(leftMs + rankDelay(step), timing.timeoutMs)',
        replacement: 'leftMs',
      },
    ],
    expects: ['E6'],
    outcomes: [],
    seeds: [13, 1],
  },
];
