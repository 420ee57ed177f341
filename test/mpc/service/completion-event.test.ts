/** Tests the completion event of a short signing session, which is signed after the response. */
import { expect, it, onTestFinished, vi } from 'vitest';
import type { SessionId } from '../../../src/base/brands.ts';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { forever, keyEverywhere, TestCluster } from './cluster.ts';

it('reaches the other members even if the host shuts down right after the response', async () => {
  const cluster = await TestCluster.start(4);
  onTestFinished(() => cluster.stop());
  const { party, deps } = cluster.node(0);
  const participants = cluster.nodes.slice(0, 3).map(({ peerId }) => peerId);
  await party.createKey({ name: 'pay', suite: 'ed25519', threshold: 2, participants }, forever());
  await keyEverywhere(cluster);
  const kindsOf = (sid: SessionId) => deps.sessions.ownEvents(sid).map(({ event }) => event.kind);
  const sign = async (text: string): Promise<SessionId> => {
    const request = { key: 'pay', message: utf8Bytes(text), fresh: false };
    return (await party.sign(request, forever())).sessionId as SessionId;
  };
  let sid = await sign('first');
  // A slow session reports its start, and its completion before the response.
  for (let i = 0; i < 200 && kindsOf(sid).includes('proposed'); i++) sid = await sign(`${i}`);
  expect(kindsOf(sid)).toEqual([]);

  await party.drain(0);
  await party.stop();
  expect(kindsOf(sid)).toEqual(['completed']);
  const { sessions } = cluster.node(3).deps;
  await vi.waitFor(() => expect(sessions.get(sid)?.view.state).toBe('completed'), 5_000);
});
