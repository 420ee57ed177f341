/**
 * Mutants for the key simulator. Each plants one fault in the validation of key histories, and
 * names the invariant that must catch it. See ../mutants.ts.
 */
import type { Edit } from '../mutants.ts';
import type { Invariant } from '../violation.ts';

export interface KeyMutant extends Edit {
  readonly name: string;
  readonly expects: Invariant;
  /** The first seed that detects the mutant. See ../mutate.ts. */
  readonly seed: number;
  /** The simulator that detects it. @default run.ts */
  readonly script?: string;
}

const HISTORY = 'src/mpc/certificate/history.ts';

export const KEY_MUTANTS: readonly KeyMutant[] = [
  {
    name: 'consents are checked against the configuration in the offered history',
    file: HISTORY,
    snippet: 'const steps = followChanges(known, evidence, deps);',
    replacement: `const first = { ...known, config: initialHistory(known).config, changes: [] };
      const rewritten = followChanges(first, evidence, deps);
      const isLonger = rewritten.length > known.changes.length;
      if (isLonger && sameHolders(configAfter(rewritten.at(-1)), known.config)) known = first;
      const steps = followChanges(known, evidence, deps);`,
    expects: 'ROLLBACK',
    seed: 52,
  },
  {
    name: 'a link of an earlier epoch can become current',
    file: HISTORY,
    snippet: '[current, ...offered].filter((link) => epochOf(link) >= epochOf(current))',
    replacement: '[current, ...evidence.links]',
    expects: 'EPOCH',
    seed: 136,
  },
  {
    name: 'competing links of one epoch are not ordered',
    file: HISTORY,
    snippet: ' || compareText(a.signed.sid, b.signed.sid)',
    replacement: '',
    expects: 'LIVENESS',
    seed: 6,
  },
  {
    name: 'all offered links are stored',
    file: HISTORY,
    snippet: 'linksToKeep(known, steps, usable, link),',
    replacement: '[...known.links, ...offered, link],',
    expects: 'GROWTH',
    seed: 1,
  },
  {
    name: 'the shares of competing links are erased',
    file: 'src/mpc/keys/pending-shares.ts',
    snippet: 'pending.epoch < epoch',
    replacement: 'pending.epoch <= epoch',
    expects: 'ERASURE',
    seed: 1,
  },
  {
    name: 'participants do not compare configurations',
    file: 'src/mpc/protocols/dkg/agreement.ts',
    snippet: 'await states.requireAgreement(',
    replacement: 'void (',
    expects: 'DEALING',
    seed: 1,
    script: 'run-cluster.ts',
  },
  {
    name: 'the configuration hash ignores the number of changes and the rules',
    file: HISTORY,
    snippet: 'keyConfigHash(changes.length + 1, config)',
    replacement: 'keyConfigHash(1, { ...config, limits: {} })',
    expects: 'DEALING',
    seed: 6,
  },
  {
    name: 'consents never expire',
    file: HISTORY,
    snippet: '!isHandover(step) && !isCurrent(step)',
    replacement: 'false',
    expects: 'EXPIRY',
    seed: 26,
  },
  {
    name: 'two consents of one holder both count',
    file: 'src/mpc/certificate/consents.ts',
    snippet: '[consent.by, consent]',
    replacement: '[consent, consent]',
    expects: 'ROLLBACK',
    seed: 364,
  },
  {
    name: 'the authors of statements are not checked',
    file: 'src/mpc/certificate/link.ts',
    snippet: 'author !== participants[i]',
    replacement: 'false',
    expects: 'FORGED',
    seed: 3,
  },
  {
    name: 'a link of another key is accepted',
    file: HISTORY,
    snippet: 'if (!isSameKey)',
    replacement: 'if (false)',
    expects: 'FORGED',
    seed: 21,
  },
];
