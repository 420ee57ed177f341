/**
 * ECDSA and decryption keys: display, export, changes and backups. The tests are consecutive
 * stages of one cluster.
 */

import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import type { KeyView, SignResponse } from '../../src/mpc/api/responses.ts';
import { withApprovals } from '../support/approvals.ts';
import { backUp } from '../support/backups.ts';
import { Cluster, type TestNode } from '../support/cluster.ts';
import { LONG_TIMEOUTS } from '../support/records.ts';

const TIMEOUT_MS = 120_000;
const POLL = { timeout: TIMEOUT_MS, interval: 100 };
const NEW_KEYS = { wallet: 'ecdsa-secp256k1', files: 'x25519' };

describe('ECDSA and decryption keys', () => {
  let cluster: Cluster;
  let a: TestNode;
  let b: TestNode;
  let c: TestNode;

  const post = <T>(node: TestNode, path: string, body: object) =>
    node.post<T>(path, { ...body, timeoutMs: TIMEOUT_MS }, 2 * TIMEOUT_MS);
  const create = (name: string, suite: string) =>
    post<KeyView>(a, '/v1/keys', { name, suite, threshold: 2, parties: 3 });
  const reaches = (node: TestNode, name: string, state: Partial<KeyView>) =>
    vi.waitFor(async () => expect(await node.get(`/v1/keys/${name}`)).toMatchObject(state), POLL);
  const sign = (node: TestNode, key: string, message: string) =>
    post<SignResponse>(node, '/v1/sign', { key, message, encoding: 'utf8' });

  async function restart(node: TestNode, whileDown: () => Promise<void>) {
    await node.kill('SIGTERM');
    await whileDown();
    await node.start();
    await cluster.meshed();
  }

  beforeAll(async () => {
    cluster = await Cluster.start(3, LONG_TIMEOUTS);
    [a, b, c] = [cluster.node(0), cluster.node(1), cluster.node(2)];
    for (const [name, suite] of Object.entries(NEW_KEYS)) {
      await create(name, suite);
      await reaches(c, name, { status: 'active' });
    }
  });
  afterAll(async () => {
    await cluster?.stop();
  });

  it('describes a decryption key as such', async () => {
    const { stdout } = await a.cli(['key', 'show', 'files']);
    expect(stdout).toContain('x25519 (decrypts, cannot sign)');
    expect(stdout).toContain('600 decryptions per minute');
  });

  it('exports them on the command line', async () => {
    const exported = async (...args: string[]) => (await a.cli(['key', 'export', ...args])).stdout;
    expect(await exported('files', '--format', 'age')).toMatch(/^age1[a-z0-9]{58}\n$/);
    const root = await exported('wallet', '--format', 'ethereum');
    const child = await exported('wallet', '--format', 'ethereum', '--path', 'm/0/7');
    expect(child).toMatch(/^0x[0-9a-fA-F]{40}\n$/);
    expect(child).not.toBe(root);
  });

  it('changes them while a holder is offline', async () => {
    await c.kill('SIGTERM');
    const rules = { limits: { perMinute: 5 } };
    await withApprovals([a, b], 'files', post(a, '/v1/keys/files/rules', rules));
    const holders = { threshold: 2, participants: [a.peerId, b.peerId] };
    await withApprovals([a, b], 'wallet', post(a, '/v1/keys/wallet/reshare', holders));
    await reaches(b, 'wallet', { epoch: 1 });
    await sign(a, 'wallet', 'hello');
  });

  it('updates that holder when it returns', async () => {
    await c.start();
    await reaches(c, 'files', { status: 'active', limits: { perMinute: 5 } });
    await reaches(c, 'wallet', { status: 'public', epoch: 1 });
  });

  it('restores them from a backup', async () => {
    const [backup, pass] = [join(b.home, 'backup'), join(b.home, 'pass')];
    writeFileSync(pass, 'correct horse battery staple', { mode: 0o600 });
    await backUp(b, backup, pass);
    await restart(b, async () => {
      rmSync(b.dataDir, { recursive: true });
      await b.json(['restore', backup, '--passphrase-file', pass]);
    });
    // A restored 2-of-2 key has too few other holders to confirm its configuration.
    await b.post('/v1/keys/wallet/start');
    for (const name of Object.keys(NEW_KEYS)) await reaches(b, name, { status: 'active' });
    expect(await post(b, '/v1/keys/wallet/refresh', {})).toMatchObject({ epoch: 2 });
  });

  it('warns that retiring a decryption key loses data', async () => {
    const { stderr } = await a.cli(['key', 'retire', 'files']);
    expect(stderr).toContain('all data encrypted to key files is lost');
  });
});
