/**
 * The announcement, a signed message in which a member publishes its addresses, readiness and
 * capabilities. This file has its wire format and a table of each peer's latest announcement.
 *
 * Age is measured on the receiver's monotonic clock, so hosts need no synchronized clocks. Sequence
 * numbers keep a replayed announcement from making a dead peer look alive.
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
import { ANNOUNCED_CONFIG_HASH } from '../base/previous-release.ts';
import type { SharedSetting } from '../config/shared.ts';
import type { Resources } from '../election/machine/score.ts';
import { MAX_PROGRAMS, PROGRAM_NAME, type Programs } from '../election/placement.ts';
import type { LearnerProgress } from '../roster/quorums.ts';
import { ROLES, type Role } from '../roster/types.ts';

/**
 * The state of a host that was restored from a backup. Such a host must not vote, because it may
 * have forgotten an earlier vote. `voter`: the host has yet to be demoted. `demoted`: the host only
 * needs a restart.
 */
export type RestoreStage = 'voter' | 'demoted';

/** `stalled`: writes take seconds, or never complete. `failed`: the disk is full, or writes fail. */
export const DISK_PROBLEMS = ['stalled', 'failed'] as const;
export type DiskProblem = (typeof DISK_PROBLEMS)[number];

/** Lets hosts that have the same webhook choose one sender (`src/status/notify`). */
export interface NotifyState {
  /** A truncated hash of the webhook's URL, in hex. */
  readonly receiver: string;
  /** Since when the host has used that URL, on its wall clock. */
  readonly sinceMs: number;
}

export interface Announcement {
  readonly v: 1;
  readonly peerId: PeerId;
  /** Boot counter, incremented on every start of the node. */
  readonly boot: number;
  /** Sequence number within this run of the process. */
  readonly seq: number;
  /** Random 8-byte id of this run. Distinguishes two processes that share an identity. */
  readonly run: Uint8Array;
  /** Multiaddrs without a peer id. */
  readonly addrs: readonly string[];
  /** null until the node has been admitted to the cluster. */
  readonly role: Role | null;
  /** Whether the node accepts new sessions (runs of a threshold protocol, such as signing). */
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
  /** Free memory and CPU load, by which voters rank the candidates for leader. */
  readonly resources?: Resources;
  readonly rosterEpoch: Epoch;
  readonly version: string;
  readonly name?: string;
  /** The shared settings that have non-default values. */
  readonly settings?: readonly SharedSetting[];
  /** The member that should acknowledge this announcement, as a test of gossip delivery. */
  readonly echo?: PeerId;
  /** The host abstains from elections because it was restored from a backup. */
  readonly restored?: RestoreStage;
  readonly disk?: DiskProblem;
  /** Set while the host is a learner. */
  readonly learner?: LearnerProgress;
  /** Set if the host sends notifications. */
  readonly notify?: NotifyState;
  /** Set if the host has an access list. It changes with the list and with the API address. */
  readonly access?: string;
  /** The programs of `bzzz leader run` on the host. */
  readonly programs?: Programs;
}

/** The most suites, and the most protocols and tags, in an announcement. */
const MAX_NAMES = 128;
const names = z.array(z.string().min(1).max(64)).max(MAX_NAMES);

const MAX_CPUS = 65_536;
const MAX_LOAD = 1_000_000;
const resources = wireObject({
  freeMemory: z.number().min(0).max(1),
  cpus: z.int().min(1).max(MAX_CPUS),
  load1: z.number().min(0).max(MAX_LOAD),
});

const sharedSetting = z.tuple([z.string().min(1).max(64), z.string().max(128)]);

const programNames = z.array(z.string().regex(PROGRAM_NAME)).max(MAX_PROGRAMS);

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
  capabilities: wireObject({ suites: names, protocols: names }),
  load: z.int().min(0).max(1_000_000),
  term: field.term.exactOptional(),
  resources: resources.exactOptional(),
  rosterEpoch: field.epoch,
  version: z.string().max(64),
  name: z.string().min(1).max(LIMITS.nameBytes).exactOptional(),
  settings: z.array(sharedSetting).max(32).exactOptional(),
  echo: field.peerId.exactOptional(),
  restored: z.enum(['voter', 'demoted']).exactOptional(),
  disk: z.enum(DISK_PROBLEMS).exactOptional(),
  learner: wireObject({ done: field.uint, total: field.uint }).exactOptional(),
  notify: wireObject({ receiver: field.text(64), sinceMs: field.uint }).exactOptional(),
  access: field.text(64).exactOptional(),
  programs: wireObject({ ready: programNames, failed: programNames }).exactOptional(),
});

/**
 * Clamps the operating system's readings to the schema's range, so that one odd value does not
 * invalidate the whole announcement. Rounds to two decimals.
 */
export function boundedResources({ freeMemory, cpus, load1 }: Resources): Resources {
  const clamp = (n: number, min: number, max: number): number =>
    Number.isNaN(n) ? min : Math.min(max, Math.max(min, n));
  const rounded = (n: number): number => Math.round(n * 100) / 100;
  return {
    freeMemory: rounded(clamp(freeMemory, 0, 1)),
    cpus: Math.round(clamp(cpus, 1, MAX_CPUS)),
    load1: rounded(clamp(load1, 0, MAX_LOAD)),
  };
}

const domain = (clusterId: ClusterId): string => `bzzz/${clusterId}/announce/1`;

/**
 * Encodes and signs an announcement.
 * @throws TOO_LARGE.
 */
export function signAnnouncement(
  clusterId: ClusterId,
  signer: Signer,
  announcement: Announcement,
): Uint8Array {
  const signed = signer.seal(
    domain(clusterId),
    encode({ ...announcement, ...ANNOUNCED_CONFIG_HASH }),
  );
  if (signed.length <= LIMITS.announcementBytes) return signed;
  throw new BzzzError('TOO_LARGE', "this host's announcement is too large", {
    why: `the announcement is ${signed.length} bytes, and the limit is ${LIMITS.announcementBytes}`,
    hint: 'specify fewer addresses in BZZZ_LISTEN',
  });
}

/**
 * Verifies and decodes a signed announcement.
 * @throws BAD_MESSAGE if it is malformed, badly signed, from another cluster, or not signed by the
 * peer that it describes.
 */
export function verifyAnnouncement(clusterId: ClusterId, signed: Uint8Array): Announcement {
  if (signed.length > LIMITS.announcementBytes) {
    throw new BzzzError('BAD_MESSAGE', `announcement is too large (${signed.length} bytes)`);
  }
  const { signer, payload } = openEnvelope(domain(clusterId), signed);
  const announcement = decode('announcement', schema, payload, LIMITS.announcementBytes);
  if (announcement.peerId !== signer) {
    throw new BzzzError(
      'BAD_MESSAGE',
      `the announcement for ${announcement.peerId} is signed by ${signer}`,
    );
  }
  return announcement;
}

/** A decoded announcement and its signed bytes, which are forwarded unchanged. */
export interface AnnouncementEntry {
  readonly announcement: Announcement;
  readonly signed: Uint8Array;
  /** When it was last known to be current, on this host's monotonic clock. Its age counts from then. */
  readonly currentAt: number;
}

/** The age of an announcement, in ms. */
export const ageOf = ({ currentAt }: AnnouncementEntry, nowMs: number): number =>
  Math.max(0, Math.round(nowMs - currentAt));

export interface AddResult {
  /** Whether this became the peer's latest announcement. */
  readonly isNew: boolean;
  /**
   * Whether the run id changed although the boot counter did not increase. If so, two processes
   * share the identity, or the peer runs on an old copy of its data directory.
   */
  readonly isDuplicate: boolean;
}

/** An announcement with details of how it arrived. */
export interface ReceivedAnnouncement {
  readonly announcement: Announcement;
  readonly signed: Uint8Array;
  /** Its age in ms, as reported by the forwarder. Negative values are ignored. */
  readonly ageMs?: number;
  /** Whether it came directly from the peer that it describes. */
  readonly own?: boolean;
}

interface PeerRecord {
  readonly entry: AnnouncementEntry;
  /** The last `seq` of each run, keyed by hex run id, with the most recent run last. */
  readonly runs: ReadonlyMap<string, number>;
}

/** How many runs to track per peer. */
const MAX_RUNS = 4;

/**
 * The latest announcement of each peer. Pure: the caller passes the time. The first matching row
 * decides whether an announcement replaces the stored one:
 *
 * | Announcement | Accepted |
 * | --- | --- |
 * | known run, same `seq`, from the peer itself | yes, or renewed if it is the stored one |
 * | known run, `seq` not higher | no |
 * | `boot` higher or equal | yes; among duplicate processes, the last one to announce wins |
 * | `boot` lower, from the peer itself | yes: its data directory was rolled back |
 * | `boot` lower, forwarded | no: it is late or replayed |
 *
 * `seq` is never compared across runs. Otherwise, once a clone had run and stopped, the original
 * host would look dead until its `seq` overtook the clone's.
 */
export class AnnouncementTable {
  readonly #peers = new Map<PeerId, PeerRecord>();
  readonly #maxAgeMs: number;

  constructor(maxAgeMs: number = LIMITS.announceAgeMs) {
    this.#maxAgeMs = maxAgeMs;
  }

  /** Stores a verified announcement if it is new. */
  add(
    { announcement, signed, ageMs = 0, own = false }: ReceivedAnnouncement,
    nowMs: number,
  ): AddResult {
    const { peerId, boot, seq } = announcement;
    const run = toHex(announcement.run);
    const known = this.#peers.get(peerId);
    const runs = new Map(known?.runs);
    const latest = known?.entry.announcement;
    const inOrder = latest === undefined || boot >= latest.boot || own;
    const lastSeq = runs.get(run) ?? -1;
    const isOtherRun = latest !== undefined && toHex(latest.run) !== run;
    const isNew = inOrder && (seq > lastSeq || (own && isOtherRun && seq === lastSeq));
    const isDuplicate = isOtherRun && inOrder && boot <= latest.boot;
    if (isNew) {
      runs.delete(run);
      runs.set(run, seq);
      const [oldest] = runs.keys();
      if (runs.size > MAX_RUNS && oldest !== undefined) runs.delete(oldest);
      const entry = { announcement, signed, currentAt: nowMs - Math.max(0, ageMs) };
      this.#peers.set(peerId, { entry, runs });
    } else if (own && seq === lastSeq) {
      this.renew(peerId, nowMs);
    }
    return { isNew, isDuplicate };
  }

  /** Records that the peer's latest announcement is still current. */
  renew(peer: PeerId, nowMs: number): void {
    const known = this.#peers.get(peer);
    if (known === undefined) return;
    this.#peers.set(peer, { ...known, entry: { ...known.entry, currentAt: nowMs } });
  }

  /** The peer's latest announcement, regardless of age. */
  get(peer: PeerId): AnnouncementEntry | undefined {
    return this.#peers.get(peer)?.entry;
  }

  /** The stored announcement that has exactly these signed bytes, if there is one. */
  findCopy(signed: Uint8Array): Announcement | undefined {
    const isCopy = ({ entry }: PeerRecord): boolean => Buffer.compare(entry.signed, signed) === 0;
    return [...this.#peers.values()].find(isCopy)?.entry.announcement;
  }

  isFresh(peer: PeerId, nowMs: number): boolean {
    const entry = this.get(peer);
    return entry !== undefined && nowMs - entry.currentAt < this.#maxAgeMs;
  }

  /** All announcements that have not expired. */
  fresh(nowMs: number): readonly AnnouncementEntry[] {
    const entries = [...this.#peers.values()].map(({ entry }) => entry);
    return entries.filter((entry) => nowMs - entry.currentAt < this.#maxAgeMs);
  }

  /** Drops peers that are no longer members. */
  retain(isMember: (peer: PeerId) => boolean): void {
    for (const peer of this.#peers.keys()) if (!isMember(peer)) this.#peers.delete(peer);
  }
}
