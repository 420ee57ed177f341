/** Tests the store of operators' approval decisions: their scope, expiry and eviction. */
import { describe, expect, it } from 'vitest';
import type { KeyId, PeerId, RequestId } from '../../../src/base/brands.ts';
import { LIMITS } from '../../../src/base/limits.ts';
import { requestTagOf } from '../../../src/mpc/proposal.ts';
import { ApprovalStore } from '../../../src/mpc/sessions/approvals.ts';
import type { SignProposal } from '../../../src/mpc/types.ts';
import { memoryKeyValue, quietLogger } from '../../support/world.ts';

const NOW = Date.UTC(2026, 0, 1);
const nonce = (name: number, session = 0): Uint8Array =>
  Uint8Array.from({ length: 16 }, (_, i) => (i < 8 ? name : session));
const proposal = {
  kind: 'sign',
  keyId: 'aa'.repeat(32) as KeyId,
  keyEpoch: 1,
  requestId: 'bb'.repeat(32) as RequestId,
  proposer: 'ann' as PeerId,
  fresh: false,
  nonce: nonce(1),
} as unknown as SignProposal;

const open = (disk: Map<string, Uint8Array>) =>
  ApprovalStore.open(memoryKeyValue(disk), quietLogger);

describe('an approval decision', () => {
  it.each([
    ['the next session', { nonce: nonce(1, 2) }, 0, 'yes', 'no'],
    ['a repeated client request', { nonce: nonce(2) }, 0, 'yes', undefined],
    ['another epoch of the key', { keyEpoch: 2 }, 0, undefined, 'no'],
    ['another requester', { proposer: 'ben' as PeerId }, 0, undefined, undefined],
    ['another message', { requestId: 'cc'.repeat(32) as RequestId }, 0, undefined, undefined],
    ['a second signature', { fresh: true, nonce: nonce(2) }, 0, undefined, undefined],
    ['a request just before expiry', {}, LIMITS.signRequestMs - 1, 'yes', 'no'],
    ['a request a day later', {}, LIMITS.signRequestMs, undefined, undefined],
    ['a request after the clock was set back', {}, -1, undefined, 'no'],
  ])('is applied correctly to %s', async (_what, other, laterMs, afterYes, afterNo) => {
    for (const [answer, expected] of [
      ['yes', afterYes],
      ['no', afterNo],
    ] as const) {
      const disk = new Map<string, Uint8Array>();
      await (await open(disk)).put(proposal, { answer, reason: 'why' }, NOW);
      const found = (await open(disk)).find({ ...proposal, ...other }, NOW + laterMs);
      expect(found?.answer).toBe(expected);
    }
  });

  it('for --fresh covers only that request, because each one produces a new signature', async () => {
    const approvals = await open(new Map());
    const fresh = { ...proposal, fresh: true };
    const [next, other] = [nonce(1, 2), nonce(2)].map((one) => ({ ...fresh, nonce: one }));
    await approvals.put(fresh, { answer: 'yes', reason: '' }, NOW);
    const found = [next, other].map((one) => one && approvals.find(one, NOW)?.answer);
    expect(found).toEqual(['yes', undefined]);
  });

  it('is deleted, also from disk, when the requester is removed from the key', async () => {
    const disk = new Map<string, Uint8Array>();
    const approvals = await open(disk);
    await approvals.put(proposal, { answer: 'yes', reason: '' }, NOW);
    const { keyId, proposer } = proposal;
    const rules = (id: KeyId, ...requesters: PeerId[]) => ({ keyId: id, requesters }) as never;
    await approvals.deleteDisallowed(rules(keyId, proposer));
    await approvals.deleteDisallowed(rules('ff'.repeat(32) as KeyId));
    expect(approvals.find(proposal, NOW)?.answer).toBe('yes');
    await approvals.deleteDisallowed(rules(keyId, 'ben' as PeerId));
    expect([approvals.find(proposal, NOW), disk.size]).toEqual([undefined, 0]);
  });

  it('is deleted, also from disk, once the signature exists', async () => {
    const disk = new Map<string, Uint8Array>();
    const approvals = await open(disk);
    await approvals.put(proposal, { answer: 'yes', reason: '' }, NOW);
    await approvals.deleteForRequest(proposal.requestId);
    expect([approvals.find(proposal, NOW), disk.size]).toEqual([undefined, 0]);
  });

  it('is evicted by newer decisions when the store is full', async () => {
    const disk = new Map<string, Uint8Array>();
    const approvals = await open(disk);
    for (let i = 0; i <= 1_024; i++) {
      const requestId = i.toString(16).padStart(64, '0') as RequestId;
      await approvals.put({ ...proposal, requestId }, { answer: 'yes', reason: '' }, NOW + i);
    }
    const first = { ...proposal, requestId: '0'.repeat(64) as RequestId };
    expect([disk.size, approvals.find(first, NOW + 1_024)]).toEqual([1_024, undefined]);
  });
});

describe('a denial in advance', () => {
  const { keyId, requestId, proposer: requester } = proposal;
  const request = { keyId, requestId, requester, askId: requestTagOf(proposal) };
  const mallory = { by: 'token mallory', reason: '' };

  it('revokes an approval of the same message, also on disk', async () => {
    const disk = new Map<string, Uint8Array>();
    const approvals = await open(disk);
    await approvals.put(proposal, { answer: 'yes', reason: '' }, NOW);
    await approvals.denyInAdvance(request, mallory, NOW);
    for (const store of [approvals, await open(disk)]) {
      expect(store.find(proposal, NOW)).toMatchObject({ answer: 'no', by: mallory.by });
      expect(store.find({ ...proposal, nonce: nonce(2) }, NOW)).toBeUndefined();
    }
    await approvals.deleteForRequest(requestId);
    expect(disk.size).toBe(0);
  });

  it('does not replace the denial of another request for the same message', async () => {
    const approvals = await open(new Map());
    const second = { ...proposal, nonce: nonce(2) };
    await approvals.put(second, { answer: 'no', reason: '' }, NOW);
    await approvals.denyInAdvance(request, mallory, NOW);
    await approvals.denyInAdvance({ ...request, askId: '0' }, mallory, NOW);
    expect([proposal, second].map((one) => approvals.find(one, NOW)?.answer)).toEqual(['no', 'no']);
  });

  it('evicts only other denials in advance', async () => {
    const disk = new Map<string, Uint8Array>();
    const approvals = await open(disk);
    await approvals.put(proposal, { answer: 'no', reason: '' }, NOW);
    for (let i = 0; i < 1_100; i++) {
      const other = i.toString(16).padStart(64, '0') as RequestId;
      await approvals.denyInAdvance({ ...request, requestId: other }, mallory, NOW);
    }
    expect(approvals.find(proposal, NOW)?.answer).toBe('no');
    expect([...disk.keys()].filter((key) => key.startsWith('a/'))).toHaveLength(1 + 1_024);
  });

  it('blocks every request for a message for only ten minutes', async () => {
    const approvals = await open(new Map());
    await approvals.denyInAdvance({ ...request, askId: undefined }, mallory, NOW);
    const answers = [599_999, 600_000].map((ms) => approvals.find(proposal, NOW + ms)?.answer);
    expect(answers).toEqual(['no', undefined]);
  });
});
