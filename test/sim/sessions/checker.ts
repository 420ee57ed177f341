/**
 * The invariant checker of the session simulator. It runs whenever a process sends a message, emits
 * an event or crashes, and reports violations by invariant id (K1, S5 and so on). It inspects
 * messages, events and disks rather than the internals of the state machines.
 */

import { decode } from '@ipld/dag-cbor';
import type { KeyId, PeerId, SessionId } from '../../../src/base/brands.ts';
import { isBadMessage } from '../../../src/base/errors.ts';
import { verifyCertificate } from '../../../src/mpc/certificate/certificate.ts';
import { keyAtLink } from '../../../src/mpc/certificate/link.ts';
import { sameHolders } from '../../../src/mpc/key-config.ts';
import { isHolder } from '../../../src/mpc/keys/key-entry.ts';
import { displacedId } from '../../../src/mpc/keys/pending-shares.ts';
import { claimedEpoch } from '../../../src/mpc/keys/sharefile.ts';
import { dkgPeers, isReshare } from '../../../src/mpc/proposal.ts';
import { openMessage, unpack } from '../../../src/mpc/protocols/dkg/machine/messages.ts';
import { isRefresh } from '../../../src/mpc/protocols/dkg/machine/reshare-rules.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import type { KeyInfo, ReshareProposal } from '../../../src/mpc/types.ts';
import { type Invariant, Violation } from '../violation.ts';
import { openEnvelope } from './envelope.ts';
import type { Host } from './host.ts';
import { Losses } from './losses.ts';
import type { Sent } from './network.ts';
import type { Process } from './process.ts';
import type { World } from './world.ts';

export const NO_STATS = {
  crashes: 0,
  keys: 0,
  refusals: 0,
  signatures: 0,
  failures: 0,
  /** 1 if a session had several items, and 1 if such a session started during the faults. */
  groupSeeds: 0,
  faultyGroupSeeds: 0,
  // In sessions with several items: takeovers, refusals of one item by one holder, and false shares.
  takeovers: 0,
  refusedItems: 0,
  lies: 0,
  // ECDSA only: crashes in each round, the cheater's false messages, and revoked OT setups.
  round1: 0,
  round2: 0,
  round3: 0,
  cheats: 0,
  revocations: 0,
};
export type Stats = typeof NO_STATS;

/** The packet kinds that the checker inspects, as they appear in an encoded frame. */
const WATCHED = ['statement', 'refusal'].map((word) => Buffer.from(word));

const ENDS = ['completed', 'failed', 'expired', 'cancelled'];

export class Checker {
  readonly stats: Stats = { ...NO_STATS };
  /**
   * Identities that were restored from an old disk or cloned. They may be blamed and may lose
   * shares.
   */
  readonly suspects = new Set<PeerId>();
  /** Session and peer of each refusal of a whole session that another host has seen. */
  readonly refusals = new Set<string>();
  readonly losses: Losses;
  readonly #world: World;
  /** The sessions that each host has attested. */
  readonly #attested = new Map<Host, Set<SessionId>>();
  /** Each process's reported session outcomes. */
  readonly #ends = new WeakMap<Process, Map<string, string>>();
  /** The sessions that each process has joined. Sessions resumed from disk are not included. */
  readonly #joined = new WeakMap<Process, Set<SessionId>>();
  /** The ids under which a session's shares are kept if a rival session displaces them. */
  readonly #displacedIds = new Map<SessionId, readonly SessionId[]>();
  /** The key that each session certified. */
  readonly #keys = new Map<SessionId, KeyInfo>();
  /** The epoch and parties that each refresh or reshare was meant to produce. */
  readonly #changes = new Map<SessionId, Pick<KeyInfo, 'keyId' | 'epoch' | 'parties'>>();
  /** Sessions that change a key's holders. These need not wait for another session to end. */
  readonly #reshares = new Set<SessionId>();
  readonly #seen = new WeakSet<Uint8Array>();

  constructor(world: World) {
    this.#world = world;
    this.losses = new Losses(world);
  }

  fail(invariant: Invariant, message: string): never {
    const violation = new Violation(invariant, `${message} (at ${this.#world.now.toFixed(1)} ms)`);
    // Record the violation too, in case the code under test catches the exception.
    this.#world.caught(violation);
    throw violation;
  }

  get keys(): ReadonlyMap<SessionId, KeyInfo> {
    return this.#keys;
  }

  /** Returns every epoch of a key that is on some disk, oldest first. */
  epochs(keyId: KeyId): readonly KeyInfo[] {
    this.checkDisks();
    const all = [...this.#keys.values()].filter((key) => key.keyId === keyId);
    return all.sort((a, b) => a.epoch - b.epoch);
  }

  // Outgoing messages

  onSend(process: Process, frame: Sent): void {
    this.#record(() => this.#onSend(process, frame));
  }

  /**
   * Runs a check that was called from the code under test. Violations are recorded rather than
   * thrown into it.
   */
  #record(check: () => void): void {
    try {
      check();
    } catch (error) {
      this.#world.caught(error);
    }
  }

  #onSend(process: Process, { topic, body }: Sent): void {
    // Skip irrelevant frames cheaply. Decoding them all would take longer than the protocols do.
    const text = Buffer.from(body.buffer, body.byteOffset, body.byteLength);
    if (topic !== TOPICS.message || !WATCHED.some((word) => text.includes(word))) return;
    const { sid, envelope } = wire.readMessage(body);
    const { host } = process;
    // A repair's refusals make no promise about attesting.
    const signed = process.deps?.sessions.get(sid)?.signed;
    if (signed?.proposal.kind === 'repair') return;
    if (signed !== undefined && isReshare(signed)) {
      const { keyId, keyEpoch, parties } = signed.proposal;
      this.#changes.set(sid, { keyId, epoch: keyEpoch + 1, parties });
      const key = process.deps?.keyring.byId(keyId)?.key;
      if (key?.epoch === keyEpoch && !sameHolders(key, signed.proposal)) this.#reshares.add(sid);
    }
    const packet = attempt(() => unpack(envelope));
    if (packet?.kind === 'statement') this.#checkStatement(process, sid, packet.body);
    if (packet?.kind === 'refusal') this.#checkRefusal(host, sid, packet.body);
  }

  /** K1: a host must sync its share to disk before it sends its statement. */
  #checkStatement(process: Process, sid: SessionId, body: Uint8Array): void {
    const { host } = process;
    const { author, payload } = this.#open('statement', body);
    if (author !== host.id) return;
    const ids = payload.verifyingShares.map((point) => displacedId(payload.keyId, point));
    this.#displacedIds.set(sid, ids);
    if (!this.#holds(host, sid)) {
      this.fail('K1', `${host.name} sent its statement without a share on disk`);
    }
    const all = this.#attested.get(host) ?? new Set();
    if (!all.has(sid)) {
      this.#checkNoRival(process, sid);
      for (const other of all) this.#checkEpochLock(process, sid, other);
    }
    this.#attested.set(host, all.add(sid));
  }

  /** K4: a host that knows a key's next epoch must not attest a rival one. */
  #checkNoRival({ host, deps }: Process, sid: SessionId): void {
    const change = this.#changes.get(sid);
    if (change === undefined || this.suspects.has(host.id)) return;
    const known = deps?.keyring.byId(change.keyId)?.key;
    if (known === undefined || known.epoch < change.epoch || known.sid === sid) return;
    this.fail('K4', `${host.name} attested a rival of epoch ${change.epoch}`);
  }

  /**
   * K4: a host must not attest two running sessions for one epoch, unless one may override the
   * other.
   */
  #checkEpochLock(process: Process, sid: SessionId, otherSid: SessionId): void {
    const { host, deps } = process;
    const [one, other] = [sid, otherSid].map((id) => this.#runningChange(process, id));
    if (one === undefined || other === undefined || this.suspects.has(host.id)) return;
    if (one.keyId !== other.keyId || one.keyEpoch !== other.keyEpoch) return;
    const key = deps?.keyring.byId(one.keyId)?.key;
    if (key === undefined || mayOverride(one, other, key) || mayOverride(other, one, key)) return;
    this.fail('K4', `${host.name} attested two running sessions for epoch ${one.keyEpoch + 1}`);
  }

  /** Returns the proposal of a refresh or reshare that this process joined and that has not ended. */
  #runningChange(process: Process, sid: SessionId): ReshareProposal | undefined {
    const sessions = process.deps?.sessions;
    const session = sessions?.get(sid);
    if (session === undefined || this.#joined.get(process)?.has(sid) !== true) return undefined;
    const hasEnded =
      ENDS.includes(session.view.state) ||
      sessions?.ownEvents(sid).some(({ event }) => ENDS.includes(event.kind));
    return !hasEnded && isReshare(session.signed) ? session.signed.proposal : undefined;
  }

  /**
   * K4: a refusal must be durable before it is sent, and a host that attested must never refuse.
   */
  #checkRefusal(host: Host, sid: SessionId, body: Uint8Array): void {
    const { author } = this.#open('refusal', body);
    if (author !== host.id) return;
    this.stats.refusals++;
    if (!host.disk.isSynced(`sessions!r/${sid}`)) {
      this.fail('K4', `${host.name} sent a refusal that is not on disk`);
    }
    if (this.#attested.get(host)?.has(sid) === true && !this.suspects.has(host.id)) {
      this.fail('K4', `${host.name} refused a session that it attested`);
    }
  }

  #open<K extends 'statement' | 'refusal'>(kind: K, body: Uint8Array) {
    return openMessage(this.#world.clusterId, openEnvelope, kind, body);
  }

  // Disk contents

  /** Returns the refresh or reshare that produced the displaced share with this id. */
  displacedFrom(id: SessionId): Pick<KeyInfo, 'sid' | 'keyId' | 'epoch'> | undefined {
    for (const [sid, { keyId, epoch }] of this.#changes) {
      if (this.#displacedIds.get(sid)?.includes(id)) return { sid, keyId, epoch };
    }
    return undefined;
  }

  /**
   * True if the host's disk has the session's share: pending, displaced by a rival session, or as
   * the key's active share.
   */
  #holds({ disk, id }: Host, sid: SessionId): boolean {
    const pendingIds = [sid, ...(this.#displacedIds.get(sid) ?? [])];
    if (pendingIds.some((pending) => disk.isSynced(`shares!p/${pending}`))) return true;
    const key = this.#keys.get(sid);
    // A witness has no share and stores only its consent.
    if (key === undefined) return disk.isSynced(`sessions!k/${sid}`);
    if (key.parties.every(({ peerId }) => peerId !== id)) return true;
    const name = `shares!a/${key.keyId}`;
    const record = disk.contents.get(name);
    return record !== undefined && disk.isSynced(name) && claimedEpoch(record, name) === key.epoch;
  }

  /** True if a later epoch of the key is certified, so this epoch's shares may be erased. */
  #isSuperseded({ keyId, epoch }: Pick<KeyInfo, 'keyId' | 'epoch'>): boolean {
    return [...this.#keys.values()].some((key) => key.keyId === keyId && key.epoch > epoch);
  }

  /**
   * True if a rival session replaced this one and the host need not keep anything of it, because
   * this one was refused or gave the host no share.
   */
  #isReplaced({ id }: Host, sid: SessionId): boolean {
    const change = this.#changes.get(sid);
    const isRefused = [...this.refusals].some((refusal) => refusal.startsWith(sid));
    if (change === undefined) return false;
    if (!isRefused && change.parties.some(({ peerId }) => peerId === id)) return false;
    return [...this.#keys.values()].some(
      (key) => key.keyId === change.keyId && key.epoch >= change.epoch && key.sid !== sid,
    );
  }

  /** Checks K2 and K4 on every disk. */
  checkDisks(): void {
    for (const host of this.#world.list) this.#checkCertificates(host);
    for (const [host, sids] of this.#attested) {
      for (const sid of sids) this.#checkRetained(host, sid);
    }
    for (const [sid, key] of this.#keys) this.#checkAllSharesExist(sid, key);
  }

  #checkCertificates(host: Host): void {
    for (const key of host.disk.keys('keys!h/')) this.#checkCertificate(host, key);
  }

  /** Verifies a stored certificate and checks that it conflicts with no other known key. */
  #checkCertificate({ disk }: Host, key: string): void {
    const bytes = disk.contents.get(key);
    if (bytes === undefined || this.#seen.has(bytes)) return;
    this.#seen.add(bytes);
    const row = decode<{ readonly body: Uint8Array }>(bytes).body;
    const { certificate } = decode<{ readonly certificate: Uint8Array }>(row);
    const { clusterId, suites } = this.#world;
    const { keyInfo, chain } = verifyCertificate(certificate, clusterId, { suites });
    for (const link of chain.links) this.#addKey(keyAtLink(keyInfo, link));
  }

  #addKey(key: KeyInfo): void {
    const known = this.#keys.get(key.sid);
    if (known !== undefined && known.keyId !== key.keyId) {
      this.fail('K4', `two keys of session ${key.sid.slice(0, 8)} are certified`);
    }
    for (const { keyId, epoch, sid } of this.#keys.values()) {
      if (keyId !== key.keyId || epoch !== key.epoch || sid === key.sid) continue;
      if (this.#isRivalryExcused(sid, key.sid)) continue;
      if (this.#reshares.has(sid) || this.#reshares.has(key.sid)) continue;
      this.fail('K4', `two epochs ${epoch} of key ${key.name} are certified`);
    }
    if (known === undefined) this.stats.keys++;
    this.#keys.set(key.sid, key);
  }

  /**
   * True if two rival epochs are excusable. Each needs a majority of the holders, and a holder
   * agrees to only one. That protection fails if every host in both majorities was restored or
   * cloned.
   */
  #isRivalryExcused(one: SessionId, other: SessionId): boolean {
    const attested = (sid: SessionId): readonly PeerId[] =>
      [...this.#attested].flatMap(([{ id }, sids]) => (sids.has(sid) ? [id] : []));
    const first = attested(one);
    const both = attested(other).filter((peer) => first.includes(peer));
    return both.length > 0 && both.every((peer) => this.suspects.has(peer));
  }

  /**
   * K2, K4: a host must keep a share that it attested, even if others refuse, until a later epoch
   * is certified. The same holds for a session that was never certified because a rival won.
   */
  #checkRetained(host: Host, sid: SessionId): void {
    if (this.suspects.has(host.id) || this.#holds(host, sid) || this.#isReplaced(host, sid)) return;
    const key = this.#keys.get(sid);
    if (key !== undefined && this.losses.has(host, key)) return;
    const target = key ?? this.#changes.get(sid);
    if (target !== undefined && this.#isSuperseded(target)) return;
    this.fail('K2', `${host.name} has lost the share that it attested`);
  }

  /** K2, K4: every holder must have its share of a key's latest epoch. */
  #checkAllSharesExist(sid: SessionId, key: KeyInfo): void {
    if (key.parties.some(({ peerId }) => this.suspects.has(peerId)) || this.#isSuperseded(key))
      return;
    for (const { peerId } of key.parties) {
      const host = this.#world.list.find(({ id }) => id === peerId);
      if (host === undefined || this.#holds(host, sid) || this.losses.has(host, key)) continue;
      this.fail('K4', `key ${key.name} is certified, and ${host.name} has no share of it`);
    }
  }

  // Emitted events

  onEvent(process: Process, kind: string, data: Readonly<Record<string, unknown>>): void {
    this.#record(() => this.#onEvent(process, kind, data));
  }

  #onEvent(process: Process, kind: string, data: Readonly<Record<string, unknown>>): void {
    const { host } = process;
    if (this.#world.traces) this.#world.trace(host, `   ${kind} ${JSON.stringify(data)}`);
    this.#checkBlame(host, kind, data);
    // Record this epoch now, because a later certificate may omit it. A link that a rival replaces
    // at once emits no `key.refreshed`, but it has failed the rival's session.
    if (kind === 'key.refreshed' || kind === 'session.failed') this.#checkCertificates(host);
    if (kind === 'key.repaired') this.losses.onRepaired(process, String(data.keyId) as KeyId);
    if (data.event === 'refused' && data.items === undefined)
      this.refusals.add(`${data.sessionId} ${data.peerId}`);
    if (data.event === 'started') process.machines.add(String(data.sessionId));
    if (kind === 'session.joined' && data.author === undefined) {
      const joined = this.#joined.get(process) ?? new Set();
      this.#joined.set(process, joined.add(String(data.sessionId) as SessionId));
    }
    const [, end = ''] = kind.split('.');
    if (data.author !== undefined || !ENDS.includes(end)) return;
    const ends = this.#ends.get(process) ?? new Map<string, string>();
    const before = ends.get(String(data.sessionId));
    if (before !== undefined && end !== 'completed') {
      this.fail('S1', `a session that is ${before} at ${host.name} becomes ${end}`);
    }
    this.#ends.set(process, ends.set(String(data.sessionId), end));
  }

  /** S5: an honest host must never be blamed. */
  #checkBlame(host: Host, kind: string, data: Readonly<Record<string, unknown>>): void {
    const culprits = Array.isArray(data.culprits) ? data.culprits.map(String) : [];
    if (data.event === 'culprit') culprits.push(String(data.peerId ?? data.party));
    if (kind === 'party.faulty' || kind === 'party.reported') culprits.push(host.id);
    for (const culprit of culprits) {
      if (this.suspects.has(culprit as PeerId) || this.#world.liar.mayBeBlamed(culprit)) continue;
      this.fail('S5', `${host.name} blames honest host ${culprit.slice(-4)} (${kind})`);
    }
  }

  /** Fails on an error-level log entry, unless a disk fault, restore, clone or lie explains it. */
  onErrorLog({ host }: Process, message: string, fields: object): void {
    const code = 'code' in fields ? fields.code : undefined;
    if (this.suspects.size > 0 || code === 'DISK_FAILED') return;
    if (message.includes('have proof') && this.#world.liar.mayBeBlamed(host.id)) return;
    if ('keyId' in fields && this.losses.list.some((loss) => loss.host === host)) return;
    this.#record(() => {
      this.fail('ANSWER', `${host.name} logged an error: ${message} ${JSON.stringify(fields)}`);
    });
  }

  onCrash(host: Host): void {
    this.stats.crashes++;
    this.checkDisks();
    this.#world.trace(host, '   (disks checked)');
  }
}

/**
 * True if a session may start while `other` runs. A reshare overrides a refresh, its proposer's own
 * attempt with more participants, and a session whose proposer it removes if its own proposer stays.
 */
function mayOverride(wanted: ReshareProposal, other: ReshareProposal, key: KeyInfo): boolean {
  if (isRefresh(wanted, key)) return false;
  const isRetry =
    other.proposer === wanted.proposer && dkgPeers(wanted).length < dkgPeers(other).length;
  const isByOutsider = !isHolder(wanted, other.proposer) && isHolder(wanted, wanted.proposer);
  return isRefresh(other, key) || isRetry || isByOutsider;
}

function attempt<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (isBadMessage(error)) return undefined;
    throw error;
  }
}
