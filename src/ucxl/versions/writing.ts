/**
 * Creates the next version of an address and pushes it to the other members.
 *
 * Writes to one address are serialized on this host. A new version takes all local heads (versions
 * without children) as parents, so it merges the siblings that a partition left behind. The result
 * lists the merged versions.
 *
 * A conditional write (`ifVersion`) is a compare-and-swap. Where only this host may write, local
 * serialization is enough. At addresses of the agent `shared`, which all members may write, it also
 * needs a reservation from a majority of the voters.
 * @module
 */
import type { ClusterId, PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { KeyQueue } from '../../base/key-queue.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Cancel, Clock, Signer } from '../../base/ports.ts';
import { type Rate, TokenBuckets } from '../../base/token-buckets.ts';
import { meets, needOf, outcomeOf } from '../../dht/quorum.ts';
import type { Acknowledgement, PutOutcome } from '../../dht/store.ts';
import { majority } from '../../roster/entry.ts';
import { type Address, series } from '../address.ts';
import { isShared } from '../agents.ts';
import type { Contents } from './contents.ts';
import type { Exchange } from './exchange.ts';
import { OWN_RATE, tooFast } from './rates.ts';
import type { Content } from './rows.ts';
import type { VersionStore } from './store.ts';
import { sealVersion, type Version, type VersionBody } from './version.ts';

export interface WritingDeps {
  readonly store: VersionStore;
  readonly contents: Pick<Contents, 'keep' | 'keepFor' | 'full'>;
  readonly exchange: Pick<Exchange, 'tell' | 'claiming'>;
  readonly signer: Signer;
  readonly clusterId: ClusterId;
  readonly clock: Clock;
  readonly members: () => readonly PeerId[];
  /** The rate limit for local writes. @default OWN_RATE */
  readonly rate?: Rate;
}

/** The fields of a new version that the caller chooses. */
export type VersionWish = Pick<VersionBody, 'pin' | 'size' | 'type' | 'request'> & {
  /** The content, if it is small enough to be pushed with the version. */
  readonly content?: Uint8Array;
};

export interface WriteOptions {
  /**
   * The write fails with CONFLICT unless this version is the only head. Use 0 to require an empty
   * address. At most one such write per version succeeds in the whole cluster.
   */
  readonly ifVersion?: number;
  /**
   * Compare-and-swap for a write that resolves a conflict: it fails with CONFLICT if it would
   * replace a version that is not listed. No voters are needed, because a version that this host
   * does not have yet is not replaced and becomes a sibling.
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
}

type Conditions = Pick<WriteOptions, 'ifVersion' | 'replaces'>;

export interface Written extends PutOutcome {
  readonly version: Version;
  /** The parents other than the previous latest version, highest first. */
  readonly merged: readonly Version[];
}

/**
 * How long to wait for slower members once a majority has acknowledged. Users who write on one host
 * and then on another expect the second host to have the first write.
 */
const REST_MS = 200;

/** A version that has been stored locally. */
interface Made extends Pick<Written, 'version' | 'merged'> {
  /** For a reserved write, the voters, a majority of which must confirm the version. */
  readonly voters?: readonly PeerId[];
}

export class Writing {
  readonly #deps: WritingDeps;
  readonly #turns = new KeyQueue();
  readonly #rates = new TokenBuckets(1);

  constructor(deps: WritingDeps) {
    this.#deps = deps;
  }

  /**
   * @throws CONFLICT if a condition fails, or if the request id was used for a different write.
   * @throws NO_QUORUM if too few voters respond to a write with `ifVersion`, or if replication
   * falls short of `require`. If the details include `version`, the write is kept and replicates
   * later.
   * @throws BUSY if the quota or the rate limit is exceeded; DISK_FAILED.
   */
  async write(address: Address, wish: VersionWish, options: WriteOptions = {}): Promise<Written> {
    const at = series(address);
    const isClaimed = options.ifVersion !== undefined && isShared(address);
    const made = await this.#turns.run(at, () =>
      isClaimed ? this.#claim(at, wish, options) : this.#make(at, wish, options),
    );
    const outcome = await this.#spread(made, wish.content, options);
    return { version: made.version, merged: made.merged, ...outcome };
  }

  async #make(at: string, wish: VersionWish, conditions: Conditions): Promise<Made> {
    const { version, merged, isNew } = await this.#next(at, wish, conditions);
    await (isNew ? this.#add(version, wish) : this.#keepAgain(version, wish));
    return { version, merged };
  }

  /** Like `#commit`, but first obtains a reservation from a majority of the voters. */
  async #claim(at: string, wish: VersionWish, conditions: Conditions): Promise<Made> {
    const { claiming } = this.#deps.exchange;
    // The second attempt sees the voters' heads, which reveal a conflict or an earlier attempt.
    for (let attempt = 1; attempt <= 2; attempt++) {
      const { version, merged, isNew } = await this.#next(at, wish, conditions);
      const voters = await claiming.claim(version);
      if (voters === undefined) continue;
      try {
        await (isNew ? this.#add(version, wish) : this.#keepAgain(version, wish));
      } catch (thrown) {
        claiming.end(version);
        throw thrown;
      }
      return { version, merged, voters };
    }
    throw new BzzzError('CONFLICT', notNewest(at, conditions.ifVersion), {
      why: 'the voters have others, which this host gets in a moment',
      hint: 'read what stands there then, and write again',
    });
  }

  /** Returns the version from an earlier attempt of the same request, or signs a new one. */
  async #next(at: string, wish: VersionWish, conditions: Conditions) {
    const before = await this.requireSameWrite(wish.request, at, wish);
    if (before !== undefined) {
      return { version: before, merged: await this.#mergedBy(before), isNew: false };
    }
    const open = await this.#deps.store.newest(at, LIMITS.versionParents);
    requireConditions(at, open, conditions);
    this.#countWrite();
    return { version: this.#seal(at, wish, open), merged: open.slice(1), isNew: true };
  }

  #countWrite(): void {
    const { signer, clock, rate = OWN_RATE } = this.#deps;
    const waitMs = this.#rates.take(signer.peerId, rate, clock.now());
    if (waitMs > 0) throw tooFast(signer.peerId, rate, waitMs);
  }

  /**
   * Returns the version that an earlier attempt of the same request created. At other addresses
   * only this host's own versions count, or any member could make a write fail by reusing its
   * request id.
   * @param content the content, if it is already known.
   */
  async earlierAttempt(
    request: string | undefined,
    at: string,
    content?: Content,
  ): Promise<Version | undefined> {
    const { store, signer } = this.#deps;
    const before = request === undefined ? undefined : await store.ofRequest(request, at, content);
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
    throw new BzzzError('CONFLICT', `this request wrote something else before, at ${before.at}`, {
      hint: 'use a new request, or Idempotency-Key, for each write',
      details: { at: before.at, version: before.seq, pin: before.pin },
    });
  }

  async #mergedBy({ parents }: Version): Promise<Version[]> {
    const merged = await Promise.all(parents.slice(1).map((id) => this.#deps.store.version(id)));
    return merged.filter((one) => one !== undefined);
  }

  #seal(at: string, wish: VersionWish, open: readonly Version[]): Version {
    const { signer, clusterId, clock } = this.#deps;
    const { pin, size, type, request } = wish;
    return sealVersion(signer, clusterId, {
      at,
      pin,
      size,
      type,
      timeMs: clock.wallMs(),
      parents: open.map(({ id }) => id),
      seq: 1 + (open[0]?.seq ?? 0),
      ...(request === undefined ? {} : { request }),
    });
  }

  async #add(version: Version, { content }: VersionWish): Promise<void> {
    const { store, contents } = this.#deps;
    const { pin, author } = version;
    const isSmall = pin !== null && content !== undefined;
    const authors = new Map(isSmall ? [[pin, author]] : []);
    await contents.keepFor(isSmall ? [content] : [], authors, async (left) => {
      if (left.length > 0) throw contents.full(author);
      const [admission] = await store.add([version], () => 'own');
      if (admission?.state === 'refused') throw admission.reason;
      if (admission?.state === 'added') return [undefined, () => true];
      throw new BzzzError('INTERNAL', `a file version was not stored: ${admission?.state}`);
    });
  }

  /**
   * Stores the content on a retry. The version may have arrived without it, from a host that has
   * since gone offline.
   */
  async #keepAgain({ pin, author }: Version, { content }: VersionWish): Promise<void> {
    if (pin === null || content === undefined) return;
    await this.#deps.contents.keep([content], new Map([[pin, author]]));
  }

  /** Pushes the version, and returns soon after a majority has it. The other pushes continue. */
  async #spread(
    { version, voters }: Made,
    content: Uint8Array | undefined,
    { require: required, optimistic }: WriteOptions,
  ): Promise<PutOutcome> {
    const { exchange, signer, clock, members } = this.#deps;
    const all = members();
    const need = needOf(all.length, all.length);
    const holders = [signer.peerId];
    const votes: PeerId[] = [];
    if (voters !== undefined && (await exchange.claiming.holds(version, voters))) {
      votes.push(signer.peerId);
    }
    const isWon = (): boolean => voters === undefined || votes.length >= majority(voters.length);
    const enough = Promise.withResolvers<void>();
    const timers: Cancel[] = [];
    const end = (ms: number): void => void timers.push(clock.after(ms, () => enough.resolve()));
    const told = exchange.tell(version, content, (peer, { isBare, isHeld }) => {
      if (!isBare) holders.push(peer);
      if (isHeld && voters?.includes(peer)) votes.push(peer);
      if (isWon() && meets(outcomeOf(need, signer.peerId, holders).ack, 'quorum')) end(REST_MS);
    });
    if (optimistic === true && voters === undefined) end(0);
    await Promise.race([told, enough.promise]);
    for (const cancel of timers) cancel();
    if (voters !== undefined && !isWon()) throw await this.#beaten(version, votes, voters);
    const outcome = outcomeOf(need, signer.peerId, [...holders]);
    if (required === undefined || meets(outcome.ack, required)) return outcome;
    throw new BzzzError('NO_QUORUM', `version ${version.seq} is with ${outcome.ack} only`, {
      why: `${holders.length} of ${all.length} members have it; the others get it later`,
      hint: 'start more members, or ask for less with --ack',
      details: { ...outcome, required, version: version.seq },
    });
  }

  /** The error for a published version that no majority of the voters confirmed. */
  async #beaten(
    { at, seq, id, pin }: Version,
    votes: readonly PeerId[],
    voters: readonly PeerId[],
  ): Promise<BzzzError> {
    const details = { version: seq, pin, held: votes.length, voters };
    for await (const other of this.#deps.store.withNumber(at, seq)) {
      if (other.id === id) continue;
      return new BzzzError('CONFLICT', `version ${seq} at ${at} stands beside another`, {
        why: `${other.author} wrote one at the same time`,
        hint: `\`bzzz history ${at}\` lists both; the next write takes the place of both`,
        details: { ...details, other: other.pin },
      });
    }
    const what = `version ${seq} at ${at} was written, and may get another beside it`;
    return new BzzzError('NO_QUORUM', what, {
      why: `${votes.length} of ${voters.length} voters stand for it so far`,
      hint: `repeat the request when more voters are there; \`bzzz history ${at}\` lists all`,
      details,
    });
  }
}

/** @throws CONFLICT unless the heads satisfy the write's preconditions. */
export function requireConditions(
  at: string,
  open: readonly Version[],
  { ifVersion, replaces }: Conditions,
): void {
  requireVersion(at, open, ifVersion);
  if (replaces === undefined) return;
  const unlisted = open.find(({ seq, pin }) => {
    return !replaces.some((listed) => listed.seq === seq && listed.pin === pin);
  });
  if (unlisted === undefined) return;
  throw new BzzzError('CONFLICT', `the write would replace version ${unlisted.seq} at ${at}`, {
    why: 'that version is not listed in `replaces`',
    hint: 'read the address again, merge the new version, and retry',
    details: conflictDetails(open),
  });
}

const conflictDetails = (open: readonly Version[]) => ({
  newest: open[0]?.seq ?? 0,
  open: open.map(({ pin, seq }) => ({ pin, version: seq })),
});

/** @throws CONFLICT unless version `wanted` is the only head. */
function requireVersion(at: string, open: readonly Version[], wanted: number | undefined): void {
  if (wanted === undefined) return;
  const [newest, other] = open;
  const now = newest?.seq ?? 0;
  if (now === wanted && other === undefined) return;
  const conflict = `${open.length} versions stand beside each other`;
  throw new BzzzError('CONFLICT', notNewest(at, wanted), {
    why: other === undefined ? `version ${now} is the newest` : conflict,
    hint: 'read what stands there now, then write again',
    details: conflictDetails(open),
  });
}

/** Version 0 means that the address was expected to be empty. */
const notNewest = (at: string, wanted: number | undefined): string =>
  wanted === 0
    ? `there is a version at ${at} already`
    : `version ${wanted} is not the newest at ${at}`;
