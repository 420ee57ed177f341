/** The number of attempts until a coordinator finds honest signers, if no check names a cheater. */
import { expect, it } from 'vitest';
import type { PeerId } from '../../../../../src/base/brands.ts';
import { recordFailure } from '../../../../../src/mpc/protocols/sign/machine/ecdsa-coordinator.ts';
import { EcdsaRounds } from '../../../../../src/mpc/protocols/sign/machine/ecdsa-rounds.ts';
import {
  chooseSigners,
  NO_FAILURES,
  nextPass,
  withFailure,
} from '../../../../../src/mpc/protocols/sign/machine/signer-choice.ts';
import type { StepContext } from '../../../../../src/mpc/protocols/sign/machine/step-context.ts';
import { must } from '../../../../threshold/dkls/parties.ts';

const holdersOf = (count: number) => Array.from({ length: count }, (_, i) => `${i}` as PeerId);
const always = () => true;

const subsets = <T>(items: readonly T[], size: number): readonly (readonly T[])[] =>
  size === 0
    ? [[]]
    : items.flatMap((one, k) =>
        subsets(items.slice(k + 1), size - 1).map((rest) => [one, ...rest]),
      );

/** @param accuses whether a cheater also accuses an honest signer. */
function attempts(
  threshold: number,
  parties: number,
  cheaters: readonly PeerId[],
  accuses: boolean,
) {
  let history = NO_FAILURES;
  for (let count = 1; ; count++) {
    const signers = must(chooseSigners(history, holdersOf(parties), threshold, always));
    const cheater = signers.find((peer) => cheaters.includes(peer));
    const victim = signers.find((peer) => !cheaters.includes(peer));
    if (cheater === undefined) return count;
    history = withFailure(history, signers, accuses && victim ? [cheater, victim] : undefined);
  }
}

it.each([
  [2, 3, 1, 3],
  [3, 5, 1, 3],
  [3, 5, 2, 10],
  [7, 10, 1, 4],
  [7, 10, 3, 120],
  [9, 16, 1, 3],
])('%i of %i with %i cheaters needs at most %i attempts', (threshold, parties, cheaters, most) => {
  const counts = subsets(holdersOf(parties), cheaters).flatMap((set) =>
    [false, true].map((accuses) => attempts(threshold, parties, set, accuses)),
  );
  expect(Math.max(...counts)).toBe(most);
});

it('repeats a failed set in the next pass, but never a disputed pair', () => {
  const holders = holdersOf(2);
  const choose = (history: typeof NO_FAILURES) => chooseSigners(history, holders, 2, always);
  const failed = withFailure(NO_FAILURES, holders);
  expect(choose(failed)).toBeUndefined();
  expect(choose(nextPass(failed))).toEqual(holders);
  const disputed = withFailure(NO_FAILURES, holders, [must(holders[0]), must(holders[1])]);
  expect(choose(nextPass(disputed))).toBeUndefined();
});

it('ranks only the two signers of a dispute last, also when their attempt is replaced', () => {
  const signers = holdersOf(4);
  const [self, accuser, accused] = signers as [PeerId, PeerId, PeerId];
  const rankedLast: PeerId[] = [];
  const context = {
    state: { coordination: { signers }, history: NO_FAILURES, ecdsaRounds: new EcdsaRounds() },
    deps: { self, ot: { slow: (peer: PeerId) => rankedLast.push(peer) } },
  } as unknown as StepContext;
  recordFailure(context, [accuser, accused]);
  recordFailure(context);
  expect(rankedLast).toEqual([accuser, accused]);
});
