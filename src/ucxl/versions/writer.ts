/**
 * Creates the next version of an address and pushes it to the other members.
 *
 * Writes to one address are serialized on this host. A new version takes all local heads (versions
 * without children) as parents, so it merges the concurrent versions (siblings) that a partition
 * left behind.
 *
 * A conditional write (`ifVersion`) is a compare-and-swap. At an address where only this host may
 * write, local serialization is enough. At `ucxl://shared:...`, where all members may write, the
 * voters (the members that elect the leader) must choose the version first.
 *
 * A write of a value that expires, or over one, also goes through the voters, because the deletion at
 * the end of its time to live is conditional.
 *
 * A write that requires a quorum first reads the heads of a majority, so that it outranks every
 * earlier one. If that read fails, nothing is stored, because the version could otherwise outrank a
 * write that the majority acknowledges later.
 * @module
 */

import { BoundedMap } from '../../base/bounded-map.ts';
import type { ClusterId, PeerId } from '../../base/brands.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { LOWER_ACK, OR_WRITE_OFFLINE, REQUEST_OPTION } from '../../base/hints.ts';
import { KeyQueue } from '../../base/key-queue.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Clock, Signer } from '../../base/ports.ts';
import { Timer } from '../../base/task.ts';
import type { Needs, PeerSpace } from '../../dht/peer-space.ts';
import { meets, outcomeOf, quorumSizes } from '../../dht/quorum.ts';
import { type Refusal, refusalsField, type WriteOutcome } from '../../dht/refusal.ts';
import type { Acknowledgement } from '../../dht/store.ts';
import { majority } from '../../roster/entry.ts';
import { hasMajority } from '../../roster/tally.ts';
import { type Address, series } from '../address.ts';
import { isShared } from '../agents.ts';
import { type Conditions, requireConditions } from './conditional/conditions.ts';
import {
  type AddressState,
  floorOfCompaction,
  floorOfWrite,
  type Keeping,
} from './conditional/keeping.ts';
import type { ProposeOptions } from './conditional/proposer.ts';
import type { Purges } from './erase/purges.ts';
import type { Exchange } from './exchange.ts';
import { type ContentStore, chargeOf } from './store/content-store.ts';
import { includes, mergeFloors } from './store/floor.ts';
import { latestVersion } from './store/mainline.ts';
import { isExempt } from './store/quota.ts';
import type { Content } from './store/rows.ts';
import type { VersionStore } from './store/store.ts';
import {
  areDuplicates,
  byRank,
  competing,
  DEFAULT_TYPE,
  signVersion,
  type Version,
  type VersionBody,
} from './store/version.ts';
import type { AckListener } from './sync/pusher.ts';

export interface VersionWriterDeps {
  readonly store: VersionStore;
  readonly contents: Pick<ContentStore, 'put' | 'has' | 'accepts' | 'quotaError'>;
  readonly purges?: Pick<Purges, 'markerOf' | 'markersMissedBy'>;
  /** Without it, members that refuse a write count as offline. */
  readonly peerSpace?: PeerSpace;
  readonly exchange: Pick<
    Exchange,
    | 'pusher'
    | 'replicates'
    | 'reservations'
    | 'proposer'
    | 'catchUp'
    | 'isVoteEnough'
    | 'requireFloors'
    | 'beginWrite'
    | 'promptPeers'
    | 'syncPeers'
  >;
  readonly signer: Signer;
  readonly clusterId: ClusterId;
  readonly clock: Clock;
  readonly members: () => readonly PeerId[];
}

/** The fields of a new version that the caller chooses. */
export type VersionInput = Pick<
  VersionBody,
  'pin' | 'size' | 'type' | 'request' | 'isPurge' | 'isExpiry' | 'by'
> & {
  /** The content, if it is small enough to be pushed with the version. `pin` is its hash. */
  readonly content?: Uint8Array;
  /** @default the time of signing */
  readonly timeMs?: number;
};

export interface WriteOptions extends Conditions, Keeping, Pick<ProposeOptions, 'beforeAccept'> {
  /**
   * The highest version number that the client has seen. This host first tries to fetch that
   * version, so that the new one follows it. This is best effort, since the version may be lost.
   */
  readonly seen?: number;
  readonly require?: Acknowledgement;
  /** Return without waiting for other hosts, unless the write needs the voters. */
  readonly optimistic?: true;
  /**
   * Whether the request began on a backend that uses the network. A later switch does not affect
   * it. @default the backend at the time of the call
   */
  readonly isReplicated?: boolean;
  /** When `readMajority` ended, if the caller has already called it for this request. */
  readonly readAtMs?: number;
}

export interface WriteResult extends WriteOutcome {
  readonly version: Version;
}

/**
 * How long to wait for the other members once a majority has acknowledged. Users who write on one host
 * and then on another expect the second host to have the first write. A slow member gets no such time.
 */
const STRAGGLER_WAIT_MS = 200;
/** After a longer upload, the quorum read is repeated, because the quorum may be gone. */
const READ_VALID_MS = 1_000;
/** How long to keep pushing a version if the roster changed, or a member lacks its parents. */
const REPEAT_MS = 2_000;

const MAX_LEASES = 4_096;

/** How often a write tries again when the voters have chosen another version. */
const MAX_VOTES = { conditional: 3, unconditional: 64 } as const;

export const DELETION = { pin: null, size: 0, type: DEFAULT_TYPE } as const;

/** The bytes that a typical version counts against its author's quota. */
export const RECORD_BYTES = 1_100;

const needsOf = (content: Uint8Array | undefined): Needs => ({
  records: RECORD_BYTES,
  ...(content && { small: chargeOf(content) }),
});

/** A version that has been stored locally. */
interface Committed extends Pick<WriteResult, 'version'> {
  /** For a reserved write, the voters, a majority of which must confirm the version. */
  readonly voters?: readonly PeerId[];
  /** Whether the voters were already asked to confirm it once. */
  readonly hasReservedAgain?: true;
}

export class VersionWriter {
  readonly #deps: VersionWriterDeps;
  readonly #queue = new KeyQueue();
  /** The address, number and time of the recent versions with a time to live. */
  readonly #leases = new BoundedMap<string, true>(MAX_LEASES);

  constructor(deps: VersionWriterDeps) {
    this.#deps = deps;
  }

  /**
   * @throws CONFLICT if a condition fails, or if the request id was used for a different write.
   * @throws NO_QUORUM if too few hosts respond, or if replication falls short of `require`. If the
   * details include `version`, the write is kept and replicates later.
   * @throws GONE if the request repeats a write that was purged.
   * @throws TOO_LARGE if this host or too many members have no space for the write.
   * @throws DISK_FAILED.
   */
  async write(
    address: Address,
    input: VersionInput,
    options: WriteOptions = {},
  ): Promise<WriteResult> {
    const at = series(address);
    const { exchange, clock } = this.#deps;
    const { isReplicated = exchange.replicates(at), readAtMs, beforeAccept } = options;
    if (readAtMs === undefined || clock.now() - readAtMs > READ_VALID_MS)
      await this.readMajority(address, options);
    const vote = { isReplicated, sinceMs: clock.now(), beforeAccept };
    const committed = await this.#queue.run(at, async () => {
      if (isReplicated && options.optimistic !== true) await this.#admit(at, input, options);
      return isShared(address) && (await this.#needsVote(at, options))
        ? this.#voteAndCommit(at, input, options, vote)
        : this.#commit(at, input, options);
    });
    const outcome = await this.#replicate(committed, input.content, options, isReplicated);
    return { version: committed.version, ...outcome };
  }

  async #needsVote(
    at: string,
    { ifVersion, ttlMs, require: required }: WriteOptions,
  ): Promise<boolean> {
    const { store } = this.#deps;
    if (ifVersion !== undefined) return true;
    if (required !== 'quorum' || (ttlMs === undefined && !store.hasFloors)) return false;
    // The voters choose no successor of conflicting versions.
    const [latest, rival] = competing(await store.topHeads(at, LIMITS.versionParents));
    return rival === undefined && (ttlMs ?? latest?.ttlMs) !== undefined;
  }

  /**
   * Raises the floor of an address, or changes its `keep`, with a compaction record.
   * @param first the oldest number to keep. @default by `keep`
   * @returns undefined if that would change nothing.
   * @throws the errors of `write`.
   */
  async compact(
    at: string,
    options: WriteOptions,
    first?: number,
  ): Promise<WriteResult | undefined> {
    const { store, signer, clusterId, clock, exchange } = this.#deps;
    const version = await this.#queue.run(at, async () => {
      const state = await this.#stateOf(at);
      const floor = floorOfCompaction(state, options, first);
      const seq = state.heads[0]?.seq;
      if (seq === undefined) return undefined;
      // An earlier attempt may have stored its record only here.
      const statements = await store.statementsOf(at);
      const earlier = statements.find((one) => includes(one.floor, floor));
      if (earlier !== undefined)
        return earlier.isCompaction && first === undefined ? earlier : undefined;
      const body = { ...DELETION, at, seq, floor, parents: [], timeMs: clock.wallMs() };
      const record = signVersion(signer, clusterId, { ...body, isCompaction: true });
      await this.#add(record, DELETION);
      return record;
    });
    if (version === undefined) return undefined;
    const { isReplicated = exchange.replicates(at) } = options;
    return { version, ...(await this.#replicate({ version }, undefined, options, isReplicated)) };
  }

  async #stateOf(at: string): Promise<AddressState> {
    const { store } = this.#deps;
    const history = await store.history(at);
    const heads = await store.topHeads(at, LIMITS.versionParents);
    // A head may have arrived since the history was read.
    const floor = heads.reduce((all, head) => mergeFloors(all, head.floor), history.floor);
    // A floor must not cover a version without its ancestors.
    return { at, heads, floor, seen: store.isIndexed ? history.seen : [] };
  }

  /**
   * Checks that a quorum is there if the write requires one, and fetches the versions on which the
   * write depends.
   * @throws NO_QUORUM; TOO_LARGE or DISK_FAILED if this host has no space for them.
   */
  async readMajority(address: Address, options: WriteOptions): Promise<void> {
    const { exchange, members } = this.#deps;
    const at = series(address);
    const { ifVersion, require: required, isReplicated = exchange.replicates(at) } = options;
    if (required === 'quorum') {
      const connected = isReplicated ? exchange.syncPeers().length : 0;
      const need = majority(members().length);
      // The voters order a conditional write. An address's only author orders the others, unless
      // its disk may be an older copy. In both cases, connections are enough.
      const isOrdered = isShared(address) ? ifVersion !== undefined : exchange.catchUp.isDone;
      const mustRead = connected + 1 < need || !isOrdered;
      if (!isReplicated && need > 1) throw this.#noQuorum(at, false);
      if (isReplicated && mustRead) {
        const { ofMembers, spaceError } = await exchange.catchUp.quorum.readMembers(at);
        if (!ofMembers) throw spaceError ?? this.#noQuorum(at, true);
      }
    }
    if (ifVersion !== undefined && isShared(address) && isReplicated)
      await this.#readUpTo(address, ifVersion);
  }

  #noQuorum(at: string, isReplicated: boolean): BzzzError {
    const { exchange, members } = this.#deps;
    const state = isReplicated
      ? `this host is connected to ${exchange.syncPeers().length} of ${members().length - 1} other hosts`
      : 'the sync backend of this host is local (BZZZ_SYNC_BACKEND)';
    return new BzzzError('NO_QUORUM', `cannot write to ${at}: too few hosts responded`, {
      why: `a write requires a majority of the hosts, and ${state}; nothing was stored`,
      hint: `start more hosts or use another host${OR_WRITE_OFFLINE}`,
      details: { required: 'quorum', stored: false },
    });
  }

  /** @throws NO_QUORUM if this host cannot tell whether `ifVersion` is the latest version. */
  async #readUpTo(address: Address, ifVersion: number): Promise<void> {
    const { exchange, store } = this.#deps;
    const at = series(address);
    const { seq = 0, isOrdered } = (await latestVersion(store, address)) ?? {};
    // The vote reveals the voters' versions, but a quorum write may be mostly on other members.
    // Nor does it reveal the loser of a tie, which the client may have read.
    if (seq > ifVersion || (seq === ifVersion && exchange.isVoteEnough && !isOrdered)) return;
    const { ofVoters, spaceError } = await exchange.catchUp.quorum.read(at);
    const latest = await store.latest(address);
    const missing = ifVersion - (latest?.seq ?? 0);
    // The client may have read a chosen version on the only host that has stored it so far.
    if (ofVoters && missing === 1) await exchange.proposer.awaitChosen(at, ifVersion);
    if (ofVoters || missing < 0 || (missing === 0 && !isOrdered)) return;
    if (spaceError !== undefined) throw spaceError;
    throw new BzzzError('NO_QUORUM', `cannot write to ${at}`, {
      why: `too few voters responded to confirm that version ${ifVersion} is the latest`,
      hint: 'start more voters, or write through another host',
    });
  }

  /** Fails before the version exists if the members are known to have no space for it. */
  #admit(at: string, input: VersionInput, options: WriteOptions): Promise<void> | undefined {
    const { peerSpace, contents } = this.#deps;
    const { pin, content, request } = input;
    return peerSpace?.admit(needsOf(content), options.require, async ({ kind, reason }) => {
      // Members keep a reserve. A disk without room for replicas may have room for a deletion.
      if (pin === null || (reason !== 'disk' && (await this.#replacesOlder(at, input, options))))
        return true;
      if ((await this.earlierAttempt(request, at, input)) !== undefined) return true;
      return kind === 'small' && pin !== null && contents.has(pin);
    });
  }

  /** Whether a version that is written now drops an older one. */
  async #replacesOlder(at: string, input: VersionInput, options: WriteOptions): Promise<boolean> {
    const floor = floorOfWrite(await this.#stateOf(at), options);
    return floor !== undefined && isExempt({ ...input, floor }, await this.#deps.store.history(at));
  }

  async #commit(at: string, input: VersionInput, options: WriteOptions): Promise<Committed> {
    const { version, isNew } = await this.#prepare(at, input, options);
    await (isNew ? this.#add(version, input) : this.#restoreContent(version, input));
    return { version };
  }

  /** Like `#commit`, but the voters choose the version before it is stored. */
  async #voteAndCommit(
    at: string,
    input: VersionInput,
    options: WriteOptions,
    vote: ProposeOptions,
  ): Promise<Committed> {
    const { store, exchange } = this.#deps;
    // If the voters have other heads, the proposer stores them here. The next pass then sees those
    // heads, and finds either a conflict or an earlier attempt of this same request.
    const attempts = MAX_VOTES[options.ifVersion === undefined ? 'unconditional' : 'conditional'];
    for (let attempt = 1; attempt <= attempts; attempt++) {
      const { version, isNew } = await this.#prepare(at, input, options);
      if (isNew) {
        await this.#requireStorable(version, input);
        const proposal = { version, content: input.content };
        const voters = await exchange.proposer
          .propose(proposal, vote)
          .catch((thrown: unknown) => this.#explainVote(version, input, thrown));
        if (voters !== undefined) return { version, voters };
        if (!(await store.has(version.id))) continue;
      }
      // The voters cannot confirm a dropped version, but its successors show that it has won.
      if (await store.isCovered(version)) return { version };
      await this.#restoreContent(version, input);
      return { version, voters: await exchange.proposer.reserveStored(version, vote) };
    }
    throw new BzzzError('NO_QUORUM', `cannot write to ${at}`, {
      why: 'the voters have versions that this host has not received yet',
      hint: 'try again in a moment, or write through another host',
    });
  }

  /** A full voter does not accept a proposal, which looks like an outage. */
  async #explainVote({ seq }: Version, { content }: VersionInput, thrown: unknown): Promise<never> {
    // Some voters may have accepted the version, and can complete it when the others have room.
    if (toBzzzError(thrown).code === 'NO_QUORUM')
      await this.#deps.peerSpace?.recheck(needsOf(content), { version: seq });
    throw thrown;
  }

  /** Checks the quotas before a vote, because a chosen version cannot be refused. */
  async #requireStorable(version: Version, { content }: VersionInput): Promise<void> {
    const { store, contents } = this.#deps;
    const { at, pin, author } = version;
    const exempt = isExempt(version, await store.history(at));
    if (pin !== null && content && !(await contents.accepts(pin, content, author, exempt)))
      throw contents.quotaError(author);
    const admission = await store.check(version, 'own');
    if (admission.state === 'refused') throw admission.reason;
  }

  /** Returns the version from an earlier attempt of the same request, or signs a new one. */
  async #prepare(at: string, input: VersionInput, options: WriteOptions) {
    // Read the heads first. An earlier attempt that arrives in between must not count as a rival.
    const state = await this.#stateOf(at);
    const { heads } = state;
    const before = await this.requireSameWrite(input.request, at, input);
    if (before !== undefined) return { version: before, isNew: false };
    requireConditions(at, heads, options);
    // The successor of a value that expires must drop it.
    if (heads[0]?.ttlMs !== undefined) await this.#deps.exchange.requireFloors();
    const floor = floorOfWrite(state, options);
    const parents = await this.#withMarkers(at, heads);
    const { require: required, ifVersion, replaces, ttlMs } = options;
    // A write with a condition must not lose silently to a concurrent one.
    const isOrdered = required === 'quorum' && ifVersion === undefined && replaces === undefined;
    const fields = {
      ...(isOrdered && { isOrdered }),
      ...(floor && { floor }),
      ...(ttlMs && { ttlMs }),
    };
    return { version: this.#sign(at, input, parents, fields), isNew: true };
  }

  /** Adds the purge markers from which the heads do not descend. The latest version stays first. */
  async #withMarkers(at: string, heads: readonly Version[]): Promise<readonly Version[]> {
    const markers = (await this.#deps.purges?.markersMissedBy(at, heads)) ?? [];
    if (markers.length === 0) return heads;
    return [...heads.slice(0, LIMITS.versionParents - markers.length), ...markers].sort(byRank);
  }

  /**
   * Returns the version that an earlier attempt of the same request created. A version at a
   * different address counts only if this host wrote it. Otherwise any member could make a write
   * fail by reusing its request id.
   * @param content the content, if it is already known.
   * @throws GONE if that version was purged, because a retry must not store its content again.
   */
  async earlierAttempt(
    request: string | undefined,
    at: string,
    content?: Content,
  ): Promise<Version | undefined> {
    const { store, signer, purges } = this.#deps;
    const before = request === undefined ? undefined : await store.ofRequest(request, at, content);
    if (before?.at === at && purges !== undefined && (await purges.markerOf(before))) {
      throw new BzzzError('GONE', `this write to ${at} was already applied, and then purged`, {
        why: `the same idempotency key created version ${before.seq}`,
        hint: `to store the content again, use a new idempotency key, which ${REQUEST_OPTION} sets`,
        details: { version: before.seq, purged: true },
      });
    }
    return before?.at === at || before?.author === signer.peerId ? before : undefined;
  }

  /**
   * Like `earlierAttempt`.
   * @throws CONFLICT if the request id was used for a different write.
   */
  async requireSameWrite(
    request: string | undefined,
    at: string,
    content: Content,
  ): Promise<Version | undefined> {
    const before = await this.earlierAttempt(request, at, content);
    if (before === undefined) return undefined;
    if (before.at === at && before.pin === content.pin && before.type === content.type)
      return before;
    throw new BzzzError(
      'CONFLICT',
      `this idempotency key was already used for a different write to ${before.at}`,
      {
        hint: `give each write a new idempotency key, which ${REQUEST_OPTION} sets`,
        details: { at: before.at, version: before.seq, pin: before.pin },
      },
    );
  }

  #sign(
    at: string,
    input: VersionInput,
    heads: readonly Version[],
    fields: Pick<VersionBody, 'isOrdered' | 'floor' | 'ttlMs'>,
  ): Version {
    const { signer, clusterId, clock } = this.#deps;
    const { pin, size, type, request, isPurge, isExpiry, by } = input;
    const seq = 1 + (heads[0]?.seq ?? 0);
    let timeMs = input.timeMs ?? clock.wallMs();
    if (fields.ttlMs !== undefined) {
      // Voters time a version from when they accept it. After the wall clock was set back, this one
      // could equal an earlier, undecided attempt, and would then expire early.
      while (this.#leases.get(`${at} ${seq} ${timeMs}`)) timeMs++;
      this.#leases.set(`${at} ${seq} ${timeMs}`, true);
    }
    return signVersion(signer, clusterId, {
      at,
      pin,
      size,
      type,
      timeMs,
      parents: heads.map(({ id }) => id),
      seq,
      ...(request === undefined ? {} : { request }),
      ...(isPurge && { isPurge }),
      ...(by && { by }),
      ...(isExpiry && { isExpiry }),
      ...fields,
    });
  }

  async #add(version: Version, { content }: VersionInput): Promise<void> {
    const { pin } = version;
    const contents = new Map(pin !== null && content !== undefined ? [[pin, content]] : []);
    const [admission] = await this.#deps.store.add([version], () => 'own', contents);
    if (admission?.state === 'refused') throw admission.reason;
    if (admission?.state === 'added') return;
    throw new BzzzError('INTERNAL', `failed to store the new version (state: ${admission?.state})`);
  }

  /**
   * Stores the content when a request is retried. The version may have arrived here without its
   * content, from a host that has since gone offline.
   */
  async #restoreContent(version: Version, { content }: VersionInput): Promise<void> {
    const { pin, author } = version;
    if (pin === null || content === undefined || (await this.#deps.store.isCovered(version)))
      return;
    await this.#deps.contents.put([content], new Map([[pin, author]]));
  }

  /** Pushes the version, and returns soon after a majority has it. The other pushes continue. */
  async #replicate(
    { version, voters, hasReservedAgain }: Committed,
    content: Uint8Array | undefined,
    options: WriteOptions,
    isReplicated: boolean,
  ): Promise<WriteOutcome> {
    const { require: required, optimistic } = options;
    const { exchange, signer, clock, members, peerSpace } = this.#deps;
    const holders = new Set([signer.peerId]);
    const quorum = exchange.beginWrite();
    const confirmed = new Set<PeerId>();
    const refused: Refusal[] = [];
    const needs = needsOf(content);
    if (!hasReservedAgain) peerSpace?.charge(needs);
    if (voters !== undefined && (await exchange.reservations.confirms(version, voters)))
      confirmed.add(signer.peerId);
    const isWon = (): boolean => voters === undefined || hasMajority(voters, confirmed);
    const enough = Promise.withResolvers<void>();
    const timer = new Timer(clock);
    const end = (ms: number): void => {
      if (!timer.isPending) timer.set(ms, () => enough.resolve());
    };
    const answered = new Set<PeerId>();
    // A voter that lacks the reservation does not confirm. Reserving again is faster than the
    // timeout of a stalled voter, which the heir of a lock cannot wait for.
    const mayReserveAgain = (): boolean =>
      version.ttlMs !== undefined &&
      !hasReservedAgain &&
      !isWon() &&
      hasMajority(voters ?? [], holders);
    const check = (): void => {
      if (!quorum.isComplete) {
        // Acknowledgments from a newer roster do not count, and a stalled member may send none.
        if (quorum.hasRosterChanged) keepPushing();
        return;
      }
      if (mayReserveAgain()) end(STRAGGLER_WAIT_MS);
      if (!isWon()) return;
      // No user waits for an expiry, but other expiries may.
      if (version.isExpiry || exchange.promptPeers().every((other) => answered.has(other)))
        enough.resolve();
      else end(STRAGGLER_WAIT_MS);
    };
    const onAnswer = (peer: PeerId): void => {
      answered.add(peer);
      check();
    };
    const onAck: AckListener = (peer, { lacksContent, isConfirmed, status }) => {
      if (!lacksContent) {
        holders.add(peer);
        quorum.add(peer, status);
      }
      if (isConfirmed) confirmed.add(peer);
      onAnswer(peer);
    };
    const onRefusal = (refusal: Refusal): void => {
      refused.push(refusal);
      onAnswer(refusal.peerId);
    };
    const mustComplete = required === 'quorum';
    const repeat = (): Promise<void> => quorum.complete(version, content, REPEAT_MS, onAck);
    let repeated: Promise<void> | undefined;
    const keepPushing = (): void => {
      if (mustComplete) repeated ??= repeat().then(check);
    };
    if (isReplicated) {
      // A slow host's own writes reach some members late. They cannot store a successor before then.
      const listeners = { onRefusal, onEarly: keepPushing };
      const pushed = exchange.pusher.push(version, content, onAck, listeners);
      if (optimistic === true && voters === undefined) end(0);
      await Promise.race([pushed.then(() => repeated), enough.promise]);
      if (mustComplete && quorum.hasRosterChanged) await repeat();
    } else if (exchange.replicates(version.at)) {
      // The sync that followed the switch to the network may have missed this version.
      void exchange.pusher.push(version, content, () => {});
    }
    timer.clear();
    if (mayReserveAgain() && !(await this.#deps.store.isCovered(version))) {
      const vote = { isReplicated, sinceMs: clock.now() };
      // If this fails, the error below explains that the version is stored but not confirmed.
      const now = await exchange.proposer.reserveStored(version, vote).catch(() => undefined);
      if (now !== undefined)
        return this.#replicate(
          { version, voters: now, hasReservedAgain: true },
          content,
          options,
          isReplicated,
        );
    }
    const all = members();
    const need = quorumSizes(all.length, all.length);
    // After a change of the roster, a quorum can be larger than a majority.
    const sizes = quorum.isComplete ? need : { ...need, quorum: Number.POSITIVE_INFINITY };
    const outcome = outcomeOf(sizes, signer.peerId, [...holders]);
    const refusals = refused.length === 0 ? [] : ((await peerSpace?.explain(refused, needs)) ?? []);
    peerSpace?.requireReplicable('records', refusals, required, {
      ...outcome,
      version: version.seq,
    });
    if (voters !== undefined && !isWon() && !(await this.#deps.store.isCovered(version)))
      throw await this.#unconfirmedError(version, confirmed, voters);
    if (required === undefined || meets(outcome.ack, required))
      return { ...outcome, ...refusalsField(refusals) };
    throw new BzzzError(
      'NO_QUORUM',
      `version ${version.seq} was stored, but only reached acknowledgment level ${outcome.ack}`,
      {
        why: `the version is on ${holders.size} of ${all.length} hosts, and will be replicated to the others later`,
        hint: LOWER_ACK,
        details: { ...outcome, required, version: version.seq },
      },
    );
  }

  /** The error for a published version that no majority of the voters confirmed. */
  async #unconfirmedError(
    version: Version,
    confirmed: ReadonlySet<PeerId>,
    voters: readonly PeerId[],
  ): Promise<BzzzError> {
    const { at, seq, id, pin } = version;
    const held = voters.filter((voter) => confirmed.has(voter)).length;
    const details = { version: seq, pin, held, voters };
    for await (const other of this.#deps.store.withNumber(at, seq)) {
      if (other.id === id || areDuplicates(other, version)) continue;
      return new BzzzError('CONFLICT', `version ${seq} of ${at} conflicts with another version`, {
        why: `${other.author} wrote to the same address at the same time`,
        hint: `run \`bzzz history ${at}\` to list both versions; the next write replaces both`,
        details: { ...details, other: other.pin },
      });
    }
    const what = `version ${seq} of ${at} was written, but a conflicting write is still possible`;
    return new BzzzError('NO_QUORUM', what, {
      why: `only ${held} of ${voters.length} voters have confirmed the version`,
      hint: `repeat the request when more voters are online, and check \`bzzz history ${at}\` for conflicts`,
      details,
    });
  }
}
