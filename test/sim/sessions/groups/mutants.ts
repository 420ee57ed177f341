/** Mutation tests for the session simulator's checks on the items of a session. */
import type { SessionMutant } from '../mutants.ts';

const mutant = (
  name: string,
  expects: SessionMutant['expects'],
  seed: number,
  [file, snippet, replacement]: readonly [string, string, string],
  flags: readonly string[] = [],
): SessionMutant => ({
  name,
  edits: [{ file: `src/mpc/protocols/sign/${file}`, snippet, replacement }],
  expects,
  seed,
  flags,
});

export const ITEM_MUTANTS: readonly SessionMutant[] = [
  mutant('the items of an attempt share a nonce pair', ['N1', 'N2'], 1, [
    'machine/commit.ts',
    'frostSuite(deps).commit(share, deps.random)',
    '(slot.pair ??= frostSuite(deps).commit(share, deps.random))',
  ]),
  mutant('a pending item is signed', ['S7'], 6, [
    'machine/share.ts',
    'activeItems(state, wanted)',
    'wanted',
  ]),
  mutant(
    'ECDSA: a pending item is signed',
    ['S7'],
    1,
    ['machine/ecdsa-signer.ts', ' && !itemAt(state, item).isPending', ''],
    ['--ecdsa'],
  ),
  mutant('an item is signed although its late verdict is a refusal', ['S7'], 6, [
    'session.ts',
    'if (error === undefined) admitted.push(item);',
    'if (true) admitted.push(item);',
  ]),
  mutant("a new rule does not apply to a running session's items", ['S7'], 149, [
    'admit.ts',
    'checkRequester(key, via);\n  checkMessage(',
    'checkRequester(key, via);\n  void (',
  ]),
  mutant('a refusal of one item counts for all', ['S3', 'S7'], 7, [
    'machine/refusals.ts',
    'itemsOf(context, about).filter(',
    'itemsOf(context, {}).filter(',
  ]),
  mutant('a client that disconnects cancels all items', ['S7'], 7, [
    'session.ts',
    "type: 'abandoned', items: [position]",
    "type: 'abandoned', items: undefined",
  ]),
  mutant('a holder waits for the slowest verdict', ['S7'], 77, [
    'admit.ts',
    'await Promise.race(checks.map(({ done }) => done))',
    '(await Promise.all(checks.map(({ done }) => done)))[0]',
  ]),
  mutant('only the first item of a session yields to another session', ['S6'], 131, [
    'sessions.ts',
    'ruled?.session.applyRuling(',
    'if (ruled?.item.position === 0) ruled.session.applyRuling(',
  ]),
];
