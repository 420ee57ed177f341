/** Tests the state machine of a proposed key change against the table in pending-change.ts. */
import { describe, expect, it } from 'vitest';
import type { ClusterId, PeerId } from '../../../src/base/brands.ts';
import {
  CONSENT_TTL_MS,
  createChange,
  signConsent,
  signDenial,
} from '../../../src/mpc/certificate/consents.ts';
import {
  lastQuorumOf,
  nextVoteTime,
  noVotes,
  type PendingChange,
  progressOf,
  reopen,
  withVotes,
} from '../../../src/mpc/changes/pending-change.ts';
import { keyConfigOf } from '../../../src/mpc/key-config.ts';
import type { KeyInfo } from '../../../src/mpc/types.ts';
import { toySigner } from '../protocols/dkg/network.ts';
import { makeKey } from '../protocols/dkg/reshare/support.ts';

const { keyInfo: key } = makeKey(2, 3).certified;
const [a, b, c] = key.parties.map(({ peerId }) => peerId) as [PeerId, PeerId, PeerId];
const cluster = 'c1'.repeat(32) as ClusterId;
const signer = (peerId: PeerId) => toySigner({ peerId } as Parameters<typeof toySigner>[0]);
const terms = { ...keyConfigOf(key), policy: 'approve' as const };
const change = createChange(key, 0, terms);
const fresh: PendingChange = {
  change,
  before: keyConfigOf(key),
  sinceMs: 0,
  initiator: a,
  ...noVotes(),
};
const yes = (pending: PendingChange, by: readonly PeerId[], timeMs = 0): PendingChange =>
  withVotes(pending, {
    consents: by.map((peer) => signConsent(change.id, timeMs, cluster, signer(peer))),
  });
const no = (pending: PendingChange, by: readonly PeerId[], timeMs = 0): PendingChange =>
  withVotes(pending, {
    denials: by.map((peer) =>
      signDenial({ change: change.id, timeMs, reason: 'no' }, cluster, signer(peer)),
    ),
  });
const now = (more: { key?: KeyInfo; changeCount?: number; retirement?: never } = {}) => ({
  key,
  changeCount: 0,
  retirement: undefined,
  ...more,
});
const world = (nowMs = 0, members: readonly PeerId[] = [a, b, c]) => ({
  nowMs,
  isMember: (peer: PeerId) => members.includes(peer),
});

describe('a pending change', () => {
  it('waits for the missing votes, and is agreed once a threshold of holders consent', () => {
    expect(progressOf(yes(fresh, [a]), now(), world())).toEqual({
      state: 'open',
      needs: 1,
      waitingFor: [b, c],
    });
    const agreed = progressOf(yes(fresh, [c, a, b]), now(), world());
    expect(agreed).toMatchObject({ state: 'agreed', consents: [{ by: a }, { by: b }] });
  });

  it('ignores expired consents and consents from removed members', () => {
    const pending = yes(fresh, [a, b]);
    expect(progressOf(pending, now(), world(0, [a, c])).state).toBe('open');
    expect(progressOf(pending, now(), world(CONSENT_TTL_MS - 1)).state).toBe('agreed');
    expect(progressOf(pending, now(), world(CONSENT_TTL_MS)).state).toBe('over');
    // A new consent replaces an expired one.
    const again = yes(pending, [a, b], CONSENT_TTL_MS);
    expect(progressOf(again, now(), world(CONSENT_TTL_MS)).state).toBe('agreed');
  });

  it('accepts shares that were dealt before a consent was withdrawn', () => {
    const authors = (pending: PendingChange) => lastQuorumOf(pending)?.map(({ by }) => by);
    expect(authors(no(yes(fresh, [a, b]), [a], 10_000))).toEqual([a, b]);
    expect(authors(yes(no(yes(fresh, [a]), [a], 10_000), [b], 20_000))).toBeUndefined();
  });

  it('accepts a bounded number of votes from one host, whatever their timestamps', () => {
    let pending = fresh;
    let counted = 0;
    for (let i = 0; i < 500; i++) {
      const next = (i % 2 === 0 ? yes : no)(pending, [a], i * 10_000);
      if (next !== pending) counted++;
      pending = next;
    }
    expect(counted).toBe(64);
    expect(() => nextVoteTime(pending, a, 0)).toThrow(expect.objectContaining({ code: 'BUSY' }));
    expect(yes(pending, [b], 0).consents.has(b)).toBe(true);
  });

  it('ends after too many denials, after a day, or when another change takes effect', () => {
    expect(progressOf(no(fresh, [a]), now(), world()).state).toBe('open');
    expect(progressOf(no(fresh, [a, b]), now(), world())).toMatchObject({
      state: 'over',
      reason: expect.stringContaining(`${a}: no`),
    });
    expect(progressOf(yes(fresh, [a]), now(), world(CONSENT_TTL_MS)).state).toBe('over');
    const other = { ...key, policy: 'approve' as const, purpose: key.purpose };
    const moved = { ...other, requesters: [a] };
    expect(progressOf(yes(fresh, [a, b]), now({ key: moved, changeCount: 1 }), world()).state).toBe(
      'over',
    );
  });

  it("uses a host's later vote, regardless of arrival order", () => {
    const soon = 10_000;
    expect(progressOf(no(yes(fresh, [a, b]), [b], soon), now(), world())).toEqual({
      state: 'open',
      needs: 1,
      waitingFor: [c],
    });
    expect(progressOf(yes(no(fresh, [a, b], soon), [b]), now(), world()).state).toBe('over');
    expect(progressOf(yes(no(fresh, [a]), [a, b], soon), now(), world()).state).toBe('agreed');
  });

  it('can be proposed again after it ended, and earlier denials then no longer count', () => {
    const ended = no(yes(fresh, [a]), [b, c]);
    const pending = reopen(ended, a, 1);
    expect(progressOf(pending, now(), world(1))).toEqual({
      state: 'open',
      needs: 1,
      waitingFor: [b, c],
    });
    expect(no(pending, [b, c])).toBe(pending);
    expect(progressOf(yes(pending, [b], 10_000), now(), world(1)).state).toBe('agreed');
  });

  it('is done once its configuration is in effect', () => {
    const renewed = { ...key, policy: 'approve' as const };
    expect(progressOf(fresh, now({ key: renewed, changeCount: 1 }), world()).state).toBe('done');
  });
});
