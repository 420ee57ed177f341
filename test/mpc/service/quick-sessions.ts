/** Makes signing sessions take their shortest path, however slow the machine is. */
import { onTestFinished, vi } from 'vitest';
import { SIGNING_TIMING, withRoundTrip } from '../../../src/mpc/protocols/sign/machine/timing.ts';
import { type TestCluster, until } from './cluster.ts';

const NEVER_MS = 60_000;

/** Fills the first host's nonce pool, and disables retries and slow-session reports for this test. */
export async function makeQuick(cluster: TestCluster, keyName: string): Promise<void> {
  for (const { party } of cluster.nodes) {
    const { latency } = party.kinds.sign.context;
    const spies = [
      vi.spyOn(latency, 'timing').mockReturnValue(withRoundTrip(SIGNING_TIMING, NEVER_MS)),
      vi.spyOn(latency, 'slowAfterMs').mockReturnValue(NEVER_MS),
    ];
    onTestFinished(() => {
      for (const spy of spies) spy.mockRestore();
    });
  }
  const { nonces, deps } = cluster.node(0).party.kinds.sign.context;
  const { key } = deps.keyring.get(keyName);
  nonces.fill(key);
  await until('the pool is filled', () => nonces.ready(key) > 0);
}
