/**
 * Assembles the version store, which keeps the history of each writable `ucxl://` address. Each
 * write creates a version, which all members replicate. This file connects the store to the node's
 * database, member list and network.
 * @module
 */

import type { PeerId } from '../../base/brands.ts';
import type { DiskReserve } from '../../base/disk-reserve.ts';
import type { Clock, Direct, KeyValue, Logger, Random, Signer } from '../../base/ports.ts';
import type { PeerSpeed } from '../../base/slow-peers.ts';
import { type Backend, mainBackend } from '../../base/switch.ts';
import type { LiveSettings } from '../../config/live-settings.ts';
import type { Blocks } from '../../dht/blocks/blocks.ts';
import { quotasOf } from '../../dht/capacity.ts';
import type { PeerSpace } from '../../dht/peer-space.ts';
import { configurationsOf } from '../../roster/quorums.ts';
import type { RosterService } from '../../roster/service.ts';
import { nextTurn } from '../../system/system.ts';
import { isShared, mayWriteAs } from '../../ucxl/agents.ts';
import { parseSeries } from '../../ucxl/parse.ts';
import { BallotStore } from '../../ucxl/versions/conditional/ballot-store.ts';
import { Compactor } from '../../ucxl/versions/erase/compactor.ts';
import { Eraser, type OtherCopies } from '../../ucxl/versions/erase/eraser.ts';
import { Expiry } from '../../ucxl/versions/erase/expiry.ts';
import { Purges } from '../../ucxl/versions/erase/purges.ts';
import { VersionRetention } from '../../ucxl/versions/erase/retention.ts';
import { Uploads } from '../../ucxl/versions/erase/uploads.ts';
import { Exchange } from '../../ucxl/versions/exchange.ts';
import { SyncState } from '../../ucxl/versions/quorum/sync-state.ts';
import { ContentStore } from '../../ucxl/versions/store/content-store.ts';
import { KEEP_ALL } from '../../ucxl/versions/store/floor.ts';
import { VersionStore } from '../../ucxl/versions/store/store.ts';
import { verifyVersions } from '../../ucxl/versions/store/version.ts';
import { WantList } from '../../ucxl/versions/store/want-list.ts';
import { Versions } from '../../ucxl/versions/versions.ts';
import { VersionWriter } from '../../ucxl/versions/writer.ts';
import { DiskRollbacks } from './disk-rollbacks.ts';
import { MemberBackends, type MemberBackendsDeps } from './member-backends.ts';

/** The on-disk state of the version store. */
export interface VersionStorage {
  readonly store: VersionStore;
  readonly contents: ContentStore;
  readonly wantList: WantList;
  readonly purges: Purges;
  readonly ballots: BallotStore;
  readonly syncState: SyncState;
  readonly reserve: DiskReserve;
  /** The database namespace that holds all of this state. */
  readonly kv: KeyValue;
}

/**
 * @param kv a namespace that nothing else uses.
 * @param node the namespace of the rows that describe this host.
 * @throws DISK_FAILED; BAD_MESSAGE if the data is corrupt.
 */
export async function openVersionStorage(
  kv: KeyValue,
  node: KeyValue,
  roster: RosterService,
  random: Random,
  settings: LiveSettings,
  clock: Clock,
  reserve: DiskReserve,
): Promise<VersionStorage> {
  const quotas = () => quotasOf(settings.current.storageCapacity);
  const contents = await ContentStore.open(kv, {
    reserve,
    get maxBytes() {
      return quotas().small;
    },
  });
  const store = await VersionStore.open({
    kv,
    contents,
    reserve,
    random,
    clock,
    nextTurn,
    clusterId: roster.view.clusterId,
    get maxBytes() {
      return quotas().records;
    },
    memberCount: () => roster.view.members.size,
    mayWrite: (author, { agent }) =>
      roster.view.statusOf(author) === 'stranger' ? undefined : mayWriteAs(author, agent),
  });
  const wantList = await WantList.open({ kv, store, contents });
  const purges = await Purges.open({ kv, store, contents, nextTurn });
  const ballots = await BallotStore.open(kv, clock.now());
  const epoch = roster.status === 'member' ? roster.view.epoch : 0;
  const syncState = await SyncState.open(node, epoch);
  return { kv, store, contents, wantList, purges, ballots, syncState, reserve };
}

export interface VersionNetworkDeps extends Pick<MemberBackendsDeps, 'mayFallBack'> {
  /**
   * The initial backend of version replication (the component `sync`): local, networked or hybrid.
   */
  readonly backend: Backend;
  readonly storage: VersionStorage;
  readonly roster: RosterService;
  readonly signer: Signer;
  readonly clock: Clock;
  readonly log: Logger;
  readonly direct: Direct;
  readonly speed: Pick<PeerSpeed, 'isSlow'>;
  readonly roundTrip: (peer: PeerId) => number | null;
  readonly emit: (kind: string, data: Readonly<Record<string, unknown>>) => void;
  readonly refused: (by: PeerId, why: string) => void;
  /** Whether this host was restored from a backup and must not vote. */
  readonly mustAbstain: () => boolean;
  readonly settings: LiveSettings;
  readonly blocks: Blocks;
  readonly peerSpace: PeerSpace;
  readonly copies: OtherCopies;
  /** Stores a block list as a DHT record. */
  readonly publishList: (pin: string, list: Uint8Array) => Promise<unknown>;
  readonly cautiousWallMs: () => number;
}

/** Call this before the network starts, because other hosts may send requests immediately. */
export function createVersions(deps: VersionNetworkDeps) {
  const { storage, roster, signer, clock, log, direct, roundTrip, emit, refused, peerSpace } = deps;
  const { settings, cautiousWallMs } = deps;
  const { clusterId } = roster.view;
  const consequence = { hybrid: 'writes that need a quorum will fail', real: 'writes will fail' };
  const degradedReason = (): string | undefined => versions.quotaError?.message;
  const sync = new MemberBackends(
    { component: 'sync', backend: deps.backend, consequence, degradedReason },
    { roster, direct, clock, emit, mayFallBack: deps.mayFallBack },
  );
  const { choice } = sync;
  const voters = () => roster.view.voters;
  const members = (): readonly PeerId[] => [...roster.view.members.keys()];
  const diskRollbacks = new DiskRollbacks({ clock, emit, voters });
  roster.onChange((_view, added) =>
    diskRollbacks.rosterChanged(added.map(({ body }) => body.change)),
  );
  const exchange = new Exchange({
    ...storage,
    clusterId,
    direct,
    peerSpace,
    nextTurn,
    speed: deps.speed,
    roundTrip,
    clock,
    log,
    refused,
    signer,
    roster: () => configurationsOf(roster.chain),
    rule: () => ({
      keep: settings.current.keepVersions ?? KEEP_ALL,
      ageMs: settings.current.keepAge,
    }),
    verifyAhead: verifyVersions,
    isObserver: (peer) =>
      (roster.view.members.get(peer) ?? roster.view.formerMembers.get(peer))?.role === 'observer',
    mustAbstain: deps.mustAbstain,
    onRollback: (peer) => diskRollbacks.noticed(peer),
    isEnabled: (at) => {
      return (at === undefined ? mainBackend(choice.state) : choice.backendFor(at)) !== 'mock';
    },
    forked: ({ at, author, seq }, other) => {
      emit('author.forked', { address: at, peerId: author, versions: [seq, other.seq] });
    },
  });
  choice.onChange(() => exchange.resume());
  settings.onChange((now, before) => {
    if (now.keepVersions !== before.keepVersions || now.keepAge !== before.keepAge)
      exchange.resume();
  });
  roster.onChange(() => exchange.transfer.wake());
  const writer = new VersionWriter({
    ...storage,
    exchange,
    signer,
    clusterId,
    clock,
    members,
    peerSpace,
  });
  const connected = () => direct.connected();
  const copies: OtherCopies = {
    delete: (pin) => deps.copies.delete(pin),
    async sweep(contents) {
      await exchange.voter.deleteDecided();
      await deps.copies.sweep(contents);
    },
  };
  const eraser = new Eraser({ ...storage, clock, log, copies, flush: () => compactor.flush() });
  const uploads = new Uploads({
    ...storage,
    clock,
    log,
    large: {
      isWanted: (pin) => deps.blocks.own.isWanted(pin),
      unpin: (pin) => deps.blocks.unpin(pin),
      async publish(pin) {
        const { list } = deps.blocks.describe(pin);
        if (list !== undefined) await deps.publishList(pin, list);
      },
    },
    isInSync: (which): boolean =>
      !versions.isStale &&
      versions.stats.behind <= 0 &&
      (which === 'connected' || versions.unreachable.length === 0),
  });
  const versions = new Versions({
    ...storage,
    eraser,
    uploads,
    cautiousWallMs,
    largeSpace() {
      const { usedBytes: used } = deps.blocks.status();
      const capacity = Math.max(0, quotasOf(settings.current.storageCapacity).large - used);
      // The other members grant this host a share.
      const quota = members().length > 1 ? deps.blocks.spaceFor(signer.peerId).quota : capacity;
      return { used, capacity, quota };
    },
    makeRoom: () => retention.makeRoom(),
    exchange,
    writer,
    peerSpace,
    clock,
    log,
    blocks: deps.blocks,
    hasLargeOfSize: (size) => deps.blocks.own.list().some((one) => one.size === size),
    members,
    isRemoved: () => roster.status === 'removed',
    connected,
    self: signer.peerId,
    nextTurn,
  });
  const compactor: Compactor = new Compactor({
    ...storage,
    clock,
    log,
    nextTurn,
    large: {
      isWanted: (pin) => deps.blocks.own.isWanted(pin),
      unpin: (pin) => deps.blocks.unpin(pin),
      isStoring: () => versions.isStoring,
    },
  });
  const mayWriteShared = (): boolean => roster.status === 'member' && !exchange.isObserver;
  const retention: VersionRetention = new VersionRetention({
    ...storage,
    clock,
    log,
    compactor,
    cautiousWallMs,
    rules: exchange.rules,
    mayWrite(at) {
      const address = parseSeries(at);
      return isShared(address) ? mayWriteShared() : mayWriteAs(signer.peerId, address.agent);
    },
    dropBelow: (at, seq) => versions.dropBelow(at, seq),
  });
  const expiry = new Expiry({
    ...storage,
    clock,
    log,
    acceptedAt: (id) => exchange.voter.acceptedAt(id),
    expire: (value) => versions.expire(value),
    turn() {
      if (!mayWriteShared()) return -1;
      const online = voters().filter(
        (peer) => peer === signer.peerId || connected().includes(peer),
      );
      return online.includes(signer.peerId) ? online.indexOf(signer.peerId) : online.length;
    },
  });
  const tasks = [exchange, compactor, retention, expiry, eraser, uploads];
  return { exchange, versions, sync, diskRollbacks, eraser, uploads, compactor, tasks };
}
