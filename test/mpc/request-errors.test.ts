/** Tests the hints in the errors of key operations. */
import { expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { proposalHint, tooFewHolders } from '../../src/mpc/request-errors.ts';

it('suggests inviting removed holders again if the remaining ones are too few', () => {
  const [shed, attic] = ['shed', 'attic'] as PeerId[] as [PeerId, PeerId];
  const isMember = (peer: PeerId): boolean => peer !== shed;
  const lacking = { why: 'key root needs 3 holders', have: 1, missing: [shed, attic], isMember };
  const dead = tooFewHolders('1 of 3 holders connected', { ...lacking, need: 3 });
  expect(dead.hint).toContain('invite hosts that were removed again');
  expect(dead.reason).toBe('key root needs 3 holders; removed: shed');
  const away = tooFewHolders('1 of 2 holders connected', { ...lacking, need: 2 });
  expect(away.hint).toContain('start the holders that are missing');
});

it("adds a hint to another host's refusal, which arrives without one", () => {
  const missing = proposalHint({ code: 'NOT_FOUND', details: {} }, 'reshare', 'release');
  expect(missing.hint).toContain('`bzzz key repair release PEER`');
  const unread = proposalHint({ code: 'REFUSED_BY_POLICY', details: { rule: 'form' } }, 'sign');
  expect(unread.hint).toBe('`bzzz key show NAME` has what it may sign');
});
