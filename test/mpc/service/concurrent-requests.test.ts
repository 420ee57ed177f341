/** Tests signing requests for which another host or client has already opened a session. */
import { afterEach, expect, it } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { TOPICS } from '../../../src/mpc/runtime/wire.ts';
import { forever, keyEverywhere, TestCluster, type TestNode, until } from './cluster.ts';

let cluster: TestCluster;
afterEach(() => cluster.stop());

it("S6: a request gets the running session's result even if it was not delivered here", async () => {
  cluster = await TestCluster.start(3);
  const [requester, late] = [cluster.node(0), cluster.node(2)];
  // Without preprocessing, all holders are contacted and so have the proposal.
  cluster.net.tamper = ({ topic }) => (topic === TOPICS.nonces ? 'drop' : 'pass');
  const key = { name: 'release', suite: 'ed25519', threshold: 2, parties: 3 };
  await requester.party.createKey(key, forever());
  await keyEverywhere(cluster);
  let isReported = false;
  cluster.net.tamper = ({ from, to, topic }) => {
    if (topic === TOPICS.nonces) return 'drop';
    if (from !== late.peerId && to !== late.peerId) return 'pass';
    const first = topic === TOPICS.propose && !isReported;
    isReported ||= first;
    return first ? 'pass' : 'drop';
  };
  const request = { key: 'release', message: utf8Bytes('once'), fresh: false };
  const signed = await requester.party.sign(request, forever());
  await until('the session runs there', () =>
    late.events.some(({ data }) => data.event === 'started'),
  );
  const again = await late.party.sign(request, forever());
  expect(again.signature).toBe(signed.signature);
  expect(late.events.map(({ kind }) => kind)).not.toContain('session.expired');
});

it("a request keeps its own deadline, however long the other host's session lasts", async () => {
  cluster = await TestCluster.start(3);
  const [stillWaiting, hasty] = [cluster.node(0), cluster.node(1)];
  const key = { name: 'release', suite: 'ed25519', threshold: 2, parties: 3 };
  await stillWaiting.party.createKey(key, forever());
  await keyEverywhere(cluster);
  const request = { key: 'release', message: utf8Bytes('once'), fresh: false };
  const release = cluster.holdSessions();
  const requester = stillWaiting.party.sign(request, forever());
  await until('the session runs there', () => hasty.party.runningSessions > 0);
  const late = hasty.party.sign({ ...request, timeoutMs: 200 }, forever());
  await expect(late).rejects.toMatchObject({ code: 'SESSION_EXPIRED' });
  release();
  expect((await requester).attempts).toBeGreaterThan(0);
});

it('S3: a request outlives the session of a client with a shorter deadline', async () => {
  cluster = await TestCluster.start(2);
  const [requester] = cluster.nodes as [TestNode];
  const key = { name: 'release', suite: 'ed25519', threshold: 2, parties: 2 };
  await requester.party.createKey(key, forever());
  await keyEverywhere(cluster);
  cluster.net.tamper = () => 'drop';
  const request = { key: 'release', message: utf8Bytes('once'), fresh: false };
  const hasty = requester.party.sign({ ...request, timeoutMs: 200 }, forever());
  const stillWaiting = requester.party.sign(request, forever());
  await expect(hasty).rejects.toMatchObject({ code: 'SESSION_EXPIRED' });
  cluster.net.tamper = () => 'pass';
  expect((await stillWaiting).signers).toHaveLength(2);
});

it('S3: a request outlives a client that disconnected before the session started', async () => {
  cluster = await TestCluster.start(2);
  const [requester, other] = cluster.nodes as [TestNode, TestNode];
  const key = { name: 'release', suite: 'ed25519', threshold: 2, parties: 2 };
  await requester.party.createKey(key, forever());
  await keyEverywhere(cluster);
  await cluster.kill(other);
  const request = { key: 'release', message: utf8Bytes('once'), fresh: false };
  const client = new AbortController();
  const gone = requester.party.sign(request, client.signal);
  const stays = requester.party.sign(request, forever());
  setTimeout(() => client.abort(), 50);
  await expect(gone).rejects.toMatchObject({ code: 'INTERRUPTED' });
  await cluster.boot(other);
  expect((await stays).signers).toHaveLength(2);
});
