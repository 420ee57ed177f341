/**
 * Enrollment by token when discovery is down: all daemons moved to ports that the others do not
 * know.
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type {
  EnrollmentView,
  JoinEnrollmentResponse,
  KeyView,
} from '../../src/mpc/api/responses.ts';
import { FAST_FALLBACK, healthOf } from '../support/backends.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { freePort } from '../support/free-port.ts';
import { steps } from '../support/pages.ts';

let cluster: Cluster;
beforeAll(async () => {
  cluster = await Cluster.start(3, FAST_FALLBACK);
  for (const node of cluster.nodes) await node.kill('SIGTERM');
  for (const node of cluster.nodes) {
    node.setEnv({ BZZZ_LISTEN: `/ip4/127.0.0.1/tcp/${await freePort()}` });
    await node.start();
  }
});
afterAll(() => cluster?.stop());

const connected = async (node: TestNode): Promise<number> => {
  const peers = await node.get<{ connected: boolean }[]>('/v1/peers');
  return peers.filter((peer) => peer.connected).length;
};

describe('when discovery is down', () => {
  it('key generation waits for hosts to join by token, and the key then signs', async () => {
    const [founder, second, third] = [cluster.node(0), cluster.node(1), cluster.node(2)];
    await until('discovery has failed', async () => {
      const { reason = '' } = await healthOf(founder, 'discovery');
      return reason.includes('cannot find 2 hosts through mDNS');
    });
    expect(await Promise.all(cluster.nodes.map(connected))).toEqual([0, 0, 0]);

    const [, ...create] = steps('network:gathering', { release: 'late' }).trim().split(' ');
    const created = founder.cli(create);
    const waiting = await until('the key waits', async () => {
      const [first] = await founder.get<EnrollmentView[]>('/v1/sessions/gatherings');
      // The enrollment is listed before its own host has been counted.
      return first !== undefined && first.have > 0 && first;
    });
    expect(waiting).toMatchObject({ name: 'late', need: 3, have: 1, joined: [] });
    for (const node of [second, third]) {
      const joined = await node.json<JoinEnrollmentResponse>(['session', 'join', waiting.token]);
      expect(joined).toMatchObject({ name: 'late', proposer: founder.peerId, need: 3 });
    }

    const { code, stderr } = await created;
    expect(code, stderr).toBe(0);
    expect(await founder.get('/v1/sessions/gatherings')).toEqual([]);
    // The enrolled hosts learned each other's addresses from the host that they joined.
    await cluster.meshed();
    await until('the key there', async () => {
      const key = await third.get<KeyView>('/v1/keys/late');
      return key.status === 'active';
    });
    const signed = await third.json<{ signature: string }>(['sign', 'late', '--message', 'moved']);
    const check = ['verify', 'late', '--message', 'moved', '--signature', signed.signature];
    expect((await second.cli(check)).code).toBe(0);
  });
});
