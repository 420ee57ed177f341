/** Gives the nodes of an in-process cluster recovery keys and passes. */
import type { PeerId } from '../../../src/base/brands.ts';
import { issuePass } from '../../../src/mpc/protection/pass.ts';
import { RecoveryKey } from '../../../src/mpc/protection/recovery-key.ts';
import { testRandom } from '../../support/world.ts';
import { clusterId, type TestNode } from './cluster.ts';

type RecoveryKeys = ReadonlyMap<PeerId, RecoveryKey>;

/** Sets a list of the `listed` hosts on each of `nodes`. A host always gets the same key. */
export async function protect(nodes: readonly TestNode[], listed = nodes): Promise<RecoveryKeys> {
  const keys = new Map(
    listed.map(({ peerId }) => [peerId, RecoveryKey.generate(testRandom(`recovery ${peerId}`))]),
  );
  const list = [...keys].map(([peerId, { recipient, passKey }]) => ({
    peerId,
    recipient,
    passKey,
  }));
  for (const { party } of nodes) await party.setRecoveryList(list);
  return keys;
}

export async function unlock({ peerId, deps }: TestNode, keys: RecoveryKeys): Promise<void> {
  const key = keys.get(peerId);
  if (key === undefined) throw new Error(`${peerId} has no recovery key`);
  const context = { clusterId, host: peerId, nowMs: deps.clock.wallMs() };
  const { pass, oneTimeSecret } = issuePass(key, context, deps.random);
  await deps.protection.unlock(pass, oneTimeSecret);
}
