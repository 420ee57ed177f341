/**
 * The ground truth about shares: which of them are on the honest hosts' disks and in their backups.
 * It decrypts the rows itself and asks no daemon. A share is identified by its verifying share.
 * The budget for losses is defined here too.
 */
import type { KeyId, SessionId } from '../../../src/base/brands.ts';
import { toHex } from '../../../src/base/bytes.ts';
import { toBzzzError } from '../../../src/base/errors.ts';
import { Keystore } from '../../../src/mpc/keys/keystore.ts';
import type { KeyInfo } from '../../../src/mpc/types.ts';
import { Secret } from '../../../src/threshold/secret.ts';
import type { KeyShare } from '../../../src/threshold/types.ts';
import { testRandom } from '../../support/world.ts';
import { Disk, STEADY_USER } from '../disk.ts';
import type { Host } from '../sessions/host.ts';
import { KEY_SOURCE } from '../sessions/process.ts';
import type { Seal } from './sealer.ts';
import type { World } from './world.ts';

/** The contents of a disk, a backup or a snapshot. */
export interface Copy {
  readonly host: Host;
  readonly shares: ReadonlySet<string>;
  /** The links that have been current on the host. */
  readonly applied: ReadonlySet<SessionId>;
  /** The seals in its sets. */
  readonly seals: readonly Seal[];
  /** Whether the host has ever had a set on this disk. */
  readonly hadSet?: boolean;
}

interface DiskCopy extends Copy {
  shares: ReadonlySet<string>;
  seals: readonly Seal[];
  hadSet: boolean;
  readonly applied: Set<SessionId>;
  /** The highest epoch that has been current on the host. */
  epoch: number;
  /** The shares that the daemon erased, each with the value of `epoch` afterwards. */
  readonly erased: Map<string, number>;
}

/** A host's share of a link, or the empty string if it is not a holder. */
export const shareOf = ({ id }: Host, { parties, verifyingShares }: KeyInfo): string =>
  toHex(verifyingShares[parties.findIndex(({ peerId }) => peerId === id)] ?? new Uint8Array());

/** Only in the toy suite can a share be read off its verifying share. */
export function toyShare({ id }: Host, { parties, verifyingShares }: KeyInfo): KeyShare {
  const at = parties.findIndex(({ peerId }) => peerId === id);
  return { index: at + 1, signingShare: new Secret(Uint8Array.from(verifyingShares[at] ?? [])) };
}

export const holds = (copy: Copy | undefined, link: KeyInfo): boolean =>
  copy?.shares.has(shareOf(copy.host, link)) === true;

export const isSealed = (
  seals: readonly Seal[],
  host: Host,
  link: KeyInfo,
  recipient: string | undefined,
): boolean =>
  seals.some((seal) => seal.recipient === recipient && seal.share === shareOf(host, link));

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

  /** All disks and backups of the honest hosts, and the snapshots. */
  get copies(): readonly Copy[] {
    const { honest, backups, snapshots } = this.#world;
    const own = honest.flatMap((host) => [this.diskOf(host), backups.of(host)]);
    return [...own, ...snapshots.files].filter((copy) => copy !== undefined);
  }

  diskOf(host: Host): DiskCopy {
    const copy = this.#disks.get(host.disk) ?? {
      host,
      shares: new Set(),
      applied: new Set(),
      seals: [],
      hadSet: false,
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
   * share of one link that each of them has applied, or their recovery keys open one set.
   * @param added the copies that take the place of the lost ones.
   */
  canLose(lost: readonly (Copy | undefined)[], added: readonly Copy[] = []): boolean {
    const left = [...this.copies.filter((copy) => !lost.includes(copy)), ...added];
    return this.haveShares(left) || left.some((copy) => this.canOpen(copy));
  }

  /** Whether the honest operators' recovery keys open a threshold of one link's seals in a copy. */
  canOpen({ seals, applied }: Copy): boolean {
    const world = this.#world;
    const opens = (host: Host, link: KeyInfo): boolean =>
      world.recovery.keysOf(host).some(({ recipient }) => isSealed(seals, host, link, recipient));
    return this.links.some(
      (link) =>
        applied.has(link.sid) &&
        world.honest.filter((host) => opens(host, link)).length >= link.threshold,
    );
  }

  /** Returns the seals of the key's set in the rows of a disk or backup. */
  setIn(rows: ReadonlyMap<string, Uint8Array>): readonly Seal[] {
    const row = rows.get(`seals!s/${this.#world.keyId}`);
    return row ? this.#world.seals.find([row]) : [];
  }

  /** Whether the copies suffice without any recovery key. */
  haveShares(copies: readonly Copy[]): boolean {
    return this.links.some((link) =>
      hasThreshold(
        copies.filter(({ applied }) => applied.has(link.sid)),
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
      copy.seals = this.setIn(host.disk.contents);
      copy.hadSet ||= copy.seals.length > 0;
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
    const { seals } = this.diskOf(host);
    const sealed = this.links.find((link) =>
      seals.some(({ by, share }) => share === shareOf(by, link)),
    );
    const set = sealed ? ` set[${this.nameOf(sealed.sid)}]` : '';
    return `disk[${list(this.diskOf(host))}]${set}${backup ? ` backup[${list(backup)}]` : ''}`;
  }
}
