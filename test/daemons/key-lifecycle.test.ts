/** The key lifecycle on real daemons: refresh, reshare, repair of a lost share and retirement. */
import { beforeAll, describe, expect, it } from 'vitest';
import { awaitPendingChange, withApprovals } from '../support/approvals.ts';
import { type Cluster, type TestNode, until } from '../support/cluster.ts';
import { loseShare } from '../support/lost-share.ts';
import { sharedCluster } from '../support/shared-cluster.ts';

interface Key {
  readonly keyId: string;
  readonly publicKey: string;
  readonly epoch: number;
  readonly threshold: number;
  readonly status: string;
  readonly address: string;
  readonly parties: readonly { readonly peerId: string }[];
}
interface Signed {
  readonly publicKey: string;
  readonly signers: readonly string[];
}

let cluster: Cluster;
beforeAll(async () => {
  cluster = await sharedCluster();
});

const peers = (nodes: readonly TestNode[]): string => nodes.map(({ peerId }) => peerId).join(',');
const show = (node: TestNode, name: string) => node.json<Key>(['key', 'show', name]);
const sign = (node: TestNode, name: string, message: string) =>
  node.json<Signed>(['sign', name, '--message', message]);
const shows = (nodes: readonly TestNode[], name: string, status: string, epoch: number) =>
  Promise.all(
    nodes.map((node) =>
      until(`${node.name} shows ${name} ${status} in epoch ${epoch}`, async () => {
        const now = await node.get<Key>(`/v1/keys/${name}`);
        return now.status === status && now.epoch === epoch ? now : undefined;
      }),
    ),
  );
/** Returns the pin of the certificate at a key's address, once a majority of replicas responds. */
const certificate = (node: TestNode, address: string): Promise<string> =>
  until(`${node.name} resolves ${address}`, async () => {
    const query = new URLSearchParams({ address });
    type Found = { readonly pin: string; readonly stale: boolean };
    const found = await node.get<Found>(`/v1/records/resolve?${query}`);
    return !found.stale && found.pin;
  });
/** Creates a key. Retries, because recently started hosts may not have been discovered yet. */
const create = (name: string, nodes: readonly TestNode[], threshold: number): Promise<Key> => {
  const requestArgs = ['--threshold', String(threshold), '--parties', String(nodes.length)];
  const [first] = nodes as [TestNode];
  return until(`key ${name}`, async () => {
    const args = ['key', 'create', name, ...requestArgs, '--participants', peers(nodes), '--json'];
    const ran = await first.cli(args);
    if (ran.code !== 0 && ran.code !== 5) throw new Error(ran.stderr);
    return ran.code === 0 ? (JSON.parse(ran.stdout) as Key) : undefined;
  });
};

describe('the holders of a key', () => {
  it('A2, K2: refresh a 2-of-3 key, restart its holders, and sign', async () => {
    const holders = cluster.nodes.slice(0, 3);
    const [a, b, c] = holders as [TestNode, TestNode, TestNode];
    const key = await create('fresh', holders, 2);
    await shows(holders, 'fresh', 'active', 0);
    // This host has no role in the key.
    const other = cluster.nodes[4] as TestNode;
    const first = await certificate(other, key.address);
    const fresh = await b.json<Key>(['key', 'refresh', 'fresh']);
    expect(fresh).toMatchObject({ keyId: key.keyId, publicKey: key.publicKey, epoch: 1 });
    await shows(holders, 'fresh', 'active', 1);
    expect((await sign(c, 'fresh', 'one')).publicKey).toBe(key.publicKey);
    const second = await until('the key record shows the new epoch', async () => {
      const found = await certificate(other, key.address);
      return found !== first && found;
    });
    for (const node of holders) await node.kill();
    for (const node of holders) await node.start();
    await shows(holders, 'fresh', 'active', 1);
    expect((await sign(a, 'fresh', 'two')).publicKey).toBe(key.publicKey);
    for (const node of cluster.nodes) {
      expect(await certificate(node, key.address), node.name).toBe(second);
    }
  });

  it('K2: reshare a 2-of-3 key to 3-of-3 with two new holders, and exclude the old ones', async () => {
    const old = cluster.nodes.slice(0, 3);
    const next = [...cluster.nodes.slice(3, 5), cluster.nodes[0] as TestNode];
    const [a, b] = old as [TestNode, TestNode];
    const key = await create('moving', old, 2);
    await shows(old, 'moving', 'active', 0);
    const requestArgs = ['--threshold', '3', '--participants', peers(next)];
    const asking = a.json<Key>(['key', 'reshare', 'moving', ...requestArgs]);
    const moved = await withApprovals(old, 'moving', asking);
    expect(moved).toMatchObject({ publicKey: key.publicKey, threshold: 3, epoch: 1 });
    await shows(next, 'moving', 'active', 1);
    await shows(old.slice(1), 'moving', 'public', 1);
    const refused = await b.cli(['sign', 'moving', '--message', 'x']);
    expect(refused.code).toBe(7);
    const [d] = next as [TestNode];
    const { signers } = await sign(d, 'moving', 'x');
    expect([...signers].sort()).toEqual(next.map(({ peerId }) => peerId).sort());
    expect((await show(d, 'moving')).parties).toHaveLength(3);
  });

  it('K1: repair a lost share and sign with it', async () => {
    const holders = cluster.nodes.slice(0, 3);
    const [a, b, c] = holders as [TestNode, TestNode, TestNode];
    const key = await create('repaired', holders, 2);
    await shows(holders, 'repaired', 'active', 0);
    await loseShare(c, key.keyId);
    await shows([c], 'repaired', 'lost', 0);
    const { warnings } = await c.get<{ warnings: string[] }>('/v1/status');
    expect(warnings.join()).toMatch(/the share of key repaired on n3 is missing/);
    await until('the others see it again', async () => {
      const ran = await a.cli(['key', 'repair', 'repaired', c.peerId]);
      return ran.code === 0 ? true : undefined;
    });
    await shows([c], 'repaired', 'active', 0);
    // With this holder down, signing needs the repaired share.
    await b.kill();
    const { publicKey, signers } = await sign(c, 'repaired', 'with the rebuilt share');
    expect(publicKey).toBe(key.publicKey);
    expect([...signers].sort()).toEqual([a.peerId, c.peerId].sort());
    await b.start();
  });

  it('retire a key, after which no holder signs, including one that was offline', async () => {
    const holders = cluster.nodes.slice(0, 3);
    const [a, b, c] = holders as [TestNode, TestNode, TestNode];
    await create('over', holders, 2);
    await shows(holders, 'over', 'active', 0);
    await c.kill();
    const rules = ['key', 'rules', 'over', '--max-rate', '9'];
    for (const { code, stderr } of await Promise.all([a.cli(rules), b.cli(rules)])) {
      expect(code, stderr).toBe(0);
      expect(stderr).toMatch(/warning: not confirmed by .+, which may still enforce the previous/);
    }
    expect(await a.json<Key>(['key', 'retire', 'over'])).toMatchObject({ status: 'retired' });
    const { sessionId } = await awaitPendingChange(b, 'over');
    await b.json(['session', 'approve', sessionId.slice(0, 16), '--yes', 'over']);
    await c.start();
    await shows(holders, 'over', 'retired', 0);
    for (const node of holders) {
      const ran = await node.cli(['sign', 'over', '--message', 'x']);
      expect(ran.code).toBe(7);
      expect(ran.stderr).toMatch(/was retired/);
    }
  });
});
