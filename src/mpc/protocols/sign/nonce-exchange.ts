/**
 * Exchanges nonce commitments in the background, ahead of signatures: draws pairs for drivers that
 * ask, and keeps this node's own pool filled for the keys that it signs with. Nonces never leave
 * this host; only their commitments do.
 *
 * Drawing or checking a pair takes about a millisecond, so there is a turn of the event loop after
 * each.
 * @module
 */
import { BoundedMap } from '../../../base/bounded-map.ts';
import type { ClusterId, KeyId, Millis, PeerId } from '../../../base/brands.ts';
import { BzzzError, toBzzzError } from '../../../base/errors.ts';
import { distances } from '../../distance.ts';
import { wipe } from '../../keys/sharefile.ts';
import type { PartyDeps } from '../../runtime/ports.ts';
import { TOPICS } from '../../runtime/wire.ts';
import { suiteOf } from '../../suites/index.ts';
import type { NonceCommitment, Suite } from '../../suites/types.ts';
import type { KeyInfo, KeyShare } from '../../types.ts';
import {
  decodeNonceRequest,
  encodeNonceRequest,
  type NonceRequest,
  openBatch,
  signBatch,
} from './nonces/batch.ts';
import { CommitmentPool } from './nonces/pool.ts';
import { NonceStore } from './nonces/store.ts';
import {
  type KeyEpoch,
  NONCE_LIMITS,
  type NoncePort,
  type PooledCommitment,
  type TakenPair,
} from './nonces/types.ts';

/**
 * Pairs that are drawn or asked for at a time; few, so that a signature in between waits little.
 */
const BATCH_PAIRS = 8;
/** Pause after a holder did not answer, and after it sent invalid commitments, in ms. */
const BACKOFF_MS = 1_000;
const INVALID_BACKOFF_MS = 60_000;
/** How long a holder that delayed a signature is chosen last, in ms. */
const SLOW_MS = 5_000;

type Ports =
  | 'direct'
  | 'reach'
  | 'roster'
  | 'keyring'
  | 'stops'
  | 'suites'
  | 'signer'
  | 'random'
  | 'clock'
  | 'logger'
  | 'nextTurn';

/** @property boot the durable boot counter. */
export interface NonceExchangeDeps extends Pick<PartyDeps, Ports> {
  readonly clusterId: ClusterId;
  readonly self: PeerId;
  readonly boot: number;
  /** This node's share of the key's epoch, which the caller wipes. */
  readonly openShare: (key: KeyInfo) => Promise<KeyShare | undefined>;
  readonly background: (what: string, work: Promise<unknown>) => void;
}

const keyEpochOf = ({ keyId, epoch }: KeyInfo): KeyEpoch => ({ keyId, epoch });

/** Both halves of the exchange, for all keys of this node. */
export class NonceExchange {
  readonly #deps: NonceExchangeDeps;
  readonly #store: NonceStore;
  readonly #pool = new CommitmentPool(NONCE_LIMITS);
  /** The suite of each pair, which is needed to wipe it. */
  readonly #suites = new WeakMap<TakenPair, Suite>();
  readonly #filling = new Set<string>();
  readonly #responding = new Set<string>();
  readonly #backoffUntil = new Map<string, Millis>();
  readonly #slowUntil = new Map<PeerId, Millis>();
  readonly #wanted = new BoundedMap<KeyId, number>(NONCE_LIMITS.lists);
  readonly #issued = new Map<PeerId, { count: number; since: Millis }>();
  #closed = false;

  constructor(deps: NonceExchangeDeps) {
    this.#deps = deps;
    const forget = (pair: TakenPair): void => this.#suites.get(pair)?.wipeNonces(pair.nonces);
    this.#store = new NonceStore({ limits: NONCE_LIMITS, wipe: forget });
  }

  /** Pairs in the stock; 0 after {@link NonceExchange.close}. */
  get pairs(): number {
    return this.#store.size;
  }

  start(): void {
    this.#deps.direct.handle(TOPICS.nonces, async (from, body) => this.#respond(from, body));
  }

  /** Wipes every pair. */
  close(): void {
    this.#closed = true;
    this.#store.clear();
    this.#pool.prune(() => true);
  }

  /** A key has a new epoch or was stopped here, or the members changed. */
  prune(): void {
    const { keyring, roster, stops } = this.#deps;
    const view = roster();
    const useless = ({ keyId, epoch }: KeyEpoch, peer: PeerId): boolean =>
      keyring.byId(keyId)?.key.epoch !== epoch ||
      stops.isStopped(keyId) ||
      view.statusOf(peer) !== 'member';
    this.#store.prune(useless);
    this.#pool.prune(useless);
  }

  /** Signatures of a key that this node can begin now without asking for commitments. */
  ready(key: KeyInfo): number {
    const { self } = this.#deps;
    const others = key.parties.map(({ peerId }) => peerId).filter((peer) => peer !== self);
    return this.#ready(key, others);
  }

  #ready(key: KeyInfo, others: readonly PeerId[]): number {
    const left = (peer: PeerId): number => this.#pool.left(keyEpochOf(key), peer);
    const most = others.map(left).sort((a, b) => b - a);
    return Math.min(left(this.#deps.self), most[key.threshold - 2] ?? 0);
  }

  /** What a signing session can do with the pairs of a key that is held here. */
  portFor(key: KeyInfo): NoncePort {
    const keyEpoch = keyEpochOf(key);
    const { self, direct } = this.#deps;
    return {
      draw: (usable) => {
        const connected = new Set(direct.connected());
        const others = usable.filter((peer) => connected.has(peer));
        const drawn = this.#pool.draw(keyEpoch, self, this.#distances(others, key), key.threshold);
        if (this.#ready(key, this.#cosigners(key)) < this.#target(key) / 2) this.#raiseTarget(key);
        this.fill(key);
        return drawn;
      },
      take: (coordinator, seq) => this.#store.take(keyEpoch, coordinator, seq),
      lost: (holder) => {
        this.#pool.drop(keyEpoch, holder);
        this.fill(key);
      },
      slow: (holder) => {
        this.#slowUntil.set(holder, (this.#deps.clock.now() + SLOW_MS) as Millis);
      },
    };
  }

  /** Fills the pool for a key, with pairs of this node and of the holders it signs with. */
  fill(key: KeyInfo): void {
    const { self, background } = this.#deps;
    for (const peer of [self, ...this.#cosigners(key)]) {
      const name = `${key.keyId}/${key.epoch}/${peer}`;
      const left = this.#pool.left(keyEpochOf(key), peer);
      if (this.#closed || left >= this.#target(key) || this.#filling.has(name)) continue;
      if ((this.#backoffUntil.get(name) ?? 0) > this.#deps.clock.now()) continue;
      this.#filling.add(name);
      const work = (peer === self ? this.#drawOwn(key) : this.#ask(key, peer)).catch(
        (thrown: unknown) => this.#backOff(name, peer, thrown),
      );
      background(
        'prepare signatures',
        work.finally(() => this.#filling.delete(name)),
      );
    }
  }

  /**
   * The nearest holders, one more than sign beside this one: pairs of all ten holders would cost
   * more than the signatures that use them. Each driver begins after its own place in the ring of
   * holders, so all near holders share the work.
   */
  #cosigners(key: KeyInfo): readonly PeerId[] {
    const { parties, threshold } = key;
    const { self, direct } = this.#deps;
    const connected = new Set(direct.connected());
    const peers = parties.map(({ peerId }) => peerId);
    const own = peers.indexOf(self);
    const ring = [...peers.slice(own + 1), ...peers.slice(0, own)];
    const distances = this.#distances(
      ring.filter((peer) => connected.has(peer)),
      key,
    );
    return [...distances]
      .sort(([, a], [, b]) => a - b)
      .slice(0, threshold)
      .map(([peer]) => peer);
  }

  /**
   * Distances of holders. One that delayed a signature, or says that it is not ready, counts as
   * farther than all others.
   */
  #distances(peers: readonly PeerId[], { threshold }: KeyInfo): ReadonlyMap<PeerId, number> {
    const { reach } = this.#deps;
    const prompt = peers.filter((peer) => !this.#isSlow(peer) && reach.isReady(peer));
    const near = distances(prompt, threshold - 1, reach.roundTrip);
    return new Map(peers.map((peer) => [peer, near.get(peer) ?? Number.MAX_VALUE]));
  }

  /** A rarely used key needs few pairs; one whose pool runs low needs more. */
  #target({ keyId }: KeyInfo): number {
    return this.#wanted.get(keyId) ?? BATCH_PAIRS / 2;
  }

  #raiseTarget(key: KeyInfo): void {
    this.#wanted.set(key.keyId, Math.min(NONCE_LIMITS.lowWater, 2 * this.#target(key)));
  }

  #isSlow(peer: PeerId): boolean {
    return (this.#slowUntil.get(peer) ?? 0) > this.#deps.clock.now();
  }

  #backOff(name: string, peer: PeerId, thrown: unknown): void {
    const { code, message } = toBzzzError(thrown);
    const { clock, logger } = this.#deps;
    const ms = code === 'BAD_MESSAGE' ? INVALID_BACKOFF_MS : BACKOFF_MS;
    if (this.#backoffUntil.size >= NONCE_LIMITS.lists) this.#backoffUntil.clear();
    this.#backoffUntil.set(name, (clock.now() + ms) as Millis);
    if (code === 'BAD_MESSAGE')
      logger.warn(
        { peer, code, hint: 'nothing to do once; if it comes again, update bzzz there' },
        `another holder of a key sent what cannot be used for signatures: ${message}`,
      );
    else logger.debug({ peer, code }, `no nonce commitments: ${message}`);
  }

  // -- as a driver

  async #drawOwn(key: KeyInfo): Promise<void> {
    const { self, boot } = this.#deps;
    const drawn = await this.#draw(key, BATCH_PAIRS, () => {});
    const pairs = this.#issue(key, self, boot, drawn);
    this.#pool.add(keyEpochOf(key), self, pairs);
    if (this.#pool.left(keyEpochOf(key), self) < this.#target(key)) await this.#drawOwn(key);
  }

  async #ask(key: KeyInfo, holder: PeerId): Promise<void> {
    const { direct, self, boot, clusterId } = this.#deps;
    const { keyId, epoch } = key;
    const ask = encodeNonceRequest({ keyId, epoch, driverBoot: boot, count: BATCH_PAIRS });
    const envelope = await direct.request(holder, TOPICS.nonces, ask);
    const batch = openBatch(envelope, { clusterId, holder, coordinator: self });
    const index = key.parties.find(({ peerId }) => peerId === holder)?.index;
    if (batch.keyId !== keyId || batch.epoch !== epoch || index === undefined) {
      throw new BzzzError('BAD_MESSAGE', `${holder} sent commitments for another key or epoch`);
    }
    const { holderBoot, first } = batch;
    const pairs = batch.pairs.map(
      (points, i): PooledCommitment => ({
        author: holder,
        index,
        holderBoot,
        seq: first + i,
        ...points,
      }),
    );
    await this.#check(key, pairs);
    this.#pool.add(keyEpochOf(key), holder, pairs);
    if (this.#pool.left(keyEpochOf(key), holder) < this.#target(key)) await this.#ask(key, holder);
  }

  /** @throws BAD_MESSAGE. */
  async #check(key: KeyInfo, commitments: readonly NonceCommitment[]): Promise<void> {
    const suite = suiteOf(key.suite, this.#deps.suites);
    for (const commitment of commitments) {
      suite.checkCommitment(commitment);
      await this.#deps.nextTurn();
    }
  }

  // -- as a holder

  /** @throws NOT_FOUND, CONFLICT, REFUSED_BY_POLICY or BUSY; the driver gets the error. */
  async #respond(from: PeerId, body: Uint8Array): Promise<Uint8Array> {
    const ask = decodeNonceRequest(body);
    const { keyring, boot, signer, clusterId } = this.#deps;
    const key = keyring.byId(ask.keyId)?.key;
    if (key === undefined) throw new BzzzError('NOT_FOUND', `key ${ask.keyId} is not known here`);
    this.#checkRequest(from, ask, key);
    const name = `${ask.keyId}/${from}`;
    if (this.#responding.has(name)) throw new BzzzError('BUSY', 'a batch is being drawn already');
    this.#responding.add(name);
    try {
      const drawn = await this.#draw(key, ask.count, () => this.#checkRequest(from, ask, key));
      const pairs = this.#issue(key, from, ask.driverBoot, drawn);
      const { keyId, epoch } = key;
      const batch = {
        keyId,
        epoch,
        driver: from,
        holderBoot: boot,
        first: pairs[0]?.seq ?? 0,
        pairs: pairs.map(({ hiding, binding }) => ({
          hiding: new Uint8Array(hiding),
          binding: new Uint8Array(binding),
        })),
      };
      return signBatch(batch, clusterId, signer);
    } finally {
      this.#responding.delete(name);
    }
  }

  #checkRequest(from: PeerId, { epoch, count }: NonceRequest, key: KeyInfo): void {
    const { roster, keyring } = this.#deps;
    if (keyring.byId(key.keyId)?.key.epoch !== epoch) {
      throw new BzzzError('CONFLICT', `key ${key.name} is not in epoch ${epoch} here`, {
        hint: 'nothing to do: the host that is behind learns of the new shares',
      });
    }
    const holds = key.parties.some(({ peerId }) => peerId === from);
    if (!holds || roster().statusOf(from) !== 'member') {
      throw new BzzzError('REFUSED_BY_POLICY', `${from} holds no share of key ${key.name}`, {
        hint: `\`bzzz key show ${key.name}\` lists the holders`,
      });
    }
    if (this.#overRate(from, count)) {
      throw new BzzzError('BUSY', `${from} prepares too many signatures in a second`);
    }
  }

  #overRate(coordinator: PeerId, count: number): boolean {
    const now = this.#deps.clock.now();
    const known = this.#issued.get(coordinator);
    const second = known !== undefined && now - known.since < 1_000 ? known : undefined;
    return (second?.count ?? 0) + count > NONCE_LIMITS.perSecond;
  }

  #count(coordinator: PeerId, count: number): void {
    const now = this.#deps.clock.now();
    const known = this.#issued.get(coordinator);
    if (known !== undefined && now - known.since < 1_000) known.count += count;
    else this.#issued.set(coordinator, { count, since: now });
  }

  /** Adds pairs to the stock, with consecutive numbers. */
  #issue(
    key: KeyInfo,
    coordinator: PeerId,
    coordinatorBoot: number,
    drawn: readonly TakenPair[],
  ): readonly PooledCommitment[] {
    this.#count(coordinator, drawn.length);
    return drawn.map((pair) => ({
      ...pair.commitment,
      author: this.#deps.self,
      holderBoot: this.#deps.boot,
      seq: this.#store.add(keyEpochOf(key), coordinator, coordinatorBoot, pair),
    }));
  }

  /** @param check throws when the pairs are no longer needed. */
  async #draw(key: KeyInfo, count: number, check: () => void): Promise<readonly TakenPair[]> {
    const share = await this.#share(key);
    const suite = suiteOf(key.suite, this.#deps.suites);
    const drawn: TakenPair[] = [];
    try {
      while (drawn.length < count) {
        const pair: TakenPair = suite.commit(share, this.#deps.random);
        this.#suites.set(pair, suite);
        drawn.push(pair);
        await this.#deps.nextTurn();
        if (this.#closed) throw new BzzzError('DRAINING', 'this node is stopping');
        check();
      }
      return drawn;
    } catch (error) {
      for (const { nonces } of drawn) suite.wipeNonces(nonces);
      throw error;
    } finally {
      wipe(share.signingShare);
    }
  }

  async #share(key: KeyInfo): Promise<KeyShare> {
    const share = await this.#deps.openShare(key);
    if (share !== undefined) return share;
    throw new BzzzError('NOT_FOUND', `this host has no share of key ${key.name}`, {
      why: 'it is no holder, or its share is lost',
      hint: `\`bzzz key show ${key.name}\` lists the holders`,
    });
  }
}
