/**
 * Exchanges versions with the other members: tells them of new ones at once, and follows one member
 * after the other, so that a host that was away has everything soon after its return. As a voter it
 * also says which conditional writes succeed.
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
  /** This host. */
  readonly signer: Signer;
  readonly store: VersionStore;
  readonly contents: Contents;
  readonly owed: Owed;
  readonly direct: Pick<Direct, 'handle' | 'request' | 'connected' | 'onPeer'>;
  readonly tags: Pick<TagSupport, 'supports'>;
  readonly clock: Clock;
  /** By the roster, in its order. They decide which of several conditional writes succeeds. */
  readonly voters: () => readonly PeerId[];
  readonly members: () => readonly PeerId[];
  /** The last round trip to a member, in ms; null while there is none. */
  readonly roundTrip: (peer: PeerId) => number | null;
  /**
   * False while the operator wants nothing exchanged.
   * @param at an address: whether the others are told at once of what is written there.
   */
  readonly isOpen: (at?: string) => boolean;
  /** The disk of a member, or of this host, was replaced by an older copy or an empty one. */
  readonly wentBack: (peer: PeerId) => void;
  /** Whether this host was restored, and must say nothing as a voter. */
  readonly isSilent: () => boolean;
  /** Memory for each peer's versions that cannot be stored yet; see receive-buffers.ts. */
  readonly bufferBytes?: number | undefined;
}

/** How another host has a version. */
interface Kept {
  /** Without its content, which had no room. */
  readonly isBare: boolean;
  /** As claims.ts says. */
  readonly isHeld: boolean;
}

/** Answers other members from its creation on. */
export class Exchange {
  /** For the conditional writes of this host. */
  readonly claiming: Claiming;
  readonly #fetching: Fetching;
  readonly #taking: Taking;
  readonly #deps: ExchangeDeps;
  readonly #voting: Voting;
  readonly #rounds: Rounds;
  readonly #catchingUp: CatchingUp;
  /** Of new versions, by their sender. */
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

  /** Versions that came from others, and times that others took one of this host. */
  get counts(): { readonly received: number; readonly told: number } {
    return { received: this.#taking.received, told: this.#told };
  }

  start(): void {
    this.#fetching.start();
    this.#rounds.start();
    this.#catchingUp.start();
  }

  /** Ends what is under way. */
  async stop(): Promise<void> {
    await Promise.all([this.#rounds.stop(), this.#fetching.stop()]);
  }

  /** A small content that another member has, and who. */
  find(pin: string): Promise<readonly [PeerId, Uint8Array] | undefined> {
    return this.#fetching.find(pin);
  }

  /** As `ExchangeDeps.isOpen`. */
  get isOpen(): boolean {
    return this.#deps.isOpen();
  }

  /** To be called when `isOpen` may have changed: this host and the others get what they missed. */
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

  /** Members that exchange versions and are connected. */
  partners(): readonly PeerId[] {
    const { direct, tags, isOpen } = this.#deps;
    if (!isOpen()) return [];
    return direct.connected().filter((peer) => tags.supports(peer, 'versions/1'));
  }

  /** As `Rounds.heard`. */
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
   * A voter whose disk went back may have lost a version that it held. A majority had that one, so
   * it has it again once it has followed so many voters that one of those is among them.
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
   * Sends a new version to all partners.
   * @param content if it is small.
   * @param answered is called for each one that has it on its disk.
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
          // It follows this host when it is back.
          log.debug({ peer, error: errorText(thrown) }, 'a member was not told of a version');
        }
      }),
    );
  }

  /** On a slow line an answer takes longer by what the line takes, there and back. */
  #patienceMs(peer: PeerId): number {
    return LIMITS.directRequestMs + 2 * (this.#deps.roundTrip(peer) ?? 0);
  }
}
