/** Fairness: one member writes as fast as it can while the others work normally. */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from 'vitest';
import type { PutResponse, ResolveResponse } from '../../src/schemas/schemas.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';

const at = (name: string | number): string => `ucxl://shared:notes@lab:many/${name}`;
const put = (node: TestNode, address: string, text: string): Promise<PutResponse> =>
  node.post('/v1/records/put', { address, bytes: text, encoding: 'utf8' });
const addressesOn = async (node: TestNode): Promise<string> => {
  const query = new URLSearchParams({ address: 'ucxl://any:notes@lab:many/**' });
  return JSON.stringify(
    (await node.get<{ found: object[] }>(`/v1/records/discover?${query}`)).found,
  );
};

it('a greedy writer is never refused, and other members are still served', async () => {
  const cluster = await Cluster.start(3);
  try {
    const [a, b, greedy] = [cluster.node(0), cluster.node(1), cluster.node(2)];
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
    let written = 0;
    const writers = Array.from({ length: 8 }, async (_, writer) => {
      for (let n = 0; !isOver; n++) {
        await put(greedy, at(`greedy-${writer}-${n}`), 'text');
        written++;
      }
    });
    await until('it has started', async () => written > 200);
    const during = await medianLatency('during');
    isOver = true;
    await Promise.all(writers);
    console.log(`${written} written; others: ${before} ms, then ${during} ms`);
    // The writer uses CPU time on the machine that all hosts share.
    expect(during).toBeLessThan(10 * before + 1_000);
    await until('all have the same', async () => {
      const [first, ...rest] = await Promise.all(cluster.nodes.map(addressesOn));
      return rest.every((found) => found === first);
    });
  } finally {
    await cluster.stop();
  }
});
