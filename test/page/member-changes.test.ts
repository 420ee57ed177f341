/** The card of a pending membership change, from the daemon's facts to the page's words. */
import { describe, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import {
  approvalAdvice,
  cancellationAdvice,
  expiryText,
  keyLines,
  requestedByText,
  titleText,
} from '../../src/page/member-change-text.ts';
import {
  describeMemberChanges,
  type MemberChange,
  type Viewer,
} from '../../src/status/overview/member-changes.ts';

const [A, B, C, D, NEW] = ['A', 'B', 'C', 'D', 'NEW'] as [PeerId, PeerId, PeerId, PeerId, PeerId];
const nameOf = (peer: string) => ({ A: 'attic', B: 'cellar', C: 'office' })[peer] ?? peer;
const expiresAt = 90 * 60_000;

const remove: MemberChange = {
  change: { kind: 'remove', peer: C, reason: 'removed' },
  endorsedBy: [A],
  waitingFor: [B, C],
  origin: { kind: 'approval', host: A, by: 'login ada', expiresAt },
};
const admit: MemberChange = {
  ...remove,
  change: { kind: 'admit', peer: NEW, name: 'shed', role: 'persistent', noVoter: false },
  origin: { kind: 'invitation', host: A, id: '5f', expiresAt },
};
const replacement = { hosts: [{ old: C, new: NEW }] };
const CHANGES = {
  remove,
  admit,
  promote: { ...remove, change: { kind: 'promote', peer: C } },
  demote: { ...remove, change: { kind: 'demote', peer: C } },
  harden: { ...remove, change: { kind: 'harden' } },
  replace: { ...remove, replacement, isStep: true },
  successor: { ...admit, replacement, isStep: true },
} satisfies Record<string, MemberChange>;

/** Host D is offline. */
const key = (name: string, threshold: number, ...holders: PeerId[]) => ({
  name,
  threshold,
  holders: holders.map((peerId) => ({ peerId, state: peerId === D ? 'away' : 'signs' }) as const),
});

const entriesOf = (
  change: MemberChange,
  self = B,
  viewer: Viewer = 'owner',
  keys: ReturnType<typeof key>[] = [],
) =>
  describeMemberChanges(
    { self, viewer, nameOf, members: new Set([A, B, C, D]), changes: [change] },
    keys,
  );

function cardOf(...input: Parameters<typeof entriesOf>) {
  const details = JSON.parse(JSON.stringify(entriesOf(...input)[0]?.details));
  const view = { self: input[1] ?? B, now: new Date(0).toISOString(), nameOf };
  return {
    title: titleText(details, view),
    by: requestedByText(details, view),
    expires: expiryText(details, view),
    keys: keyLines(details).map(({ text }) => text),
    approve: approvalAdvice(details, view).flatMap(Object.values).join(' '),
    cancel: Object.values(cancellationAdvice(details, view)).join(' '),
  };
}

it('names each kind of change', () => {
  expect(Object.values(CHANGES).map((one) => cardOf(one).title)).toEqual([
    'Remove office',
    'Admit shed',
    'Promote office to voter',
    'Demote office to non-voter',
    'Harden the cluster',
    'Remove office, as part of a host replacement',
    'Admit shed, as part of a host replacement',
  ]);
});

it("presents another host's caller and expiry as its report", () => {
  expect(cardOf(remove, A)).toMatchObject({
    by: 'ada on attic (this host)',
    expires: 'In 1h 30m.',
  });
  expect(cardOf(remove, B)).toMatchObject({
    by: 'attic, which reports that ada asked. This host cannot verify that.',
    expires: 'In 1h 30m, according to attic.',
  });
});

it('keeps the order of the cards when a request is repeated', () => {
  const listed = (...changes: MemberChange[]) =>
    describeMemberChanges({ self: B, viewer: 'owner', nameOf, members: new Set(), changes }, []);
  expect(listed(remove, admit)).toEqual(listed(admit, remove));
});

it('invents no caller or expiry', () => {
  expect(cardOf({ ...remove, origin: undefined })).toMatchObject({
    by: 'attic. See its audit log for the person.',
    expires: expect.stringContaining('attic has not reported the time'),
  });
  expect(cardOf({ ...CHANGES.promote, origin: { kind: 'automatic', host: A } }, A)).toMatchObject({
    by: 'attic (this host), automatically',
    expires: 'When attic stops asking.',
    cancel: 'An automatic request cannot be withdrawn.',
  });
});

describe('the effect on keys', () => {
  const keys = [
    key('wide', 1, A, B, C),
    key('tight', 2, A, B, C),
    key('asleep', 2, A, C, D),
    key('dead', 2, A, C, NEW),
    key('other', 2, A, B),
  ];

  it('counts neither offline nor former members as spares', () => {
    expect(cardOf(remove, B, 'owner', keys).keys).toEqual([
      '1 key will be unusable, with too few holders even to reshare: dead.',
      '1 key will be unusable until more of the other holders are available: asleep.',
      '1 key will lose a holder and have no spare: tight.',
      '1 key will lose a holder but still have a spare: wide.',
      "The host's shares stay valid until the keys are reshared. If you still trust the host, reshare them first.",
    ]);
  });

  it('includes the shares of a returning host, and nothing for a demotion', () => {
    expect(cardOf(admit, B, 'owner', keys).keys).toEqual([
      '1 key will regain this former member as a holder: dead.',
    ]);
    expect(cardOf(CHANGES.demote, B, 'owner', keys).keys).toEqual([
      'No key changes. The host keeps its shares.',
    ]);
  });

  it('names only a few of thousands', () => {
    const many = Array.from({ length: 5_000 }, (_, i) => key(`k${i}`, 2, A, B, C));
    expect(cardOf(remove, B, 'owner', many).keys[0]).toMatch(/^5,?000 keys .* k7 and 4992 more\.$/);
  });
});

describe('the advice', () => {
  type Row = [Viewer, PeerId, keyof typeof CHANGES, RegExp];

  it.each<Row>([
    ['owner', B, 'remove', /^If you agree, run this on cellar .*: sudo bzzz roster remove C$/],
    ['owner', A, 'remove', /^This host has already approved.* owner of cellar to/],
    ['owner', D, 'remove', /^You cannot.* owner of cellar to/],
    ['owner', B, 'admit', /^If `bzzz join` printed this peer ID.*: sudo bzzz roster approve NEW$/],
    [
      'owner',
      B,
      'replace',
      /^If you are replacing.*peer ID.*: sudo bzzz roster replace office NEW --no-wait$/,
    ],
    ['owner', C, 'successor', /^You cannot.* owner of cellar to/],
    ['group', B, 'remove', /^You cannot.*: sudo/],
    ['group', B, 'demote', /run this on cellar .*: bzzz roster demote C$/],
    ['token', B, 'promote', /your token.*: bzzz roster promote C$/],
    ['token', B, 'admit', /^You cannot/],
    ['administrator', A, 'remove', /logged in: bzzz roster remove C$/],
    ['administrator', B, 'admit', /printed this peer ID.*logged in: bzzz roster approve NEW$/],
    ['administrator', B, 'harden', /^You cannot.*undone.*: sudo bzzz harden$/],
    ['administrator', B, 'replace', /^You cannot/],
    ['user', B, 'promote', /^You cannot/],
    ['reader', B, 'promote', /^You cannot/],
  ])('tells the %s on %s how to approve: %s', (viewer, self, kind, text) => {
    expect(cardOf(CHANGES[kind], self, viewer).approve).toMatch(text);
  });

  it.each<Row>([
    ['owner', A, 'remove', /run this on attic .*: sudo bzzz roster deny C$/],
    ['owner', B, 'remove', /ask the owner of attic/],
    ['owner', A, 'replace', /: sudo bzzz roster replace office NEW --deny$/],
    ['group', A, 'harden', /: bzzz harden --cancel$/],
    ['token', A, 'admit', /your token.*: bzzz invite revoke 5f$/],
    ['token', B, 'admit', /ask the owner of attic/],
    ['user', B, 'remove', /logged in: bzzz roster deny C$/],
    ['administrator', B, 'admit', /logged in: bzzz invite revoke 5f --endpoint A$/],
    ['administrator', A, 'harden', /ask the owner of attic/],
    ['reader', A, 'remove', /ask the owner of attic/],
  ])('tells the %s on %s how to cancel: %s', (viewer, self, kind, text) => {
    expect(cardOf(CHANGES[kind], self, viewer).cancel).toMatch(text);
  });

  it('offers no approval of a misled host', () => {
    const misled = { ...admit, waitingFor: [], isMisled: true };
    const { approve, recover } = entriesOf(misled, A, 'administrator')[0]!.details!;
    expect([approve, recover]).toEqual([undefined, undefined]);
    expect(cardOf({ ...misled, endorsedBy: [] }).approve).toContain('forged roster');
  });

  it('suggests a recovery only in favor of this host, and never as the main command', () => {
    const ofTwo = { ...remove, waitingFor: [C] };
    expect(cardOf(ofTwo, A).approve).toContain('sudo bzzz roster recover --voters attic');
    expect(cardOf(ofTwo, C).approve).not.toContain('recover');
    expect(entriesOf(ofTwo, A)).toMatchObject([
      {
        text: expect.stringMatching(/waiting for approval.* on office;.*roster recover/),
        command: 'sudo bzzz roster remove C',
      },
    ]);
  });

  it("leaves a lost host's successor to the remaining steps", () => {
    expect(entriesOf({ ...admit, isStep: true })).toEqual([]);
  });
});
