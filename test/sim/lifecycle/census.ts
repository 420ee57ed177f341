/**
 * The ground truth about shares: which of them are on the honest hosts' disks and in their backups.
 * It decrypts the rows itself and asks no daemon. A share is identified by its verifying share.
 * The budget for losses is defined here too.
 */
import type { KeyId, SessionId } from '../../../src/base/brands.ts';
import { toHex } from '../../../src/base/bytes.ts';
import { toBzzzError } from '../../../src/base/errors.ts';
import { Keystore } from '../../../src/mpc/keys/keystore.ts';
import type { KeyInfo, KeyShare } from '../../../src/mpc/types.ts';
import { testRandom } from '../../support/world.ts';
import { Disk, STEADY_USER } from '../disk.ts';
import type { Host } from '../sessions/host.ts';
import { KEY_SOURCE } from '../sessions/process.ts';
import type { World } from './world.ts';

/** The contents of a disk or a backup. */
export interface Copy {
  readonly host: Host;
  readonly shares: ReadonlySet<string>;
  /** The links that have been current on the host. */
  readonly applied: ReadonlySet<SessionId>;
}

interface DiskCopy extends Copy {
  shares: ReadonlySet<string>;
  readonly applied: Set<SessionId>;
  /** The highest epoch that has been current on the host. */
  epoch: number;
  /** The shares that the daemon erased, each with the value of `epoch` afterwards. */
  readonly erased: Map<string, number>;
}

/** A host's share of a link, or the empty string if it is not a holder. */
export const shareOf = ({ id }: Host, { parties, verifyingShares }: KeyInfo): string =>
  toHex(verifyingShares[parties.findIndex(({ peerId }) => peerId === id)] ?? new Uint8Array());

export const holds = (copy: Copy | undefined, link: KeyInfo): boolean =>
  copy?.shares.has(shareOf(copy.host, link)) === true;

export const hasThreshold = (copies: readonly Copy[], link: KeyInfo): boolean =>
  new Set(copies.filter((copy) => holds(copy, link)).map(({ host }) => host)).size >=
  link.threshold;

export const shareRows = (disk: Disk): readonly string[] =>
  disk.keys('shares!').filter((row) => /^shares![aps]\//.test(row));

export class Census {
  readonly #world: World;
  readonly #links = new Map<string, KeyInfo>();
  readonly #disks = new WeakMap<Disk, DiskCopy>();
  /** The share in each row that has been decrypted, or undefined if the row is damaged. */
  readonly #rows = new WeakMap<Uint8Array, string | undefined>();

  constructor(world: World) {
    this.#world = world;
  }

  /** The links of the key that have been current on an honest host, oldest first. */
  get links(): readonly KeyInfo[] {
    return [...this.#links.values()].filter(({ keyId }) => keyId === this.#world.keyId);
  }

  /** All disks and backups of the honest hosts. */
  get copies(): readonly Copy[] {
    const { honest, backups } = this.#world;
    return honest.flatMap((host) => [this.diskOf(host), backups.of(host) ?? []].flat());
  }

  diskOf(host: Host): DiskCopy {
    const copy = this.#disks.get(host.disk) ?? {
      host,
      shares: new Set(),
      applied: new Set(),
      epoch: 0,
      erased: new Map(),
    };
    this.#disks.set(host.disk, copy);
    return copy;
  }

  onApplied(host: Host, link: KeyInfo): void {
    this.#links.set(link.sid, link);
    this.#world.stats.links = this.#links.size;
    const disk = this.diskOf(host);
    disk.applied.add(link.sid);
    disk.epoch = Math.max(disk.epoch, link.epoch);
  }

  /**
   * The budget for losses. Any copies may be lost, provided that a threshold of honest hosts keep a
   * share of one link that each of them has applied.
   * @param added the copies that take the place of the lost ones.
   */
  canLose(lost: readonly (Copy | undefined)[], added: readonly Copy[] = []): boolean {
    const left = [...this.copies.filter((copy) => !lost.includes(copy)), ...added];
    return this.links.some((link) =>
      hasThreshold(
        left.filter(({ applied }) => applied.has(link.sid)),
        link,
      ),
    );
  }

  /** Reads the disks again. A share that has disappeared was erased by its daemon. */
  async update(): Promise<void> {
    for (const host of this.#world.honest) {
      const copy = this.diskOf(host);
      const shares = await this.read(host, shareRows(host.disk));
      for (const share of copy.shares) if (!shares.has(share)) copy.erased.set(share, copy.epoch);
      for (const share of shares) copy.erased.delete(share);
      copy.shares = shares;
    }
  }

  /** Returns the intact shares in these rows. */
  async read(host: Host, rows: readonly string[]): Promise<ReadonlySet<string>> {
    const disk = new Disk(host.disk.contents);
    const shares = new Set<string>();
    for (const row of rows) {
      const value = disk.contents.get(row) as Uint8Array;
      if (!this.#rows.has(value)) this.#rows.set(value, await this.#decrypt(host, disk, row));
      const share = this.#rows.get(value);
      if (share !== undefined) shares.add(share);
    }
    return shares;
  }

  identify(share: KeyShare): string {
    return toHex(this.#world.suite.verifyingShareOf(share));
  }

  async #decrypt(host: Host, disk: Disk, row: string): Promise<string | undefined> {
    const keystore = await Keystore.open({
      kv: disk.port(STEADY_USER).sub('shares'),
      clusterId: this.#world.clusterId,
      self: host.id,
      random: testRandom('census'),
      source: KEY_SOURCE,
    });
    const [kind, id] = row.slice('shares!'.length).split('/');
    try {
      const stored = await (kind === 'p'
        ? keystore.pending(id as SessionId)
        : keystore[kind === 'a' ? 'share' : 'disabledShare'](id as KeyId));
      return stored && this.identify(stored.share);
    } catch (error) {
      if (toBzzzError(error).code === 'SHARE_CORRUPT') return undefined;
      throw error;
    }
  }

  /** A link's name in traces. It is `L?` until an honest host has applied the link. */
  nameOf(sid: string | undefined): string {
    const index = this.links.findIndex((link) => link.sid === sid);
    return `L${index < 0 ? '?' : index}`;
  }

  describe(host: Host): string {
    const list = ({ shares }: Copy): string =>
      [...shares]
        .map((share) => this.nameOf(this.links.find((link) => shareOf(host, link) === share)?.sid))
        .sort()
        .join();
    const backup = this.#world.backups.of(host);
    return `disk[${list(this.diskOf(host))}]${backup ? ` backup[${list(backup)}]` : ''}`;
  }
}
