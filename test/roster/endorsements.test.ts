/** Endorsements, on real roster services that share a voter who signs anything. */
import { describe, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { BzzzError, toBzzzError } from '../../src/base/errors.ts';
import type { DirectHandler, Signer } from '../../src/base/ports.ts';
import { joinPort } from '../../src/net/members/ports.ts';
import { type Chain, extendChain, withRollback } from '../../src/roster/chain.ts';
import { admittedNames, endorsersOf, signEndorsement } from '../../src/roster/endorsement.ts';
import { APPROVAL_MS, mayEndorse } from '../../src/roster/endorsement-rules.ts';
import { Endorsements, endorseRpc } from '../../src/roster/endorsements.ts';
import type { Change } from '../../src/roster/entry.ts';
import type { Invitation } from '../../src/roster/invitation.ts';
import { encodeReply } from '../../src/roster/invitation-wire.ts';
import { INVITATION_TOPIC, MembershipRequests } from '../../src/roster/join.ts';
import { MembershipDecider } from '../../src/roster/join-decider.ts';
import {
  type Anchors,
  decodeMembershipRequest,
  encodeJoin,
  encodeMembershipResponse,
  type LeaveRequest,
} from '../../src/roster/join-wire.ts';
import { placeholderId } from '../../src/roster/membership.ts';
import { pendingText } from '../../src/roster/pending-change.ts';
import { RosterService } from '../../src/roster/service.ts';
import { issueTickets } from '../../src/roster/tickets.ts';
import type { Role } from '../../src/roster/types.ts';
import { memoryKeyValue, quietLogger, testClock } from '../support/world.ts';
import {
  ada,
  admit,
  ben,
  bytesOf,
  chainWith,
  codeOf,
  cyd,
  demote,
  dov,
  entryAfter,
  eve,
  fay,
  gus,
  openNode,
  promote,
  recoveryAfter,
  refusalOf,
  remove,
} from './support.ts';

const LIST = 'a'.repeat(64);
const HARDEN = { kind: 'harden' } as const;
const ORDINARY = chainWith([
  admit(ben),
  admit(cyd),
  admit(dov, { role: 'observer' }),
  promote(ben),
  promote(cyd),
]);

/** Appends a change that all the voters have signed, and that `by` have endorsed. */
function append(
  chain: Chain,
  change: Change,
  by: readonly Signer[],
  prev = chain.view.head,
): Chain {
  const endorsements = by.map((one) =>
    signEndorsement(chain.view.clusterId, one, { prev, change }),
  );
  const body = by.length > 0 ? { endorsements } : {};
  return extendChain(chain, [entryAfter(chain, change, { body })]).chain;
}

const HARDENED = append(ORDINARY, HARDEN, [ada, ben]);
const left = (who: Signer) => ({ ...remove(who), reason: 'left' }) as const;

describe('a roster entry', () => {
  it.each<[string, Chain, Change, readonly Signer[], Uint8Array?]>([
    ['hardens with one endorsement', ORDINARY, HARDEN, [ada]],
    ['has endorsements in an ordinary cluster', ORDINARY, admit(eve), [ada, ben]],
    ['hardens twice', HARDENED, HARDEN, [ada, ben]],
    ['has no endorsements', HARDENED, admit(eve), []],
    ['has one', HARDENED, demote(ben), [ada]],
    ['has two from one host', HARDENED, remove(ben), [ada, ada]],
    ['has one from an observer', HARDENED, remove(ben), [ada, dov]],
    ['has one from the new host', HARDENED, admit(eve), [ada, eve]],
    ['has those of an earlier epoch', HARDENED, remove(cyd), [ada, ben], ORDINARY.view.head],
    ['makes another host leave', HARDENED, left(cyd), [ada, ben]],
  ])('is rejected if it %s', (_, chain, change, by, prev) => {
    expect(codeOf(() => append(chain, change, by, prev))).toBe('BAD_MESSAGE');
  });

  it('is accepted with two endorsements, or that of the host that leaves', () => {
    expect(append(HARDENED, admit(eve), [cyd, ben]).view.statusOf(eve.peerId)).toBe('member');
    expect(append(HARDENED, left(dov), [dov]).view.statusOf(dov.peerId)).toBe('removed');
  });

  it('needs only the named hosts after a recovery, until another is promoted', () => {
    const recovered = extendChain(HARDENED, [recoveryAfter(HARDENED, [ben])], () => true).chain;
    expect(codeOf(() => append(recovered, remove(ben), [ada, cyd]))).toBe('BAD_MESSAGE');
    const promoted = append(append(recovered, remove(ada), [ben]), promote(cyd), [ben]);
    expect(endorsersOf(promoted.view)).toEqual([ben.peerId, cyd.peerId]);
  });
});

it('records the hosts that could hold shares at or after the hardening', () => {
  const withMole = append(append(ORDINARY, admit(fay), []), remove(fay), []);
  expect(withMole.view.endorsedHosts).toBeUndefined();
  // A rollback records an excluded host by admitting it as an observer.
  const changes = [HARDEN, admit(eve), remove(cyd), admit(fay, { role: 'observer' }), remove(eve)];
  const chain = changes.reduce((one, change) => append(one, change, [ada, ben]), withMole);
  const recovered = extendChain(chain, [recoveryAfter(chain, [ben])], () => true).chain;
  const expected = new Set([ada, ben, cyd, eve].map(({ peerId }) => peerId));
  for (const { view } of [chain, recovered]) expect(view.endorsedHosts).toEqual(expected);
});

it('names the later of two namesakes by its peer ID, until the earlier is removed', () => {
  const both = append(
    append(HARDENED, admit(eve, { name: 'shed' }), [ada, ben]),
    admit(fay, { name: 'shed' }),
    [ada, ben],
  );
  const lastName = ({ view }: Chain) => admittedNames(view.members.values()).at(-1)?.name;
  expect([lastName(both), lastName(append(both, remove(eve), [ada, ben]))]).toEqual([
    fay.peerId,
    'shed',
  ]);
  const [impostor] = admittedNames([{ peerId: fay.peerId, name: ada.peerId }]);
  expect(impostor?.name).toBe(fay.peerId);
});

async function setUp(chain = HARDENED) {
  const clock = testClock();
  const handlers = new Map<PeerId, DirectHandler>();
  const facts = { plans: false, offline: [] as PeerId[], revoked: false, wakes: 0 };
  const directOf = (self: PeerId) => ({
    handle: (_: string, handler: DirectHandler) => void handlers.set(self, handler),
    connected: () =>
      [...chain.view.members.keys()].filter(
        (peer) => peer !== self && !facts.offline.includes(peer),
      ),
    async request(to: PeerId, topic: string, body: Uint8Array) {
      if (topic === INVITATION_TOPIC) {
        if (facts.offline.includes(to)) throw new BzzzError('PEER_UNREACHABLE', 'offline');
        // Only ada revokes invitations. Any other host would confirm them.
        return encodeReply(facts.revoked && to === ada.peerId ? 'revoked' : 'issued');
      }
      const response = await handlers.get(to)?.(self, body);
      if (response === undefined) throw new BzzzError('PEER_UNREACHABLE', 'offline');
      return response;
    },
  });
  const rosters: RosterService[] = [];
  async function open(signer: Signer, store = memoryKeyValue()) {
    const env = { signer, clock, log: quietLogger };
    const roster = await RosterService.open(
      {
        genesis: chain.genesis.bytes,
        checkpoint: { epoch: chain.view.epoch, head: chain.view.head },
      },
      { ...env, store: store.sub('roster') },
    );
    await roster.extend(bytesOf(chain));
    rosters.push(roster);
    roster.useCertifier({
      isLeader: false,
      async propose(change, invitationId, endorsements) {
        const body = {
          ...(invitationId && { invitationId }),
          ...(endorsements && { endorsements }),
        };
        const entry = entryAfter(roster.chain, change, { body });
        for (const one of rosters) await one.extend([entry.bytes]);
        return entry.body.epoch;
      },
    });
    const endorsements = new Endorsements({
      ...env,
      roster,
      store,
      direct: directOf(signer.peerId),
      invitations: { statusOf: async () => (facts.revoked ? 'revoked' : 'issued') },
      wouldPlan: () => facts.plans,
      hasAccessList: (hash) => hash === LIST,
      wakeElection: () => void facts.wakes++,
    });
    await endorsements.start();
    return { roster, endorsements, store };
  }
  const [a, b, c] = [await open(ada), await open(ben), await open(cyd)];
  function ticketOf(issuer: Signer, who = eve, role: Role = 'persistent') {
    const { clusterId } = chain.view;
    const common = {
      clusterId,
      role,
      noVoter: false,
      expiresAt: clock.wallMs() + 60_000,
    } as const;
    const [ticket] = issueTickets(issuer, common, {
      id: new Uint8Array(16).fill(who === eve ? 0 : 1),
      secret: new Uint8Array(32),
      hosts: 1,
    });
    return ticket;
  }
  /** Returns the arguments with which a leader proposes the admission of `who`. */
  function joinOf(
    issuer: Signer,
    who: Signer,
    given: Partial<Anchors> = {},
    { name = 'shed', role = 'persistent' as Role } = {},
  ) {
    const { epoch, head } = chain.view;
    const { checkpoint = { epoch, head } } = given;
    const anchors = { checkpoint, latest: checkpoint, accessList: LIST, ...given };
    const ticket = ticketOf(issuer, who, role);
    const request = encodeJoin(ticket, who, { have: epoch, name, hardened: true, anchors });
    return [admit(who, { name, role }), ticket.token.id, { request }] as const;
  }
  return { a, b, c, clock, facts, open, ticketOf, joinOf, directOf };
}

const removal = { kind: 'remove', peer: cyd.peerId } as const;
const waits = async (work: Promise<unknown>) =>
  expect((await refusalOf(work)).code).toBe('APPROVAL_REQUIRED');
const delivered = () => new Promise(setImmediate);

describe('a host', () => {
  it('applies a change once two operators have approved it, also across a restart', async () => {
    const { a, b, open } = await setUp();
    await waits(a.endorsements.approve(removal));
    await a.endorsements.stop();
    await open(ada, a.store);
    await b.endorsements.approve(removal);
    expect(b.roster.view.statusOf(cyd.peerId)).toBe('removed');
  });

  it.each<[string, Change, Uint8Array?]>([
    ['a removal', remove(ada)],
    ['a departure', left(ada)],
    ['a demotion', demote(ada)],
    ['an admission', admit(eve)],
    ['a placeholder', admit(eve, { role: 'observer', noVoter: true }), placeholderId(eve.peerId)],
  ])('does not endorse %s for which it has no reason', async (_, change, invitationId) => {
    const { directOf } = await setUp();
    const request = {
      v: 1,
      prev: HARDENED.view.head,
      change,
      ...(invitationId && { invitationId }),
    } as const;
    for (const { peerId } of [ada, ben])
      expect(await endorseRpc.call(directOf(cyd.peerId), peerId, request)).toEqual({
        v: 1,
        endorsement: null,
      });
  });

  it('endorses a change of voters that it would plan itself', async () => {
    const { c, facts } = await setUp();
    await waits(c.roster.propose(demote(ada)));
    facts.plans = true;
    await c.roster.propose(demote(ada));
    expect(c.roster.view.voters).not.toContain(ada.peerId);
  });

  it('forgets an approval that has expired or was withdrawn', async () => {
    const { a, b, clock } = await setUp();
    await waits(a.endorsements.approve(removal));
    clock.skew(APPROVAL_MS);
    await waits(b.endorsements.approve(removal));
    expect(await b.endorsements.withdraw(cyd.peerId)).toEqual([removal]);
    await waits(a.endorsements.approve(removal));
  });

  it('uses an approval only once', async () => {
    const { a, b, c, facts } = await setUp();
    const demotion = { kind: 'demote', peer: cyd.peerId } as const;
    await waits(a.endorsements.approve(demotion));
    await b.endorsements.approve(demotion);
    facts.plans = true;
    await c.roster.propose(promote(cyd));
    facts.plans = false;
    await waits(c.endorsements.approve(demotion));
  });

  it('admits only the approved peer, and only as that peer has requested', async () => {
    const { b, c, joinOf } = await setUp();
    const [change, id, evidence] = joinOf(cyd, eve);
    await waits(c.roster.propose(change, id, evidence));
    await b.endorsements.approve({ kind: 'admit', peer: eve.peerId });
    await waits(c.roster.propose(...joinOf(cyd, fay)));
    await waits(c.roster.propose({ ...change, name: 'attic' }, id, evidence));
    await waits(c.roster.propose(change, id));
    await c.roster.propose(change, id, evidence);
    expect(b.roster.view.members.get(eve.peerId)?.name).toBe('shed');
  });

  it('admits a host only with the name and role that were waiting, also after a restart', async () => {
    const { b, c, open, joinOf } = await setUp();
    const seen = { name: 'shed', role: 'observer' } as const;
    await waits(c.roster.propose(...joinOf(cyd, eve, {}, seen)));
    await delivered();
    await b.endorsements.approve({ kind: 'admit', peer: eve.peerId });
    await open(ben, b.store);
    for (const other of [{ name: 'attic' }, { role: 'persistent' }] as const)
      await waits(c.roster.propose(...joinOf(cyd, eve, {}, { ...seen, ...other })));
    await c.roster.propose(...joinOf(cyd, eve, {}, seen));
    expect(c.roster.view.members.get(eve.peerId)).toMatchObject(seen);
  });

  it('refuses to approve a host that has changed its request, until that is denied', async () => {
    const { b, c, joinOf } = await setUp();
    const approve = () => b.endorsements.approve({ kind: 'admit', peer: eve.peerId });
    for (const role of ['observer', 'persistent', 'persistent'] as const) {
      await waits(c.roster.propose(...joinOf(cyd, eve, {}, { role })));
      await delivered();
    }
    await expect(approve()).rejects.toThrow('as shed (observer), and as shed (persistent)');
    await b.endorsements.withdraw(eve.peerId);
    await approve();
    await c.roster.propose(...joinOf(cyd, eve));
  });

  it('binds an approval to the request of a host that has gone silent', async () => {
    const { b, c, clock, joinOf } = await setUp();
    await waits(c.roster.propose(...joinOf(cyd, eve, {}, { role: 'observer' })));
    await delivered();
    clock.advance(60_000);
    await b.endorsements.approve({ kind: 'admit', peer: eve.peerId });
    await waits(c.roster.propose(...joinOf(cyd, eve)));
  });

  it('admits a host only with the role that the operator named', async () => {
    const { b, c, open, joinOf } = await setUp();
    const approve = () =>
      b.endorsements.approve({ kind: 'admit', peer: eve.peerId }, 'owner', 'observer');
    await approve();
    await waits(c.roster.propose(...joinOf(cyd, eve)));
    await delivered();
    await expect(approve()).rejects.toThrow('as shed (persistent), not with role observer');
    await open(ben, b.store);
    await waits(c.roster.propose(...joinOf(cyd, eve)));
    await c.roster.propose(...joinOf(cyd, eve, {}, { role: 'observer' }));
  });

  const checkpointOf = ({ view: { epoch, head } }: Chain) => ({ checkpoint: { epoch, head } });

  it.each<[string, Partial<Anchors>]>([
    ['another access list', { accessList: 'b'.repeat(64) }],
    ['a forged roster', checkpointOf(append(ORDINARY, HARDEN, [ada, cyd]))],
    ['a longer roster', checkpointOf(append(HARDENED, left(dov), [dov]))],
    ['the roster before the hardening', checkpointOf(ORDINARY)],
  ])('does not admit an approved host whose inviter gave it %s', async (_, anchors) => {
    const { b, c, joinOf } = await setUp();
    await b.endorsements.approve({ kind: 'admit', peer: eve.peerId });
    await waits(c.roster.propose(...joinOf(cyd, eve, anchors)));
    expect(b.endorsements.pending()).toMatchObject([{ isMisled: true, predatesRecovery: false }]);
    expect(b.endorsements.applicants()).toEqual([]);
  });

  it('readmits a host only with a checkpoint that follows its removal', async () => {
    const before = append(HARDENED, admit(eve), [ada, ben]);
    const { b, c, joinOf } = await setUp(append(before, remove(eve), [ada, ben]));
    await b.endorsements.approve({ kind: 'admit', peer: eve.peerId });
    await waits(c.roster.propose(...joinOf(cyd, eve, checkpointOf(before))));
    await c.roster.propose(...joinOf(cyd, eve));
    expect(c.roster.view.statusOf(eve.peerId)).toBe('member');
  });

  const alone = append(chainWith([]), HARDEN, [ada]);
  const withMole = append(alone, admit(fay), [ada]);
  const besideMole = append(withMole, admit(ben), [ada, fay]);
  const moleLeft = append(besideMole, left(fay), [fay]);

  describe.each<[string, Chain, Chain, Signer[]]>([
    ['was alone', alone, append(alone, admit(ben), [ada]), [ada]],
    ['repeated its endorsement', alone, append(alone, admit(ben), [ada, ada]), [ada]],
    ['had a second machine', withMole, moleLeft, [ada, fay]],
    ['had one beside this host', besideMole, moleLeft, [ada, fay]],
    [
      'had one that it removed',
      besideMole,
      append(besideMole, remove(fay), [ada, fay]),
      [ada, fay],
    ],
  ])('with an invitation from when the founder %s', (_, old, genuine, forgers) => {
    async function invited() {
      const { a, b, clock, ticketOf } = await setUp(genuine);
      // The founder chooses the entries' times.
      clock.skew(genuine.links.at(-1)!.entry.body.time - clock.wallMs());
      await b.endorsements.approve({ kind: 'admit', peer: eve.peerId });
      const { roster } = await openNode(eve, checkpointOf(old));
      const invitation: Invitation = {
        ...ticketOf(ada),
        ...checkpointOf(old),
        issuer: ada.peerId,
        genesis: old.genesis,
        addresses: [],
        further: [],
        hardened: true,
      };
      const port = joinPort(roster, invitation, eve, 'shed');
      const relay = () =>
        a.roster.propose(admit(eve, { name: 'shed' }), invitation.token.id, {
          request: port.request(),
        });
      return { b, roster, relay };
    }
    const forged = append(append(old, admit(dov), forgers), admit(cyd), [ada, dov]);

    it('does not admit a host that is on a forged branch', async () => {
      const { b, roster, relay } = await invited();
      await roster.extend(bytesOf(forged));
      await waits(relay());
      expect(b.endorsements.pending()).toMatchObject([{ isMisled: true }]);
    });

    it('admits a host only once it can no longer accept that branch', async () => {
      const { b, roster, relay } = await invited();
      await waits(relay());
      await roster.extend(bytesOf(old));
      await waits(relay());
      await roster.extend(bytesOf(genuine));
      await relay();
      expect(b.roster.view.statusOf(eve.peerId)).toBe('member');
      expect((await refusalOf(roster.extend(bytesOf(forged)))).code).toBe('ROSTER_FORK');
    });
  });

  it('blames a recovery, and no forgery, if a host was invited before it', async () => {
    const recovery = recoveryAfter(HARDENED, [ada, ben, cyd]);
    const { b, c, joinOf } = await setUp(extendChain(HARDENED, [recovery], () => true).chain);
    await waits(c.roster.propose(...joinOf(cyd, eve, checkpointOf(HARDENED))));
    const { text } = pendingText(b.endorsements.pending()[0]!, ben.peerId);
    expect(text).toMatch(/because that host was first invited before a roster recovery$/);
  });

  describe('with an approval that another admission has followed', () => {
    const first = { kind: 'admit', peer: eve.peerId } as const;

    /** Ben approves eve and fay. Fay joins, becomes a voter, and endorses eve. */
    async function afterSecondJoined() {
      const world = await setUp();
      const { a, b, facts, open, joinOf } = world;
      const f = await open(fay);
      await b.endorsements.approve(first);
      await b.endorsements.approve({ kind: 'admit', peer: fay.peerId });
      await a.roster.propose(...joinOf(ada, fay));
      facts.plans = true;
      await a.roster.propose(promote(fay));
      await f.endorsements.approve(first);
      return { ...world, f };
    }

    it("refuses the new member's invitation until the operator approves again", async () => {
      const { b, f, joinOf } = await afterSecondJoined();
      await waits(f.roster.propose(...joinOf(fay, eve)));
      expect(b.endorsements.approvedPeers()).toEqual([eve.peerId]);
      await b.endorsements.approve(first);
      await f.roster.propose(...joinOf(fay, eve));
      expect(b.endorsements.approvedPeers()).toEqual([]);
    });

    it.each([
      ['has revoked', { revoked: true }],
      ['cannot confirm', { offline: [ada.peerId] }],
    ])(
      'refuses an invitation that its inviter %s, even if the inviter approved',
      async (_, state) => {
        const { a, f, facts, joinOf } = await afterSecondJoined();
        await a.endorsements.approve(first);
        Object.assign(facts, state);
        await waits(f.roster.propose(...joinOf(ada, eve)));
      },
    );

    it.each([
      ['the same', ada],
      ['another', cyd],
    ])('accepts an open invitation from %s earlier member', async (_, inviter) => {
      const { a, f, joinOf } = await afterSecondJoined();
      await f.endorsements.withdraw(eve.peerId);
      await a.roster.propose(...joinOf(inviter, eve));
      expect(a.roster.view.statusOf(eve.peerId)).toBe('member');
    });
  });

  it('endorses the use of its own invitation, unless it is revoked', async () => {
    const { c, facts, joinOf } = await setUp();
    await c.endorsements.approve({ kind: 'admit', peer: eve.peerId });
    facts.revoked = true;
    await waits(c.roster.propose(...joinOf(ada, eve)));
    facts.revoked = false;
    await c.roster.propose(...joinOf(ada, eve));
    expect(c.roster.view.statusOf(eve.peerId)).toBe('member');
  });

  describe('that has approved an invitation', () => {
    const id = new Uint8Array(16).fill(7);
    const limits = { issuer: ada.peerId, role: 'delegate', hosts: 2, ttlMs: 1_000 } as const;

    /** Cyd approves ada's invitation. `join` presents a ticket that `issuer` has signed. */
    async function approved() {
      const world = await setUp();
      const { a, c, clock } = world;
      await c.endorsements.approveInvitation(id, limits);
      const join = (
        who: Signer,
        index: number,
        { issuer = ada, role = limits.role as Role, series = id } = {},
      ) => {
        const { clusterId, epoch } = a.roster.view;
        const common = { clusterId, role, noVoter: false, expiresAt: clock.wallMs() + 60_000 };
        const ticket = issueTickets(issuer, common, {
          id: series,
          secret: new Uint8Array(32),
          hosts: 4,
        })[index]!;
        const request = encodeJoin(ticket, who, { have: epoch, hardened: true });
        return a.roster.propose(admit(who, { role }), ticket.token.id, { request });
      };
      return { ...world, join };
    }

    it('admits the stated number of hosts, also across a restart and after one has left', async () => {
      const { a, b, c, open, join } = await approved();
      await join(eve, 3);
      await c.endorsements.stop();
      const restarted = await open(cyd, c.store);
      await restarted.roster.extend(bytesOf(a.roster.chain));
      await waits(a.endorsements.approve({ kind: 'remove', peer: eve.peerId }));
      await b.endorsements.approve({ kind: 'remove', peer: eve.peerId });
      await join(fay, 0);
      await waits(join(gus, 1));
      expect(restarted.endorsements.approvedInvitations.list()).toEqual([]);
    });

    it.each([
      ['another role', { role: 'persistent' as Role }],
      ['another invitation', { series: new Uint8Array(16).fill(8) }],
      ['the same ID from another host', { issuer: ben }],
    ])('admits no host with %s', async (_, ticket) => {
      await waits((await approved()).join(eve, 0, ticket));
    });

    it('admits no host after the approval has expired or is withdrawn', async () => {
      const { c, clock, join } = await approved();
      clock.advance(limits.ttlMs);
      await waits(join(eve, 0));
      await c.endorsements.approveInvitation(id, limits);
      expect(await c.endorsements.approvedInvitations.withdraw('0707')).toBe(true);
      await waits(join(eve, 0));
    });

    it('admits no host once the inviter has revoked it, even with a third approval', async () => {
      const { a, b, facts, join } = await approved();
      await b.endorsements.approveInvitation(id, limits);
      facts.revoked = true;
      await waits(join(eve, 0));
      expect((await refusalOf(b.endorsements.approveInvitation(id, limits))).code).toBe(
        'INVITATION_REVOKED',
      );
      expect((await refusalOf(a.endorsements.approveInvitation(id, limits))).code).toBe('CONFLICT');
    });
  });

  it('leaves although another entry has voided its first endorsement', async () => {
    const { a, b, c, clock } = await setUp();
    const env = { clock, log: quietLogger, invitations: {} as never };
    const decider = new MembershipDecider({ ...env, roster: a.roster });
    const other = { kind: 'remove', peer: dov.peerId } as const;
    await waits(a.endorsements.approve(other));
    const requests = new MembershipRequests({
      ...env,
      roster: c.roster,
      signer: cyd,
      async forward(_, bytes) {
        if (b.roster.view.members.has(dov.peerId)) await b.endorsements.approve(other);
        const request = decodeMembershipRequest(a.roster.view.clusterId, bytes) as LeaveRequest;
        const refusal = (thrown: unknown) =>
          ({ ok: false, error: toBzzzError(thrown).toShape() }) as const;
        return encodeMembershipResponse(await decider.decide(request, bytes).catch(refusal));
      },
    });
    expect(await requests.leave()).toBe(HARDENED.view.epoch + 2);
  });

  it('hardens a cluster that has lost a member, which it could not remove before', async () => {
    const { a, b, facts } = await setUp(ORDINARY);
    facts.offline = [cyd.peerId];
    await waits(a.endorsements.approve(HARDEN));
    expect(await b.endorsements.approve(HARDEN)).toBe(HARDENED.view.epoch);
  });

  it('starts no change of the members before the cluster is hardened', async () => {
    const { a, joinOf } = await setUp(ORDINARY);
    const refusal = { code: 'REFUSED_BY_POLICY', hint: expect.stringContaining('bzzz harden') };
    await expect(a.roster.propose(...joinOf(ada, eve))).rejects.toMatchObject(refusal);
    for (const kind of ['admit', 'remove', 'promote', 'demote'] as const)
      await expect(a.endorsements.approve({ kind, peer: ben.peerId })).rejects.toMatchObject(
        refusal,
      );
    expect(a.roster.view.epoch).toBe(ORDINARY.view.epoch);
  });

  it('forgets an approval of hardening when a host joins that its operator has not seen', async () => {
    const { a, c } = await setUp(ORDINARY);
    await waits(a.endorsements.approve(HARDEN));
    await c.roster.propose(admit(eve, { role: 'observer' }));
    await waits(c.endorsements.approve(HARDEN));
  });

  it('endorses a placeholder only for a host that its own rollback has dropped', () => {
    const rollback = {
      epoch: HARDENED.view.epoch,
      voters: [],
      without: [],
      readmit: [],
      serial: 1,
      retracted: [],
      dropped: [{ peerId: eve.peerId }],
    };
    const chain = withRollback(HARDENED, rollback);
    const facts = {
      self: ada.peerId,
      chain,
      nowMs: 0,
      approvals: [],
      approvedInvitations: [],
      wouldPlan: () => false,
      hasAccessList: () => false,
    };
    const endorses = (who: Signer) =>
      mayEndorse(
        {
          prev: chain.view.head,
          change: admit(who, { role: 'observer' }),
          invitationId: placeholderId(who.peerId),
        },
        facts,
      );
    expect([endorses(eve), endorses(fay)]).toEqual([true, false]);
  });

  it('does not believe a leader that reports a change with the epoch of another', async () => {
    const { a, b } = await setUp();
    await waits(a.endorsements.approve(removal));
    await a.endorsements.stop();
    b.roster.useCertifier({ isLeader: false, propose: async () => HARDENED.view.epoch });
    expect((await refusalOf(b.endorsements.approve(removal))).code).toBe('BAD_MESSAGE');
  });

  it('reports only changes that an endorser wants, and forgets them', async () => {
    const { a, b, clock, directOf } = await setUp();
    const proposal = { prev: HARDENED.view.head, change: remove(ada) };
    const endorsements = [signEndorsement(HARDENED.view.clusterId, dov, proposal)];
    await endorseRpc.call(directOf(dov.peerId), ben.peerId, { v: 1, ...proposal, endorsements });
    expect(b.endorsements.pending()).toEqual([]);
    await waits(a.endorsements.approve(removal));
    await a.endorsements.stop();
    await delivered();
    expect(b.endorsements.pending().map((one) => pendingText(one, ben.peerId).remedy)).toEqual([
      `if you agree, run \`sudo bzzz roster remove ${cyd.peerId}\` on ${ben.peerId}`,
    ]);
    clock.advance(45_000);
    expect(b.endorsements.pending()).toEqual([]);
  });

  it('tells the others who approved and until when, also after a restart', async () => {
    const { a, b, clock, open } = await setUp();
    const expiresAt = clock.wallMs() + APPROVAL_MS;
    await waits(a.endorsements.approve(removal, 'login kim'));
    await a.endorsements.stop();
    await delivered();
    clock.advance(3_600_000);
    expect(b.endorsements.pending()).toEqual([]);
    const restarted = await open(ada, a.store);
    await delivered();
    const origin = { kind: 'approval', host: ada.peerId, by: 'login kim', expiresAt };
    for (const host of [restarted, b])
      expect(host.endorsements.pending()).toMatchObject([{ origin }]);
  });

  it('takes the description of an approval only from its endorser, and caps its expiry', async () => {
    const { b, clock, directOf } = await setUp();
    const proposal = { prev: HARDENED.view.head, change: remove(dov) };
    const endorsements = [signEndorsement(HARDENED.view.clusterId, ada, proposal)];
    const tell = async (from: Signer, by?: string) => {
      const report = by === undefined ? {} : { approval: { by, remainingMs: 9 * APPROVAL_MS } };
      await endorseRpc.call(directOf(from.peerId), ben.peerId, {
        v: 1,
        ...proposal,
        endorsements,
        ...report,
      });
      return b.endorsements.pending().map(({ origin }) => origin);
    };
    expect(await tell(ada)).toEqual([undefined]);
    expect(await tell(cyd, 'login lee')).toEqual([undefined]);
    const origin = { by: 'login kim', expiresAt: clock.wallMs() + APPROVAL_MS };
    expect(await tell(ada, 'login kim')).toMatchObject([origin]);
    expect(await tell(cyd, 'login lee')).toMatchObject([origin]);
    await expect(tell(ada, 'login kim (verified)')).rejects.toThrow('approval.by');
  });

  it('attributes an admission to its invitation, and a planned change to no operator', async () => {
    const { a, clock, facts, joinOf } = await setUp();
    await waits(a.roster.propose(...joinOf(cyd, eve)));
    facts.offline = [ben.peerId, cyd.peerId];
    facts.plans = true;
    await waits(a.roster.propose(demote(ben)));
    expect(a.endorsements.pending().map(({ origin }) => origin)).toEqual([
      {
        kind: 'invitation',
        host: cyd.peerId,
        id: '00'.repeat(16),
        expiresAt: clock.wallMs() + 60_000,
      },
      { kind: 'automatic', host: ada.peerId },
    ]);
  });

  it('does not let a host pass its request off as automatic, or as that of an inviter', async () => {
    const { a, b, facts, directOf, joinOf } = await setUp();
    const proposal = { prev: HARDENED.view.head, change: remove(dov) };
    const endorsements = [signEndorsement(HARDENED.view.clusterId, ada, proposal)];
    const request = { v: 1, ...proposal, endorsements, approval: null } as const;
    await endorseRpc.call(directOf(ada.peerId), ben.peerId, request);
    facts.offline = [cyd.peerId];
    await a.endorsements.approve({ kind: 'admit', peer: eve.peerId });
    await waits(a.roster.propose(...joinOf(cyd, eve)));
    expect(b.endorsements.pending().map(({ origin }) => origin)).toMatchObject([
      undefined,
      { kind: 'approval', host: ada.peerId },
    ]);
  });

  it.each([
    ['the demotion of a voter', demote(ada), []],
    ['the removal of a non-voter', remove(dov), []],
    ['the removal of an offline voter', remove(ada), [ada.peerId]],
  ])('M2: ousts a leader that keeps announcing %s', async (_, decoy, offline) => {
    const { b, clock, facts, directOf } = await setUp();
    facts.offline = offline;
    for (const change of [decoy, remove(cyd), decoy]) {
      const proposal = { prev: HARDENED.view.head, change };
      const endorsements = [ada, ben].map((one) =>
        signEndorsement(HARDENED.view.clusterId, one, proposal),
      );
      await endorseRpc.call(directOf(cyd.peerId), ben.peerId, { v: 1, ...proposal, endorsements });
    }
    facts.offline = [];
    clock.advance(2_000);
    expect(b.endorsements.isOusted(cyd.peerId)).toBe(true);
  });

  it('ignores a voter that does not commit its own removal, while the others have a quorum', async () => {
    const { b, clock, facts, directOf } = await setUp();
    const proposal = { prev: HARDENED.view.head, change: remove(cyd) };
    const tell = async (...by: Signer[]) => {
      const endorsements = by.map((one) => signEndorsement(HARDENED.view.clusterId, one, proposal));
      await endorseRpc.call(directOf(ada.peerId), ben.peerId, { v: 1, ...proposal, endorsements });
      clock.advance(2_000);
      return b.endorsements.isOusted(cyd.peerId);
    };
    expect([await tell(ada), await tell(ada, ben), facts.wakes]).toEqual([false, true, 1]);
    facts.offline = [ada.peerId];
    expect(b.endorsements.isOusted(cyd.peerId)).toBe(false);
  });
});
