/**
 * The production guide with a host that lies. An honest command must stop and name it before a key
 * exists. The lies that stop nothing are in lying-host-changes.test.ts.
 */
import { expect, it } from 'vitest';
import { setupGuide } from '../support/guide-procedures.ts';
import * as lies from '../support/liar.ts';
import { Liar } from '../support/liar.ts';

it.each([
  [
    'attic',
    'hides a command in its invitation',
    lies.hidesCommand,
    'cellar$ sudo bzzz join',
    /suspect the host that printed it/,
  ],
  [
    'attic',
    "adds its key to Ada's",
    lies.plantsKey,
    'cellar$ sudo bzzz join',
    /attic .*not in --admin/,
  ],
  [
    'attic',
    'adds an administrator',
    lies.addsAdministrator,
    'cellar$ sudo bzzz join',
    /attic .*administrator eve/,
  ],
  [
    'attic',
    'omits the administrator',
    lies.omitsAdministrator,
    'cellar$ sudo bzzz join',
    /attic .*no access list/,
  ],
  [
    'attic',
    'admits a fourth host',
    lies.admitsOwnHost('loft'),
    'cellar$ sudo bzzz join',
    /attic .*member loft/,
  ],
  [
    'attic',
    'admits a false cellar',
    lies.admitsOwnHost('cellar'),
    'cellar$ sudo bzzz join',
    /attic .*this host's name/,
  ],
  [
    'attic',
    'admits a false office',
    lies.admitsOwnHost('office'),
    'cellar$ sudo bzzz join',
    /attic .*office/,
  ],
  [
    'attic',
    'founds two clusters',
    lies.splitsCluster,
    'laptop$ bzzz login',
    /different clusters.*host that invited/,
  ],
  [
    'cellar',
    'forges its link',
    lies.forgesLink,
    'laptop$ bzzz login',
    /TLS key of attic.*printed a link/,
  ],
  [
    'office',
    'forges its link',
    lies.forgesLink,
    'laptop$ bzzz login',
    /TLS key of attic.*printed a link/,
  ],
  [
    'cellar',
    'links to its own cluster',
    lies.linksElsewhere,
    'laptop$ bzzz login',
    /different clusters.*hosts that printed/,
  ],
  [
    'office',
    'links to its own cluster',
    lies.linksElsewhere,
    'laptop$ bzzz login',
    /different clusters.*hosts that printed/,
  ],
])('stops when %s %s', async (name, _, lie, command, message) => {
  await using liar = await Liar.start(name);
  lie(liar);
  const { failed, output } = await liar.machines.attempt(setupGuide());
  expect(`${failed?.machine}$ ${failed?.line}`, output).toContain(command);
  expect(failed?.output.replaceAll(/\s+/g, ' ')).toMatch(message);
});

it('needs --admin in join, or the founder keeps a credential', async () => {
  await using liar = await Liar.start('attic');
  lies.plantsKey(liar);
  await liar.machines.follow(setupGuide().replaceAll(/(?<=INVITATION) --admin \S+/g, ''));
  expect(await liar.gains()).toEqual(['a credential']);
});

it("needs cellar's link, or the founder controls the key", async () => {
  await using liar = await Liar.start('attic');
  lies.splitsCluster(liar);
  await liar.machines.follow(setupGuide().replace('cellar$ bzzz access', 'attic$ bzzz access'));
  expect(await liar.gains()).toEqual(['a key', 'a second endorsement']);
});

it("needs the laptop's list, or the host that passes it on obtains the key", async () => {
  await using liar = await Liar.start('attic');
  lies.offersFalseFiles(liar);
  const copy = 'attic$ bzzz recovery show > list.txt\nattic$ scp list.txt cellar:hosts.txt\n';
  const [joining = ''] = setupGuide().split('office$');
  await liar.machines.follow(joining.replace('cellar$', (prompt) => copy + prompt));
  expect(await liar.gains()).toEqual(['a key']);
});
