/** Key changes need the consent of the holders. These tests drive real daemons through the CLI. */
import { beforeAll, describe, expect, it } from 'vitest';
import { awaitPendingChange, changesOf } from '../support/approvals.ts';
import { type TestNode, until } from '../support/cluster.ts';
import { sharedCluster } from '../support/shared-cluster.ts';

interface Key {
  readonly keyId: string;
  readonly publicKey: string;
  readonly epoch: number;
  readonly threshold: number;
  readonly status: string;
  readonly policy: string;
  readonly requesters: readonly string[];
}

let nodes: [TestNode, TestNode, TestNode, TestNode, TestNode];
beforeAll(async () => {
  const cluster = await sharedCluster();
  nodes = cluster.nodes.slice(0, 5) as typeof nodes;
});

const peers = (who: readonly TestNode[]): string => who.map(({ peerId }) => peerId).join(',');
const create = async (name: string, holders: readonly TestNode[], more: readonly string[] = []) => {
  const requestArgs = ['--threshold', '3', '--participants', peers(holders), ...more];
  const key = await (holders[0] as TestNode).json<Key>(['key', 'create', name, ...requestArgs]);
  await shows(nodes, name, ({ epoch, status }) => epoch === 0 && status !== 'pending');
  return key;
};
const shows = (who: readonly TestNode[], name: string, is: (key: Key) => boolean) =>
  Promise.all(
    who.map((node) =>
      until(`${node.name} sees ${name} so`, async () =>
        is(await node.get<Key>(`/v1/keys/${name}`)),
      ),
    ),
  );
const approve = async (node: TestNode, key: string): Promise<void> => {
  const { sessionId } = await awaitPendingChange(node, key);
  const ran = await node.cli(['session', 'approve', sessionId.slice(0, 16), '--yes', key]);
  expect(ran.code, ran.stderr).toBe(0);
};
const sign = (node: TestNode, name: string, text: string) =>
  node.cli(['sign', name, '--message', text]);

describe('an attempted key takeover', () => {
  it('by two holders of a 3-of-5 key does not give them control', async () => {
    await create('contested', nodes);
    const [a, b, , x, y] = nodes;
    const requestArgs = ['--threshold', '2', '--participants', peers([x, y]), '--timeout', '15s'];
    const taking = x.cli(['key', 'reshare', 'contested', ...requestArgs]);
    await approve(y, 'contested');
    const ran = await taking;
    expect([ran.code, ran.stdout]).toEqual([6, '']);
    expect(ran.stderr).toMatch(
      /waiting for approval from n1, n2 or n3; approvers run: bzzz session approve [0-9a-f]{16}/,
    );
    const { epoch, threshold } = await a.json<Key>(['key', 'show', 'contested']);
    expect([epoch, threshold]).toEqual([0, 3]);
    expect((await sign(b, 'contested', 'ours')).code).toBe(0);
    // Three denials reject the change permanently.
    for (const node of nodes.slice(0, 3)) {
      const { sessionId } = await awaitPendingChange(node, 'contested');
      const no = await node.cli(['session', 'deny', sessionId, '--reason', 'never']);
      expect(no.code, no.stderr).toBe(0);
    }
    await until('it is over', async () => (await changesOf(x, 'contested')).length === 0);
  });

  it('by a requester without a share fails', async () => {
    const [a, b, c, r, m] = nodes;
    await create('lent', [a, b, c], ['--requester', r.peerId]);
    const requestArgs = ['--threshold', '2', '--participants', peers([r, m]), '--timeout', '3s'];
    expect((await r.cli(['key', 'reshare', 'lent', ...requestArgs])).code).toBe(6);
    for (const node of [a, b, c]) {
      expect(await node.json<Key>(['key', 'show', 'lent'])).toMatchObject({
        status: 'active',
        epoch: 0,
      });
    }
    expect((await sign(r, 'lent', 'what it may')).code).toBe(0);
    // It cannot retire the key either: the key stays active on the holders.
    expect((await r.cli(['key', 'retire', 'lent'])).code).toBe(0);
    expect((await a.json<Key>(['key', 'show', 'lent'])).status).toBe('active');
    // Leave no pending approval in the shared cluster. The key needs all three holders.
    for (const { sessionId } of await changesOf(a, 'lent')) {
      await a.post(`/v1/sessions/${sessionId}/deny`);
    }
  });
});

describe('a key change that the holders approve', () => {
  it('reshares the key even if the requesting host is killed', async () => {
    const [a, b, c, d, e] = nodes;
    const { publicKey } = await create('handed-over', [a, b, c, d]);
    const requestArgs = ['--threshold', '2', '--participants', peers([b, c, e])];
    const asking = a.cli(['key', 'reshare', 'handed-over', ...requestArgs]);
    await approve(b, 'handed-over');
    const { sessionId } = await awaitPendingChange(c, 'handed-over');
    const list = await c.cli(['session', 'ls']);
    expect(list.stdout).toContain(
      `pending approval: bzzz session approve ${sessionId.slice(0, 16)}`,
    );
    expect(list.stdout).toMatch(/holders +2 of n2, n3, n5; was 3 of n1, n2, n3, n4/);
    expect(list.stdout).toMatch(new RegExp(`new holder +n5 ${e.peerId}\n`));
    await a.kill();
    expect((await asking).code).not.toBe(0);
    await approve(c, 'handed-over');
    await shows(
      [b, c, e],
      'handed-over',
      ({ status, epoch }) => status === 'active' && epoch === 1,
    );
    const signed = await e.json<{ publicKey: string }>(['sign', 'handed-over', '--message', 'x']);
    expect(signed.publicKey).toBe(publicKey);
    await a.start();
    await shows([a, d], 'handed-over', ({ status, epoch }) => status === 'public' && epoch === 1);
  });

  it('applies new rules on every host, including one that was down', async () => {
    const [a, b, c, d, e] = nodes;
    await create('ruled', [a, b, c, d]);
    const asking = a.cli([
      'key',
      'rules',
      'ruled',
      '--requester',
      `n5,${a.peerId}`,
      '--policy',
      'auto',
    ]);
    await awaitPendingChange(d, 'ruled');
    await d.kill();
    await approve(b, 'ruled');
    await approve(c, 'ruled');
    const ran = await asking;
    expect(ran.code, ran.stderr).toBe(0);
    await shows([e], 'ruled', ({ requesters }) => requesters.includes(e.peerId));
    expect((await sign(e, 'ruled', 'mine')).code).toBe(0);
    await d.start();
    await shows([b, d], 'ruled', ({ requesters }) => requesters.includes(e.peerId));
    expect((await sign(b, 'ruled', 'no more')).code).toBe(7);
  });

  it('stops a key on one host immediately, and retires it with the other holders', async () => {
    const [a, b, c, d] = nodes;
    await create('stoppable', [a, b, c, d]);
    expect((await a.json<Key>(['key', 'stop', 'stoppable'])).status).toBe('stopped');
    const refused = await sign(a, 'stoppable', 'x');
    expect([refused.code, refused.stderr]).toEqual([
      7,
      expect.stringContaining('bzzz key start stoppable'),
    ]);
    expect((await sign(b, 'stoppable', 'x')).code).toBe(0);
    expect((await a.json<Key>(['key', 'start', 'stoppable'])).status).toBe('active');
    const retired = await b.cli(['key', 'retire', 'stoppable']);
    expect(retired.stderr).toMatch(
      /retiring it requires approval from other holders\nwaiting for approval from any 2 of n1, n3 and n4; approvers run: bzzz session approve/,
    );
    await approve(a, 'stoppable');
    await approve(c, 'stoppable');
    await shows(nodes, 'stoppable', ({ status }) => status === 'retired');
  });
});
