/** `leave` and `roster remove` with real daemons, under load and with faulty hosts. */
import { randomBytes } from 'node:crypto';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { rosterOf } from '../support/election.ts';

let cluster: Cluster;
beforeAll(async () => {
  cluster = await Cluster.start(4);
});
afterAll(() => cluster.stop());

const at = (path: string): string => `ucxl://shared:files@lab:root/${path}`;
const put = (node: TestNode, path: string, bytes: Buffer): Promise<unknown> =>
  node.post('/v1/records/put', { address: at(path), bytes: bytes.toString('hex'), ack: 'local' });

async function read(node: TestNode, path: string): Promise<string> {
  const query = { address: at(path) };
  return (await node.control(30_000).invoke('GET /v1/records/get', { query })).bytes;
}

it('a busy host leaves past a frozen member, and no write that it acknowledged is lost', async () => {
  const { members } = await rosterOf(cluster.founder);
  const isVoter = (node: TestNode): boolean =>
    members.some(({ peerId, voter }) => voter && peerId === node.peerId);
  const frozen = cluster.nodes.find((node) => !isVoter(node))!;
  const leaver = cluster.nodes.findLast(isVoter)!;
  const acknowledged = new Map<string, Buffer>();
  let hasLeft = false;
  const write = async (): Promise<void> => {
    for (let n = 0; !hasLeft; n++) {
      const bytes = randomBytes(n % 10 === 0 ? 100_000 : 100);
      await put(leaver, `load/${n}`, bytes);
      acknowledged.set(`load/${n}`, bytes);
    }
  };
  const writing = write().catch((error: unknown) => error);
  await until('some writes', async () => acknowledged.size > 20);
  await frozen.kill('SIGSTOP');
  const left = await leaver.cli(['leave', '--yes', 'lab']);
  hasLeft = true;
  await frozen.kill('SIGCONT');
  expect(left).toMatchObject({ code: 0, stdout: expect.stringContaining('left at epoch') });
  expect(await writing).toMatchObject({ code: 'DRAINING' });
  await leaver.kill();
  for (const [path, bytes] of acknowledged)
    expect(await read(cluster.founder, path)).toBe(bytes.toString('hex'));
});

it('a dead host with a file is removed only by force, and the command names the lost file before and after', async () => {
  await cluster.meshed();
  const dead = await cluster.add('persistent', { BZZZ_DHT_BACKEND: 'mock' });
  await put(dead, 'only-there', randomBytes(100_000));
  const history = `/v1/records/history?address=${encodeURIComponent(at('only-there'))}`;
  await until('the version has arrived', () => cluster.founder.get(history));
  await dead.kill();
  const remove = ['roster', 'remove', dead.peerId];
  await cluster.second(cluster.founder, 'remove', dead);
  expect((await cluster.founder.cli([...remove, '--json'])).code).toBe(8);
  const { code, stderr } = await cluster.founder.cli([...remove, '--force']);
  expect(code).toBe(0);
  expect(stderr).toMatch(/No other online host has the content of 1 file.*lost \S*only-there/s);
});
