/**
 * Hosts of the first release reshare a key without consents. An upgraded host that knew the key
 * keeps its own state until its operator runs `key trust`.
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { bzzzPath, Cluster, until } from '../support/cluster.ts';
import { type OldRelease, oldReleaseMissing, openOldRelease } from '../support/old-release.ts';

const missing = oldReleaseMissing();
if (missing !== undefined) console.warn(`skipped: a takeover by old hosts: ${missing}`);

interface Key {
  readonly epoch: number;
  readonly status: string;
  readonly conflicts?: readonly { readonly configHash: string }[];
}

describe.skipIf(missing !== undefined)('a key that old hosts reshared', () => {
  let old: OldRelease;
  let cluster: Cluster;
  beforeAll(async () => {
    old = openOldRelease();
    cluster = await Cluster.start(3, {}, undefined, old.program);
  });
  afterAll(async () => {
    await cluster?.stop();
    old?.remove();
  });

  it('is unchanged on an upgraded holder until its operator trusts the new state', async () => {
    const [a, b, c] = [cluster.node(0), cluster.node(1), cluster.node(2)];
    await a.json(['key', 'create', 'release', '--threshold', '2', '--parties', '3']);
    const show = () => c.get<Key>('/v1/keys/release');
    await until('c holds it', async () => (await show()).status === 'active');
    await c.kill('SIGTERM');
    const requestArgs = ['--threshold', '2', '--participants', `${a.peerId},${b.peerId}`];
    const taken = await a.json<Key>(['key', 'reshare', 'release', ...requestArgs]);
    expect(taken.epoch).toBe(1);

    c.program = bzzzPath;
    await c.start();
    await until('c has seen what was done', async () => (await show()).conflicts !== undefined);
    const [conflict] = (await show()).conflicts ?? [];
    expect(await show()).toMatchObject({ epoch: 0, status: 'active' });
    expect((await c.cli(['key', 'show', 'release'])).stdout).toMatch(/removed holder/);
    // The conflict is still reported after a restart.
    await c.kill('SIGTERM');
    await c.start();
    await until('c sees it again', async () => (await show()).conflicts !== undefined);
    expect(await show()).toMatchObject({ epoch: 0, status: 'active' });

    const ran = await c.cli(['key', 'trust', 'release', conflict?.configHash ?? '']);
    expect(ran.code, ran.stderr).toBe(0);
    await until('c follows', async () => (await show()).status === 'public');
    expect((await show()).epoch).toBe(1);
  });
});
