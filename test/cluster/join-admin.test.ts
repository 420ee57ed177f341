/** `bzzz join --admin` on real daemons: refusals, restarts, and the correction of a mistake. */
import { expect, it, onTestFinished } from 'vitest';
import { until } from '../support/cluster.ts';
import { type Machine, Machines } from '../support/guide-machines.ts';

const JOIN = 'bzzz join INVITATION --admin ada=ada.pub --recovery hosts.txt';
const BOB = '--admin bob=bob.pub';

async function founded(options = ''): Promise<Machines> {
  const machines = await Machines.start(['attic', 'cellar', 'office']);
  onTestFinished(() => machines.stop());
  await machines.get('laptop').sh(`cp .ssh/id_ed25519.pub ada.pub
    ssh-keygen -q -t ed25519 -N '' -f bob
    bzzz recovery keygen attic cellar office --out-dir keys > hosts.txt
    for host in attic cellar office; do scp hosts.txt ada.pub bob.pub $host:; done`);
  await machines.follow(`attic$ bzzz init --cluster lab --admin ada=ada.pub --recovery hosts.txt ${options}
attic$ bzzz invite`);
  return machines;
}

const reports = (host: Machine, text: RegExp) =>
  until(`${host.name} reports ${text}`, async () =>
    text.test((await host.attempt('bzzz status')).output),
  );

it('refuses another administrator until the options are corrected, and accepts signed changes', async () => {
  const machines = await founded(BOB);
  const [cellar, laptop] = [machines.get('cellar'), machines.get('laptop')];
  const difference = /attic \(\.\.\w+\) invited it: its administrator bob has the SSH key/;
  await cellar.kill();
  await machines.follow(`cellar$ ${JOIN}`);
  await cellar.boot();
  await reports(cellar, difference);
  for (const command of [JOIN, 'bzzz doctor', 'bzzz access link'])
    expect((await machines.attempt(`cellar$ ${command}`)).failed?.output).toMatch(difference);
  expect(await machines.get('attic').sh('bzzz roster')).not.toContain('cellar');

  expect(await machines.follow(`cellar$ ${JOIN} ${BOB}`)).toContain('joined cluster lab');
  expect(await machines.follow(`cellar$ ${JOIN} ${BOB}`)).toContain('already a member');
  expect((await machines.attempt(`cellar$ ${JOIN}`)).failed?.output).toContain(
    'nothing was checked',
  );

  // The refused invitation must not pin its access list, which still has bob.
  const early = await machines.attempt(`attic$ bzzz invite\noffice$ ${JOIN}`);
  expect(early.failed?.output).toMatch(difference);
  await machines.follow(`cellar$ bzzz access link
laptop$ bzzz login LINK
laptop$ bzzz user edit bob --no-admin --add read
attic$ bzzz invite
office$ ${JOIN}
cellar$ bzzz roster approve PEER-ID
office$ bzzz access link`);
  const [, fingerprint] = (await laptop.sh('ssh-keygen -l -f bob.pub')).split(' ');
  expect(await machines.get('office').sh('bzzz user ls 2>&1')).toContain(`  ${fingerprint}\n`);
}, 600_000);

it('refuses a member with its own name until that member is gone', async () => {
  const machines = await founded();
  await machines.addHost('mole', { BZZZ_NODE_NAME: 'office' });
  expect(await machines.follow('mole$ bzzz join INVITATION')).toContain('does not check');
  const { failed } = await machines.attempt(`attic$ bzzz invite\noffice$ ${JOIN}`);
  expect(failed?.output).toMatch(/attic .* its member office .* already has this host's name/);
  await machines.get('mole').post('/v1/leave');
  expect(await machines.follow(`office$ ${JOIN}`)).toContain('joined cluster lab');
}, 600_000);

it('tells a waiting host that it has missed a recovery', async () => {
  const machines = await founded();
  await machines.follow(`cellar$ ${JOIN}\nattic$ bzzz invite\noffice$ ${JOIN}`);
  await machines.get('cellar').kill();
  await machines.follow('attic$ bzzz roster recover --voters attic', 'lab');
  await reports(machines.get('office'), /recovery since this host was first invited.* empty data/);
}, 600_000);
