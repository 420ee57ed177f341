/** Tests the completion event of a short signing session, which is signed after the response. */
import { expect, it, onTestFinished } from 'vitest';
import type { SessionId } from '../../../src/base/brands.ts';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { forever, keyEverywhere, TestCluster } from './cluster.ts';

it('is signed even if the host shuts down right after the response', async () => {
  const cluster = await TestCluster.start(3);
  onTestFinished(() => cluster.stop());
  const { party, deps } = cluster.node(0);
  await party.createKey({ name: 'pay', suite: 'ed25519', threshold: 2, parties: 3 }, forever());
  await keyEverywhere(cluster);
  // Warm up, because a slow session reports its completion before the response.
  for (let i = 0; i < 5; i++)
    await party.sign({ key: 'pay', message: utf8Bytes(`${i}`), fresh: false }, forever());
  const { sessionId } = await party.sign(
    { key: 'pay', message: utf8Bytes('last'), fresh: false },
    forever(),
  );
  await party.drain(0);
  expect(deps.sessions.ownEvents(sessionId as SessionId).map(({ event }) => event.kind)).toContain(
    'completed',
  );
});
