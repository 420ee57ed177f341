/**
 * Tests that fewer than t members cannot take over, change or retire a key by using stale, forged
 * or replayed data.
 */
import { ed25519 } from '@noble/curves/ed25519.js';
import { afterEach, expect, it } from 'vitest';
import { toHex, utf8Bytes } from '../../../src/base/bytes.ts';
import { encode } from '../../../src/base/codec.ts';
import { encodeCertificate, verifyCertificate } from '../../../src/mpc/certificate/certificate.ts';
import { createChange, signConsent, signDenial } from '../../../src/mpc/certificate/consents.ts';
import { CHANGE_TOPIC, decodeChanges, encodeChanges } from '../../../src/mpc/changes/wire.ts';
import { keyConfigOf } from '../../../src/mpc/key-config.ts';
import { signProposal } from '../../../src/mpc/proposal.ts';
import { pack, signMessage } from '../../../src/mpc/protocols/dkg/machine/messages.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import type { KeyInfo, Party, ReshareProposal } from '../../../src/mpc/types.ts';
import { amendCertificate } from '../../support/certificates.ts';
import type { SeenFrame } from '../../support/memory-net.ts';
import { deliverRetirement, signRetirement } from '../retirement-statement.ts';
import {
  type ClusterOptions,
  clusterId,
  forever,
  keyEverywhere,
  TestCluster,
  type TestNode,
  until,
} from './cluster.ts';

let cluster: TestCluster;
afterEach(() => cluster.stop());

const DAY_MS = 86_400_000;
const idsOf = (nodes: readonly TestNode[]) => nodes.map(({ peerId }) => peerId);
const soon = (ms: number) => new Promise((done) => setTimeout(done, ms));

/** Creates a key with threshold 2 on the first nodes and waits until every node knows it. */
async function startWithKey(
  count: number,
  holders: number,
  setup: ClusterOptions = { consents: () => false },
): Promise<TestNode[]> {
  cluster = await TestCluster.start(count, setup);
  const participants = idsOf(cluster.nodes.slice(0, holders));
  const keyRequest = { name: 'release', suite: 'ed25519', threshold: 2, participants };
  await cluster.node(0).party.createKey(keyRequest, forever());
  await keyEverywhere(cluster);
  return cluster.nodes;
}
const shareStatus = ({ party }: TestNode): string => {
  const { status, epoch } = party.key('release');
  return `${status} ${epoch}`;
};
/** Moves every host's wall clock forward. */
const later = (ms: number): void => {
  for (const { clock } of cluster.nodes) clock.wallMs = () => Date.now() + ms;
};

/** Makes a faulty host store an arbitrary certificate. */
const adopt = ({ deps }: TestNode, certificate: Uint8Array) =>
  deps.keyring.trust(verifyCertificate(certificate, clusterId).chain);

const inOrder = (nodes: readonly TestNode[]) =>
  [...nodes].sort((a, b) => (a.peerId < b.peerId ? -1 : 1));
const partiesOf = (nodes: readonly TestNode[]): readonly Party[] =>
  nodes.map(({ peerId }, i) => ({ peerId, index: i + 1, role: 'persistent' }));

/**
 * Forges a reshare in which two hosts give the key to themselves. They need no secret share,
 * because G, 2 G and 3 G lie on a line.
 */
function forgedLink(
  evil: readonly TestNode[],
  key: KeyInfo,
  of: Pick<ReshareProposal, 'keyEpoch' | 'previous' | 'removed'>,
) {
  const { signer, peerId: proposer } = evil[0] as TestNode;
  const group = ed25519.Point.fromBytes(key.groupKey);
  const outcome = {
    groupKey: key.groupKey,
    commitments: [key.groupKey, key.groupKey],
    verifyingShares: [group.multiply(2n).toBytes(), group.multiply(3n).toBytes()],
  };
  const proposal: ReshareProposal = {
    v: 1,
    kind: 'reshare',
    clusterId,
    proposer,
    suite: 'ed25519',
    ttlMs: 1_000,
    rosterEpoch: cluster.roster().epoch,
    keyId: key.keyId,
    ...of,
    nonce: new Uint8Array(16).fill(of.keyEpoch + 1),
    threshold: 2,
    parties: partiesOf(evil),
    dealers: idsOf(evil),
    witnesses: [],
    requesters: idsOf(evil),
  };
  const signed = signProposal(proposal, signer);
  const consents = { v: 1, sid: signed.sid, keyId: key.keyId, ...outcome } as const;
  const statement = { ...consents, transcript: new Uint8Array(32) } as never;
  const link = encodeCertificate(
    signed.envelope,
    evil.map((node) => signMessage(clusterId, node.signer, 'statement', statement)),
  );
  return { sealed: signed, link };
}

it('former holders cannot replace epochs that they do not know', async () => {
  const nodes = await startWithKey(5, 3, {});
  const [x, y, c] = nodes as [TestNode, TestNode, TestNode];
  const { certificate, linkHash: hash, key } = x.deps.keyring.get('release');
  const now = nodes.slice(2);
  const keyRequest = { key: 'release', threshold: 2, participants: idsOf(now), timeoutMs: 15_000 };
  await c.party.changeKey(keyRequest, forever());
  await c.party.changeKey({ key: 'release', timeoutMs: 15_000 }, forever());
  await until('epoch 2', () => nodes.every(({ party }) => party.key('release').epoch === 2));
  await until('shares', () => now.every((node) => shareStatus(node) === 'active 2'));

  const evil = inOrder([x, y]);
  const parties = partiesOf(evil);
  const link = (keyEpoch: number, previous: Uint8Array, removed: readonly TestNode[]) =>
    forgedLink(evil, key, { keyEpoch, previous, removed: idsOf(removed) }).link;
  const change = createChange(key, 0, { ...keyConfigOf(key), parties, requesters: idsOf(evil) });
  const consents = evil.map(
    ({ signer }) => signConsent(change.id, Date.now(), clusterId, signer).envelope,
  );
  const forged = encode({
    v: 3,
    links: [certificate, link(0, hash, [c]), link(98, new Uint8Array(32), [])],
    changes: [{ body: change.body, consents }],
  });
  expect((await adopt(x, forged)).key.epoch).toBe(99);
  for (const node of now) node.party.peerConnected(x.peerId);
  const hasReported = ({ events }: TestNode): boolean =>
    events.some(({ kind }) => kind === 'key.conflict');
  await until('all report the conflict', () => now.every(hasReported));
  expect(now.map(shareStatus)).toEqual(now.map(() => 'active 2'));
});

it('a holder that was left out keeps its share even after receiving the new certificate', async () => {
  const [x, y, c] = (await startWithKey(3, 3)) as [TestNode, TestNode, TestNode];
  const { certificate, linkHash: hash, key } = x.deps.keyring.get('release');
  const left = { keyEpoch: 0, previous: hash, removed: [c.peerId] };
  const { sealed: signed, link } = forgedLink(inOrder([x, y]), key, left);
  await adopt(x, encode({ v: 2, links: [certificate, link] }));
  // Proposing the session to the holder makes it accept messages for that session.
  const body = wire.propose({ proposal: signed.envelope, token: new Uint8Array(), message: null });
  await x.deps.direct.request(c.peerId, TOPICS.propose, body);
  const sent = wire.message(signed.sid, pack('certificate', link));
  await x.deps.direct.send(c.peerId, TOPICS.message, sent);
  await until('c reports the conflict', () => c.events.some(({ kind }) => kind === 'key.conflict'));
  expect(shareStatus(c)).toBe('active 0');
});

it('a consent that is older than a day cannot retire a key', async () => {
  const [a, b, m] = (await startWithKey(3, 3)) as [TestNode, TestNode, TestNode];
  await a.party.retireKey({ key: 'release' });
  await until('b is asked', () => b.party.key('release').changes !== undefined);
  const heard = cluster.net.frames
    .filter(({ topic, from }) => topic === CHANGE_TOPIC && from === a.peerId)
    .flatMap(({ body }) => decodeChanges(body).flatMap(({ consents }) => consents));
  await a.party.startKey('release');
  later(300 * DAY_MS);
  const { key, changeCount: changes, certificate } = m.deps.keyring.get('release');
  const { id, body } = createChange(key, changes, null);
  const own = signConsent(id, Date.now() + 300 * DAY_MS, clusterId, m.signer).envelope;
  const agreed = { body, consents: [heard[0] as Uint8Array, own] };
  await adopt(m, amendCertificate(certificate, agreed, clusterId));
  for (const node of [a, b]) node.party.peerConnected(m.peerId);
  const seesEnd = ({ party }: TestNode) => party.key('release').conflicts?.[0]?.terms === null;
  await until('both report the conflict', () => [a, b].every(seesEnd));
  expect([a, b].map(shareStatus)).toEqual(['active 0', 'active 0']);
});

it('an expired consent to new holders does not let them take the key', async () => {
  const [a, b, faulty, outsider] = (await startWithKey(4, 3)) as [
    TestNode,
    TestNode,
    TestNode,
    TestNode,
  ];
  const { certificate, linkHash: hash, key } = a.deps.keyring.get('release');
  const evil = inOrder([faulty, outsider]);
  const { id, body } = createChange(key, 0, {
    ...keyConfigOf(key),
    parties: partiesOf(evil),
    requesters: idsOf(evil),
  });
  const consents = [a, faulty].map(
    ({ signer }) => signConsent(id, Date.now() - 300 * DAY_MS, clusterId, signer).envelope,
  );
  const { link } = forgedLink(evil, key, { keyEpoch: 0, previous: hash, removed: idsOf([a, b]) });
  const forged = encode({ v: 3, links: [certificate, link], changes: [{ body, consents }] });
  for (const { deps } of [a, b]) {
    expect((await deps.keyring.add(forged, { from: faulty.peerId })).added).toBe(false);
  }
  expect([a, b].map(shareStatus)).toEqual(['active 0', 'active 0']);
});

it("starting a key again withdraws the operator's consent to retire it", async () => {
  const [a, b] = (await startWithKey(3, 3)) as [TestNode, TestNode];
  await a.party.retireKey({ key: 'release' });
  await until('b is asked', () => b.party.key('release').changes !== undefined);
  await a.party.startKey('release');
  const id = b.party.key('release').changes?.[0]?.sessionId ?? '';
  const consents = () => b.party.sessions.get(id).parties.find(({ peerId }) => peerId === a.peerId);
  await until('b knows that a withdrew its consent', () => consents()?.state === 'denied');
  await b.party.sessions.approve(id);
  await soon(200);
  expect([a, b].map(shareStatus)).toEqual(['active 0', 'active 0']);
});

it('a denied change can be requested again', async () => {
  const [a, b, c] = (await startWithKey(3, 3)) as [TestNode, TestNode, TestNode];
  const isPending = () => [b, c].every(({ party }) => party.key('release').changes !== undefined);
  const ask = () =>
    a.party.changeRules(
      { key: 'release', limits: { perMinute: 77 }, timeoutMs: 20_000 },
      forever(),
    );
  const first = expect(ask()).rejects.toThrow(/was not changed/);
  await until('the change is pending', isPending);
  const id = b.party.key('release').changes?.[0]?.sessionId ?? '';
  for (const { party } of [b, c]) await party.sessions.deny(id, 'not today');
  await first;
  await until('over', () =>
    [b, c].every(({ party }) => party.key('release').changes === undefined),
  );
  const second = ask();
  await until('the change is pending again', isPending);
  await b.party.sessions.approve(id);
  expect((await second).limits).toEqual({ perMinute: 77 });
});

it('changes that have already ended on arrival are neither stored nor forwarded', async () => {
  const [a, b, m] = (await startWithKey(4, 3)) as [TestNode, TestNode, TestNode];
  const { key } = m.deps.keyring.get('release');
  const changeMessage = (perMinute: number, isOpen: boolean): Uint8Array => {
    const { id, body } = createChange(key, 0, { ...keyConfigOf(key), limits: { perMinute } });
    const no = { change: id, timeMs: Date.now(), reason: '' };
    const denials = (isOpen ? [] : [m, b]).map(
      ({ signer }) => signDenial(no, clusterId, signer).envelope,
    );
    return encodeChanges([{ body, consents: [], denials }]);
  };
  const passedOn = () =>
    cluster.net.frames.filter(({ from, topic }) => from === a.peerId && topic === CHANGE_TOPIC);
  for (let n = 1; n <= 20; n++) {
    await m.deps.direct.request(a.peerId, CHANGE_TOPIC, changeMessage(n, false));
  }
  await soon(100);
  expect(passedOn()).toEqual([]);
  expect([...a.disk.keys()].filter((row) => row.startsWith('changes!'))).toEqual([]);
  // Only four changes stay open, and a rejected one does not hide the others.
  for (let n = 30; n <= 40; n++)
    await m.deps.direct.request(a.peerId, CHANGE_TOPIC, changeMessage(n, true));
  expect(a.party.key('release').changes).toHaveLength(4);
  const { body, id } = createChange(key, 0, { ...keyConfigOf(key), limits: { perMinute: 77 } });
  const yes = signConsent(id, Date.now(), clusterId, b.signer).envelope;
  const junk = decodeChanges(changeMessage(50, true));
  const mixed = encodeChanges([...junk, { body, consents: [yes], denials: [] }]);
  await m.deps.direct.request(a.peerId, CHANGE_TOPIC, mixed);
  expect(a.party.key('release').changes?.map(({ sessionId }) => sessionId)).toContain(id);
});

it('a stopped key no longer signs, even in a running session', async () => {
  const [a, b] = (await startWithKey(2, 2)) as [TestNode, TestNode];
  const held: SeenFrame[] = [];
  let isHolding = true;
  cluster.net.tamper = (frame) => {
    if (!isHolding || frame.from !== a.peerId || frame.topic !== TOPICS.message) return 'pass';
    held.push(frame);
    return 'drop';
  };
  const message = utf8Bytes('x');
  const request = { key: 'release', message, fresh: false, timeoutMs: 3_000 };
  const outcome = a.party.sign(request, forever()).then(
    () => 'signed',
    () => 'not signed',
  );
  await until('b takes part', () => held.length > 0 && b.party.runningSessions > 0);
  await b.party.stopKey('release');
  isHolding = false;
  for (const frame of held) cluster.net.inject({ ...frame, to: b.peerId });
  expect(await outcome).toBe('not signed');
});

it('a stopped key does not sign a request that was admitted earlier', async () => {
  const [a, b] = (await startWithKey(2, 2)) as [TestNode, TestNode];
  const disk = Promise.withResolvers<void>();
  let isLooking = false;
  cluster.records.beforeLocalRead = (name) => {
    if (name !== b.name) return Promise.resolve();
    isLooking = true;
    return disk.promise;
  };
  const request = { key: 'release', message: utf8Bytes('x'), fresh: false, timeoutMs: 2_000 };
  const outcome = a.party.sign(request, forever()).then(
    () => 'signed',
    () => 'not signed',
  );
  await until('b looks for a result', () => isLooking);
  await b.party.stopKey('release');
  disk.resolve();
  expect(await outcome).toBe('not signed');
});

it('repeating a command signs only one consent', async () => {
  const [a] = (await startWithKey(3, 3)) as [TestNode];
  const rules = { key: 'release', limits: { perMinute: 77 }, timeoutMs: 1 } as const;
  for (let i = 0; i < 5; i++) await a.party.changeRules(rules, forever()).catch(() => {});
  const consents = cluster.net.frames
    .filter(({ topic, from }) => topic === CHANGE_TOPIC && from === a.peerId)
    .flatMap(({ body }) => decodeChanges(body).flatMap(({ consents }) => consents));
  // Each new consent would need a later timestamp, and other hosts ignore future timestamps.
  expect(new Set(consents.map(toHex)).size).toBe(1);
});

it("one host's retirement statement prompts the other operators only once", async () => {
  const [a, b, c] = (await startWithKey(3, 3)) as [TestNode, TestNode, TestNode];
  const statement = signRetirement(a.deps.keyring.get('release'), Date.now(), clusterId, a.signer);
  const isPending = () => [b, c].every(({ party }) => party.key('release').changes !== undefined);
  for (const node of [b, c]) await deliverRetirement(a, node, statement);
  await until('the change is pending', isPending);
  const id = b.party.key('release').changes?.[0]?.sessionId ?? '';
  for (const { party } of [b, c]) await party.sessions.deny(id, 'it is in use');
  await until('over', () => b.party.key('release').changes === undefined);
  await deliverRetirement(a, b, statement);
  expect(b.party.key('release').changes).toBeUndefined();
});

it('a change older than a day prompts no operator, even if a host still sends it', async () => {
  const [a, , m] = (await startWithKey(3, 3)) as [TestNode, TestNode, TestNode];
  const { key } = m.deps.keyring.get('release');
  const changeMessage = (perMinute: number, timeMs: number): Uint8Array => {
    const { id, body } = createChange(key, 0, { ...keyConfigOf(key), limits: { perMinute } });
    const yes = signConsent(id, timeMs, clusterId, m.signer).envelope;
    return encodeChanges([{ body, consents: [yes], denials: [] }]);
  };
  await m.deps.direct.request(
    a.peerId,
    CHANGE_TOPIC,
    changeMessage(1, Date.now() - DAY_MS - 1_000),
  );
  expect(a.party.key('release').changes).toBeUndefined();
  await m.deps.direct.request(a.peerId, CHANGE_TOPIC, changeMessage(2, Date.now()));
  expect(a.party.key('release').changes).toHaveLength(1);
});

it('a host cannot exceed its quota of changes by denying its own', async () => {
  const [a, m] = (await startWithKey(2, 2)) as [TestNode, TestNode];
  const ask = async (perMinute: number): Promise<string> => {
    const rules = { key: 'release', limits: { perMinute }, timeoutMs: 1 };
    const code = await m.party.changeRules(rules, forever()).catch(({ code }) => code);
    // With two holders, the requester's own denial ends the change.
    const id = m.party.key('release').changes?.[0]?.sessionId;
    if (id !== undefined) await m.party.sessions.deny(id, '');
    return code;
  };
  const codes: string[] = [];
  for (let n = 1; n <= 8; n++) codes.push(await ask(n));
  expect(codes.slice(4)).toEqual(['BUSY', 'BUSY', 'BUSY', 'BUSY']);
  await soon(100);
  const opened = a.events.filter(
    ({ kind, data }) => kind === 'key.change' && data.state === 'open',
  );
  expect(new Set(opened.map(({ data }) => data.sessionId)).size).toBe(4);
});
