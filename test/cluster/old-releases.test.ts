/**
 * A real daemon from before the previous release is refused, and is accepted once it is upgraded.
 * The tests are consecutive stages of one cluster.
 */
import { readFile } from 'node:fs/promises';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { UPGRADE_PATH } from '../../src/base/hints.ts';
import type { RosterResponse, StatusResponse } from '../../src/schemas/schemas.ts';
import { bzzzPath, Cluster, type TestNode, until } from '../support/cluster.ts';
import {
  commitOf,
  type OldRelease,
  oldReleaseMissing,
  openOldRelease,
} from '../support/old-release.ts';

const statusOf = (node: TestNode) => node.get<StatusResponse>('/v1/status');

const refusalsOn = async (node: TestNode) =>
  (await statusOf(node)).warnings.filter((warning) => warning.includes(UPGRADE_PATH));

const loggedBy = async (node: TestNode, text: string) =>
  (await readFile(node.logFile, 'utf8')).split('\n').filter((line) => line.includes(text));

async function upgrade(node: TestNode): Promise<void> {
  await node.kill('SIGTERM');
  node.program = bzzzPath;
  await node.start();
}

const version = '0.6.0';
const missing = oldReleaseMissing(commitOf(version));
if (missing !== undefined) console.warn(`skipped: refusal of release ${version}: ${missing}`);

describe.skipIf(missing !== undefined)(`a host of release ${version}`, () => {
  let old: OldRelease;
  let cluster: Cluster;
  const refusal = `runs bzzz ${version}, which cannot be in a cluster with`;
  const memberCount = async () =>
    (await cluster.founder.get<RosterResponse>('/v1/roster')).members.length;

  beforeAll(async () => {
    old = openOldRelease(commitOf(version));
    cluster = await Cluster.start(2, { BZZZ_AUTO_PROMOTE: 'false' }, undefined, old.program);
    await cluster.founder.json(['key', 'create', 'main', '--threshold', '2', '--parties', '2']);
  });
  afterAll(async () => {
    await cluster?.stop();
  });

  it('is not asked to admit a new host, whose join command says why', async () => {
    const { invitation } = await cluster.founder.json<{ invitation: string }>(['invite']);
    const joiner = await cluster.create();
    joiner.program = bzzzPath;
    joiner.options = ['--wait'];
    joiner.spawn();
    await until('the daemon waits for setup', () => statusOf(joiner));
    expect((await joiner.cli(['join', invitation])).stderr).toContain(refusal);
    expect(await memberCount()).toBe(2);
    await joiner.kill();
  });

  it('is refused by an upgraded member, which reports it', async () => {
    const { founder } = cluster;
    await upgrade(founder);
    const warning = await until('a warning', async () => (await refusalsOn(founder))[0]);
    expect(warning).toContain(`n2 ${refusal}`);
    const status = await until('the key is reported', async () => {
      const now = await statusOf(founder);
      return now.warnings.includes('key main cannot sign: upgrade n2') && now;
    });
    expect(status.warnings.join()).not.toContain('n2 is offline');
    expect(status.versions).toEqual({ [version]: 1, [status.version]: 1 });
    const { stdout } = await founder.cli(['doctor', '--json']);
    const { findings } = JSON.parse(stdout);
    expect(findings).toContainEqual(expect.objectContaining({ id: 'old-release' }));
    expect(findings).not.toContainEqual(expect.objectContaining({ id: 'member-away' }));
    for (const node of [founder, cluster.node(1)]) {
      expect(await node.get('/v1/peers')).toMatchObject([{ connected: false }]);
    }
  });

  it('signs again once it is upgraded', async () => {
    const { founder } = cluster;
    await upgrade(cluster.node(1));
    await cluster.meshed();
    const request = { key: 'main', message: 'hello', encoding: 'utf8' };
    expect(await founder.post('/v1/sign', request)).toHaveProperty('signature');
    expect(await refusalsOn(founder)).toEqual([]);
    expect(await loggedBy(founder, `n2 ${refusal}`)).toHaveLength(1);
  });

  it('cannot join until it is upgraded, and its operator can learn why', async () => {
    await cluster.harden();
    const { invitation } = await cluster.founder.json<{ invitation: string }>(['invite']);
    const joiner = await cluster.create();
    await cluster.join(joiner, invitation);
    joiner.spawn();
    const line = await until('the refusal', async () => (await loggedBy(joiner, refusal))[0]);
    expect(line).toContain(UPGRADE_PATH);
    expect(await memberCount()).toBe(2);
    await upgrade(joiner);
    expect(await memberCount()).toBe(3);
  });
});
