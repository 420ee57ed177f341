/**
 * Replicates versions between members. New versions are pushed to all peers at once, and
 * anti-entropy pulls from one peer at a time, so a host that was offline catches up soon after it
 * returns. This file assembles those parts, along with the reservations for conditional writes.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { errorText } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Clock, Direct, Signer } from '../../base/ports.ts';
import type { TagSupport } from '../../base/tags.ts';
import { TokenBuckets } from '../../base/token-buckets.ts';
import { CatchingUp } from './catching-up.ts';
import { Claiming } from './claiming.ts';
import type { Contents } from './contents.ts';
import { FeedCheckpoints } from './feed-checkpoints.ts';
import { Fetching } from './fetching.ts';
import type { Owed } from './owed.ts';
import { NEWS_RATE, tooFast } from './rates.ts';
import { ReceiveBuffers } from './receive-buffers.ts';
import { Rounds } from './rounds.ts';
import { serveVersions } from './serving.ts';
import type { VersionStore } from './store.ts';
import { Taking, type TakingDeps } from './taking.ts';
import type { Version } from './version.ts';
import { Voting } from './voting.ts';
import { decodeTaken, encodeNews, TOPICS } from './wire.ts';

export interface ExchangeDeps extends Omit<TakingDeps, 'holds' | 'isBehind'> {
  /** Signs as this host. */
  readonly signer: Signer;
  readonly store: VersionStore;
  readonly contents: Contents;
  readonly owed: Owed;
  readonly direct: Pick<Direct, 'handle' | 'request' | 'connected' | 'onPeer'>;
  readonly tags: Pick<TagSupport, 'supports'>;
  readonly clock: Clock;
  /** The members that arbitrate conditional writes, in roster order. */
  readonly voters: () => readonly PeerId[];
  readonly members: () => readonly PeerId[];
  /** The last round-trip time to a member in ms, or null if none was measured. */
  readonly roundTrip: (peer: PeerId) => number | null;
  /**
   * False while the operator has turned replication off.
   * @param at if given, asks whether writes at this address are pushed to peers.
   */
  readonly isOpen: (at?: string) => boolean;
  /** Called when the disk of a member, or of this host, turns out to be an older copy or empty. */
  readonly wentBack: (peer: PeerId) => void;
  /** Whether this host was restored from a backup and must not vote. */
  readonly isSilent: () => boolean;
  /** The memory budget per peer for versions whose ancestors have not arrived. */
  readonly bufferBytes?: number | undefined;
}

/** A peer's acknowledgement of a pushed version. */
interface Kept {
  /** The peer stored the version, but its content exceeded the peer's quota. */
  readonly isBare: boolean;
  /** The peer confirmed the version for a conditional write. */
  readonly isHeld: boolean;
}

/** Serves peers' requests from construction on. Background work begins with `start`. */
export class Exchange {
  /** Obtains reservations for this host's conditional writes. */
  readonly claiming: Claiming;
  readonly #fetching: Fetching;
  readonly #taking: Taking;
  readonly #deps: ExchangeDeps;
  readonly #voting: Voting;
  readonly #rounds: Rounds;
  readonly #catchingUp: CatchingUp;
  /** Rate limits for pushed versions, per sender. */
  readonly #rates = new TokenBuckets(LIMITS.rosterMembers);
  #told = 0;
  #hasGoneBack = false;

  constructor(deps: ExchangeDeps) {
    this.#deps = deps;
    const { clusterId, signer, store, contents, owed, clock, direct, tags, voters, log } = deps;
    const self = signer.peerId;
    const reach = {
      isOpen: () => deps.isOpen(),
      partners: () => this.partners(),
      wentBack: deps.wentBack,
    };
    const taking = new Taking({
      ...deps,
      holds: (version) => this.#voting.holds(version),
      isBehind: (member) => this.#rounds.followAgain(member),
    });
    this.#taking = taking;
    this.#fetching = new Fetching({ ...reach, contents, owed, direct, clock, log });
    const transfer = {
      ...reach,
      store,
      direct,
      clock,
      log,
      buffers: new ReceiveBuffers(deps.bufferBytes),
      open: (envelopes: readonly Uint8Array[]) => taking.open(envelopes),
      add: (versions: readonly Version[], from: PeerId) => taking.add(versions, from),
    };
    this.#rounds = new Rounds({ ...transfer, fetching: this.#fetching, tags });
    const catchingUp = new CatchingUp({
      ...transfer,
      self,
      voters,
      members: deps.members,
      rounds: this.#rounds,
    });
    this.#catchingUp = catchingUp;
    this.#voting = new Voting({
      store,
      clock,
      voters,
      isThere: (peer) => peer === self || direct.connected().includes(peer),
      bring: (peer, id) => catchingUp.bring(peer, [id]),
      knows: (at) => catchingUp.forVote(at),
      isSilent: () => this.#isSilent(),
    });
    this.claiming = new Claiming({
      self,
      voting: this.#voting,
      direct,
      voters,
      clock,
      log,
      partners: () => this.partners(),
      isOpen: (at) => deps.isOpen(at),
      patienceMs: (peer) => this.#patienceMs(peer),
      learn: (from, versions) => taking.take(from, { versions, contents: [] }),
    });
    serveVersions({
      store,
      contents,
      direct,
      log,
      checkpoints: new FeedCheckpoints({ clusterId, signer, store }),
      isOpen: () => deps.isOpen(),
      claim: (from, wish) => this.#voting.answer(from, wish),
      take: (from, news) => {
        const count = Math.max(1, news.versions.length);
        const waitMs = this.#rates.take(from, NEWS_RATE, clock.now(), count);
        if (waitMs > 0) throw tooFast(from, NEWS_RATE, waitMs);
        return taking.take(from, news);
      },
      wentBack: () => {
        if (!this.#hasGoneBack) deps.wentBack(self);
        this.#hasGoneBack = true;
      },
    });
  }

  /** The number of new versions received, and of pushes that peers accepted (`told`). */
  get counts(): { readonly received: number; readonly told: number } {
    return { received: this.#taking.received, told: this.#told };
  }

  start(): void {
    this.#fetching.start();
    this.#rounds.start();
    this.#catchingUp.start();
  }

  /** Aborts background work and waits for it to end. */
  async stop(): Promise<void> {
    await Promise.all([this.#rounds.stop(), this.#fetching.stop()]);
  }

  /** Fetches a small content from any peer. Returns the peer and the bytes. */
  find(pin: string): Promise<readonly [PeerId, Uint8Array] | undefined> {
    return this.#fetching.find(pin);
  }

  /** False while the operator has turned replication off. */
  get isOpen(): boolean {
    return this.#deps.isOpen();
  }

  /**
   * Call this when `isEnabled` may have changed. Triggers a sync in both directions with every
   * peer.
   */
  resume(): void {
    const { direct, log } = this.#deps;
    this.#rounds.resume();
    const followMe = encodeNews({ versions: [], contents: [] });
    for (const peer of this.partners()) {
      direct.request(peer, TOPICS.news, followMe).catch((thrown: unknown) => {
        log.debug({ peer, error: errorText(thrown) }, 'a member was not asked to follow this host');
      });
    }
  }

  /** Connected members that support version sync. */
  partners(): readonly PeerId[] {
    const { direct, tags, isOpen } = this.#deps;
    if (!isOpen()) return [];
    return direct.connected().filter((peer) => tags.supports(peer, 'versions/1'));
  }

  /** The number of connected members that this host is in sync with. */
  get heard(): number {
    return this.#rounds.heard;
  }

  /** As `CatchingUp.isDone`. */
  get hasCaughtUp(): boolean {
    return this.#catchingUp.isDone;
  }

  /** As `CatchingUp.forWrite`. */
  caughtUp(at: string): Promise<void> {
    return this.#catchingUp.forWrite(at);
  }

  /** As `CatchingUp.forRead`. */
  bringNewest(at: string): Promise<void> {
    return this.#catchingUp.forRead(at);
  }

  /** As `CatchingUp.reach`. */
  reach(at: string, seq: number): Promise<void> {
    return this.#catchingUp.reach(at, seq);
  }

  /**
   * A voter whose disk was rolled back may have lost a version that it confirmed. A majority stored
   * that version, so the voter abstains until it has synced with enough voters to intersect every
   * majority.
   */
  #isSilent(): boolean {
    const { voters, isSilent } = this.#deps;
    return isSilent() || (this.#hasGoneBack && !this.#catchingUp.followed(voters()));
  }

  /** As `Rounds.follow`. */
  follow(peer: PeerId): Promise<void> {
    return this.#rounds.follow(peer);
  }

  /**
   * Pushes a new version to all sync peers.
   * @param content the version's content, if it is small.
   * @param onAck is called for each peer that has stored the version.
   */
  async tell(
    version: Version,
    content: Uint8Array | undefined,
    answered: (peer: PeerId, how: Kept) => void,
  ): Promise<void> {
    if (!this.#deps.isOpen(version.at)) return;
    const contents = content === undefined ? [] : [content];
    const news = encodeNews({ versions: [version.envelope], contents });
    await Promise.all(
      this.partners().map(async (peer) => {
        const { direct, log } = this.#deps;
        try {
          const waitMs = this.#patienceMs(peer);
          const [taken] = decodeTaken(await direct.request(peer, TOPICS.news, news, waitMs));
          if (taken === 'early' || taken === 'refused') return;
          this.#told++;
          const isBare = taken === 'bare' || taken === 'bare held';
          answered(peer, { isBare, isHeld: taken === 'held' || taken === 'bare held' });
        } catch (thrown) {
          // The peer pulls the version when it is reachable again.
          log.debug({ peer, error: errorText(thrown) }, 'a member was not told of a version');
        }
      }),
    );
  }

  /** Allows for slow links by adding two round-trip times. */
  #patienceMs(peer: PeerId): number {
    return LIMITS.directRequestMs + 2 * (this.#deps.roundTrip(peer) ?? 0);
  }
}
