/** Managed CAs in backups and snapshots, and the hosts that join after a restore. */
import { describe, expect, it } from 'vitest';
import { decryptBackup } from '../../src/backup/legacy/file.ts';
import { CaImporter, caEntries, caPart } from '../../src/backup/snapshot/authorities.ts';
import type { Entry } from '../../src/backup/snapshot/format.ts';
import { caFingerprint } from '../../src/backup/snapshot/schedule-triggers.ts';
import { CaState } from '../../src/ca/state/ca-state.ts';
import { CA_TABLE, ROWS } from '../../src/ca/state/rows.ts';
import { CA_LIMITS, DAY_MS, HOUR_MS } from '../../src/ca/types.ts';
import { all, fileOf, passphrase, sourceOf } from '../backup/contents.ts';
import { memoryKeyValue } from '../support/world.ts';
import { type Host, Lab, NEVER } from './lab.ts';
import { testCa } from './support.ts';
import { toySigned } from './toy-format.ts';

async function imported(lab: Lab, entries: readonly Entry[]) {
  const deps = { ...lab.hosts[0].deps, kv: memoryKeyValue() };
  const importer = new CaImporter([lab.key], deps);
  for (const entry of entries) await importer.add(entry);
  return { state: await CaState.open(lab.key, deps), warnings: importer.warnings };
}

describe('a snapshot', () => {
  it('restores the lists, and signed and possibly issued certificates', async () => {
    const lab = await Lab.open();
    const [a] = lab.hosts;
    const { inventory } = a.ca.state;
    await lab.run(lab.revoke(a, ['aa']));
    const from = { source: 'manual', via: a.id, by: 'login ann' } as const;
    // The large certificates would exceed the size of an entry.
    const leaves = Array.from({ length: 700 }, (_, i) => lab.leaf({}, i < 120 ? 60_000 : 350));
    await inventory.add(
      leaves.map(({ message }) => ({ ...from, certificate: toySigned(message) })),
    );
    await inventory.reserve(lab.leaf().message, from);
    a.disk.set(ROWS.certificate(lab.key.keyId, 'corrupt'), Uint8Array.of(1));
    const { state, warnings } = await imported(lab, await all(caEntries(a.deps.kv, a.ca.state)));
    expect(warnings).toEqual([]);
    expect(inventory.entries().map(({ id }) => state.inventory.byId(id))).toEqual(
      inventory.entries(),
    );
    expect(state.lists.state).toEqual(a.lists);
  });

  it('skips what is forged or expired, and keeps the rest', async () => {
    const [ca, other] = [testCa(), testCa()];
    const lab = await Lab.open({
      key: ca.key,
      formatOf: () => ca.format,
      sign: ca.sign,
      startMs: Date.now(),
    });
    const [a] = lab.hosts;
    const row = (bytes: Uint8Array) =>
      ({ source: 'manual', via: a.id, by: '', isSigned: true, bytes }) as const;
    const parts = [
      { chain: [other.root()] },
      { chain: [ca.root(Date.now() - 3 * DAY_MS, 1)] },
      { list: other.signed(ca.format.listMessage(a.lists.newest!)) },
      { rows: [row(other.signed(ca.leaf('forged.lab'))), row(ca.signed(ca.leaf('real.lab')))] },
      { keyId: other.key.keyId },
    ];
    const entries = parts.map((part) => ({
      name: 'ca/x',
      bytes: caPart.encode({ keyId: ca.key.keyId, ...part }),
    }));
    const { state, warnings } = await imported(lab, entries);
    expect([state.chain, state.lists.state.lists]).toEqual([undefined, []]);
    expect(state.inventory.entries().map(({ names }) => names[0])).toEqual(['real.lab']);
    expect(warnings.join('\n')).toMatch(
      /2 items of the certificate chain.*\n.*lists.*\n.*inventory.*\n.*not a managed CA/,
    );
  });

  it('is due after a revocation or a new root, but not after issuance or renewal', async () => {
    const ca = testCa();
    const lab = await Lab.open({
      key: ca.key,
      formatOf: () => ca.format,
      sign: ca.sign,
      startMs: Date.now(),
    });
    const [a] = lab.hosts;
    const seen = new Set([caFingerprint(a.ca.state)]);
    const count = () => seen.add(caFingerprint(a.ca.state)).size;
    const { number } = a.lists.newest!;
    await lab.run(a.ca.importCertificate(ca.signed(ca.leaf())));
    await lab.advance(1.2 * DAY_MS);
    expect([a.lists.newest!.number > number, count()]).toEqual([true, 1]);
    await lab.run(lab.revoke(a, ['aa']));
    expect(count()).toBe(2);
    await a.ca.state.addChain([ca.root()]);
    expect(count()).toBe(3);
  });
});

describe('a backup', () => {
  it('has room for the largest list', async () => {
    const item = { table: CA_TABLE, row: ['list', new Uint8Array(CA_LIMITS.listBytes)] } as const;
    const backup = await decryptBackup(sourceOf(await fileOf([item], { version: 2 })), [
      passphrase,
    ]);
    expect(await all(backup.items())).toHaveLength(1);
  });
});

describe('after a site restore', () => {
  /** Two of four holders are restored. The other two are down, with empty disks. */
  async function restoredSite(): Promise<Lab> {
    const lab = await Lab.open({ hosts: 4 });
    const backup = lab.hosts[0].disk;
    for (const host of lab.hosts) {
      lab.crash(host);
      host.disk = new Map();
    }
    for (const host of lab.hosts.slice(0, 2)) await lab.restore(host, backup);
    return lab;
  }

  it('new holders wait until the restored ones are resumed', async () => {
    const lab = await restoredSite();
    let signed = 0;
    lab.onSigned = () => signed++;
    for (const host of lab.hosts.slice(2)) await lab.start(host);
    await lab.advance(1.2 * DAY_MS);
    expect(signed).toBe(0);
    for (const host of lab.hosts.slice(0, 2)) await host.ca.state.resume();
    await lab.advance(HOUR_MS);
    expect([signed, lab.hosts.some(({ ca }) => ca.state.isWaiting)]).toEqual([1, false]);
  });

  it('holders without a list do not end the wait', async () => {
    const lab = await restoredSite();
    for (const host of lab.hosts.slice(2)) {
      lab.partition(...lab.hosts.slice(2));
      await lab.start(host);
      await lab.run(host.authorities.stop());
    }
    lab.partition();
    await lab.advance(HOUR_MS);
    expect(lab.hosts[0].ca.state.isWaiting).toBe(true);
  });
});

it('catches up anew each time that a host is suspended', async () => {
  const lab = await Lab.open();
  const [a, b] = lab.hosts;
  await a.ca.state.suspend();
  await lab.advance(2 * HOUR_MS);
  expect(a.ca.state.isWaiting).toBe(false);
  lab.crash(b);
  await a.ca.state.suspend();
  await lab.advance(2 * HOUR_MS);
  await lab.start(a);
  expect(a.ca.state.isWaiting).toBe(true);
});

describe('a change of hosts', () => {
  it('lets new holders sign no list until they have those of the former holders', async () => {
    const lab = await Lab.open({ hosts: 5, holders: 3 });
    const [a, , , d, e] = lab.hosts as [Host, Host, Host, Host, Host];
    lab.partition(d, e);
    await lab.run(lab.revoke(a, ['aa']));
    const parties = [d, e].map(({ id }, i) => ({ ...lab.key.parties[i]!, peerId: id }));
    lab.key = { ...lab.key, parties };
    await Promise.all(lab.hosts.map(({ authorities }) => authorities.keysChanged()));
    const refusal = { details: { rule: 'ca-restored' } };
    await expect(lab.run(lab.revoke(d, ['bb']))).rejects.toMatchObject(refusal);
    lab.partition();
    await lab.advance(10_000);
    const { list } = await lab.run(lab.revoke(d, ['bb']));
    expect([...list.entries.keys()]).toEqual(['aa', 'bb']);
  });

  it('hands the lists and certificates of a leaving host to one that lacks them', async () => {
    const lab = await Lab.open({ hosts: 4, holders: 3 });
    const [a, , , d] = lab.hosts as [Host, Host, Host, Host];
    await lab.run(d.authorities.stop());
    lab.partition(d);
    await lab.run(lab.revoke(a, ['aa']));
    const from = { source: 'manual', via: a.id, by: '' } as const;
    const leaves = Array.from({ length: 300 }, () => toySigned(lab.leaf().message));
    await a.ca.state.inventory.add(leaves.map((certificate) => ({ ...from, certificate })));
    lab.partition();
    await lab.run(a.ca.handOver(d.id, NEVER, () => {}));
    expect([...d.lists.entries.keys()]).toEqual(['aa']);
    expect(d.ca.state.inventory.entries()).toHaveLength(300);
  });
});
