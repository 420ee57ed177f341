/** Tests the hints in the errors of key operations. */
import { expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { proposalHint, tooFewHolders } from '../../src/mpc/request-errors.ts';

it('suggests inviting removed holders again if the remaining ones are too few', () => {
  const [shed, attic] = ['shed', 'attic'] as PeerId[] as [PeerId, PeerId];
  const isMember = (peer: PeerId): boolean => peer !== shed;
  const lacking = {
    why: 'key root requires 3 holders to sign',
    have: 1,
    missing: [shed, attic],
    isMember,
  };
  const dead = tooFewHolders('only 1 of 3 required holders are connected', { ...lacking, need: 3 });
  expect(dead.hint).toContain('invite the removed hosts again');
  expect(dead.reason).toBe('key root requires 3 holders to sign; removed from the cluster: shed');
  const away = tooFewHolders('only 1 of 2 required holders are connected', { ...lacking, need: 2 });
  expect(away.hint).toContain('start the offline holders');
});

it("adds a hint to another host's refusal, which arrives without one", () => {
  const missing = proposalHint({ code: 'NOT_FOUND', details: {} }, 'reshare', 'release');
  expect(missing.hint).toContain('`bzzz key show release`');
  const unread = proposalHint({ code: 'REFUSED_BY_POLICY', details: { rule: 'form' } }, 'sign');
  expect(unread.hint).toBe('run `bzzz key show NAME` to see the signing rules');
});
