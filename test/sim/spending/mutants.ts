/** Mutation tests for the spending simulator. Each mutant must make it report a violation of S8. */
import type { SessionMutant } from '../sessions/mutants.ts';

const mutant = (
  name: string,
  seed: number,
  [file, snippet, replacement]: readonly [string, string, string],
): SessionMutant => ({
  name,
  edits: [{ file: `src/mpc/spending/${file}`, snippet, replacement }],
  expects: ['S8'],
  seed,
});

export const SPENDING_MUTANTS: readonly SessionMutant[] = [
  mutant('a holder gives its lock to several requesters', 142, [
    'replica.ts',
    'const lease = lock ? await this.#acquire(from) : undefined;',
    "const lease = lock ? (this.#lease ??= { token: 'x', cancelTimer() {} }) : undefined;",
  ]),
  mutant('a minority of the holders is a quorum', 6, [
    'rounds.ts',
    'majority(key.parties.length)',
    'majority(key.parties.length) - 1',
  ]),
  mutant("a holder confirms a requester's entries before they are on disk", 646, [
    'replica.ts',
    'await this.flush();\n    return',
    'return',
  ]),
  mutant('a holder does not count what it signs', 7, [
    'service.ts',
    'const entries = entriesOf(key, replica.ledger.plan(payment, this.#deps.clock.now()));',
    'const entries = [];',
  ]),
  mutant('a holder uses its share before the payment is on disk', 31, [
    'service.ts',
    'throw otherRules();\n    await replica.flush();',
    'throw otherRules();',
  ]),
  mutant("a liar's entry replaces a larger one", 55, [
    'ledger.ts',
    'const known = this.#rows.get(entryKey({ account, id }));',
    'const known = this.#rows.get(entryKey({ account, id }));\nif (known && amount < known.amount) this.#sums.set(account, this.#sums.get(account) + amount - known.amount), (known.amount = amount);',
  ]),
];
