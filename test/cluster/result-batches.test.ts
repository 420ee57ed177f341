/**
 * A burst of signatures is published in batches. The results must reach every replica, including a
 * host of the previous release, even if their author is killed first. Only `author` and `cosigner` hold
 * the key, so the other hosts get the results by publication alone. The same cluster also checks
 * that the old host takes batches of file versions, and answers `dht find`.
 */
import { randomBytes } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { SignResponse } from '../../src/mpc/api/responses.ts';
import type { ReplicasResponse } from '../../src/schemas/dht-schemas.ts';
import type { PutResponse } from '../../src/schemas/schemas.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { oldReleaseMissing, openOldRelease } from '../support/old-release.ts';
import { LONG_TIMEOUTS, mapConcurrently } from '../support/records.ts';

const missing = oldReleaseMissing();
if (missing !== undefined) console.warn(`skipped: result batches: ${missing}`);

const TIMEOUT_MS = 120_000;
/** More than one batch. */
const BURST = 40;

describe.skipIf(missing !== undefined)('the results of a burst of signatures', () => {
  let cluster: Cluster;
  let [author, cosigner, newHost, oldHost] = [] as unknown as [
    TestNode,
    TestNode,
    TestNode,
    TestNode,
  ];

  const sign = (node: TestNode, message: string) =>
    node.post<SignResponse>(
      '/v1/sign',
      { key: 'burst', message, encoding: 'utf8', timeoutMs: TIMEOUT_MS },
      TIMEOUT_MS,
    );
  const messages = (name: string, count: number) =>
    Array.from({ length: count }, (_, i) => `${name} ${i}`);
  const signAll = (node: TestNode, all: readonly string[]) =>
    mapConcurrently(all, 8, (message) => sign(node, message));

  /** The resolver reads only the local disk, so a result resolves only where it has a replica. */
  async function replicatedTo(nodes: readonly TestNode[], signed: readonly SignResponse[]) {
    for (const node of nodes) {
      for (const { address } of signed) {
        const path = `/v1/records/resolve?address=${encodeURIComponent(String(address))}`;
        await until(`${address} on ${node.name}`, () => node.get(path), TIMEOUT_MS);
      }
    }
  }

  beforeAll(async () => {
    cluster = await Cluster.start(3, { ...LONG_TIMEOUTS, BZZZ_RESOLVER_BACKEND: 'local' });
    [author, cosigner, newHost] = [cluster.node(0), cluster.node(1), cluster.node(2)];
    cluster.program = openOldRelease().program;
    oldHost = await cluster.add();
    await cluster.meshed();
    const participants = [author.peerId, cosigner.peerId];
    const key = { name: 'burst', suite: 'ed25519', threshold: 2, participants };
    await until('a key', () => author.post('/v1/keys', key, TIMEOUT_MS), TIMEOUT_MS);
  }, 300_000);

  afterAll(async () => {
    await cluster?.stop();
  });

  it('reach new and old hosts', async () => {
    await replicatedTo([cosigner, newHost, oldHost], await signAll(author, messages('a', BURST)));
  }, 300_000);

  it('an old host stores concurrent file writes, and `dht find` sees its replicas', async () => {
    const put = (name: string | number, bytes: string) =>
      author.post<PutResponse>(
        '/v1/records/put',
        { address: `ucxl://shared:files@lab:burst/${name}`, bytes, ack: 'quorum' },
        TIMEOUT_MS,
      );
    // Some of the versions in a batch have the same content.
    const small = await Promise.all(Array.from({ length: BURST }, (_, i) => put(i, `0${i % 8}`)));
    expect(small.flatMap(({ refusals = [] }) => refusals)).toEqual([]);
    const large = await put('large', randomBytes(600_000).toString('hex'));
    const { address: result } = await sign(author, 'found');
    const files = [...small.slice(0, 8), large].map(({ address }) => address);
    for (const address of [...files, String(result)]) {
      const path = `/v1/dht/find?${new URLSearchParams({ address })}`;
      const isOnOldHost = async () => {
        const { parts } = await newHost.get<ReplicasResponse>(path);
        return parts.every(({ actual }) => actual.includes(oldHost.peerId));
      };
      await until(`${address} on the old host`, isOnOldHost, TIMEOUT_MS, 250);
    }
  }, 300_000);

  it('are readable on an old host that was offline, although the others packed them', async () => {
    await oldHost.kill('SIGTERM');
    const signed = await signAll(author, messages('packed', BURST));
    await replicatedTo([newHost], signed);
    await oldHost.start();
    await cluster.meshed();
    for (const { address, signature } of signed) {
      const path = `/v1/results?address=${encodeURIComponent(String(address))}`;
      expect(await until(path, () => oldHost.get(path), TIMEOUT_MS)).toMatchObject({ signature });
    }
  }, 300_000);

  it('P2, S6: reach them after their author is killed and restarted', async () => {
    const all = messages('b', BURST);
    const signed = await signAll(author, all);
    await author.kill('SIGKILL');
    await author.start();
    await replicatedTo([author, newHost, oldHost], signed);
    const again = await signAll(cosigner, all);
    expect(again).toMatchObject(signed.map(({ signature }) => ({ signature, cached: true })));
  }, 300_000);
});
