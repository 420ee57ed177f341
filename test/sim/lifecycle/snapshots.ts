/**
 * Snapshots and restores from them, with the real code for the key but without the archive. The
 * operators always save to the same file. A host seal contains only the recovery list.
 */

import type { SnapshotKey } from '../../../src/backup/snapshot/contents.ts';
import {
  lostByReplacing,
  type Restorable,
  restorableOf,
} from '../../../src/backup/snapshot/restorable.ts';
import { planKeyRecovery, restoreKeys } from '../../../src/backup/snapshot/restore-keys.ts';
import type { SuppliedShare } from '../../../src/mpc/keys/supplied-share.ts';
import { RECOVERY_TABLE, readRecoveryList } from '../../../src/mpc/protection/protection.ts';
import type { RecoveryKey } from '../../../src/mpc/protection/recovery-key.ts';
import { restoreHostSeal } from '../../../src/mpc/redundancy/seal-rows.ts';
import { type HostSeal, openOwnSeal, verifySealSet } from '../../../src/mpc/redundancy/seal-set.ts';
import { quietLogger, testRandom } from '../../support/world.ts';
import { Disk, STEADY_USER } from '../disk.ts';
import type { Host } from '../sessions/host.ts';
import { KEY_SOURCE, Process } from '../sessions/process.ts';
import { type Copy, shareOf } from './census.ts';
import { command } from './commands.ts';
import { Impostor } from './thief.ts';
import { ids, names, type World } from './world.ts';

export interface SnapshotFile extends Copy {
  readonly createdAtMs: number;
  readonly key: SnapshotKey;
  readonly hostSeals: readonly HostSeal[];
}

type Contents = Pick<SnapshotFile, 'createdAtMs' | 'hostSeals'> & { readonly key?: SnapshotKey };

/** The plaintext of a host's seal. */
export const hostStateOf = ({ disk }: Host): Uint8Array =>
  Uint8Array.from(disk.contents.get(`${RECOVERY_TABLE}!list`) ?? []);

const restorable = ({ key, hostSeals }: SnapshotFile): Restorable =>
  restorableOf([key], new Map(hostSeals.map(({ host }) => [host, host])));

async function all<T>(source: AsyncIterable<T>): Promise<readonly T[]> {
  const items: T[] = [];
  for await (const item of source) items.push(item);
  return items;
}

export class Snapshots {
  file: SnapshotFile | undefined;
  /** The copies that `snapshot save` has made of files that restored more, newest first. */
  kept: readonly SnapshotFile[] = [];
  /** Every snapshot that was saved, because no host knows which ones have been overwritten. */
  readonly saved: SnapshotFile[] = [];
  /** A snapshot from before the key was created. */
  #initial: Contents | undefined;
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  get files(): readonly SnapshotFile[] {
    return [...(this.file ? [this.file] : []), ...this.kept];
  }

  /** Makes one of the files the one that operators restore from. */
  choose(file: SnapshotFile): void {
    this.kept = this.files.filter((one) => one !== file);
    this.file = file;
  }

  /** Saves a snapshot of a cluster that has recovery lists, but no key yet. */
  async saveInitial(host: Host): Promise<void> {
    const createdAtMs = host.process?.clock().wallMs() ?? 0;
    await command(this.#world, host, 'snapshot save', async ({ sealSets }, signal) => {
      this.#initial = { createdAtMs, hostSeals: (await sealSets.collect(signal)).hostSeals };
    });
  }

  /** RECOVERABLE: the command does not overwrite the last copy of the key. */
  async save(host: Host): Promise<void> {
    const world = this.#world;
    const { clusterId, suites, keyId, census } = world;
    const { process } = host;
    if (!process?.party?.protection.list.length) return;
    await command(world, host, 'snapshot save', async ({ sealSets, redundancy }, signal) => {
      const collection = await sealSets.collect(signal);
      const keys = await all(collection.keys);
      const found = keys.find(({ entry }) => entry.key.keyId === keyId);
      if (!found?.isRestorable) return { state: 'incomplete' };
      const sets = found.sets.map((set) => verifySealSet(set, { clusterId, suites }));
      const file: SnapshotFile = {
        host,
        createdAtMs: process.clock().wallMs(),
        key: { entry: found.entry, sets },
        hostSeals: collection.hostSeals,
        shares: new Set(),
        applied: new Set(sets.map(({ entry }) => entry.key.sid)),
        seals: world.seals.find(sets.flatMap(({ seals }) => seals.map(({ seal }) => seal))),
      };
      this.#checkHostSeals(file);
      const earlier = this.file;
      if (earlier && lostByReplacing(restorable(earlier), restorable(file)).length > 0) {
        this.kept = [earlier, ...this.kept];
        world.stats['snapshots kept']++;
      } else if (earlier && census.canLose([]) && !census.canLose([earlier], [file]))
        world.fail('RECOVERABLE', 'a new snapshot overwrote the last copy of the key');
      this.file = file;
      this.saved.push(file);
      const coverage = keys.flatMap((key) => key.coverage ?? []);
      await redundancy.snapshotSaved({ createdAtMs: file.createdAtMs, coverage });
      return { state: sets.map(({ entry }) => census.nameOf(entry.key.sid)).join() };
    });
  }

  /** Reads a host's shares in all snapshots, as `key recover --from` does. */
  async sharesOf(host: Host): Promise<readonly SuppliedShare[]> {
    const { clusterId, suites, seals, recovery } = this.#world;
    const deps = { clusterId, suites, sealer: seals.sealerOf(host) };
    const shares: SuppliedShare[] = [];
    for (const set of this.files.flatMap(({ key }) => key.sets)) {
      const { recipient } = set.seals.find(({ holder }) => holder === host.id) ?? {};
      const key = recovery.keysOf(host).find((one) => one.recipient === recipient);
      // A thief of the share can plant an invalid seal.
      const opened = key && (await openOwnSeal(set, host.id, key, deps).catch(() => undefined));
      const { certificate, state } = set.entry;
      if (opened) shares.push({ certificate, config: state.config, share: opened.share });
    }
    return shares;
  }

  coversInitially(host: Host): boolean {
    return this.#open(host, this.#initial) !== undefined;
  }

  /** Like {@link restore}, from the snapshot that predates the key. */
  async restoreInitial(host: Host, hosts?: readonly Host[]): Promise<void> {
    const world = this.#world;
    const disk = await this.#toDisk(host, hosts, this.#initial);
    if (disk === undefined) return;
    const flag = hosts ? ` --hosts ${names(hosts)}` : '';
    world.say(`${host.name}: snapshot restore${flag}, from before the key`);
    world.stats['restores without the key']++;
    world.backups.install(host, disk, { applied: new Set() });
  }

  /** Whether the snapshot has a host seal that the host's operator can open. */
  covers(host: Host): boolean {
    return this.#open(host, this.file) !== undefined;
  }

  /**
   * Restores a host that the snapshot covers onto a new disk, and starts it.
   * @param hosts the value of `--hosts`.
   */
  async restore(host: Host, hosts?: readonly Host[]): Promise<void> {
    const world = this.#world;
    const { clusterId, suites, authority } = world;
    const { file } = this;
    const disk = await this.toDisk(host, hosts);
    if (file === undefined || disk === undefined) return;
    world.say(`${host.name}: snapshot restore${hosts ? ` --hosts ${names(hosts)}` : ''}`);
    world.stats['snapshot restores']++;
    world.backups.install(host, disk, file);
    const plan = hosts && planKeyRecovery(file.key, ids(hosts), { clusterId, suites });
    if (typeof plan !== 'object') return;
    authority.requestHolders(plan.config.threshold, world.holdersOf(plan.config));
    authority.review(plan.config);
  }

  /** Restores a host onto a new disk. Returns undefined unless the snapshot covers the host. */
  toDisk(host: Host, hosts?: readonly Host[]): Promise<Disk | undefined> {
    return this.#toDisk(host, hosts, this.file);
  }

  async #toDisk(
    host: Host,
    hosts: readonly Host[] | undefined,
    file: Contents | undefined,
  ): Promise<Disk | undefined> {
    const world = this.#world;
    const { clusterId, suites } = world;
    const opened = this.#open(host, file);
    if (file === undefined || opened === undefined) return undefined;
    const { createdAtMs, key } = file;
    const sealer = world.seals.sealerOf(host);
    // The thief can replace the seal of a host without a secret share. Its operator checks the list.
    const list = this.#isForged(opened.seal)
      ? world.recovery.list
      : readRecoveryList([['list', await sealer.open(opened.key, opened.seal)]]);
    const keys = world.recovery.keysOf(host);
    const disk = new Disk();
    const root = disk.port(STEADY_USER);
    for (const seal of file.hostSeals) await restoreHostSeal(root.sub('seals'), seal);
    await restoreKeys(
      root,
      {
        clusterId,
        self: host.id,
        createdAtMs,
        list,
        keys: key ? [key] : [],
        hosts: hosts && ids(hosts),
      },
      [
        keys.find((one) => list.some(({ recipient }) => recipient === one.recipient)) ?? opened.key,
        ...keys,
      ],
      {
        random: testRandom(`${world.unique()}`),
        source: KEY_SOURCE,
        certificates: { suites },
        sealer,
        clock: new Process(host, 0).clock(),
        log: quietLogger,
      },
    );
    return disk;
  }

  /** Restores the hosts together, with `--hosts`. */
  async restoreAll(wanted: readonly Host[]): Promise<void> {
    const hosts = wanted.filter((host) => this.covers(host));
    for (const host of hosts) await this.restore(host, hosts);
  }

  #isForged(seal: Uint8Array): boolean {
    return this.#world.seals.find([seal]).some(({ by }) => by instanceof Impostor);
  }

  /** RECOVERABLE: an identity key cannot replace the host seal of a host that has always been a holder. */
  #checkHostSeals({ hostSeals }: SnapshotFile): void {
    const world = this.#world;
    const forged = hostSeals.filter(({ seal }) => this.#isForged(seal));
    for (const host of world.hostsOf(forged.map((one) => one.host))) {
      const shares = world.census.links.map((link) => shareOf(host, link));
      if (shares.every((share) => share !== '' && !world.thief.shares.has(share)))
        world.fail('RECOVERABLE', `the snapshot has the thief's host seal for ${host.name}`);
    }
  }

  #open(
    host: Host,
    file: Contents | undefined,
  ): { seal: Uint8Array; key: RecoveryKey } | undefined {
    const own = file?.hostSeals.find((one) => one.host === host.id);
    const key = this.#world.recovery.keysOf(host).find((one) => one.recipient === own?.recipient);
    return own && key && { seal: own.seal, key };
  }
}
