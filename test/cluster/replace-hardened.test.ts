/** Replaces a host of a hardened cluster with recovery keys, following docs/how-to/replace-a-host.md. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { ReplacementView } from '../../src/mpc/api/replacements.ts';
import type { KeyView } from '../../src/mpc/api/responses.ts';
import type { RecoveryListView } from '../../src/schemas/recovery-schemas.ts';
import type { RosterResponse } from '../../src/schemas/schemas.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { steps } from '../support/pages.ts';
import { protect } from '../support/recovery.ts';
import { Users } from '../support/users.ts';

let cluster: Cluster;
let [attic, cellar, office, shed] = [] as unknown as [TestNode, TestNode, TestNode, TestNode];
let typed = 0;

/** Runs each line on its machine. They share one directory, for the files that the operator copies. */
async function follow(lines: string, ...machines: TestNode[]): Promise<string> {
  let printed = '';
  for (const [i, line] of lines.trim().split('\n').entries()) {
    const command = line.replace('INVITATION', /^bzzz\w{100,}/m.exec(printed)?.[0] ?? '');
    const answer = command.includes('roster replace') ? 'n3\n' : undefined;
    printed += await type(machines[i] as TestNode, `cd ${cluster.home}\n${command}`, answer);
    typed++;
  }
  return printed;
}

const listedOn = async (node: TestNode) =>
  (await node.get<RecoveryListView>('/v1/recovery')).hosts.map(({ peerId }) => peerId);
const warningsOn = async (node: TestNode) =>
  (await node.get<{ warnings: string[] }>('/v1/status')).warnings.join('\n');

beforeAll(async () => {
  cluster = await Cluster.start(3);
  [attic, cellar, office] = [cluster.node(0), cluster.node(1), cluster.node(2)];
  await protect(cluster);
  await Users.init(cluster);
  await attic.post('/v1/keys', { name: 'release', suite: 'ed25519', threshold: 2, parties: 3 });
  for (const node of [attic, cellar]) await node.json(['harden', '--yes', 'lab']);
  await office.kill();
  await until('a leader', () => attic.post('/v1/invitations').catch(() => undefined));
  shed = await cluster.create();
}, 300_000);
afterAll(() => cluster?.stop());

it('needs the peer ID of a host that is waiting for its admission', async () => {
  await follow(steps('replace:keygen', { shed: 'n4' }), attic, office);
  shed.peerId = /peer id +(\w+)/.exec(
    await follow(steps('replace:join'), attic, shed),
  )?.[1] as string;
  shed.spawn();
  for (const node of [attic, cellar])
    await until('the request', async () => (await warningsOn(node)).includes(shed.peerId));
  const byName = await attic.cli(['roster', 'replace', 'n3', 'n4', '--yes', 'n3']);
  expect(byName.stderr).toContain('its full peer ID is required');
});

it('withdraws the admission with the approval, and tells the other owner the one command', async () => {
  const replace = ['roster', 'replace', 'n3', shed.peerId];
  const additions = async () =>
    (await attic.get<ReplacementView>(`/v1/replacements/plan?old=n3&new=${shed.peerId}`)).additions;
  const approve = [...replace, '--yes', 'n3', '--no-wait'];
  await attic.json(approve);
  // Nobody has reviewed the line.
  expect(await additions()).toMatchObject([{ admit: false, recoveryKey: {} }]);
  const list = join(cluster.home, 'hosts.txt');
  const otherList = readFileSync(list, 'utf8').replace(/^n4 .*/m, '');
  const refused = await attic.cli([...approve, '--recovery', '-'], otherList);
  expect(refused.stderr).toContain('is not in your list');
  await attic.json([...approve, '--recovery', list]);
  expect(await additions()).toBeUndefined();
  await until('the command', async () => (await warningsOn(cellar)).includes(replace.join(' ')));
  expect(await warningsOn(cellar)).not.toMatch(/roster (approve|remove)/);
  await attic.json([...replace, '--deny']);
  expect(await additions()).toMatchObject([{ peerId: shed.peerId, name: 'n4', admit: true }]);
});

it('takes seven commands', async () => {
  const printed = await follow(
    steps('replace:approve', { office: 'n3', 'PEER-ID': shed.peerId }),
    attic,
    cellar,
  );
  const line = readFileSync(join(cluster.home, 'hosts.txt'), 'utf8').trim().split('\n').at(-1);
  expect(printed).toContain(line);
  expect(printed).toContain('n4 will be admitted');
  await shed.ready();
  await follow(steps('replace:unlock', { shed: 'n4' }), shed);
  expect(typed).toBe(7);
  const hosts = [attic, cellar, shed];
  const ids = hosts.map(({ peerId }) => peerId).sort();
  await until('the key has moved', async () => {
    const key = await shed.get<KeyView>('/v1/keys/release').catch(() => undefined);
    return (
      `${key?.parties.map(({ peerId }) => peerId).sort()}` === `${ids}` && key?.status === 'active'
    );
  });
  const { members } = await attic.get<RosterResponse>('/v1/roster');
  expect(members.map(({ peerId }) => peerId).sort()).toEqual(ids);
  for (const node of hosts) {
    expect((await listedOn(node)).sort()).toEqual([...ids, office.peerId].sort());
    expect((await node.get<RecoveryListView>('/v1/recovery')).warnings).toEqual([]);
  }
  await attic.kill();
  await shed.json(['sign', 'release', '--message', 'moved']);
}, 300_000);
