/** The registry records at the well-known addresses of hosts. */
import { beforeAll, expect, it } from 'vitest';
import type { DiscoverResponse, ResolveResponse } from '../../src/schemas/schemas.ts';
import type { Cluster, TestNode } from '../support/cluster.ts';
import { sharedCluster } from '../support/shared-cluster.ts';

let cluster: Cluster;
beforeAll(async () => {
  cluster = await sharedCluster();
});

const resolve = (at: TestNode, address: string): Promise<ResolveResponse> =>
  at.json<ResolveResponse>(['resolve', address]);

it('every member resolves the announcement of each host', async () => {
  const [asked, other] = [cluster.node(1), cluster.node(4)];
  const own = await resolve(other, 'ucxl://self:node@lab:registry/self');
  expect(own).toMatchObject({ writer: other.peerId, source: 'local', stale: false });
  expect(own.address).toMatch(/^ucxl:\/\/n-[a-z2-7]{32}:node@lab:registry\/self$/);
  const heard = await resolve(asked, own.address);
  expect(heard).toMatchObject({ writer: other.peerId, stale: false, version: null });
  const found = await asked.json<DiscoverResponse>(['discover', 'ucxl://any:node@lab:registry/**']);
  const writers = found.found.map(({ writer }) => writer);
  expect(writers).toEqual(expect.arrayContaining(cluster.nodes.map(({ peerId }) => peerId)));
  const write = other.cli(['put', own.address, '-'], 'mine');
  expect((await write).stderr).toContain('is reserved for a built-in record (announcement)');
});
