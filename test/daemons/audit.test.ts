/**
 * The audit log of real daemons: signing events, crash recovery, archives and witness checkpoints.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import type { AuditPage, AuditVerified } from '../../src/audit/schemas.ts';
import { type Cluster, type TestNode, until } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { steps } from '../support/pages.ts';
import { sharedCluster } from '../support/shared-cluster.ts';

let cluster: Cluster;
let node: TestNode;

beforeAll(async () => {
  cluster = await sharedCluster();
  node = cluster.node(1);
  const rules = ['--suite', 'ed25519', '--threshold', '2', '--parties', '3', '--purpose', 'logs'];
  await node.json(['key', 'create', 'audited', ...rules]);
});

const linesOf = (of: TestNode, ...filter: readonly string[]): Promise<AuditPage> =>
  of.json<AuditPage>(['audit', '--limit', '1000', ...filter]);

it('the requester and each signer log what was signed and for whom', async () => {
  const signed = await node.json<{ messageHash: string; signers: string[] }>([
    ...['sign', 'audited', '--message', 'for the log'],
  ]);
  const { messageHash } = signed;
  const { rows } = await linesOf(node, '--action', 'key.sign');
  expect(rows.at(-1)).toMatchObject({ actor: 'owner', key: 'audited', details: { messageHash } });
  for (const signer of signed.signers) {
    const holder = cluster.nodes.find(({ peerId }) => peerId === signer) ?? node;
    const found = await until(`a line at ${holder.name}`, async () => {
      const page = await linesOf(holder, '--action', 'key.signed', '--key', 'audited');
      return page.rows.find(({ details }) => details?.messageHash === messageHash);
    });
    const actor = holder === node ? 'self' : node.peerId;
    expect(found).toMatchObject({ actor, outcome: 'ok', details: { purpose: 'logs' } });
    expect(found.details?.claimedClient).toMatch(/^(?:owner|user \S+)$/);
  }
});

it("a request by key id is found by the key's name, id or id prefix", async () => {
  const { keyId } = await node.get<{ keyId: string }>('/v1/keys/audited');
  await node.post('/v1/sign', { key: keyId, message: 'by id', encoding: 'utf8', meta: 'by id' });
  for (const key of ['audited', keyId, keyId.slice(0, 8)]) {
    const { rows } = await node.get<AuditPage>(`/v1/audit?key=${key}&action=key.sign`);
    expect(rows.at(-1)).toMatchObject({ key: 'audited', details: { keyId, meta: 'by id' } });
  }
});

it('reads are logged only while the setting is enabled', async () => {
  const address = 'ucxl://shared:notes@lab:audited/a.md';
  await node.post('/v1/records/put', { address, bytes: 'hello', encoding: 'utf8' });
  const get = () => node.cli(['get', address]);
  await get();
  await type(node, steps('audit:reads'));
  await get();
  await node.json(['config', 'unset', 'audit.reads']);
  await get();
  const { rows } = await linesOf(node, '--action', 'record.get', '--address', address);
  expect(rows).toMatchObject([{ actor: 'owner', outcome: 'ok' }]);
});

it('the log verifies after a crash, also against the checkpoints of other members', async () => {
  await node.json(['key', 'stop', 'audited']);
  const { next } = await linesOf(node);
  await node.kill();
  await node.start();
  await cluster.meshed();
  const { rows } = await linesOf(node, '--action', 'node.started');
  expect(rows.at(-1)?.details?.unsealed).toBeGreaterThan(0);
  const found = await until('members that answer', async () => {
    const verified = await node.json<AuditVerified>(['audit', 'verify']);
    return verified.witnesses.length === 5 ? verified : undefined;
  });
  expect(found).toMatchObject({ valid: true, first: 1, faults: [] });
  expect(found.last).toBeGreaterThan(next);
  await node.json(['key', 'start', 'audited']);
});

it('the documented commands read and score the log', async () => {
  expect(await type(node, steps('audit:read'))).toMatch(/ key\.stop +ok +audited/);
  expect(await type(node, steps('audit:score'))).toMatch(/^score +\d+ of 100/);
});

it('old events move to an archive that verifies without a daemon', async () => {
  const file = join(cluster.home, 'audit.jsonl');
  const moved = await node.json<{ rows: number; last: number }>([
    ...['audit', 'archive', '--before', '0s', file],
  ]);
  expect(moved.rows).toBe(moved.last);
  expect((await node.cli(['audit', 'verify', file])).code).toBe(0);
  const changed = `${file}.changed`;
  writeFileSync(changed, readFileSync(file, 'utf8').replace('"key.create"', '"key.delete"'));
  const refused = await node.cli(['audit', 'verify', changed]);
  expect(refused).toMatchObject({ code: 1, stdout: expect.stringMatching(/line \d+: changed/) });
  const verified = await node.json<AuditVerified>(['audit', 'verify']);
  expect(verified).toMatchObject({ valid: true, first: moved.last + 1 });
  expect(await linesOf(node, '--action', 'key.create')).toMatchObject({
    rows: [],
    deletedBefore: expect.any(String),
  });
  const filled = { '90d': '0s', '/mnt/audit-2026-01.jsonl': join(cluster.home, 'next.jsonl') };
  const typed = await type(node, steps('audit:archive', filled));
  expect(typed).toMatch(/^valid +yes/m);
});

it('the audit score and the violations of each member are reported', async () => {
  const { score } = await node.json<{ score: number }>(['audit', 'score']);
  expect(score).toBeLessThan(100);
  const peers = await node.json<{ violations: object }[]>(['peers']);
  expect(peers.map(({ violations }) => Object.keys(violations).length)).toEqual([6, 6, 6, 6, 6]);
});

it('`doctor` estimates the retention from the current capacity', async () => {
  await node.json(['config', 'set', 'audit.capacity', '1GiB']);
  await expect
    .poll(() => node.get('/v1/doctor'), { interval: 500, timeout: 30_000 })
    .toMatchObject({ auditLog: { capacityBytes: 2 ** 30 } });
  await node.json(['config', 'unset', 'audit.capacity']);
});
