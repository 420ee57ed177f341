/**
 * The guides for adding, replacing and restoring hosts, with each host as the liar from before `init`.
 * Either the owners finish and the liar gains nothing, or an honest command stops and names it.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { until } from '../support/cluster.ts';
import type { Machine, Machines } from '../support/guide-machines.ts';
import {
  addingGuide,
  HOSTS,
  replacementGuide,
  restoreGuide,
  setupGuide,
  untilHeldBy,
} from '../support/guide-procedures.ts';
import * as lies from '../support/liar.ts';
import { Liar } from '../support/liar.ts';
import { guide } from '../support/pages.ts';

const WITH_SHED = [...HOSTS, 'shed'];

/** Follows the production guide, with the lies that no command can notice. */
async function setUp(liar: Liar): Promise<void> {
  lies.offersFalseFiles(liar);
  lies.sharesInvitation(liar);
  await liar.machines.follow(setupGuide());
  await liar.machines.get('laptop').sh('mv keys/* .');
  expect(await liar.gains()).toEqual([]);
}

async function expectStopped(machines: Machines, text: string, command: string, message: RegExp) {
  const { failed, output } = await machines.attempt(text, 'office');
  expect(`${failed?.machine}$ ${failed?.line}`, output).toContain(command);
  expect(failed?.output.replaceAll(/\s+/g, ' ')).toMatch(message);
}

const heldBy = (machines: Machines, ...names: string[]) =>
  untilHeldBy(
    names.map((name) => machines.get(name)),
    'release',
  );

it.each(WITH_SHED)('%s gains nothing when shed is added', async (name) => {
  await using liar = await Liar.start(name, WITH_SHED);
  const { machines } = liar;
  if (name === 'shed') lies.readsFalseList(() => true)(liar);
  await setUp(liar);
  // Every host now reports that a host named shed is waiting for its approval.
  if (name !== 'shed') await liar.bringIn('shed');
  await machines.follow(addingGuide());
  await machines.get('shed').ready();
  await liar.installFalseList();
  expect(await liar.gains()).toEqual([]);
});

it('gives shed nothing when it feigns a failure to get a second invitation', async () => {
  await using liar = await Liar.start('shed', WITH_SHED);
  const { machines } = liar;
  await setUp(liar);
  liar.host.intercept = async () => ({ code: 4, output: 'error: the invitation has expired' });
  const { failed } = await machines.attempt(addingGuide());
  expect(failed?.machine).toBe('shed');
  liar.host.intercept = undefined;
  // The owner skips the guide's advice, and accepts the default of the question that `invite` asks.
  await machines.follow(guide('hosts:join') + guide('hosts:approve') + guide('hosts:list'));
  const second = await liar.accomplice('loft');
  const { output } = await second.attempt(failed!.line.replace(/ --admin.*/, ''));
  await liar.host.attempt(`bzzz roster approve ${/peer id +(\w+)/.exec(output)?.[1]}`);
  expect(output).toContain('revoked');
  expect(await liar.gains()).toEqual([]);
});

it.each(WITH_SHED)('%s gains nothing when shed replaces office', async (name) => {
  await using liar = await Liar.start(name, WITH_SHED);
  const { machines } = liar;
  await setUp(liar);
  if (name !== 'shed') await liar.bringIn('shed');
  // A stolen host stays online.
  if (name !== 'office') await machines.get('office').wipe();
  await machines.follow(replacementGuide(), 'office');
  await heldBy(machines, 'attic', 'cellar', 'shed');
  expect(await liar.gains()).toEqual([]);
});

it('stops a replacement when shed presents its own recovery key', async () => {
  await using liar = await Liar.start('shed', WITH_SHED);
  lies.readsFalseList((host) => host === 'shed')(liar);
  await setUp(liar);
  const message = /recovery key of shed .* is not in your list/;
  await expectStopped(
    liar.machines,
    replacementGuide(),
    'attic$ sudo bzzz roster replace',
    message,
  );
  expect(await liar.gains()).toEqual([]);
});

it('gives attic nothing when it invites shed to a cluster of its own', async () => {
  await using liar = await Liar.start('attic', WITH_SHED);
  const { machines } = liar;
  await setUp(liar);
  await liar.bringIn('shed');
  liar.on(/bzzz invite/, async (command) =>
    (await liar.counterfeit(['attic', 'cellar']))[0].attempt(command),
  );
  liar.on(/roster replace/, async () => ({ code: 0, output: '' }));
  await expectStopped(
    machines,
    replacementGuide(),
    'cellar$ sudo bzzz roster replace',
    /not a member.*its inviter/,
  );
  await machines.follow(guide('hosts:approve') + guide('hosts:list'));
  await expectStopped(machines, guide('hosts:login'), 'shed$ bzzz access link', /not a member/);
  expect(await liar.gains()).toEqual([]);
});

/** Makes the liar's `snapshot save` write the snapshot of another of the attacker's hosts. */
function savesSnapshotOf(liar: Liar, source: Machine): void {
  liar.on(/snapshot save/, async (command) => {
    const output = await until('a complete snapshot', () => source.sh(command));
    liar.host.write('lab.snap', readFileSync(join(source.home, 'lab.snap')));
    return { code: 0, output };
  });
}

it.each(HOSTS)('%s gains nothing from a restore of its snapshot', async (name) => {
  await using liar = await Liar.start(name);
  const { machines } = liar;
  await setUp(liar);
  await heldBy(machines, ...HOSTS);
  const lost = machines.get(name === 'attic' ? 'cellar' : 'attic');
  const save = guide('snapshot:save', { cellar: name }) + guide('restore:check');
  const restore = guide('restore:host', { attic: lost.name });
  const laptop = machines.get('laptop');

  // It cannot alter the other hosts' seals, so a genuine snapshot is the best that passes.
  await lost.wipe();
  await machines.follow(save + restore);
  await lost.start();
  await heldBy(machines, ...HOSTS);
  await lost.sh('bzzz resume --yes');
  expect(await liar.gains()).toEqual([]);
  await laptop.sh('cp lab.snap genuine.snap');

  // It appends a roster recovery, after which it alone endorses.
  await lost.wipe();
  await liar.host.sh(`bzzz roster recover --voters ${name} --yes lab`);
  const alone = new RegExp(`${name} alone made itself the only voter`);
  await expectStopped(machines, save + restore, `${lost.name}$ sudo bzzz snapshot restore`, alone);
  await expectStopped(
    machines,
    restoreGuide(lost.name),
    `${lost.name}$ sudo bzzz snapshot restore`,
    alone,
  );

  // It invents a cluster, and seals a host of its own to the lost host's recovery key.
  savesSnapshotOf(liar, (await liar.counterfeit([name, lost.name]))[0]);
  const invented = new RegExp(`does not match your login.*signed by ${name}`);
  await expectStopped(machines, save + restore, 'laptop$ bzzz snapshot verify', invented);

  for (const host of HOSTS) await machines.get(host).wipe();
  await laptop.sh('mv genuine.snap lab.snap');
  await machines.follow(guide('restore:check') + restoreGuide('attic') + restoreGuide('cellar'));
  for (const host of ['attic', 'cellar']) await machines.get(host).start();
  await heldBy(machines, 'attic', 'cellar');
  for (const host of ['attic', 'cellar']) await machines.get(host).sh('bzzz resume --yes');
  await machines.follow('laptop$ bzzz sign release --message restored');
  expect(await liar.gains()).toEqual([]);
});

it('does not leave attic in control if it has kept the others from voting', async () => {
  await using liar = await Liar.start('attic');
  const { machines } = liar;
  lies.staysOnlyVoter(liar);
  await setUp(liar);
  await heldBy(machines, ...HOSTS);
  await machines.follow(guide('snapshot:save') + guide('restore:check'));

  const remove = 'laptop$ bzzz roster remove attic --yes attic';
  await expectStopped(machines, remove, 'laptop$', /only voter.*roster recover/);
  for (const host of ['cellar', 'office'])
    await machines.follow(`${host}$ sudo bzzz roster recover --voters cellar,office`, 'lab');
  await until('attic is removed', () => machines.follow(remove), 60_000);

  for (const host of HOSTS) await machines.get(host).wipe();
  await machines.follow(restoreGuide('attic') + restoreGuide('cellar'));
  for (const host of ['attic', 'cellar']) await machines.get(host).start();
  await heldBy(machines, 'attic', 'cellar');
  await liar.bringIn('loft');
  expect(await liar.gains()).toEqual([]);
});
