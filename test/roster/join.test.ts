/**
 * Tests joining and leaving a cluster with a single voter, including forged and replayed requests.
 */
import { decode as decodeCbor, encode as encodeCbor } from '@ipld/dag-cbor';
import { describe, expect, test, vi } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { toHex } from '../../src/base/bytes.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { LIMITS } from '../../src/base/limits.ts';
import { parseInvitation } from '../../src/roster/invitation.ts';
import { InvitationStore } from '../../src/roster/invitation-store.ts';
import { signerOfSecret, signToken } from '../../src/roster/invitation-token.ts';
import { acceptJoinResponse, isFinalRefusal } from '../../src/roster/join.ts';
import {
  decodeMembershipResponse,
  encodeLeave,
  encodeListRequest,
} from '../../src/roster/join-wire.ts';
import { testClock, testRandom } from '../support/world.ts';
import { FakeElection } from './certifier.ts';
import {
  addresses,
  buildRequest,
  HOUR,
  type Host,
  invite,
  Net,
  outcomeOf,
  runClock,
} from './join-support.ts';
import {
  ada,
  admit,
  ben,
  bytesOf,
  chainWith,
  codeOf,
  cyd,
  dov,
  epoch,
  eve,
  genesisOf,
  openNode,
  refusalOf,
  remove,
} from './support.ts';

/** Sets up the founder ada and the member ben, whose chain is up to date. */
async function pair(): Promise<{ net: Net; founder: Host; member: Host }> {
  const net = new Net();
  const founder = await net.add(ada);
  await founder.roster.propose(admit(ben));
  const member = await net.add(ben, undefined, bytesOf(founder.roster.chain));
  return { net, founder, member };
}

test('sends the access list only to a host with a usable invitation, without admitting it', async () => {
  const { founder } = await pair();
  const invitation = await invite(founder);
  const request = encodeListRequest(invitation, cyd, 'ab'.repeat(32));
  const sendAs = (peer: PeerId) => founder.membership.serveJoin(request, peer);
  expect(decodeMembershipResponse(await sendAs(cyd.peerId))).toHaveProperty('accessList.0', 7);
  expect(outcomeOf(await sendAs(dov.peerId))).toBe('INVALID_INVITATION');
  expect(outcomeOf(await founder.membership.serveForwarded(request, ben.peerId))).toBe(
    'BAD_MESSAGE',
  );
  expect(founder.roster.view.statusOf(cyd.peerId)).toBe('stranger');
  await founder.invitations.revoke(toHex(invitation.token.id));
  expect(outcomeOf(await sendAs(cyd.peerId))).toBe('INVITATION_REVOKED');
});

describe('joining the cluster', () => {
  test('with an invitation string admits a host with role, name and proof', async () => {
    const founder = await new Net().add(ada);
    const invitation = await invite(founder, { role: 'observer', noVoter: true });
    const { genesis, checkpoint } = invitation;
    const joining = await openNode(cyd, { genesis, checkpoint });
    const response = await founder.membership.serveJoin(
      buildRequest(invitation, cyd, { name: 'host-c' }),
      cyd.peerId,
    );
    expect(await acceptJoinResponse(joining.roster, response)).toBe(true);
    const { members, epoch: at } = joining.roster.view;
    expect(at).toBe(1);
    expect(members.get(cyd.peerId)).toEqual({
      peerId: cyd.peerId,
      role: 'observer',
      voter: false,
      noVoter: true,
      name: 'host-c',
      since: 1,
    });
    const { body } = joining.roster.chain.links[0]!.entry;
    expect(body.invitationId).toEqual(invitation.token.id);
  });

  test('works through a member that is not a voter', async () => {
    const { founder, member } = await pair();
    const invitation = await invite(founder);
    const response = await member.membership.serveJoin(buildRequest(invitation, cyd), cyd.peerId);
    expect(outcomeOf(response)).toBe('ok');
    for (const { roster } of [founder, member]) {
      expect(roster.view.statusOf(cyd.peerId)).toBe('member');
    }
  });

  test('is refused while no voter is reachable, and can be retried', async () => {
    const { net, founder, member } = await pair();
    const invitation = await invite(founder);
    net.cut.add(ada.peerId);
    const response = decodeMembershipResponse(
      await member.membership.serveJoin(buildRequest(invitation, cyd), cyd.peerId),
    );
    expect(response).toMatchObject({ ok: false, error: { code: 'PEER_UNREACHABLE' } });
    expect(isFinalRefusal('PEER_UNREACHABLE')).toBe(false);
    net.cut.clear();
    expect(
      outcomeOf(await member.membership.serveJoin(buildRequest(invitation, cyd), cyd.peerId)),
    ).toBe('ok');
  });

  test('may be repeated with the same invitation, without another entry', async () => {
    const { founder, member } = await pair();
    const invitation = await invite(founder);
    const request = buildRequest(invitation, cyd);
    const responses = await Promise.all([
      founder.membership.serveJoin(request, cyd.peerId),
      member.membership.serveJoin(request, cyd.peerId),
      founder.membership.serveJoin(buildRequest(invitation, cyd), cyd.peerId),
    ]);
    expect(responses.map(outcomeOf)).toEqual(['ok', 'ok', 'ok']);
    expect(founder.roster.view.epoch).toBe(2);
    // This holds even long after expiry, because the response may have been lost.
    founder.clock.advance(48 * HOUR);
    expect(outcomeOf(await founder.membership.serveJoin(request, cyd.peerId))).toBe('ok');
  });

  test('with one invitation at two members at once admits only one of two hosts', async () => {
    for (let round = 0; round < 5; round++) {
      const { founder, member } = await pair();
      const invitation = await invite(founder);
      const responses = await Promise.all([
        member.membership.serveJoin(buildRequest(invitation, cyd), cyd.peerId),
        founder.membership.serveJoin(buildRequest(invitation, dov), dov.peerId),
      ]);
      expect(responses.map(outcomeOf).sort()).toEqual(['INVITATION_USED', 'ok']);
      const { members } = founder.roster.view;
      expect([cyd, dov].filter((s) => members.has(s.peerId))).toHaveLength(1);
    }
  });

  test('works with hosts whose clocks are 10 minutes apart, either way', async () => {
    for (const skew of [-600_000, 600_000]) {
      const founder = await new Net().add(ada, testClock(Date.UTC(2026, 0, 1)));
      const invitation = await invite(founder);
      const { genesis, checkpoint } = invitation;
      const clock = testClock(Date.UTC(2026, 0, 1) + skew);
      const joining = await openNode(cyd, { genesis, checkpoint, clock });
      const response = await founder.membership.serveJoin(
        buildRequest(invitation, cyd),
        cyd.peerId,
      );
      expect(await acceptJoinResponse(joining.roster, response)).toBe(true);
    }
  });
});

describe('with an invitation for two hosts', () => {
  /** cyd joins with the first ticket. `ask` sends a request through a member that forwards it. */
  async function firstTicketUsed() {
    const election = new FakeElection();
    election.leader = ada.peerId;
    const net = new Net(election);
    const founder = await net.add(ada);
    await founder.roster.propose(admit(ben));
    const member = await net.add(ben, undefined, bytesOf(founder.roster.chain));
    const first = await invite(founder, { hosts: 2 });
    const second = { ...first, ...first.further[0] };
    const ask = async (ticket: typeof first, who: typeof cyd): Promise<string> =>
      outcomeOf(await member.membership.serveJoin(buildRequest(ticket, who), who.peerId));
    const logged = (text: string): readonly number[] =>
      [founder, member].map(({ lines }) => lines.filter((line) => line.includes(text)).length);
    expect(await ask(first, cyd)).toBe('ok');
    return { founder, first, second, ask, logged };
  }

  test('members warn about a used ticket only if no other ticket is left', async () => {
    const { first, second, ask, logged } = await firstTicketUsed();
    expect(await ask(first, dov)).toBe('INVITATION_USED');
    expect(await ask(second, dov)).toBe('ok');
    await vi.waitFor(() => expect(logged('a joining host tried a used ticket')).toEqual([1, 1]));
    expect(logged('INVITATION_USED')).toEqual([0, 0]);
    expect(await ask(first, eve)).toBe('INVITATION_USED');
    await vi.waitFor(() => expect(logged('INVITATION_USED')).toEqual([1, 1]));
  });

  test('a delayed request with the used ticket succeeds once the host has joined', async () => {
    const { founder, first, second, ask } = await firstTicketUsed();
    expect(await ask(second, dov)).toBe('ok');
    const before = founder.roster.view.epoch;
    expect(await ask(first, dov)).toBe('ok');
    expect(founder.roster.view.epoch).toBe(before);
  });

  test('a removed host is refused with a warning, although a ticket is left', async () => {
    const { founder, second, ask, logged } = await firstTicketUsed();
    await founder.roster.propose(remove(cyd));
    expect(await ask(second, cyd)).toBe('INVITATION_USED');
    await vi.waitFor(() => expect(logged('INVITATION_USED')).toEqual([1, 1]));
  });
});

describe('an invitation or join request is refused, with the reason in both logs, if it is', () => {
  const refused = async (host: Host, request: Uint8Array, remote: PeerId, code: string) => {
    const before = host.roster.view.epoch;
    const response = await host.membership.serveJoin(request, remote);
    expect(outcomeOf(response)).toBe(code);
    expect(host.roster.view.epoch).toBe(before);
    await vi.waitFor(() => {
      expect(host.lines.at(-1)).toContain('rejected a join or leave request');
      expect(host.lines.at(-1)).toContain(code);
    });
    const { roster } = await openNode(cyd);
    const error = await refusalOf(acceptJoinResponse(roster, response));
    expect([error.code, error.message === '']).toEqual([code, false]);
    return error;
  };

  test('expired by the clock of the voter', async () => {
    const founder = await new Net().add(ada);
    const invitation = await invite(founder);
    founder.clock.advance(HOUR + 1);
    const error = await refused(
      founder,
      buildRequest(invitation, cyd),
      cyd.peerId,
      'INVITATION_EXPIRED',
    );
    expect(error.why).toContain('2026-01-01T01:00:00');
    expect(isFinalRefusal(error.code)).toBe(true);
  });

  test('used, even by a host that was removed since', async () => {
    const founder = await new Net().add(ada);
    const invitation = await invite(founder);
    await founder.membership.serveJoin(buildRequest(invitation, cyd), cyd.peerId);
    await refused(founder, buildRequest(invitation, dov), dov.peerId, 'INVITATION_USED');
    await founder.roster.propose(remove(cyd));
    const error = await refused(
      founder,
      buildRequest(invitation, cyd),
      cyd.peerId,
      'INVITATION_USED',
    );
    expect(error.why).toContain('removed');
  });

  test('revoked', async () => {
    const founder = await new Net().add(ada);
    const invitation = await invite(founder);
    await founder.invitations.revoke(toHex(invitation.token.id).slice(0, 6));
    await refused(founder, buildRequest(invitation, cyd), cyd.peerId, 'INVITATION_REVOKED');
  });

  test('for another cluster', async () => {
    const founder = await new Net().add(ada);
    const other = await openNode(ada, { genesis: genesisOf('other') });
    const invitations = new InvitationStore({
      roster: other.roster,
      signer: ada,
      clock: other.clock,
      store: other.store.sub('invitations'),
      random: testRandom('other'),
    });
    const common = { role: 'persistent', noVoter: false, ttlMs: HOUR, hosts: 1 } as const;
    const options = { ...common, addresses };
    const foreign = parseInvitation((await invitations.issue(options)).text);
    await refused(founder, buildRequest(foreign, cyd), cyd.peerId, 'INVITATION_FOREIGN');
    // Relabelled with our cluster id, its signatures fail to verify.
    const outer = decodeCbor(buildRequest(foreign, cyd)) as object;
    const dressed = encodeCbor({ ...outer, clusterId: founder.roster.view.clusterId });
    await refused(founder, dressed, cyd.peerId, 'BAD_MESSAGE');
  });

  test('missing, malformed or too large', async () => {
    const founder = await new Net().add(ada);
    await refused(founder, new Uint8Array(0), cyd.peerId, 'BAD_MESSAGE');
    await refused(founder, new Uint8Array(100).fill(0xff), cyd.peerId, 'BAD_MESSAGE');
    await refused(founder, new Uint8Array(LIMITS.rosterFrameBytes + 1), cyd.peerId, 'BAD_MESSAGE');
  });

  test('presented by a host other than its author', async () => {
    const { founder, member } = await pair();
    const request = buildRequest(await invite(founder), cyd);
    await refused(founder, request, dov.peerId, 'INVALID_INVITATION');
    await refused(member, request, dov.peerId, 'INVALID_INVITATION');
  });

  test('signed by a member that is not a voter', async () => {
    const { founder } = await pair();
    const invitation = await invite(founder);
    const signedToken = signToken(ben, invitation.token);
    const error = await refused(
      founder,
      buildRequest({ ...invitation, signedToken }, cyd),
      cyd.peerId,
      'INVALID_INVITATION',
    );
    expect(error.why).toContain(ben.peerId);
  });

  test('signed by a non-member', async () => {
    const founder = await new Net().add(ada);
    const invitation = await invite(founder);
    const signedToken = signToken(eve, invitation.token);
    const request = buildRequest({ ...invitation, signedToken }, cyd);
    await refused(founder, request, cyd.peerId, 'INVALID_INVITATION');
  });

  test('changed to another role', async () => {
    const founder = await new Net().add(ada);
    const invitation = await invite(founder, { role: 'observer' });
    const signedToken = new Uint8Array(invitation.signedToken);
    const at = Buffer.from(signedToken).indexOf('observer');
    signedToken.set(Buffer.from('delegate'), at);
    const request = buildRequest({ ...invitation, signedToken }, cyd);
    await refused(founder, request, cyd.peerId, 'INVALID_INVITATION');
  });

  test('presented without the secret', async () => {
    const founder = await new Net().add(ada);
    const invitation = await invite(founder);
    const other = await invite(founder);
    const request = buildRequest({ ...invitation, secret: other.secret }, cyd);
    await refused(founder, request, cyd.peerId, 'INVALID_INVITATION');
  });

  test('presented with the proof of another host', async () => {
    const founder = await new Net().add(ada);
    const invitation = await invite(founder);
    const { clusterId } = founder.roster.view;
    // A forwarding member has the token and proof of cyd's request, and reuses them for dov.
    const proof = signerOfSecret(invitation.secret).seal(
      `bzzz/${clusterId}/join/1`,
      encodeCbor({ v: 1, id: invitation.token.id, peer: cyd.peerId }),
    );
    const envelope = dov.seal(
      `bzzz/${clusterId}/petition/1`,
      encodeCbor({ kind: 'join', token: invitation.signedToken, proof, have: 0 }),
    );
    const request = encodeCbor({ v: 1, clusterId, sealed: envelope });
    await refused(founder, request, dov.peerId, 'INVALID_INVITATION');
  });

  test('presented with a proof for another invitation', async () => {
    const founder = await new Net().add(ada);
    const invitation = await invite(founder);
    const token = { ...invitation.token, id: new Uint8Array(16).fill(5) };
    const { clusterId } = founder.roster.view;
    // Two tokens with the same key. Only an issuer can create these, by mistake or on purpose.
    const proof = signerOfSecret(invitation.secret).seal(
      `bzzz/${clusterId}/join/1`,
      encodeCbor({ v: 1, id: invitation.token.id, peer: cyd.peerId }),
    );
    const envelope = cyd.seal(
      `bzzz/${clusterId}/petition/1`,
      encodeCbor({ kind: 'join', token: signToken(ada, token), proof, have: 0 }),
    );
    const request = encodeCbor({ v: 1, clusterId, sealed: envelope });
    const error = await refused(founder, request, cyd.peerId, 'INVALID_INVITATION');
    expect(error.why).toContain('the proof is for a different invitation');
  });

  test('signed for this cluster but names another one', async () => {
    const founder = await new Net().add(ada);
    const invitation = await invite(founder);
    const { clusterId } = founder.roster.view;
    const token = { ...invitation.token, clusterId: genesisOf('other').clusterId };
    const signedToken = ada.seal(`bzzz/${clusterId}/invitation/1`, encodeCbor(token));
    const request = buildRequest({ ...invitation, signedToken }, cyd);
    const error = await refused(founder, request, cyd.peerId, 'INVALID_INVITATION');
    expect(error.why).toContain('the token is for a different cluster');
  });

  test('unknown to the voter that issued it', async () => {
    const founder = await new Net().add(ada);
    const invitation = await invite(founder);
    for (const key of founder.disk.keys()) {
      if (key.startsWith('invitations!')) founder.disk.delete(key);
    }
    await refused(founder, buildRequest(invitation, cyd), cyd.peerId, 'INVALID_INVITATION');
  });

  test('from a host that is a member already; the invitation stays valid', async () => {
    const { founder } = await pair();
    const invitation = await invite(founder);
    await refused(founder, buildRequest(invitation, ben), ben.peerId, 'CONFLICT');
    expect(
      outcomeOf(await founder.membership.serveJoin(buildRequest(invitation, cyd), cyd.peerId)),
    ).toBe('ok');
  });

  test('presented to a host that is not a member', async () => {
    const net = new Net();
    const founder = await net.add(ada);
    const other = await net.add(dov);
    const invitation = await invite(founder);
    await refused(other, buildRequest(invitation, cyd), cyd.peerId, 'NOT_A_MEMBER');
    expect(isFinalRefusal('NOT_A_MEMBER')).toBe(false);
  });

  test('forwarded by a non-member', async () => {
    const founder = await new Net().add(ada);
    const request = buildRequest(await invite(founder), cyd);
    const response = await founder.membership.serveForwarded(request, eve.peerId);
    expect(outcomeOf(response)).toBe('NOT_A_MEMBER');
    expect(founder.roster.view.epoch).toBe(0);
  });

  test('altered in any byte', async () => {
    const founder = await new Net().add(ada);
    const request = buildRequest(await invite(founder), cyd);
    for (let at = 0; at < request.length; at += 3) {
      const altered = new Uint8Array(request);
      altered[at]! ^= 0x10;
      expect(
        outcomeOf(await founder.membership.serveJoin(altered, cyd.peerId)),
        `byte ${at}`,
      ).not.toBe('ok');
    }
    expect(founder.roster.view.epoch).toBe(0);
    expect(outcomeOf(await founder.membership.serveJoin(request, cyd.peerId))).toBe('ok');
  });

  test('decided by a voter with a broken disk, which reveals no details', async () => {
    const founder = await new Net().add(ada);
    const request = buildRequest(await invite(founder), cyd);
    await founder.roster.close();
    founder.roster.propose = () => Promise.reject(new BzzzError('DISK_FAILED', 'EIO /secret/path'));
    const response = decodeMembershipResponse(
      await founder.membership.serveJoin(request, cyd.peerId),
    );
    expect(response).toMatchObject({ ok: false, error: { code: 'DISK_FAILED' } });
    expect(JSON.stringify(response)).not.toContain('/secret/path');
    expect(founder.lines.at(-1)).toContain('/secret/path');
  });
});

describe('the secret of an invitation', () => {
  test('appears in no request, log or stored data', async () => {
    const { founder, member } = await pair();
    const invitation = await invite(founder);
    const request = buildRequest(invitation, cyd);
    await member.membership.serveJoin(request, cyd.peerId);
    await member.membership.serveJoin(buildRequest(invitation, dov), dov.peerId);
    const secret = Buffer.from(invitation.secret);
    const storedBytes = [request, ...founder.disk.values(), ...member.disk.values()];
    for (const bytes of storedBytes) expect(Buffer.from(bytes).includes(secret)).toBe(false);
    const text = [...founder.lines, ...member.lines].join('\n');
    expect(text).not.toContain(secret.toString('hex'));
    expect(text).not.toContain(secret.toString('base64'));
  });
});

describe('a joining host', () => {
  test('rejects a roster that lacks the checkpoint of its invitation', async () => {
    const founder = await new Net().add(ada);
    await founder.roster.propose(admit(ben));
    const { genesis, checkpoint } = await invite(founder);
    expect(checkpoint.epoch).toBe(1);
    // The founder's key has also certified another history, which a peer now offers.
    const rival = chainWith([admit(dov), admit(cyd)]);
    const joining = await openNode(cyd, { genesis, checkpoint });
    const response = encodeCbor({ v: 1, ok: true, epoch: 2, entries: [...bytesOf(rival)] });
    expect((await refusalOf(acceptJoinResponse(joining.roster, response))).code).toBe(
      'ROSTER_FORK',
    );
    expect(joining.roster.view.epoch).toBe(0);
  });

  test('is not a member without the entry that admits it', async () => {
    const { roster } = await openNode(cyd);
    const empty = encodeCbor({ v: 1, ok: true, epoch: 9, entries: [] });
    expect(await acceptJoinResponse(roster, empty)).toBe(false);
  });

  test('gets the first entries with the response, and the rest from the roster exchange', async () => {
    const founder = await new Net().add(ada);
    for (let i = 0; i < 40; i++) {
      await founder.roster.propose(admit(ben));
      await founder.roster.propose(remove(ben));
    }
    const invitation = await invite(founder);
    const response = await founder.membership.serveJoin(buildRequest(invitation, cyd), cyd.peerId);
    const { roster } = await openNode(cyd);
    expect(await acceptJoinResponse(roster, response)).toBe(false);
    expect(roster.view.epoch).toBe(LIMITS.rosterEntriesPerFrame);
  });

  test('prints no control characters from a refusal', async () => {
    const { roster } = await openNode(cyd);
    const error = { code: 'CONFLICT', message: 'x\u001b]0;owned\u0007' };
    const response = encodeCbor({ v: 1, ok: false, error });
    expect((await refusalOf(acceptJoinResponse(roster, response))).code).toBe('BAD_MESSAGE');
  });

  test('with an invalid name gets an error before it sends anything', async () => {
    const invitation = await invite(await new Net().add(ada));
    expect(codeOf(() => buildRequest(invitation, cyd, { name: 'two words' }))).toBe('BAD_USAGE');
  });
});

describe('leaving the cluster', () => {
  test('a member is removed by a voter, and both know it', async () => {
    const { founder, member } = await pair();
    expect(await member.membership.leave()).toBe(2);
    for (const { roster } of [founder, member]) {
      expect(roster.view.statusOf(ben.peerId)).toBe('removed');
    }
    const { change } = founder.roster.chain.links[1]!.entry.body;
    expect(change).toEqual({ kind: 'remove', peer: ben.peerId, reason: 'left' });
    const again = refusalOf(runClock(member.clock, member.membership.leave()));
    expect((await again).code).toBe('NOT_A_MEMBER');
  });

  test('a member that is disconnected before the response learns the outcome from the roster', async () => {
    const { founder, member } = await pair();
    const serve = founder.membership.serveForwarded.bind(founder.membership);
    founder.membership.serveForwarded = async (request, from) => {
      await serve(request, from);
      member.clock.after(
        500,
        () => void member.roster.extend([founder.roster.chain.links[1]!.entry.bytes]),
      );
      throw new BzzzError('PEER_UNREACHABLE', 'the stream was closed');
    };
    expect(await runClock(member.clock, member.membership.leave())).toBe(2);
  });

  test('the only voter cannot leave', async () => {
    const { founder } = await pair();
    const error = await refusalOf(founder.membership.leave());
    expect([error.code, error.why]).toEqual(['REFUSED_BY_POLICY', expect.stringContaining('only')]);
  });

  test('a member cannot leave without a reachable voter', async () => {
    const { net, member } = await pair();
    net.cut.add(ada.peerId);
    const refusal = refusalOf(runClock(member.clock, member.membership.leave()));
    expect((await refusal).code).toBe('PEER_UNREACHABLE');
    expect(member.roster.status).toBe('member');
  });

  test('a leave request cannot be replayed or used to remove another member', async () => {
    const { founder } = await pair();
    const { clusterId } = founder.roster.view;
    const old = encodeLeave(clusterId, ben, { since: epoch(1), have: epoch(1) });
    expect(outcomeOf(await founder.membership.serveJoin(old, cyd.peerId))).toBe(
      'INVALID_INVITATION',
    );
    expect(outcomeOf(await founder.membership.serveForwarded(old, ben.peerId))).toBe('ok');
    await founder.roster.propose(admit(ben));
    expect(outcomeOf(await founder.membership.serveForwarded(old, ben.peerId))).toBe('CONFLICT');
    const forged = encodeLeave(clusterId, eve, { since: epoch(3), have: epoch(3) });
    expect(outcomeOf(await founder.membership.serveForwarded(forged, ben.peerId))).toBe(
      'NOT_A_MEMBER',
    );
    expect(founder.roster.view.statusOf(ben.peerId)).toBe('member');
  });
});
