/**
 * Backups and restores, with the real code for the restore but without the encrypted file. Each operator
 * keeps only the newest backup.
 */

import type { BackupHead, BackupItem } from '../../../src/backup/contents.ts';
import { fillStore } from '../../../src/backup/legacy/restore.ts';
import { readBackupKeys } from '../../../src/backup/read-keys.ts';
import type { RecoverKeyRequest } from '../../../src/mpc/api/requests.ts';
import { backupItems } from '../../support/backups.ts';
import { testRandom } from '../../support/world.ts';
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

  constructor(world: World) {
    this.#world = world;
  }

  of(host: Host): BackupFile | undefined {
    return this.#files.get(host);
  }

  discard(host: Host): void {
    this.#files.delete(host);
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
    const { keystore, clock } = process.deps;
    const store = host.disk.port(process);
    await command(world, host, 'backup', async (party) => {
      const { clusterId, clusterName } = world.roster;
      // A simulated host keeps its identity and its roster outside its disk.
      const files = { identity: new Uint8Array(), genesis: new Uint8Array() };
      const own = { createdAtMs: clock.wallMs(), self: host.id, boot: process.boot };
      const head = { ...own, clusterId, clusterName, ...files };
      const items = await backupItems(store, keystore);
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
    this.install(host, disk, file);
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
  install(host: Host, disk: Disk, file: Pick<Copy, 'applied'>): void {
    const world = this.#world;
    host.kill(false);
    host.disk = disk;
    for (const sid of file.applied) world.census.diskOf(host).applied.add(sid);
    world.authority.forget(host);
    host.staysDown = false;
    host.start();
  }
}
