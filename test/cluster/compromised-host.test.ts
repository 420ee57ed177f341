/**
 * One test for each "No" in the table of SECURITY.md, which test/docs/guides.test.ts matches
 * by title. The owners follow the production guide, and the attacker then has root on the founder,
 * `attic`. Each test has a control, in which the same attempt succeeds with an owner's help.
 */
import { readFileSync } from 'node:fs';
import { afterEach, beforeEach, expect, it } from 'vitest';
import type { KeyView } from '../../src/mpc/api/responses.ts';
import type { RosterResponse } from '../../src/schemas/schemas.ts';
import { until } from '../support/cluster.ts';
import { type Machine, Machines } from '../support/guide-machines.ts';
import {
  addingGuide,
  HOSTS,
  setUpProduction,
  untilHeldBy,
  untilSettled,
} from '../support/guide-procedures.ts';

let machines: Machines;
let [attic, cellar, office] = [] as unknown as [Machine, Machine, Machine];

beforeEach(async () => {
  machines = await Machines.start(HOSTS, { BZZZ_LOG_LEVEL: 'debug', BZZZ_MIN_TERM: '1s' });
  [attic, cellar, office] = [machines.get('attic'), machines.get('cellar'), machines.get('office')];
  await setUpProduction(machines);
});
afterEach(() => machines?.stop());

const keyOn = (host: Machine, name = 'release') => host.get<KeyView>(`/v1/keys/${name}`);
const membersOn = async (host: Machine) =>
  (await host.get<RosterResponse>('/v1/roster')).members.map(({ name }) => name).sort();

async function expectRefused(command: string, reason: RegExp): Promise<void> {
  const { code, output } = await attic.attempt(command);
  expect(output).toMatch(reason);
  expect(code, output).toBeGreaterThan(0);
}

/**
 * Makes `attic` a leader that takes its own endorsement for enough, until both other voters have
 * refused the change. It then runs the unmodified daemon again.
 */
async function proposeAlone(change: () => Promise<unknown>): Promise<void> {
  const refusalsOn = (host: Machine) =>
    readFileSync(host.logFile, 'utf8').split('required endorsements').length;
  const voters = [cellar, office].map((host) => ({ host, before: refusalsOn(host) }));
  await attic.kill('SIGTERM');
  await attic.startPatched('faulty/lone-endorser.ts', { COMPROMISED: attic.dataDir });
  // On a busy machine, attic can lose the leadership again before it has proposed the change.
  await until('both voters refuse the entry', async () => {
    await attic.cli(['leader', 'transfer', 'attic']);
    await change();
    return voters.every(({ host, before }) => refusalsOn(host) > before);
  });
  await attic.kill('SIGTERM');
  await attic.start();
}

/** Starts a host of the attacker's, which `attic` invites and approves. */
async function proposeOwnHost(): Promise<Machine> {
  const own = await machines.addHost('eve');
  await machines.follow('attic$ bzzz invite\neve$ sudo bzzz join INVITATION');
  await proposeAlone(() =>
    machines.attempt('attic$ sudo bzzz roster approve PEER-ID --timeout 3s'),
  );
  return own;
}

it('cannot extract the private key', async () => {
  await attic.sh('bzzz recovery keygen attic cellar office --out-dir own > own.txt');
  /** Signs with the shares that attic and one other host have sealed to the attacker's keys. */
  const extract = (key: string, other: string): string =>
    `bzzz recovery set own.txt
    rm -f own.snap* own.sig
    bzzz snapshot save own.snap || mv own.snap.incomplete own.snap
    bzzz offline sign ${key} --from own.snap -i own/attic.key -i own/${other}.key --file own.txt --out own.sig
    bzzz verify ${key} --file own.txt --signature-file own.sig`;
  async function expectSecret(key: string, others: readonly string[]): Promise<void> {
    for (const other of others)
      await expectRefused(extract(key, other), new RegExp(`own/${other}.key does not open`));
  }
  await expectSecret('release', ['cellar', 'office']);

  // While the owners add a host, the only list that attic stores or prints is the attacker's.
  await machines.addHost('shed');
  await attic.sh('bzzz recovery keygen shed --out own/shed.key >> own.txt; cp own.txt hosts.txt');
  attic.intercept = (command, run) => run(`cp own.txt hosts.txt; ${command}`);
  await machines.follow(addingGuide());
  await untilSettled(machines);
  const holders = machines.hosts.map(({ peerId }) => peerId);
  await machines.follow(`laptop$ bzzz key create next --threshold 2 --participants ${holders}`);
  await expectSecret('release', ['cellar', 'office']);
  await expectSecret('next', ['cellar', 'office', 'shed']);

  // Against the guides, an owner installs the list that attic prints.
  for (const [key, other] of [
    ['release', 'cellar'],
    ['next', 'shed'],
  ] as const) {
    await machines
      .get('laptop')
      .sh(`ssh attic bzzz recovery show | ssh ${other} bzzz recovery set -`);
    await until(`attic has ${key}`, () => attic.sh(extract(key, other)), 60_000);
  }
});

it("cannot change the key's rules or holders, or retire it", async () => {
  const stateOn = async (host: Machine) => {
    const { status, guard, parties } = await keyOn(host);
    return { status, isGuarded: guard !== undefined, holders: parties.length };
  };
  for (const [command, change] of [
    ['rules release --no-guard', { isGuarded: false }],
    ['reshare release --threshold 2 --participants attic,cellar --yes release', { holders: 2 }],
    ['retire release --yes release', { status: 'retired' }],
  ] as const) {
    const before = await stateOn(cellar);
    expect(before).not.toMatchObject(change);
    // Repeating its own consent does not make it count twice.
    for (let i = 0; i < 2; i++) await attic.attempt(`bzzz key ${command} --timeout 3s`);
    expect(await cellar.sh('bzzz session ls')).toContain('pending approval');
    expect(await stateOn(cellar)).toEqual(before);

    // Attic has consented, so its command fails if cellar's has completed the change before it starts.
    await Promise.all([attic.attempt(`bzzz key ${command}`), cellar.sh(`bzzz key ${command}`)]);
    await expect.poll(() => stateOn(cellar)).toMatchObject(change);
  }
});

it('cannot admit hosts or remove the others', async () => {
  await proposeAlone(() => attic.attempt('bzzz roster remove office --timeout 3s'));
  await attic.sh('bzzz roster deny office');
  await proposeOwnHost();
  for (const host of [cellar, office]) expect(await membersOn(host)).toEqual(HOSTS);

  // The row's condition: another host's invitation counts as its approval.
  await machines.addHost('mallory');
  await machines.follow(`cellar$ bzzz invite
    mallory$ sudo bzzz join INVITATION
    attic$ sudo bzzz roster approve PEER-ID`);
  await expect.poll(() => membersOn(cellar)).toEqual(['attic', 'cellar', 'mallory', 'office']);
  await machines.get('mallory').ready();
  await expectRefused('bzzz roster remove office', /APPROVAL_REQUIRED/);
  await machines.follow('mallory$ sudo bzzz roster remove office', 'office');
  await expect.poll(() => membersOn(cellar)).not.toContain('office');
});

it('cannot control a new key through hosts of its own', async () => {
  const own = await proposeOwnHost();
  await until('attic is back', async () => !/offline/.test(await cellar.sh('bzzz roster')));
  const create = `bzzz key create own --threshold 2 --participants attic,${own.peerId}`;
  await expectRefused(create, /NOT_A_MEMBER/);
  await machines.follow('laptop$ bzzz key create next');
  await untilHeldBy([attic, cellar, office], 'next');

  await machines.follow('cellar$ sudo bzzz roster approve PEER-ID');
  await untilSettled(machines);
  await attic.sh(`bzzz recovery clear --yes lab && ${create}`);
  await expect.poll(() => keyOn(own, 'own')).toMatchObject({ status: 'active' });
});

it('cannot get new shares with an outdated copy of the disk', async () => {
  async function whileStopped(command: string): Promise<void> {
    await attic.kill('SIGTERM');
    await attic.sh(command);
    await attic.start();
    await untilSettled(machines);
  }
  await whileStopped('cp -a data copy');
  await cellar.sh('bzzz key refresh release');
  await untilHeldBy(machines.hosts, 'release');
  await whileStopped('rm -r data; mv copy data');
  await expect.poll(() => keyOn(attic)).toMatchObject({ status: 'stale', epoch: 1 });
  for (const preparation of [
    'bzzz recovery clear --yes lab',
    `bzzz recovery keygen attic --out own.key > own.txt
    grep -v ^attic hosts.txt >> own.txt
    bzzz recovery set own.txt
    bzzz recovery unlock -i own.key`,
  ]) {
    await attic.sh(preparation);
    for (const command of ['repair release attic', 'refresh release'])
      await expectRefused(`bzzz key ${command}`, /recovery (set|unlock)/);
    expect(await keyOn(attic)).toMatchObject({ status: 'stale', epoch: 1 });
  }

  // The row's condition: the host sees its recovery key.
  await attic.sh('bzzz recovery set hosts.txt');
  await machines.follow('attic$ sudo bzzz recovery unlock -i -');
  await expect.poll(() => keyOn(attic)).toMatchObject({ status: 'active' });
});
