/** Follows the guides for a production cluster on honest machines. The tests build on each other. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { RecoveryListView } from '../../src/schemas/recovery-schemas.ts';
import { Machines } from '../support/guide-machines.ts';
import {
  addingGuide,
  HOSTS,
  replacementGuide,
  setUpProduction,
  untilHeldBy,
} from '../support/guide-procedures.ts';
import { guide } from '../support/pages.ts';

let machines: Machines;

beforeAll(async () => {
  machines = await Machines.start(HOSTS);
});
afterAll(() => machines?.stop());

/** Every running host holds the key, has the laptop's recovery list, and has no recovery key. */
async function expectProtected(key: string): Promise<void> {
  const hosts = machines.hosts.filter(({ running }) => running);
  await untilHeldBy(hosts, key);
  const lines = machines.get('laptop').read('hosts.txt').trim().split('\n').sort();
  for (const host of hosts) {
    const list = await host.get<RecoveryListView>('/v1/recovery');
    const listed = list.hosts.map((one) => `${one.name} ${one.recipient} ${one.passKey}`).sort();
    expect([listed, list.warnings], host.name).toEqual([lines, []]);
    expect(await host.sh('ls')).toBe('ada.pub\ndata\nhosts.txt\nlog\n');
  }
}

it('sets up a cluster and signs', async () => {
  await setUpProduction(machines);
  await machines.follow('laptop$ bzzz verify release --message hello --signature-file hello.sig');
  await expectProtected('release');
});

it('shows each pasted link and peer ID as its source did', () => {
  const outputOf = (words: string): string =>
    machines.history.flatMap(({ line, output }) => (line.includes(words) ? output : [])).join('');
  const digests = (words: string) => outputOf(words).match(/link digest: [\da-f ]{24}/g);
  expect(digests('bzzz login')).toHaveLength(2);
  expect(digests('bzzz login')).toEqual(digests('access link'));
  expect(outputOf('roster approve')).toContain(`${machines.get('office').peerId}\nCompare this`);
});

it('rebuilds a lost recovery list from the key files', async () => {
  const laptop = machines.get('laptop');
  const list = await laptop.sh('cat hosts.txt; rm hosts.txt');
  await machines.follow(guide('recovery:rebuild'));
  expect(laptop.read('hosts.txt')).toBe(list);
});

it('replaces a lost host', async () => {
  await machines.get('office').wipe();
  await machines.addHost('shed');
  await machines.follow(replacementGuide(), 'office');
  await expectProtected('release');
  await machines.follow('laptop$ bzzz sign release --message moved');
});

it('adds a host, which holds the next key', async () => {
  await machines.addHost('barn');
  await machines.follow(addingGuide().replaceAll('shed', 'barn').replaceAll('office', 'shed'));
  // The laptop can take a minute to learn the names of new hosts.
  const holders = machines.hosts.flatMap(({ running, peerId }) => (running ? peerId : []));
  await machines.follow(`laptop$ bzzz key create next --threshold 2 --participants ${holders}`);
  await expectProtected('next');
});
