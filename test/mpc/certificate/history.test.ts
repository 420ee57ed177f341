/** Limits of the key history rule that the simulator does not reach. */
import { expect, it } from 'vitest';
import { advance, keyOf, MAX_EPOCH, openEvidence } from '../../../src/mpc/certificate/history.ts';
import { CLUSTER } from '../protocols/dkg/network.ts';
import { certificateDeps, makeKey } from '../protocols/dkg/reshare/support.ts';

const deps = { ...certificateDeps, clusterId: CLUSTER };
const { certificate, certified } = makeKey(2, 3);

/** The epoch after a verified link, in which the holders signed this earlier epoch. */
function epochAfter(keyEpoch: number): number {
  const [first] = openEvidence(certificate, deps).links;
  const proposal = { ...first!.signed.proposal, kind: 'reshare', keyEpoch, witnesses: [] };
  const link = { ...first!, signed: { ...first!.signed, proposal } } as NonNullable<typeof first>;
  return keyOf(advance(certified.chain, { links: [link], changes: [] }, deps)).epoch;
}

it('a link is ignored if its epoch would not fit in the messages between hosts', () => {
  expect(epochAfter(MAX_EPOCH - 1)).toBe(MAX_EPOCH);
  expect(epochAfter(Number.MAX_SAFE_INTEGER)).toBe(0);
});
