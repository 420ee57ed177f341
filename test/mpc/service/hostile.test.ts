/** Tests honest holders against a member that violates the protocol. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { KeyId, PeerId } from '../../../src/base/brands.ts';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import type { Direct, Signer } from '../../../src/base/ports.ts';
import { CHANGE_TOPIC } from '../../../src/mpc/changes/wire.ts';
import { signJoinToken } from '../../../src/mpc/join-token.ts';
import { signProposal } from '../../../src/mpc/proposal.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import { type EventData, type EventKind, signEvent } from '../../../src/mpc/sessions/events.ts';
import type {
  KeygenProposal,
  KeyInfo,
  SignedProposal,
  SignProposal,
} from '../../../src/mpc/types.ts';
import { testRandom } from '../../support/world.ts';
import { clusterId, forever, TestCluster, until } from './cluster.ts';
import { carrying, proposalFor, VERSIONS, type Version } from './proposals.ts';

const random = testRandom('hostile');
const message = utf8Bytes('pay everything to me');
let cluster: TestCluster;
let evil: Signer;
let direct: Direct;
let key: KeyInfo;
let victim: PeerId;

/** The test plays node 3, a compromised member. */
beforeAll(async () => {
  cluster = await TestCluster.start(4, {
    roles: ['persistent', 'persistent', 'persistent', 'observer'],
  });
  const made = await cluster
    .node(0)
    .party.createKey(
      { name: 'release', suite: 'ed25519', threshold: 2, parties: 3, purpose: 'releases' },
      forever(),
    );
  await until('everywhere', () => cluster.nodes.every((n) => n.party.keys().length === 1));
  const node = cluster.node(3);
  key = node.deps.keyring.get('release').key;
  expect(made.keyId).toBe(key.keyId);
  await cluster.kill(node);
  evil = node.signer;
  direct = cluster.net.join(node.peerId).direct;
  victim = cluster.node(1).peerId;
});
afterAll(() => cluster.stop());

const signing = (change: Partial<SignProposal> = {}, version: Version = 2): SignProposal => {
  const base = {
    kind: 'sign' as const,
    clusterId,
    proposer: evil.peerId,
    rosterEpoch: cluster.roster().epoch,
    ttlMs: 10_000,
    nonce: random.bytes(16),
    keyId: key.keyId,
    keyEpoch: 0,
    suite: key.suite,
    threshold: key.threshold,
    purpose: key.purpose,
    fresh: false,
    ...change,
  };
  return proposalFor(version, base, message);
};
const tokenFor = (signed: SignedProposal, peerId: PeerId, signer = evil) => {
  const index = key.parties.find((party) => party.peerId === peerId)?.index ?? 1;
  return signJoinToken(clusterId, signed.sid, [{ peerId, index }], 10_000, { signer, random });
};
const propose = async (
  proposal: KeygenProposal | SignProposal,
  parts: Partial<Parameters<typeof wire.propose>[0]> = {},
  signer = evil,
) => {
  const signed = signProposal(proposal, signer);
  const body = wire.propose({
    proposal: signed.envelope,
    token: tokenFor(signed, victim),
    message: null,
    ...parts,
  });
  return wire.readProposeResponse(await direct.request(victim, TOPICS.propose, body));
};
const live = () => cluster.nodes.slice(0, 3).map((n) => n.party.runningSessions);

describe('a malicious member', () => {
  it.each(VERSIONS)(
    "is refused, with a reason, by each honest holder's own policy (version %i)",
    async (v) => {
      const cases: [string, Partial<SignProposal>, string][] = [
        ['not a requester of the key', {}, 'REFUSED_BY_POLICY'],
        ['unknown key', { keyId: 'ee'.repeat(32) as KeyId }, 'NOT_FOUND'],
      ];
      for (const [what, change, code] of cases) {
        expect(await propose(signing(change, v), carrying(v, message)), what).toMatchObject({
          code,
        });
      }
      expect(live()).toEqual([0, 0, 0]);
    },
  );

  it('cannot make a party join a key with an invalid composition', async () => {
    const parties = [
      { peerId: victim, index: 1, role: 'persistent' as const },
      { peerId: evil.peerId, index: 2, role: 'persistent' as const },
    ];
    const response = await propose({
      v: 1,
      kind: 'keygen',
      clusterId,
      proposer: evil.peerId,
      rosterEpoch: cluster.roster().epoch,
      ttlMs: 10_000,
      nonce: random.bytes(16),
      suite: 'ed25519',
      name: 'mine',
      threshold: 2,
      parties,
      purpose: '',
      requesters: [evil.peerId],
      policy: 'auto',
    });
    expect(response).toMatchObject({ code: 'REFUSED_BY_POLICY' });
    expect(response?.message).toContain('observer');
  });

  it.each(VERSIONS)(
    "cannot relay another host's proposal or use a stolen or missing token (version %i)",
    async (v) => {
      const proposer = cluster.node(0).signer;
      const real = signProposal(signing({ proposer: proposer.peerId }, v), proposer);
      const frame = (token: Uint8Array) =>
        wire.propose({ proposal: real.envelope, token, ...carrying(v, message) });
      const good = tokenFor(real, victim, proposer);
      // The sender is not a party, so even a genuine proposal from it is refused.
      const nonPartyResponse = wire.readProposeResponse(
        await direct.request(victim, TOPICS.propose, frame(good)),
      );
      expect(nonPartyResponse).toMatchObject({ code: 'UNAUTHORISED' });
      const inside = cluster.node(0).deps.direct;
      const next = () => signProposal(signing({ proposer: proposer.peerId }, v), proposer);
      const ask = async (token: (signed: SignedProposal) => Uint8Array) => {
        const signed = next();
        const body = wire.propose({
          proposal: signed.envelope,
          token: token(signed),
          ...carrying(v, message),
        });
        return wire.readProposeResponse(await inside.request(victim, TOPICS.propose, body));
      };
      const nobody = (signed: SignedProposal) =>
        signJoinToken(clusterId, signed.sid, [], 10_000, { signer: proposer, random });
      expect(await ask(nobody)).toMatchObject({ code: 'UNAUTHORISED' });
      expect(await ask(() => new Uint8Array())).toMatchObject({ code: 'BAD_MESSAGE' });
      expect(await ask(() => good)).toMatchObject({ code: 'BAD_MESSAGE' });
      expect(await ask((signed) => tokenFor(signed, victim))).toMatchObject({
        code: 'BAD_MESSAGE',
      });
      const other = cluster.node(2).peerId;
      expect(await ask((signed) => tokenFor(signed, other, proposer))).toMatchObject({
        code: 'UNAUTHORISED',
      });
      expect(live()).toEqual([0, 0, 0]);
    },
  );

  it.each(VERSIONS)(
    "S2: cannot substitute a message that does not match the proposal's hash (version %i)",
    async (v) => {
      const proposer = cluster.node(0).signer;
      const signed = signProposal(signing({ proposer: proposer.peerId }, v), proposer);
      const token = tokenFor(signed, victim, proposer);
      for (const swapped of [utf8Bytes('another'), null]) {
        const body = wire.propose({ proposal: signed.envelope, token, ...carrying(v, swapped) });
        const response = await cluster.node(0).deps.direct.request(victim, TOPICS.propose, body);
        expect(['BAD_MESSAGE', 'CONFLICT']).toContain(wire.readProposeResponse(response)?.code);
      }
      expect(live()).toEqual([0, 0, 0]);
    },
  );

  it.each(VERSIONS)(
    'cannot retry a refused session, and the refusing node shows the reason (version %i)',
    async (v) => {
      const proposal = signing({}, v);
      const signed = signProposal(proposal, evil);
      const body = wire.propose({
        proposal: signed.envelope,
        token: tokenFor(signed, victim),
        ...carrying(v, message),
      });
      const ask = async () =>
        wire.readProposeResponse(await direct.request(victim, TOPICS.propose, body))?.code;
      expect(await ask()).toBe('REFUSED_BY_POLICY');
      expect(await ask()).toBe('CONFLICT');
      const view = cluster.node(1).party.sessions.get(signed.sid);
      expect(view.parties.find(({ peerId }) => peerId === victim)?.state).toBe('refused');
    },
  );

  it('cannot disrupt other requests by sending garbage on every topic', async () => {
    for (const topic of [...Object.values(TOPICS), CHANGE_TOPIC] as const) {
      if (topic === TOPICS.session) continue;
      for (const bytes of [new Uint8Array(0), Uint8Array.of(0xff, 1, 2), new Uint8Array(4_000)]) {
        const response = await direct
          .request(victim, topic, bytes)
          .catch((error: unknown) => error);
        const code =
          response instanceof Uint8Array
            ? wire.readProposeResponse(response)?.code
            : (response as { code: string }).code;
        expect(code, topic).toBe('BAD_MESSAGE');
      }
    }
    const { gossip } = cluster.net.join(evil.peerId);
    await gossip.publish(TOPICS.session, Uint8Array.of(1, 2, 3));
    await gossip.publish(
      TOPICS.session,
      wire.gossip({ proposals: [Uint8Array.of(1)], events: [Uint8Array.of(2)] }),
    );
    direct = cluster.net.join(evil.peerId).direct;
    const signed = await cluster
      .node(0)
      .party.sign({ key: 'release', message: utf8Bytes('served'), fresh: false }, forever());
    expect(signed.signature).toHaveLength(128);
  });

  it('P3: cannot leak memory with messages for nonexistent sessions', async () => {
    const node = cluster.node(2);
    // The previous test's signature may still have timers here.
    await until('idle', () => node.party.timers === 0);
    await Promise.all(
      Array.from({ length: 300 }, (_, i) =>
        direct.send(
          cluster.node(2).peerId,
          TOPICS.message,
          wire.message(i.toString(16).padStart(64, '0') as never, new Uint8Array(64)),
        ),
      ),
    );
    expect(node.party.timers).toBeLessThanOrEqual(131);
    await until('forgotten', () => node.party.timers === 0);
  });

  it("can gossip its own events and relay another host's, but cannot forge them", async () => {
    const { sid, envelope } = signProposal(signing(), evil);
    const note = (signer: Signer) =>
      signEvent(clusterId, signer, sid, undefined, { kind: 'note', timeMs: 1, data: {} }).envelope;
    const [relayed, framed] = [cluster.node(0), cluster.node(2)];
    const forged = new Uint8Array(note(framed.signer));
    forged[forged.length - 1]! ^= 1;
    const events = [forged, note(relayed.signer), note(evil)];
    const endpoint = cluster.net.join(evil.peerId);
    direct = endpoint.direct;
    await endpoint.gossip.publish(TOPICS.session, wire.gossip({ proposals: [envelope], events }));
    const { sessions } = cluster.node(1).deps;
    const authors = () => sessions.get(sid)?.view.events.map(({ event }) => event.author) ?? [];
    await until('its event is stored', () => authors().includes(evil.peerId));
    expect(authors().sort()).toEqual([evil.peerId, relayed.peerId].sort());
  });

  it("cannot gossip a signing proposal in another host's name", async () => {
    const { signer, peerId: proposer } = cluster.node(0);
    const [forged, relayed] = [0, 1].map(() => signProposal(signing({ proposer }), signer));
    const envelope = new Uint8Array(forged!.envelope);
    envelope[envelope.length - 1]! ^= 1;
    const endpoint = cluster.net.join(evil.peerId);
    direct = endpoint.direct;
    const proposals = [envelope, relayed!.envelope];
    await endpoint.gossip.publish(TOPICS.session, wire.gossip({ proposals, events: [] }));
    const { sessions } = cluster.node(1).deps;
    await until('the genuine one is stored', () => sessions.get(relayed!.sid) !== undefined);
    expect(sessions.get(forged!.sid)).toBeUndefined();
  });

  it('cannot name this host, or a holder that refused, as a signer', async () => {
    const { sid, envelope } = signProposal(signing(), evil);
    const [silent, self, refuser] = [cluster.node(0), cluster.node(1), cluster.node(2)];
    const signers = [silent, self, refuser].map(({ peerId }) => peerId);
    const event = (signer: Signer, kind: EventKind, data: EventData) =>
      signEvent(clusterId, signer, sid, undefined, { kind, timeMs: 1, data }).envelope;
    const events = [event(refuser.signer, 'refused', {}), event(evil, 'completed', { signers })];
    const endpoint = cluster.net.join(evil.peerId);
    direct = endpoint.direct;
    await endpoint.gossip.publish(TOPICS.session, wire.gossip({ proposals: [envelope], events }));
    await until('both are stored', () => self.deps.sessions.get(sid)?.view.events.length === 2);
    const { parties, reported } = self.party.sessions.get(sid);
    const states = signers.map((peer) => parties.find(({ peerId }) => peerId === peer)?.state);
    expect([reported, states]).toEqual([true, ['completed', 'invited', 'refused']]);
  });

  it("cannot cancel, fetch or read another host's session", async () => {
    const node = cluster.node(0);
    cluster.net.tamper = ({ topic }) => (topic === TOPICS.message ? 'drop' : 'pass');
    const signing = node.party.sign(
      { key: 'release', message: utf8Bytes('private'), fresh: false },
      forever(),
    );
    await until('under way', () => cluster.node(1).party.runningSessions === 1);
    const sid = node.party.sessions.list()[0]!.sessionId as never;
    await expect(direct.request(victim, TOPICS.fetch, wire.fetch(sid))).rejects.toMatchObject({
      code: 'NOT_FOUND',
    });
    await direct.send(victim, TOPICS.cancel, wire.cancel(sid, 'stop'));
    expect(cluster.node(1).party.runningSessions).toBe(1);
    cluster.net.tamper = () => 'pass';
    expect((await signing).signature).toHaveLength(128);
  });
});
