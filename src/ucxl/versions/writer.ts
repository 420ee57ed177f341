/**
 * Creates the next version of an address and pushes it to the other members.
 *
 * Writes to one address are serialized on this host. A new version takes all local heads (versions
 * without children) as parents, so it merges the concurrent versions (siblings) that a partition
 * left behind.
 *
 * A conditional write (`ifVersion`) is a compare-and-swap. At an address where only this host may
 * write, local serialization is enough. At `ucxl://shared:...`, where all members may write, the
 * host must first reserve the address with a majority of the voters (the members that elect the
 * leader).
 * @module
 */

import type { ClusterId, PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { KeyQueue } from '../../base/key-queue.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Clock, Signer } from '../../base/ports.ts';
import { Timer } from '../../base/task.ts';
import { type Rate, TokenBuckets } from '../../base/token-buckets.ts';
import type { Needs, PeerSpace } from '../../dht/peer-space.ts';
import { meets, outcomeOf, quorumSizes } from '../../dht/quorum.ts';
import { type Refusal, refusalsField, type WriteOutcome } from '../../dht/refusal.ts';
import type { Acknowledgement } from '../../dht/store.ts';
import { majority } from '../../roster/entry.ts';
import { type Address, series } from '../address.ts';
import { isShared } from '../agents.ts';
import { type ContentStore, chargeOf } from './content-store.ts';
import type { Exchange } from './exchange.ts';
import type { Purges } from './purges.ts';
import type { AckListener } from './pusher.ts';
import { OWN_RATE, rateLimitError } from './rate-limits.ts';
import type { Content } from './rows.ts';
import type { VersionStore } from './store.ts';
import { byRank, signVersion, type Version, type VersionBody } from './version.ts';

export interface VersionWriterDeps {
  readonly store: VersionStore;
  readonly contents: Pick<ContentStore, 'put' | 'has'>;
  readonly purges?: Pick<Purges, 'markerOf' | 'markersMissedBy'>;
  /** Without it, members that refuse a write count as offline. */
  readonly peerSpace?: PeerSpace;
  readonly exchange: Pick<Exchange, 'pusher' | 'replicates' | 'reservations'>;
  readonly signer: Signer;
  readonly clusterId: ClusterId;
  readonly clock: Clock;
  readonly members: () => readonly PeerId[];
  /** The rate limit for local writes. @default OWN_RATE */
  readonly rate?: Rate;
}

/** The fields of a new version that the caller chooses. */
export type VersionInput = Pick<
  VersionBody,
  'pin' | 'size' | 'type' | 'request' | 'isPurge' | 'by'
> & {
  /** The content, if it is small enough to be pushed with the version. `pin` is its hash. */
  readonly content?: Uint8Array;
};

export interface WriteOptions {
  /**
   * The write fails with CONFLICT unless this version is the only head. Use 0 to require an empty
   * address. At most one such write per version succeeds in the whole cluster.
   */
  readonly ifVersion?: number;
  /**
   * Compare-and-swap for a write that resolves a conflict. The write fails with CONFLICT if it
   * would replace a version that is not listed. No reservation is needed, because a version that
   * this host has not seen remains as a sibling.
   */
  readonly replaces?: readonly Pick<Version, 'seq' | 'pin'>[];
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
}

type Conditions = Pick<WriteOptions, 'ifVersion' | 'replaces'>;

export interface WriteResult extends WriteOutcome {
  readonly version: Version;
  /** The parents other than the previous latest version, highest first. */
  readonly merged: readonly Version[];
}

/**
 * How long to wait for slower members once a majority has acknowledged. Users who write on one host
 * and then on another expect the second host to have the first write.
 */
const STRAGGLER_WAIT_MS = 200;

/** The bytes that a typical version counts against its author's quota. */
export const RECORD_BYTES = 1_100;

const needsOf = (content: Uint8Array | undefined): Needs => ({
  records: RECORD_BYTES,
  ...(content && { small: chargeOf(content) }),
});

/** A version that has been stored locally. */
interface Committed extends Pick<WriteResult, 'version' | 'merged'> {
  /** For a reserved write, the voters, a majority of which must confirm the version. */
  readonly voters?: readonly PeerId[];
}

export class VersionWriter {
  readonly #deps: VersionWriterDeps;
  readonly #queue = new KeyQueue();
  readonly #rates = new TokenBuckets(1);

  constructor(deps: VersionWriterDeps) {
    this.#deps = deps;
  }

  /**
   * @throws CONFLICT if a condition fails, or if the request id was used for a different write.
   * @throws NO_QUORUM if too few voters respond to a write with `ifVersion`, or if replication
   * falls short of `require`. If the details include `version`, the write is kept and replicates
   * later.
   * @throws GONE if the request repeats a write that was purged.
   * @throws TOO_LARGE if too many members have no space for the write.
   * @throws BUSY if the quota or the rate limit is exceeded; DISK_FAILED.
   */
  async write(
    address: Address,
    input: VersionInput,
    options: WriteOptions = {},
  ): Promise<WriteResult> {
    const at = series(address);
    const isReplicated = options.isReplicated ?? this.#deps.exchange.replicates(at);
    const needsReservation = options.ifVersion !== undefined && isShared(address);
    const committed = await this.#queue.run(at, async () => {
      if (isReplicated && options.optimistic !== true) await this.#admit(at, input, options);
      return needsReservation
        ? this.#reserveAndCommit(at, input, options, isReplicated)
        : this.#commit(at, input, options);
    });
    const outcome = await this.#replicate(committed, input.content, options, isReplicated);
    return { version: committed.version, merged: committed.merged, ...outcome };
  }

  /** Fails before the version exists if the members are known to have no space for it. */
  #admit(at: string, input: VersionInput, options: WriteOptions): Promise<void> | undefined {
    const { peerSpace, contents } = this.#deps;
    const { pin, content, request } = input;
    return peerSpace?.admit(needsOf(content), options.require, async (kind) => {
      if ((await this.earlierAttempt(request, at, input)) !== undefined) return true;
      return kind === 'small' && pin !== null && contents.has(pin);
    });
  }

  async #commit(at: string, input: VersionInput, conditions: Conditions): Promise<Committed> {
    const { version, merged, isNew } = await this.#prepare(at, input, conditions);
    await (isNew ? this.#add(version, input) : this.#restoreContent(version, input));
    return { version, merged };
  }

  /** Like `#commit`, but first obtains a reservation from a majority of the voters. */
  async #reserveAndCommit(
    at: string,
    input: VersionInput,
    conditions: Conditions,
    isReplicated: boolean,
  ): Promise<Committed> {
    const { reservations } = this.#deps.exchange;
    // If the voters have other heads, `reserve` stores them here. The second pass then sees those
    // heads, and finds either a conflict or an earlier attempt of this same request.
    for (let attempt = 1; attempt <= 2; attempt++) {
      const { version, merged, isNew } = await this.#prepare(at, input, conditions);
      const voters = await reservations.reserve(version, isReplicated);
      if (voters === undefined) continue;
      try {
        await (isNew ? this.#add(version, input) : this.#restoreContent(version, input));
      } catch (thrown) {
        reservations.release(version, isReplicated);
        throw thrown;
      }
      return { version, merged, voters };
    }
    throw new BzzzError('CONFLICT', notLatest(at, conditions.ifVersion), {
      why: 'the voters have versions that this host has not received yet',
      hint: 'wait a moment, read the latest version and try again',
    });
  }

  /** Returns the version from an earlier attempt of the same request, or signs a new one. */
  async #prepare(at: string, input: VersionInput, conditions: Conditions) {
    const before = await this.requireSameWrite(input.request, at, input);
    if (before !== undefined) {
      return { version: before, merged: await this.#mergedBy(before), isNew: false };
    }
    const heads = await this.#deps.store.topHeads(at, LIMITS.versionParents);
    requireConditions(at, heads, conditions);
    this.#countWrite();
    const parents = await this.#withMarkers(at, heads);
    return { version: this.#sign(at, input, parents), merged: parents.slice(1), isNew: true };
  }

  /** Adds the purge markers from which the heads do not descend. The latest version stays first. */
  async #withMarkers(at: string, heads: readonly Version[]): Promise<readonly Version[]> {
    const markers = (await this.#deps.purges?.markersMissedBy(at, heads)) ?? [];
    if (markers.length === 0) return heads;
    return [...heads.slice(0, LIMITS.versionParents - markers.length), ...markers].sort(byRank);
  }

  #countWrite(): void {
    const { signer, clock, rate = OWN_RATE } = this.#deps;
    const waitMs = this.#rates.take(signer.peerId, rate, clock.now());
    if (waitMs > 0) throw rateLimitError(signer.peerId, rate, waitMs);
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
        hint: 'to store the content again, use a new --request value or Idempotency-Key header',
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
        hint: 'use a new --request value or Idempotency-Key header for each write',
        details: { at: before.at, version: before.seq, pin: before.pin },
      },
    );
  }

  async #mergedBy({ parents }: Version): Promise<Version[]> {
    const merged = await Promise.all(parents.slice(1).map((id) => this.#deps.store.version(id)));
    return merged.filter((one) => one !== undefined);
  }

  #sign(at: string, input: VersionInput, heads: readonly Version[]): Version {
    const { signer, clusterId, clock } = this.#deps;
    const { pin, size, type, request, isPurge, by } = input;
    return signVersion(signer, clusterId, {
      at,
      pin,
      size,
      type,
      timeMs: clock.wallMs(),
      parents: heads.map(({ id }) => id),
      seq: 1 + (heads[0]?.seq ?? 0),
      ...(request === undefined ? {} : { request }),
      ...(isPurge && { isPurge }),
      ...(by && { by }),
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
  async #restoreContent({ pin, author }: Version, { content }: VersionInput): Promise<void> {
    if (pin === null || content === undefined) return;
    await this.#deps.contents.put([content], new Map([[pin, author]]));
  }

  /** Pushes the version, and returns soon after a majority has it. The other pushes continue. */
  async #replicate(
    { version, voters }: Committed,
    content: Uint8Array | undefined,
    { require: required, optimistic }: WriteOptions,
    isReplicated: boolean,
  ): Promise<WriteOutcome> {
    const { exchange, signer, clock, members, peerSpace } = this.#deps;
    const all = members();
    const need = quorumSizes(all.length, all.length);
    const holders = [signer.peerId];
    const votes: PeerId[] = [];
    const refused: Refusal[] = [];
    const needs = needsOf(content);
    peerSpace?.charge(needs);
    if (voters !== undefined && (await exchange.reservations.confirms(version, voters))) {
      votes.push(signer.peerId);
    }
    const isWon = (): boolean => voters === undefined || votes.length >= majority(voters.length);
    const enough = Promise.withResolvers<void>();
    const timer = new Timer(clock);
    const end = (ms: number): void => {
      if (!timer.isPending) timer.set(ms, () => enough.resolve());
    };
    const onAck: AckListener = (peer, { lacksContent, isConfirmed }) => {
      if (!lacksContent) holders.push(peer);
      if (isConfirmed && voters?.includes(peer)) votes.push(peer);
      if (isWon() && meets(outcomeOf(need, signer.peerId, holders).ack, 'quorum'))
        end(STRAGGLER_WAIT_MS);
    };
    if (isReplicated) {
      const pushed = exchange.pusher.push(version, content, onAck, (one) => refused.push(one));
      if (optimistic === true && voters === undefined) end(0);
      await Promise.race([pushed, enough.promise]);
    } else if (exchange.replicates(version.at)) {
      // The sync that followed the switch to the network may have missed this version.
      void exchange.pusher.push(version, content, () => {});
    }
    timer.clear();
    const outcome = outcomeOf(need, signer.peerId, [...holders]);
    const refusals = refused.length === 0 ? [] : ((await peerSpace?.explain(refused, needs)) ?? []);
    peerSpace?.requireReplicable('records', refusals, required, {
      ...outcome,
      version: version.seq,
    });
    if (voters !== undefined && !isWon())
      throw await this.#unconfirmedError(version, votes, voters);
    if (required === undefined || meets(outcome.ack, required))
      return { ...outcome, ...refusalsField(refusals) };
    throw new BzzzError(
      'NO_QUORUM',
      `version ${version.seq} was stored, but only reached acknowledgment level ${outcome.ack}`,
      {
        why: `the version is on ${holders.length} of ${all.length} hosts, and will be replicated to the others later`,
        hint: 'start more hosts, or specify a lower level with --ack',
        details: { ...outcome, required, version: version.seq },
      },
    );
  }

  /** The error for a published version that no majority of the voters confirmed. */
  async #unconfirmedError(
    { at, seq, id, pin }: Version,
    votes: readonly PeerId[],
    voters: readonly PeerId[],
  ): Promise<BzzzError> {
    const details = { version: seq, pin, held: votes.length, voters };
    for await (const other of this.#deps.store.withNumber(at, seq)) {
      if (other.id === id) continue;
      return new BzzzError('CONFLICT', `version ${seq} of ${at} conflicts with another version`, {
        why: `${other.author} wrote to the same address at the same time`,
        hint: `run \`bzzz history ${at}\` to list both versions; the next write replaces both`,
        details: { ...details, other: other.pin },
      });
    }
    const what = `version ${seq} of ${at} was written, but a conflicting write is still possible`;
    return new BzzzError('NO_QUORUM', what, {
      why: `only ${votes.length} of ${voters.length} voters have confirmed the version`,
      hint: `repeat the request when more voters are online, and check \`bzzz history ${at}\` for conflicts`,
      details,
    });
  }
}

/** @throws CONFLICT unless the heads satisfy the write's preconditions. */
export function requireConditions(
  at: string,
  heads: readonly Version[],
  { ifVersion, replaces }: Conditions,
): void {
  requireVersion(at, heads, ifVersion);
  if (replaces === undefined) return;
  const unlisted = heads.find(({ seq, pin }) => {
    return !replaces.some((listed) => listed.seq === seq && listed.pin === pin);
  });
  if (unlisted === undefined) return;
  throw new BzzzError('CONFLICT', `the write would replace version ${unlisted.seq} of ${at}`, {
    why: 'that version is not listed in `replaces`',
    hint: 'read the address again, merge the new version, and retry',
    details: conflictDetails(heads),
  });
}

const conflictDetails = (heads: readonly Version[]) => ({
  newest: heads[0]?.seq ?? 0,
  open: heads.map(({ pin, seq }) => ({ pin, version: seq })),
});

/** @throws CONFLICT unless version `wanted` is the only head. */
function requireVersion(at: string, heads: readonly Version[], wanted: number | undefined): void {
  if (wanted === undefined) return;
  const [latest, other] = heads;
  const now = latest?.seq ?? 0;
  if (now === wanted && other === undefined) return;
  const conflict = `the address has ${heads.length} conflicting versions`;
  throw new BzzzError('CONFLICT', notLatest(at, wanted), {
    why: other === undefined ? `the latest version is ${now}` : conflict,
    hint: 'read the latest version and try again',
    details: conflictDetails(heads),
  });
}

/** Version 0 means that the address was expected to be empty. */
const notLatest = (at: string, wanted: number | undefined): string =>
  wanted === 0 ? `${at} already exists` : `version ${wanted} is not the latest version of ${at}`;
