/**
 * Maps a snapshot's keys, host seals and rows to archive entries, and decides whether they are
 * complete. The writer and the reader share both, so `save` and `verify` reach the same verdict.
 * @module
 */

import { encodeSignedList, type SignedList } from '../../access/list.ts';
import type { PeerId } from '../../base/brands.ts';
import { encode } from '../../base/codec.ts';
import { counted, joinNames, truncatedList } from '../../base/counted.ts';
import { discardKeyHint } from '../../base/hints.ts';
import type { KeyValueRow } from '../../base/ports.ts';
import { persistentHolders } from '../../mpc/certificate/consents.ts';
import type { KeyEntry } from '../../mpc/keys/key-entry.ts';
import { encodeState } from '../../mpc/keys/key-rows.ts';
import {
  type HostSeal,
  HostSealCheck,
  hostSealCodec,
  sealSetCodec,
  type VerifiedSet,
} from '../../mpc/redundancy/seal-set.ts';
import { HOST_NAME_ROW } from '../../net/members/own-name.ts';
import type { RosterView } from '../../roster/types.ts';
import type { FilesSummary } from './files.ts';
import type { Entry, Outcome } from './format.ts';

export interface SnapshotKey {
  /** The newest state on the host that saved the snapshot. */
  readonly entry: KeyEntry;
  /** The current link comes first. There are several only during a refresh or reshare. */
  readonly sets: readonly VerifiedSet[];
}

export type CheckedHostSeal = HostSeal &
  ReturnType<HostSealCheck['of']> & { readonly isOutdated: boolean };

const OWN_ROWS: readonly string[] = [
  'roster/signed',
  'roster/consent',
  'roster/past-consents',
  `network/${HOST_NAME_ROW}`,
];

/**
 * Whether a row is a host's roster vote, recovery consent or name, which other hosts must not
 * inherit. The writer omits these rows, and the restore ignores them because the file is untrusted.
 */
export const isOwnRow = (table: string, key: string): boolean =>
  OWN_ROWS.includes(`${table}/${key}`);

export const rowEntries = (table: string, rows: readonly KeyValueRow[]): Entry[] =>
  rows.map((row, i) => ({ name: `${table}/${i}.cbor`, bytes: encode(row) }));

export const accessEntries = (lists: readonly SignedList[]): Entry[] =>
  lists.map((list, i) => ({ name: `access/${i}.cbor`, bytes: encodeSignedList(list) }));

export const keyEntries = ({ entry, sets }: SnapshotKey): Entry[] => [
  { name: `keys/${entry.key.keyId}/state.cbor`, bytes: encodeState(entry) },
  ...sets.flatMap((verified, i) => {
    const name = `keys/${entry.key.keyId}/set-${i}`;
    const bytes = sealSetCodec.encode(verified.set);
    return [{ name: `${name}.cbor`, bytes }, ...sealEntries(name, verified)];
  }),
];

/** Copies of a set's seals, so that `tar` and `age` suffice to read a share. */
export const sealEntries = (folder: string, { entry, seals }: VerifiedSet): Entry[] =>
  seals.map(({ holder, seal }) => {
    const index = entry.key.parties.find(({ peerId }) => peerId === holder)?.index;
    return { name: `${folder}/${index}.age`, bytes: seal };
  });

export const hostEntries = (hostSeal: HostSeal): Entry[] => [
  { name: `hosts/${hostSeal.host}.cbor`, bytes: hostSealCodec.encode(hostSeal) },
  { name: `hosts/${hostSeal.host}.age`, bytes: hostSeal.seal },
];

/** Whether a set can restore its key. A forged link never has that many receipts. */
export const isUsable = ({ entry, seals }: VerifiedSet): boolean =>
  seals.length >= entry.key.threshold;

/** Returns the first set that can restore the key. */
export const usableSet = ({ sets }: SnapshotKey): VerifiedSet | undefined => sets.find(isUsable);

export const hostName = ({ members, formerMembers }: RosterView, peer: PeerId): string =>
  (members.get(peer) ?? formerMembers.get(peer))?.name ?? peer;

const LISTED_NAMES = 5;
const LISTED_FINDINGS = 50;

export const someOf = (names: readonly string[]): string =>
  names.length > LISTED_NAMES ? truncatedList(names, LISTED_NAMES) : joinNames(names);

/** Groups keys or hosts by what is wrong with them. One offline host affects thousands of keys. */
class Findings {
  readonly #found = new Map<string, { noun: string; names: string[] }>();

  add(noun: 'key' | 'host', name: string, text: string): void {
    const group = this.#found.get(text) ?? { noun, names: [] };
    group.names.push(name);
    this.#found.set(text, group);
  }

  sentences(): string[] {
    const more = this.#found.size - LISTED_FINDINGS;
    return [...this.#found]
      .slice(0, LISTED_FINDINGS)
      .map(
        ([text, { noun, names }]) =>
          `${noun}${names.length > 1 ? 's' : ''} ${someOf(names)}: ${text}`,
      )
      .concat(more > 0 ? [`and ${more} more`] : []);
  }
}

/** Add all keys, then all host seals. It retains no certificates or seals. */
export class Completeness {
  readonly #view: RosterView;
  readonly #check = new HostSealCheck();
  readonly #problems = new Findings();
  readonly #warnings = new Findings();
  readonly #sealed: { name: string; threshold: number; holders: readonly PeerId[] }[] = [];
  readonly #hosts = new Map<PeerId, CheckedHostSeal['state']>();
  #keys = 0;

  constructor(view: RosterView) {
    this.#view = view;
  }

  addKey(found: SnapshotKey): void {
    this.#keys++;
    const { key, retirement } = found.entry;
    if (retirement !== undefined) return;
    this.#check.add(found.sets);
    const warn = (text: string): void => this.#warnings.add('key', key.name, text);
    const persistent = persistentHolders(key);
    const current = found.sets.find(({ entry }) => entry.key.sid === key.sid);
    const missing = persistent
      .filter((peerId) => !current?.seals.some(({ holder }) => holder === peerId))
      .map((peerId) => hostName(this.#view, peerId));
    const absent = `no current seal from ${joinNames(missing.sort())}`;
    const usable = usableSet(found);
    if (usable === undefined) {
      // No snapshot can ever cover such a key, so it must not block those of the others.
      if (persistent.length < key.threshold) warn('not restorable: too few holders are persistent');
      else this.#problems.add('key', key.name, `too few seals (${absent})`);
      return;
    }
    const { threshold } = usable.entry.key;
    const holders = usable.seals.map(({ holder }) => holder);
    this.#sealed.push({ name: key.name, threshold, holders });
    if (missing.length > 0) warn(absent);
    if (usable !== current) warn('only the holders of an earlier epoch can restore it');
    if (
      usable.confirmedBy.length < threshold ||
      usable.entry.configHash !== found.entry.configHash
    ) {
      warn('too few holders have confirmed the current rules');
    }
  }

  addHost(hostSeal: HostSeal): CheckedHostSeal {
    const isOutdated = this.#check.isOutdated(hostSeal);
    const checked = { ...hostSeal, ...this.#check.of(hostSeal), isOutdated };
    this.#hosts.set(hostSeal.host, checked.state);
    // One faulty holder can cause this, so it is a problem only for a key that needs that holder.
    if (checked.state === 'disputed') {
      const text = `the host seal does not match the receipts for ${someOf(checked.disputedBy)}`;
      this.#warnings.add('host', hostName(this.#view, hostSeal.host), text);
    } else if (isOutdated) {
      const text =
        'the host seal is outdated, so it may contain tokens that were revoked before the snapshot';
      this.#warnings.add('host', hostName(this.#view, hostSeal.host), text);
    }
    return checked;
  }

  finish(files: FilesSummary): Outcome {
    for (const { peerId, role } of this.#view.members.values()) {
      if (role !== 'persistent' || this.#hosts.has(peerId)) continue;
      const text =
        'not restorable: no host seal; each host must be on the recovery list, and have run `bzzz recovery set`';
      this.#warnings.add('host', hostName(this.#view, peerId), text);
    }
    for (const { name, threshold, holders } of this.#sealed) {
      // `snapshot restore --hosts` accepts only persistent members, and one voter can remove them all.
      const members = holders.filter((peer) => this.#view.members.get(peer)?.role === 'persistent');
      for (const peer of holders.filter((holder) => !members.includes(holder))) {
        const text = `holder ${hostName(this.#view, peer)} is not restorable: no longer a persistent member`;
        this.#warnings.add('key', name, text);
      }
      const restorable = members.filter(
        (holder) => (this.#hosts.get(holder) ?? 'disputed') !== 'disputed',
      );
      if (restorable.length >= threshold) continue;
      const text =
        members.length < threshold
          ? `too many holders were removed; ${discardKeyHint('KEY-ID')}; otherwise see \`bzzz key show KEY-ID\``
          : 'too few holders have a host seal';
      this.#problems.add('key', name, text);
    }
    const [problems, warnings] = [this.#problems.sentences(), this.#warnings.sentences()];
    if (files.failure !== undefined) {
      problems.push(`files: only ${counted(files.versions, 'version')} saved: ${files.failure}`);
    }
    if (files.missing > 0) {
      const examples = joinNames(files.missingExamples.slice(0, LISTED_NAMES));
      problems.push(`files: ${counted(files.missing, 'content')} not found, including ${examples}`);
    }
    if (files.isStale) {
      warnings.push('files: recent versions may be missing, because too few hosts were online');
    }
    return { problems, warnings, keys: this.#keys, files };
  }
}
