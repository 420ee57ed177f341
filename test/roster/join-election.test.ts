/** Tests joining and leaving a cluster that has several voters and a changing leader. */
import { encode as encodeCbor } from '@ipld/dag-cbor';
import { describe, expect, test } from 'vitest';
import { toHex } from '../../src/base/bytes.ts';
import { BzzzError } from '../../src/base/errors.ts';
import type { Signer } from '../../src/base/ports.ts';
import type { Invitation } from '../../src/roster/invitation.ts';
import { decodeReply, encodeQuery } from '../../src/roster/invitation-wire.ts';
import { isFinalRefusal } from '../../src/roster/join.ts';
import { decodeMembershipResponse } from '../../src/roster/join-wire.ts';
import { testClock } from '../support/world.ts';
import { FakeElection } from './certifier.ts';
import { buildRequest, type Host, invite, Net, outcomeOf, runClock } from './join-support.ts';
import {
  ada,
  admit,
  ben,
  bytesOf,
  chainWith,
  cyd,
  demote,
  dov,
  eve,
  fay,
  promote,
  refusalOf,
} from './support.ts';

/** Sets up the voters ada, ben and cyd and the member dov, with no leader yet. */
async function voters(): Promise<Record<'a' | 'b' | 'c' | 'd', Host> & { net: Net }> {
  const voting = [admit(ben), admit(cyd), admit(dov), promote(ben), promote(cyd)];
  const entries = bytesOf(chainWith(voting));
  const net = new Net(new FakeElection());
  const clock = testClock(Date.UTC(2026, 0, 1));
  const add = (signer: Signer) => net.add(signer, clock, entries);
  return { net, a: await add(ada), b: await add(ben), c: await add(cyd), d: await add(dov) };
}

describe('a join request in a cluster with an election', () => {
  test('is forwarded by any member to the leader first', async () => {
    const { net, a, b, c, d } = await voters();
    net.election!.leader = cyd.peerId;
    const invitation = await invite(c);
    expect(outcomeOf(await d.membership.serveJoin(buildRequest(invitation, eve), eve.peerId))).toBe(
      'ok',
    );
    expect(net.asked).toEqual([cyd.peerId]);
    for (const { roster } of [a, b, c, d]) {
      expect(roster.view.statusOf(eve.peerId)).toBe('member');
    }
    // The leader itself forwards nothing.
    expect(
      outcomeOf(await c.membership.serveJoin(buildRequest(await invite(c), fay), fay.peerId)),
    ).toBe('ok');
    expect(net.asked).toHaveLength(1);
  });

  test('is refused by members that are not the leader, with the reason', async () => {
    const { net, a, b, d } = await voters();
    net.election!.leader = ada.peerId;
    const request = buildRequest(await invite(a), eve);
    expect(outcomeOf(await b.membership.serveForwarded(request, dov.peerId))).toBe('NOT_LEADER');
    expect(outcomeOf(await d.membership.serveForwarded(request, ada.peerId))).toBe('NOT_A_VOTER');
    expect(a.roster.view.epoch).toBe(5);
  });

  test('waits for a new leader', async () => {
    const { net, a, b, d } = await voters();
    const request = buildRequest(await invite(a), eve);
    d.clock.after(1_000, () => {
      net.election!.leader = ben.peerId;
    });
    net.cut.add(cyd.peerId);
    expect(outcomeOf(await runClock(d.clock, d.membership.serveJoin(request, eve.peerId)))).toBe(
      'ok',
    );
    expect(b.roster.view.statusOf(eve.peerId)).toBe('member');
    expect(d.clock.now()).toBeLessThan(2_000);
  });

  test('is decided by the receiving member if it becomes the leader', async () => {
    const { net, a } = await voters();
    const request = buildRequest(await invite(a), eve);
    a.clock.after(500, () => {
      net.election!.leader = ada.peerId;
    });
    expect(outcomeOf(await runClock(a.clock, a.membership.serveJoin(request, eve.peerId)))).toBe(
      'ok',
    );
  });

  test('fails after a few seconds without a leader', async () => {
    const { net, a, d } = await voters();
    const request = buildRequest(await invite(a), eve);
    const response = await runClock(d.clock, d.membership.serveJoin(request, eve.peerId));
    expect(outcomeOf(response)).toBe('NO_LEADER');
    expect(isFinalRefusal('NO_LEADER')).toBe(false);
    expect(d.clock.now()).toBeGreaterThanOrEqual(3_000);
    expect(d.clock.now()).toBeLessThan(4_000);
    expect(net.asked.length).toBeGreaterThan(20);
  });

  test('fails immediately if no voter is reachable', async () => {
    const { net, a, d } = await voters();
    const request = buildRequest(await invite(a), eve);
    for (const who of [ada, ben, cyd]) net.cut.add(who.peerId);
    expect(outcomeOf(await d.membership.serveJoin(request, eve.peerId))).toBe('PEER_UNREACHABLE');
  });

  test('succeeds if the leader is killed after it certified the entry', async () => {
    const { net, a, d } = await voters();
    const election = net.election!;
    election.leader = ada.peerId;
    election.after = async () => {
      election.after = async () => {};
      election.leader = ben.peerId;
      throw new BzzzError('LEADERSHIP_LOST', 'deposed');
    };
    const request = buildRequest(await invite(a), eve);
    expect(outcomeOf(await runClock(d.clock, d.membership.serveJoin(request, eve.peerId)))).toBe(
      'ok',
    );
    expect(a.roster.view.epoch).toBe(6);
    expect(net.asked).toContain(ben.peerId);
  });

  test('goes to the successor of a silent leader as soon as it is elected', async () => {
    const { net, b, d } = await voters();
    net.election!.leader = ada.peerId;
    net.silent.add(ada.peerId);
    const response = d.membership.serveJoin(buildRequest(await invite(b), eve), eve.peerId);
    await expect.poll(() => net.asked).toEqual([ada.peerId]);
    net.election!.leader = ben.peerId;
    net.replaced.reject(new BzzzError('LEADERSHIP_LOST', 'replaced'));
    net.replaced = Promise.withResolvers();
    // The clock stands still, so any wait for a timer would hang.
    expect(outcomeOf(await response)).toBe('ok');
    expect(net.asked).toEqual([ada.peerId, ben.peerId]);
  });

  test('goes to the other voters if one falsely reports a leader change', async () => {
    const { net, b, d } = await voters();
    net.election!.leader = ada.peerId;
    net.rejections.push(new BzzzError('LEADERSHIP_LOST', 'replaced'));
    const response = d.membership.serveJoin(buildRequest(await invite(b), eve), eve.peerId);
    expect(outcomeOf(await runClock(d.clock, response))).toBe('ok');
    expect([ben.peerId, cyd.peerId]).toContain(net.asked[1]);
  });

  test('goes to the next leader if the first one does not respond', async () => {
    const { net, b, d } = await voters();
    net.election!.leader = ada.peerId;
    const request = buildRequest(await invite(b), eve);
    net.cut.add(ada.peerId);
    d.clock.after(700, () => {
      net.election!.leader = ben.peerId;
    });
    expect(outcomeOf(await runClock(d.clock, d.membership.serveJoin(request, eve.peerId)))).toBe(
      'ok',
    );
  });

  test('results in one admission if two leaders decide it concurrently', async () => {
    const { net, a, b, d } = await voters();
    net.election!.leader = ada.peerId;
    const request = buildRequest(await invite(a), eve);
    // Both decide before either proposes.
    let decided = 0;
    net.election!.before = async () => {
      decided++;
      while (decided < 2) await new Promise((resolve) => setImmediate(resolve));
    };
    const first = a.membership.serveJoin(request, eve.peerId);
    const second = d.membership.serveJoin(request, eve.peerId);
    expect((await Promise.all([first, second])).map(outcomeOf)).toEqual(['ok', 'ok']);
    expect(b.roster.view.epoch).toBe(6);
  });
});

describe('an invitation that another voter issued', () => {
  test('is refused if its issuer revoked it or has no record of it', async () => {
    const { net, a, b } = await voters();
    net.election!.leader = ben.peerId;
    const [revoked, lost, good] = [await invite(a), await invite(a), await invite(a)];
    await a.invitations.revoke(toHex(revoked.token.id));
    a.disk.delete(`invitations!${toHex(lost.token.id)}`);
    const join = async (invitation: Invitation) =>
      outcomeOf(await b.membership.serveJoin(buildRequest(invitation, eve), eve.peerId));
    expect(await join(revoked)).toBe('INVITATION_REVOKED');
    expect(await join(lost)).toBe('INVALID_INVITATION');
    expect(await join(good)).toBe('ok');
  });

  test('is refused temporarily, with a hint, if its issuer does not respond', async () => {
    const { net, a, b } = await voters();
    net.election!.leader = ben.peerId;
    const request = buildRequest(await invite(a), eve);
    net.cut.add(ada.peerId);
    const response = decodeMembershipResponse(await b.membership.serveJoin(request, eve.peerId));
    expect(response).toMatchObject({ ok: false, error: { code: 'PEER_UNREACHABLE' } });
    expect(isFinalRefusal('PEER_UNREACHABLE')).toBe(false);
    expect(JSON.stringify(response)).toContain(ada.peerId);
    expect(JSON.stringify(response)).toContain('another voter');
    net.cut.clear();
    expect(outcomeOf(await b.membership.serveJoin(request, eve.peerId))).toBe('ok');
    // Once the invitation is used, a retry succeeds without asking the issuer.
    net.cut.add(ada.peerId);
    expect(net.issuers).toHaveLength(2);
    expect(outcomeOf(await b.membership.serveJoin(request, eve.peerId))).toBe('ok');
    expect(net.issuers).toHaveLength(2);
    expect(
      outcomeOf(await b.membership.serveJoin(buildRequest(await invite(b), eve), eve.peerId)),
    ).toBe('CONFLICT');
  });

  test('becomes invalid when its issuer is demoted, except for the host it admitted', async () => {
    const { net, a, b } = await voters();
    net.election!.leader = ada.peerId;
    const [used, open] = [await invite(b), await invite(b)];
    const request = buildRequest(used, eve);
    expect(outcomeOf(await a.membership.serveJoin(request, eve.peerId))).toBe('ok');
    await a.roster.propose(demote(ben));
    expect(outcomeOf(await a.membership.serveJoin(buildRequest(open, fay), fay.peerId))).toBe(
      'INVALID_INVITATION',
    );
    expect(isFinalRefusal('INVALID_INVITATION')).toBe(true);
    expect(outcomeOf(await a.membership.serveJoin(request, eve.peerId))).toBe('ok');
    expect((await refusalOf(invite(b))).code).toBe('NOT_A_VOTER');
  });

  test('has its status disclosed only to members that send a well-formed query', async () => {
    const { a } = await voters();
    const { token } = await invite(a);
    const query = encodeQuery(token.id);
    expect(decodeReply(await a.membership.serveQuery(query, dov.peerId))).toBe('issued');
    expect((await refusalOf(a.membership.serveQuery(query, eve.peerId))).code).toBe('NOT_A_MEMBER');
    const short = encodeCbor({ v: 1, id: token.id.subarray(1) });
    expect((await refusalOf(a.membership.serveQuery(short, dov.peerId))).code).toBe('BAD_MESSAGE');
  });
});

describe('revoking an invitation during an admission', () => {
  test('waits for the admission, and reports that it came too late', async () => {
    const { net, a } = await voters();
    net.election!.leader = ada.peerId;
    const invitation = await invite(a);
    let go = () => {};
    net.election!.before = () =>
      new Promise<void>((resolve) => {
        go = resolve;
      });
    const joining = a.membership.serveJoin(buildRequest(invitation, eve), eve.peerId);
    for (let i = 0; i < 10; i++) await new Promise((resolve) => setImmediate(resolve));
    let returned = false;
    const revoking = refusalOf(a.invitations.revoke(toHex(invitation.token.id))).finally(() => {
      returned = true;
    });
    for (let i = 0; i < 10; i++) await new Promise((resolve) => setImmediate(resolve));
    expect(returned).toBe(false);
    // No other host can join in the meantime.
    net.election!.before = async () => {};
    const other = await a.membership.serveJoin(buildRequest(invitation, fay), fay.peerId);
    expect(outcomeOf(other)).toBe('INVITATION_REVOKED');
    go();
    expect(outcomeOf(await joining)).toBe('ok');
    expect((await revoking).code).toBe('CONFLICT');
  });

  test('reports that the admission may still happen if its leader was lost', async () => {
    const { net, a } = await voters();
    const election = net.election!;
    election.leader = ada.peerId;
    const [lost, plain] = [await invite(a), await invite(a)];
    election.before = async () => {
      throw new BzzzError('TIMEOUT', 'no majority answered');
    };
    expect(outcomeOf(await a.membership.serveJoin(buildRequest(lost, eve), eve.peerId))).toBe(
      'TIMEOUT',
    );
    const error = await refusalOf(a.invitations.revoke(toHex(lost.token.id)));
    expect([error.code, error.hint]).toEqual([
      'LEADERSHIP_LOST',
      expect.stringContaining('bzzz roster'),
    ]);
    election.before = async () => {};
    expect(outcomeOf(await a.membership.serveJoin(buildRequest(lost, eve), eve.peerId))).toBe(
      'INVITATION_REVOKED',
    );
    expect(await a.invitations.revoke(toHex(plain.token.id))).toBe(toHex(plain.token.id));
  });
});

describe('leaving the cluster with an election', () => {
  test('a leader first transfers its leadership, and the next leader removes it', async () => {
    const { net, a, b } = await voters();
    net.election!.leader = ada.peerId;
    let handed = 0;
    net.handOver = () => {
      handed++;
      net.election!.leader = cyd.peerId;
    };
    expect(await runClock(a.clock, a.membership.leave())).toBe(6);
    expect([handed, b.roster.view.voters]).toEqual([1, [ben, cyd].map((s) => s.peerId).sort()]);
    expect(b.roster.chain.links.at(-1)?.entry.body.change).toMatchObject({ reason: 'left' });
  });

  test('a leader that finds no successor stays a member, with the reason', async () => {
    const { net, a } = await voters();
    net.election!.leader = ada.peerId;
    const error = await runClock(a.clock, refusalOf(a.membership.leave()));
    expect(error.code).toBe('NO_LEADER');
    expect(a.roster.view.epoch).toBe(5);
  });

  test('other members are removed by the leader', async () => {
    const { net, a, b, d } = await voters();
    net.election!.leader = ada.peerId;
    net.handOver = () => expect.unreachable();
    expect(await d.membership.leave()).toBe(6);
    expect(await b.membership.leave()).toBe(7);
    expect(a.roster.view.voters).toEqual([ada, cyd].map((s) => s.peerId).sort());
  });

  test('the only voter cannot leave', async () => {
    const net = new Net(new FakeElection());
    const founder = await net.add(ada);
    net.election!.leader = ada.peerId;
    net.handOver = () => expect.unreachable();
    expect((await refusalOf(founder.membership.leave())).code).toBe('REFUSED_BY_POLICY');
  });
});
