/** Tests that a host checks its share against the key's current epoch. */
import { expect, it, onTestFinished } from 'vitest';
import { forever } from './cluster.ts';
import { entryAt, KeyFixture, key } from './key-fixture.ts';

it('checks a share against the latest epoch even if the caller has an older key entry', async () => {
  const { cluster, nodes } = await KeyFixture.start(3);
  onTestFinished(() => cluster.stop());
  const [a] = nodes;
  const before = entryAt(a);
  await a.party.changeKey({ key }, forever());
  expect(await a.party.kinds.dkg.context.shares.update(before)).toBe('active');
});
