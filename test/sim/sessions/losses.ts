/**
 * Tracks the shares that the simulator deletes from disks, and checks that a repair restores
 * exactly those shares.
 */
import type { KeyId } from '../../../src/base/brands.ts';
import { equalBytes } from '../../../src/base/bytes.ts';
import { claimedEpoch } from '../../../src/mpc/keys/sharefile.ts';
import type { KeyInfo } from '../../../src/mpc/types.ts';
import type { Host } from './host.ts';
import type { Process } from './process.ts';
import type { World } from './world.ts';

export interface Loss {
  readonly host: Host;
  readonly keyId: KeyId;
  readonly epoch: number;
}

const ACTIVE = 'shares!a/';

export class Losses {
  readonly #world: World;
  #list: readonly Loss[] = [];

  constructor(world: World) {
    this.#world = world;
  }

  /** The shares that have not been repaired yet. */
  get list(): readonly Loss[] {
    return this.#list;
  }

  /** Deletes a share from the disk of a host that is down. */
  deleteShare(host: Host): void {
    const [name] = host.disk.keys(ACTIVE);
    const record = name === undefined ? undefined : host.disk.contents.get(name);
    if (name === undefined || record === undefined) return;
    const keyId = name.slice(ACTIVE.length) as KeyId;
    this.#list = [...this.#list, { host, keyId, epoch: claimedEpoch(record, name) }];
    host.disk.lose(name);
    this.#world.trace(host, 'has lost its share');
  }

  has(host: Host, { keyId, epoch }: Pick<KeyInfo, 'keyId' | 'epoch'>): boolean {
    return this.#list.some(
      (loss) => loss.host === host && loss.keyId === keyId && loss.epoch === epoch,
    );
  }

  /**
   * Notices repairs that were never reported because the host crashed right after storing the
   * share.
   */
  detectRepairs(process: Process): void {
    for (const { host, keyId } of this.#list) {
      if (host === process.host && host.disk.isSynced(`${ACTIVE}${keyId}`)) {
        this.onRepaired(process, keyId);
      }
    }
  }

  /**
   * K1, K2: a share that is reported as repaired must be on disk and must be the one that was lost.
   */
  onRepaired({ host, deps }: Process, keyId: KeyId): void {
    const { checker, suites } = this.#world;
    if (!host.disk.isSynced(`${ACTIVE}${keyId}`)) {
      checker.fail('K1', `${host.name} reported a repaired share that is not on disk`);
    }
    this.#list = this.#list.filter((loss) => loss.host !== host || loss.keyId !== keyId);
    const verify = async (): Promise<void> => {
      const key = deps?.keyring.byId(keyId)?.key;
      const stored = await deps?.keystore.share(keyId);
      if (key === undefined || stored === undefined || stored.epoch !== key.epoch) return;
      const { share } = stored;
      const expected = key.verifyingShares[share.index - 1];
      const point = suites.get(key.suite)?.verifyingShareOf(share);
      const isOurs = key.parties[share.index - 1]?.peerId === host.id;
      if (expected === undefined || point === undefined || !equalBytes(point, expected)) {
        checker.fail('K2', `${host.name} accepted a wrong share as its repaired one`);
      }
      if (!isOurs) checker.fail('K2', `${host.name} has the share of another party`);
      share.signingShare.wipe();
    };
    verify().catch((thrown: unknown) => this.#world.caught(thrown));
  }
}
