/**
 * Backups and restores, with the real code for both but without the encrypted file. Each operator
 * keeps only the newest backup.
 */

import { type CollectDeps, collect } from '../../../src/backup/collect.ts';
import type { BackupHead, BackupItem } from '../../../src/backup/contents.ts';
import { type BackupRecord, backupOfKey, lastBackup } from '../../../src/backup/last-backup.ts';
import { readBackupKeys } from '../../../src/backup/read-keys.ts';
import { BackupRecorder } from '../../../src/backup/recorder.ts';
import { fillStore } from '../../../src/backup/restore.ts';
import type { KeyId } from '../../../src/base/brands.ts';
import type { RecoverKeyRequest } from '../../../src/mpc/api/requests.ts';
import type { BackupFacts } from '../../../src/mpc/redundancy/types.ts';
import { testKey, testRandom } from '../../support/world.ts';
import { Disk, STEADY_USER } from '../disk.ts';
import type { Host } from '../sessions/host.ts';
import { KEY_SOURCE } from '../sessions/process.ts';
import type { Copy } from './census.ts';
import { command } from './commands.ts';
import type { World } from './world.ts';

interface BackupFile extends Copy {
  readonly head: BackupHead;
  readonly items: readonly BackupItem[];
  readonly hasList: boolean;
}

/** A simulated host keeps its identity and its roster outside its disk. */
const FILES = {
  key: await testKey('backup'),
  genesis: { bytes: new Uint8Array() },
} as CollectDeps['files'];

/** Returns the file as if it had been decrypted. The reader may wipe the shares. */
const open = ({ head, items }: BackupFile) => ({
  head,
  async *items(): AsyncGenerator<BackupItem> {
    for (const item of items) {
      yield 'share' in item
        ? { share: { ...item.share, signingShare: item.share.signingShare.copy() } }
        : item;
    }
  },
});

export class Backups {
  readonly #world: World;
  readonly #files = new Map<Host, BackupFile>();
  /** What each daemon has recorded about its last backup. */
  readonly #records = new Map<Host, BackupRecord | undefined>();

  constructor(world: World) {
    this.#world = world;
  }

  of(host: Host): BackupFile | undefined {
    return this.#files.get(host);
  }

  discard(host: Host): void {
    this.#files.delete(host);
  }

  /** A host that was restored from a snapshot does not know of its backup. */
  isRecorded(host: Host): boolean {
    return this.#records.get(host) !== undefined;
  }

  factsOf(host: Host, keyId: KeyId): BackupFacts | undefined {
    return backupOfKey(this.#records.get(host), keyId);
  }

  /** Reads a host's file as `key recover --from` does. */
  async sharesOf(host: Host): Promise<NonNullable<RecoverKeyRequest['backups']>> {
    const { suites, keyId } = this.#world;
    const file = this.of(host);
    const saved = file && (await readBackupKeys(open(file), { certificates: { suites } }));
    return (saved?.keys.get(keyId)?.states ?? []).flatMap(({ entry, share }) =>
      share ? { certificate: entry.certificate, config: entry.state.config, share } : [],
    );
  }

  /** Overwriting the previous file is a loss like any other, so the budget may forbid it. */
  async save(host: Host): Promise<void> {
    const world = this.#world;
    const { census } = world;
    const { process } = host;
    const disk = census.diskOf(host);
    if (process?.deps === undefined || !census.canLose([this.of(host)])) return;
    const { keystore, keyring, clock } = process.deps;
    const store = host.disk.port(process);
    const roster: CollectDeps['roster'] = {
      self: host.id,
      view: world.roster,
      exclusive: (read) => read(world.rosterLog.chain),
    };
    await command(world, host, 'backup', async (party) => {
      const recorder = new BackupRecorder(world.suites, keyring);
      const { head, items: stream } = collect({
        store,
        keystore,
        roster,
        files: FILES,
        boot: process.boot,
        clock,
      });
      const items: BackupItem[] = [];
      for await (const item of stream) {
        recorder.add(item);
        items.push(item);
      }
      const shares = new Set(
        items.flatMap((item) => ('share' in item ? census.identify(item.share) : [])),
      );
      const rows = items.flatMap((item) =>
        'row' in item ? [[`${item.table}!${item.row[0]}`, item.row[1]] as const] : [],
      );
      this.#files.set(host, {
        host,
        head,
        items,
        shares,
        applied: new Set(disk.applied),
        seals: census.setIn(new Map(rows)),
        hadSet: disk.hadSet,
        hasList: party.protection.list.length > 0,
      });
      this.#records.set(host, recorder.finish(head.createdAtMs));
      party.redundancy.backupChanged();
    });
  }

  /** Restores a host that has a backup onto a new disk, and starts it. */
  async restore(host: Host): Promise<void> {
    const world = this.#world;
    const file = this.of(host);
    if (file === undefined) return;
    world.say(`${host.name}: restore`);
    world.stats.restores++;
    const disk = await this.toDisk(file);
    this.install(host, disk, file, await lastBackup(disk.port(STEADY_USER).sub('node')));
  }

  /** Restores a backup onto a new disk. */
  async toDisk(file: BackupFile): Promise<Disk> {
    const world = this.#world;
    const disk = new Disk();
    await fillStore(disk.port(STEADY_USER), open(file), {
      random: testRandom(`${world.unique()}`),
      source: KEY_SOURCE,
      certificates: { suites: world.suites },
    });
    return disk;
  }

  /** Starts a host on a disk that was restored from a backup or a snapshot. */
  install(
    host: Host,
    disk: Disk,
    file: Pick<Copy, 'applied'>,
    record: BackupRecord | undefined,
  ): void {
    const world = this.#world;
    host.kill(false);
    host.disk = disk;
    this.#records.set(host, record);
    for (const sid of file.applied) world.census.diskOf(host).applied.add(sid);
    world.authority.forget(host);
    host.staysDown = false;
    host.start();
  }
}
