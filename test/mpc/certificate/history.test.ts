/** Tests the bounds in the key history rule (history.ts) that the key simulator does not reach. */
import { expect, it } from 'vitest';
import { advance, keyOf, MAX_EPOCH, openEvidence } from '../../../src/mpc/certificate/history.ts';
import { CLUSTER } from '../protocols/dkg/network.ts';
import { certificateDeps, makeKey } from '../protocols/dkg/reshare/support.ts';

const deps = { ...certificateDeps, clusterId: CLUSTER };
const { certificate, certified } = makeKey(2, 3);

/** Returns the key's epoch after it receives a valid link that claims to follow `keyEpoch`. */
function epochAfter(keyEpoch: number): number {
  const [first] = openEvidence(certificate, deps).links;
  const proposal = { ...first!.signed.proposal, kind: 'reshare', keyEpoch, witnesses: [] };
  const link = { ...first!, signed: { ...first!.signed, proposal } } as NonNullable<typeof first>;
  return keyOf(advance(certified.chain, { links: [link], changes: [] }, deps)).epoch;
}

it('a link is ignored if its epoch is too large for the messages between hosts', () => {
  expect(epochAfter(MAX_EPOCH - 1)).toBe(MAX_EPOCH);
  expect(epochAfter(Number.MAX_SAFE_INTEGER)).toBe(0);
});
