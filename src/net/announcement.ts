/**
 * The signed announcement in which a node describes itself, and the book in which every node keeps
 * the newest announcement of each peer. `announcer.ts` sends and receives them.
 *
 * The age of an announcement is measured by the reader's own monotonic clock. So the clocks of two
 * hosts need not agree, and a replayed announcement must never make a peer look alive.
 * @module
 */
import { z } from 'zod';
import type { ClusterId, Epoch, PeerId, Term } from '../base/brands.ts';
import { toHex } from '../base/bytes.ts';
import { decode, encode, field, wireObject } from '../base/codec.ts';
import { openEnvelope } from '../base/envelope.ts';
import { BzzzError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import type { Signer } from '../base/ports.ts';
import type { SharedSetting } from '../config/shared.ts';
import type { Resources } from '../election/machine/score.ts';
import { ROLES, type Role } from '../roster/types.ts';

/** `voter`: a restored voter has yet to be demoted. `demoted`: only its restart is left. */
export type RestoreStage = 'voter' | 'demoted';

export interface Announcement {
  readonly v: 1;
  readonly peerId: PeerId;
  /** Number of the run; it grows with every start of the node. */
  readonly boot: number;
  /** Number of the announcement within the run. */
  readonly seq: number;
  /** 8 random bytes per run, so that two processes with one identity are told apart. */
  readonly run: Uint8Array;
  /** Multiaddrs without a peer id. */
  readonly addrs: readonly string[];
  /** null until the node is admitted. */
  readonly role: Role | null;
  /** Whether the node takes part in new sessions. */
  readonly partyReady: boolean;
  readonly draining: boolean;
  readonly capabilities: {
    readonly suites: readonly string[];
    readonly protocols: readonly string[];
  };
  /** Number of running sessions. */
  readonly load: number;
  /** The highest election term that the node has seen. */
  readonly term?: Term;
  /** The host's free memory and load, for its score as a leader; absent from older versions. */
  readonly resources?: Resources;
  readonly rosterEpoch: Epoch;
  /** Hash of the settings that all hosts should share; hex or empty. */
  readonly configHash: string;
  readonly version: string;
  readonly name?: string;
  /**
   * Names and values of the settings that all hosts should share and that are not as by default.
   * Sent only if all members read `wire/2`.
   */
  readonly settings?: readonly SharedSetting[];
  /** The member that answers that it heard this announcement. Sent as `settings`. */
  readonly echo?: PeerId;
  /** The host's shares are newer than its last backup. Sent only if all members read `wire/2`. */
  readonly backupOutdated?: true;
  /** The host has shares and never made a backup. Sent as `backupOutdated`. */
  readonly backupMissing?: true;
  /** The host abstains from elections after a restore. Sent as `backupOutdated`. */
  readonly restored?: RestoreStage;
}

const words = z.array(z.string().min(1).max(64)).max(32);

const MOST_CPUS = 65_536;
const MOST_LOAD = 1_000_000;
const resources = wireObject({
  freeMemory: z.number().min(0).max(1),
  cpus: z.int().min(1).max(MOST_CPUS),
  load1: z.number().min(0).max(MOST_LOAD),
});

const sharedSetting = z.tuple([z.string().min(1).max(64), z.string().max(128)]);

const schema = wireObject({
  v: z.literal(1),
  peerId: field.peerId,
  boot: field.uint,
  seq: field.uint,
  run: field.bytes(8),
  addrs: z.array(z.string().min(1).max(256)).max(LIMITS.addressesPerPeer),
  role: z.enum(ROLES).nullable(),
  partyReady: z.boolean(),
  draining: z.boolean(),
  capabilities: wireObject({ suites: words, protocols: words }),
  load: z.int().min(0).max(1_000_000),
  term: field.term.exactOptional(),
  resources: resources.exactOptional(),
  rosterEpoch: field.epoch,
  configHash: z.string().max(64),
  version: z.string().max(64),
  name: z.string().min(1).max(LIMITS.nameBytes).exactOptional(),
  settings: z.array(sharedSetting).max(32).exactOptional(),
  echo: field.peerId.exactOptional(),
  backupOutdated: z.literal(true).exactOptional(),
  backupMissing: z.literal(true).exactOptional(),
  restored: z.enum(['voter', 'demoted']).exactOptional(),
});

/**
 * Limits the operating system's readings to the range that the schema accepts, so that an odd value
 * does not invalidate the whole announcement. Rounds to two decimals.
 */
export function boundedResources({ freeMemory, cpus, load1 }: Resources): Resources {
  const within = (n: number, least: number, most: number): number =>
    Number.isNaN(n) ? least : Math.min(most, Math.max(least, n));
  const rounded = (n: number): number => Math.round(n * 100) / 100;
  return {
    freeMemory: rounded(within(freeMemory, 0, 1)),
    cpus: Math.round(within(cpus, 1, MOST_CPUS)),
    load1: rounded(within(load1, 0, MOST_LOAD)),
  };
}

const domain = (clusterId: ClusterId): string => `bzzz/${clusterId}/announce/1`;

/** @throws TOO_LARGE. */
export function sealAnnouncement(
  clusterId: ClusterId,
  signer: Signer,
  announcement: Announcement,
): Uint8Array {
  const sealed = signer.seal(domain(clusterId), encode(announcement));
  if (sealed.length <= LIMITS.announcementBytes) return sealed;
  throw new BzzzError('TOO_LARGE', 'this host has too much to announce to the others', {
    why: `${sealed.length} bytes, at most ${LIMITS.announcementBytes}`,
    hint: 'name fewer addresses in BZZZ_LISTEN',
  });
}

/** @throws BAD_MESSAGE: wrong form or signature, of another cluster, or about another peer. */
export function openAnnouncement(clusterId: ClusterId, sealed: Uint8Array): Announcement {
  if (sealed.length > LIMITS.announcementBytes) {
    throw new BzzzError('BAD_MESSAGE', `an announcement is too long: ${sealed.length} bytes`);
  }
  const { signer, payload } = openEnvelope(domain(clusterId), sealed);
  const announcement = decode('announcement', schema, payload, LIMITS.announcementBytes);
  if (announcement.peerId !== signer) {
    throw new BzzzError('BAD_MESSAGE', `${signer} announced itself as ${announcement.peerId}`);
  }
  return announcement;
}

/** An announcement with its envelope, which is passed on unchanged. */
export interface Entry {
  readonly announcement: Announcement;
  readonly sealed: Uint8Array;
  /** By the reader's monotonic clock, in ms. */
  readonly receivedAt: number;
}

/** Time since an announcement was made, in ms. */
export const ageOf = ({ receivedAt }: Entry, nowMs: number): number =>
  Math.max(0, Math.round(nowMs - receivedAt));

export interface Verdict {
  /** Whether this is now the peer's newest announcement. */
  readonly isNew: boolean;
  /**
   * Whether another run with the same or a higher boot number announced before: two processes use
   * one identity, or an old copy of the peer's data directory is in use.
   */
  readonly isCopy: boolean;
}

/** An announcement as it arrived. */
export interface Received {
  readonly announcement: Announcement;
  readonly sealed: Uint8Array;
  /** Age according to the sender, in ms. It can only make the announcement older. */
  readonly ageMs?: number;
  /** Whether it came directly from the peer that it describes. */
  readonly own?: boolean;
}

interface PeerRecord {
  readonly entry: Entry;
  /** Last `seq` of each run, by the run's hex; the run heard last is at the end. */
  readonly runs: ReadonlyMap<string, number>;
}

/** Runs of one peer whose last `seq` is remembered. */
const RUNS = 4;

/**
 * The newest announcement of every peer. Pure: the caller passes the time. First line that fits:
 *
 * | announcement                          | is new                                            |
 * | ------------------------------------- | ------------------------------------------------- |
 * | of a known run, `seq` not higher      | no                                                |
 * | `boot` higher or equal                | yes; of two copies, the one that announced last   |
 * | `boot` lower, from the peer itself    | yes: its data directory was put back              |
 * | `boot` lower, passed on by another    | no: it is late, or a replay                       |
 *
 * `seq` is never compared between two runs. Otherwise, after a copied data directory was in use and
 * its process was stopped, the original host would count as gone until it had announced as often.
 */
export class AnnouncementBook {
  readonly #peers = new Map<PeerId, PeerRecord>();
  readonly #maxAgeMs: number;

  constructor(maxAgeMs: number = LIMITS.announceAgeMs) {
    this.#maxAgeMs = maxAgeMs;
  }

  /** Adds an opened announcement, if it is new. */
  take({ announcement, sealed, ageMs = 0, own = false }: Received, nowMs: number): Verdict {
    const { peerId, boot, seq } = announcement;
    const run = toHex(announcement.run);
    const known = this.#peers.get(peerId);
    const runs = new Map(known?.runs);
    const latest = known?.entry.announcement;
    const inOrder = latest === undefined || boot >= latest.boot || own;
    const isNew = inOrder && seq > (runs.get(run) ?? -1);
    const isCopy =
      latest !== undefined && inOrder && boot <= latest.boot && toHex(latest.run) !== run;
    if (isNew) {
      runs.delete(run);
      runs.set(run, seq);
      const [oldest] = runs.keys();
      if (runs.size > RUNS && oldest !== undefined) runs.delete(oldest);
      const entry = { announcement, sealed, receivedAt: nowMs - Math.max(0, ageMs) };
      this.#peers.set(peerId, { entry, runs });
    }
    return { isNew, isCopy };
  }

  /** The newest announcement of a peer, however old. */
  get(peer: PeerId): Entry | undefined {
    return this.#peers.get(peer)?.entry;
  }

  isFresh(peer: PeerId, nowMs: number): boolean {
    const entry = this.get(peer);
    return entry !== undefined && nowMs - entry.receivedAt < this.#maxAgeMs;
  }

  /** Announcements that are not older than the limit. */
  fresh(nowMs: number): readonly Entry[] {
    const entries = [...this.#peers.values()].map(({ entry }) => entry);
    return entries.filter((entry) => nowMs - entry.receivedAt < this.#maxAgeMs);
  }

  /** Forgets peers that are no longer members. */
  keep(isMember: (peer: PeerId) => boolean): void {
    for (const peer of this.#peers.keys()) if (!isMember(peer)) this.#peers.delete(peer);
  }
}
