/** Replaces a host of a hardened cluster with recovery keys, following docs/how-to/replace-a-host.md. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { ReplacementView } from '../../src/mpc/api/replacements.ts';
import type { RecoveryListView } from '../../src/schemas/recovery-schemas.ts';
import type { RosterResponse } from '../../src/schemas/schemas.ts';
import { until } from '../support/cluster.ts';
import { type Machine, Machines } from '../support/guide-machines.ts';
import { HOSTS, setUpProduction, untilHeldBy } from '../support/guide-procedures.ts';
import { guide } from '../support/pages.ts';

let machines: Machines;
let [attic, cellar, office, shed] = [] as unknown as [Machine, Machine, Machine, Machine];

const listedOn = async (node: Machine) =>
  (await node.get<RecoveryListView>('/v1/recovery')).hosts.map(({ peerId }) => peerId);
const warningsOn = async (node: Machine) =>
  (await node.get<{ warnings: string[] }>('/v1/status')).warnings.join('\n');

beforeAll(async () => {
  machines = await Machines.start(HOSTS);
  [attic, cellar, office] = [machines.get('attic'), machines.get('cellar'), machines.get('office')];
  await setUpProduction(machines);
  await office.wipe();
  shed = await machines.addHost('shed');
}, 300_000);
afterAll(() => machines?.stop());

it('needs the peer ID of a host that is waiting for its admission', async () => {
  await machines.follow(guide('replace:keygen') + guide('replace:join'));
  for (const node of [attic, cellar])
    await until('the request', async () => (await warningsOn(node)).includes(shed.peerId));
  const byName = await attic.cli(['roster', 'replace', 'office', 'shed', '--yes', 'office']);
  expect(byName.stderr).toContain('its full peer ID is required');
});

it('withdraws the admission with the approval, and tells the other owner the one command', async () => {
  const replace = ['roster', 'replace', 'office', shed.peerId];
  const additions = async () =>
    (await attic.get<ReplacementView>(`/v1/replacements/plan?old=office&new=${shed.peerId}`))
      .additions;
  const approve = [...replace, '--yes', 'office', '--no-wait'];
  await attic.json(approve);
  // Nobody has reviewed the line.
  expect(await additions()).toMatchObject([{ admit: false, recoveryKey: {} }]);
  const list = attic.read('hosts.txt');
  const otherList = list.replace(/^shed .*/m, '');
  const refused = await attic.cli([...approve, '--recovery', '-'], otherList);
  expect(refused.stderr).toContain('is not in your list');
  await attic.json([...approve, '--recovery', '-'], list);
  expect(await additions()).toBeUndefined();
  await until('the command', async () => (await warningsOn(cellar)).includes(replace.join(' ')));
  expect(await warningsOn(cellar)).not.toMatch(/roster (approve|remove)/);
  await attic.json([...replace, '--deny']);
  expect(await additions()).toMatchObject([{ peerId: shed.peerId, name: 'shed', admit: true }]);
});

it('shows what each owner approves, and moves the key', async () => {
  const printed = await machines.follow(guide('replace:approve'), 'office');
  const line = machines.get('laptop').read('hosts.txt').trim().split('\n').at(-1);
  expect(printed).toContain(line);
  expect(printed).toContain('shed will be admitted');
  await machines.follow(guide('replace:unlock'));
  const hosts = [attic, cellar, shed];
  const ids = hosts.map(({ peerId }) => peerId).sort();
  await untilHeldBy(hosts, 'release');
  const { members } = await attic.get<RosterResponse>('/v1/roster');
  expect(members.map(({ peerId }) => peerId).sort()).toEqual(ids);
  for (const node of hosts) {
    expect((await listedOn(node)).sort()).toEqual([...ids, office.peerId].sort());
    expect((await node.get<RecoveryListView>('/v1/recovery')).warnings).toEqual([]);
  }
  await attic.kill();
  await machines.follow('laptop$ bzzz sign release --message moved');
}, 300_000);
