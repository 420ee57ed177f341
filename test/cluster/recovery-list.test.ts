/** The owners' recovery list through the life of a hardened cluster, with the mistakes they can make. */
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { fileSource } from '../../src/backup/file-io.ts';
import { scratchStore } from '../../src/backup/scratch-store.ts';
import { rowEntries } from '../../src/backup/snapshot/contents.ts';
import { ArchiveReader, ArchiveWriter } from '../../src/backup/snapshot/format.ts';
import { openSnapshot } from '../../src/backup/snapshot/read.ts';
import { createSigner } from '../../src/base/envelope.ts';
import type { KeyValueRow } from '../../src/base/ports.ts';
import { saveRoster } from '../../src/roster/store.ts';
import type { RecoveryListView } from '../../src/schemas/recovery-schemas.ts';
import { dataDirPaths } from '../../src/storage/datadir.ts';
import { loadIdentity } from '../../src/storage/identity.ts';
import { recoveryAfter } from '../roster/support.ts';
import { until } from '../support/cluster.ts';
import { type Machine, Machines } from '../support/guide-machines.ts';

let machines: Machines;
let [laptop, attic, cellar] = [] as unknown as [Machine, Machine, Machine];

const listOn = (host: Machine) => host.get<RecoveryListView>('/v1/recovery');

function untilPrinted(host: Machine, command: string, expected: RegExp) {
  let output = '';
  const matches = async () => {
    ({ output } = await host.attempt(command));
    return expected.test(output);
  };
  return until(() => `${expected} in:\n${output}`, matches, 90_000, 1_000);
}

beforeAll(async () => {
  machines = await Machines.start(['attic', 'cellar', 'office']);
  [laptop, attic, cellar] = [machines.get('laptop'), machines.get('attic'), machines.get('cellar')];
  await machines.follow(`
laptop$ bzzz recovery keygen attic cellar --out-dir . > hosts.txt
laptop$ scp hosts.txt .ssh/id_ed25519.pub attic:
laptop$ scp hosts.txt cellar:
attic$ bzzz init --cluster lab --admin ada=id_ed25519.pub --recovery hosts.txt
attic$ bzzz invite
cellar$ bzzz join INVITATION --recovery hosts.txt
`);
}, 300_000);
afterAll(() => machines?.stop());

it('adds a line before or right after the admission of its host', async () => {
  const output = await machines.follow(`
laptop$ bzzz recovery keygen office --out office.key >> hosts.txt
laptop$ for host in attic cellar office; do scp hosts.txt $host:; done
attic$ tail -n 1 hosts.txt | bzzz recovery add -
attic$ bzzz invite
office$ bzzz join INVITATION --recovery hosts.txt
cellar$ bzzz roster approve PEER-ID && bzzz recovery add hosts.txt
`);
  expect(output).toContain('the line for office is not in use, because it has not joined yet');
  expect(output).not.toContain('omits');
  for (const host of [attic, cellar])
    await until('office is listed', async () => (await listOn(host)).hosts.length === 3);
  await untilPrinted(attic, 'bzzz status', /^voters +3/m);
  await attic.post('/v1/keys', { name: 'release', suite: 'ed25519', threshold: 2, parties: 3 });
}, 300_000);

it('changes a line only with `set`, which asks on a terminal and otherwise warns', async () => {
  const before = await listOn(cellar);
  const other = await laptop.sh('bzzz recovery keygen x --out x.key');
  const altered = cellar.read('hosts.txt').replace(/bzzzpass1\w+/, /bzzzpass1\w+/.exec(other)![0]);
  cellar.write('altered.txt', altered);
  cellar.write('more.txt', (await laptop.sh('bzzz recovery keygen barn --out y.key')) + altered);
  await expect(cellar.sh('bzzz recovery add more.txt')).rejects.toThrow('line for attic differs');
  await expect(cellar.sh('bzzz recovery set altered.txt', '')).rejects.toThrow(
    'attic: pass key changed',
  );
  expect(await cellar.sh('bzzz recovery set hosts.txt', '')).not.toContain('confirm');
  expect(await listOn(cellar)).toEqual(before);
  expect(await cellar.sh('bzzz recovery set altered.txt')).toContain(
    'pass key of attic has changed',
  );
  await cellar.sh('bzzz recovery set hosts.txt', 'lab');
  expect(await listOn(cellar)).toEqual(before);
}, 300_000);

it("reports a new host's incomplete list at every step of a replacement under the same name", async () => {
  await machines.get('office').kill();
  const shed = await machines.addHost('shed', { BZZZ_NODE_NAME: 'office' });
  const joined = await machines.follow(`
laptop$ bzzz recovery keygen office --out new.key >> hosts.txt
laptop$ for host in attic cellar shed; do scp hosts.txt $host:; done
attic$ bzzz invite
shed$ tail -n 1 hosts.txt | bzzz join INVITATION --recovery -
`);
  const omitted = /omits attic(?: and|,) cellar/;
  expect(joined).toMatch(omitted);
  expect(await shed.sh('bzzz status')).toMatch(omitted);
  const replace = `bzzz roster replace office ${shed.peerId} --no-wait`;
  await expect(cellar.sh(`${replace} --recovery altered.txt`, 'office')).rejects.toThrow(
    /office \(\S+\) is not in your list/,
  );
  for (const host of [attic, cellar]) await host.sh(`${replace} --recovery hosts.txt`, 'office');
  for (const host of [attic, shed]) {
    await untilPrinted(
      host,
      'bzzz status',
      /complete the recovery list, which omits attic and cellar/,
    );
    expect(await host.sh(`${replace} --dry-run`)).toMatch(omitted);
  }
  await machines.follow(`
shed$ bzzz recovery add hosts.txt
laptop$ ssh shed bzzz recovery unlock -i - < new.key
`);
  await untilPrinted(attic, 'bzzz key show release', new RegExp(`^holder.*${shed.peerId}`, 'm'));
  expect(new Set((await listOn(shed)).hosts)).toEqual(new Set((await listOn(attic)).hosts));
}, 400_000);

it("can be rebuilt from the key files, and checked against a host's list", async () => {
  await laptop.sh(
    "grep -h ' bzzzpass1' attic.key cellar.key office.key new.key | cut -c3- > rebuilt.txt",
  );
  expect(laptop.read('rebuilt.txt')).toBe(laptop.read('hosts.txt'));
  expect(await attic.sh('bzzz recovery set hosts.txt', '')).not.toMatch(/confirm|warning/);
});

/** Returns a host's snapshot with a further roster entry, which makes that host the only endorser. */
async function withOwnRecovery(host: Machine): Promise<Uint8Array> {
  const path = join(host.home, 'lab.snap');
  const signer = createSigner((await loadIdentity(dataDirPaths(host.dataDir)))!);
  const { chain, rows } = await openSnapshot(path);
  const store = scratchStore(new Map(rows.roster));
  await saveRoster(store, { entries: [recoveryAfter(chain, [signer])] });
  const forged: KeyValueRow[] = [];
  for await (const row of store.entries()) forged.push(row);
  await using reader = new ArchiveReader(fileSource(path)(), path);
  const writer = new ArchiveWriter(await reader.head());
  const parts = [writer.start(), ...rowEntries('roster', forged).map((one) => writer.add(one))];
  for await (const entry of reader.entries())
    if (!entry.name.startsWith('roster/')) parts.push(writer.add(entry));
  const { problems, warnings, keys, files } = await reader.manifest();
  return Buffer.concat([
    ...parts,
    writer.finish({ problems, warnings, keys, files }, signer).bytes,
  ]);
}

it('restores a host, but not under a roster that the saving host took over', async () => {
  await attic.sh('bzzz snapshot save lab.snap');
  await cellar.wipe();
  await laptop.sh('scp attic:lab.snap hosts.txt cellar:');
  cellar.write('forged.snap', await withOwnRecovery(attic));
  const restore = (words: string) =>
    laptop.sh(
      `ssh cellar bzzz snapshot restore ${words} --recovery-list hosts.txt -i - < cellar.key`,
    );
  for (const hosts of ['', '--hosts cellar,office --yes lab'])
    await expect(restore(`forged.snap ${hosts}`)).rejects.toThrow(/attic alone.*signed by attic/s);
  expect(await restore('lab.snap --strict')).not.toContain('forged');
  expect(await restore('forged.snap --force --no-strict')).toContain('roster may be forged');
}, 300_000);
