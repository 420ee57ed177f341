/** Write rate limiting: one member writes as fast as it can while the others work normally. */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from 'vitest';
import type { PutResponse, ResolveResponse } from '../../src/schemas/schemas.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { addPatchedDaemon, patchedLaunchOptions } from '../support/patched-daemon.ts';

const at = (name: string | number): string => `ucxl://shared:notes@lab:many/${name}`;
const put = (node: TestNode, address: string, text: string): Promise<PutResponse> =>
  node.post('/v1/records/put', { address, bytes: text, encoding: 'utf8' });
const addressesOn = async (node: TestNode): Promise<string> => {
  const query = new URLSearchParams({ address: 'ucxl://any:notes@lab:many/**' });
  return JSON.stringify(
    (await node.get<{ found: object[] }>(`/v1/records/discover?${query}`)).found,
  );
};

it('a greedy writer is throttled, and other members are still served', async () => {
  const launch = await patchedLaunchOptions();
  const cluster = await Cluster.start(2, {}, (i) => (i === 2 ? launch : undefined));
  try {
    const greedy = await addPatchedDaemon(cluster, 'small-burst.ts');
    const [a, b] = [cluster.node(0), cluster.node(1)];
    /** Returns the median time of a write on one host plus a read on the other, in ms. */
    const medianLatency = async (round: string): Promise<number> => {
      const times: number[] = [];
      for (let n = 0; n < 15; n++) {
        const began = performance.now();
        await put(a, at(`${round}-${n}`), 'text');
        const query = new URLSearchParams({ address: at(`${round}-${n}`) });
        await until('the other host has it', () =>
          b.get<ResolveResponse>(`/v1/records/resolve?${query}`),
        );
        times.push(performance.now() - began);
        await sleep(50);
      }
      return times.sort((x, y) => x - y)[7] ?? 0;
    };
    const before = await medianLatency('before');
    let isOver = false;
    let [written, refused] = [0, 0];
    const writers = Array.from({ length: 8 }, async (_, writer) => {
      for (let n = 0; !isOver; n++) {
        try {
          await put(greedy, at(`greedy-${writer}-${n}`), 'text');
          written++;
        } catch (thrown) {
          expect(thrown).toMatchObject({
            code: 'BUSY',
            message: expect.stringContaining('has exceeded the write rate limit'),
          });
          refused++;
        }
      }
    });
    await until('it is refused', async () => refused > 0);
    const during = await medianLatency('during');
    isOver = true;
    await Promise.all(writers);
    console.log(`${written} written, ${refused} refused; others: ${before} ms, then ${during} ms`);
    expect(written).toBeGreaterThanOrEqual(200);
    // A client that retries immediately still uses CPU time on the machine that all hosts share.
    expect(during).toBeLessThan(10 * before + 1_000);
    await until('all have the same', async () => {
      const [first, ...rest] = await Promise.all(cluster.nodes.map(addressesOn));
      return rest.every((found) => found === first);
    });
  } finally {
    await cluster.stop();
  }
});
