/**
 * Signed ephemeral Diffie-Hellman between the participants of a session that moves shares of a
 * protected key. The transport authenticates only identity keys, which may have been stolen. Here,
 * each participant signs a one-time key with its current share or its pass. The packets that carry
 * or determine share material, the guarded packets, are then encrypted and authenticated pairwise.
 *
 * | the key is protected here | sends its hello | verifies hellos | guarded packets in plaintext |
 * | ------------------------- | --------------- | --------------- | ---------------------------- |
 * | yes                       | at the start    | yes             | neither sent nor accepted    |
 * | no                        | in response     | no              | sent until the peer's hello  |
 *
 * A host of the second kind resends its guarded packets through the channel. Hosts with different
 * recovery lists thus need no negotiation, and there is none for an attacker to downgrade.
 *
 * All other packets only end a session. They bypass the channel, whose keys a restart destroys.
 * @module
 */
import type { KeyObject } from 'node:crypto';
import type { ClusterId, PeerId, SessionId } from '../../base/brands.ts';
import { taggedHash, utf8Bytes } from '../../base/bytes.ts';
import { encode } from '../../base/codec.ts';
import { type BzzzError, toBzzzError } from '../../base/errors.ts';
import { Secret } from '../../threshold/secret.ts';
import { suiteOf } from '../../threshold/suites/index.ts';
import { decrypt, encrypt } from '../keys/sharefile.ts';
import { KEY_BYTES, publicKeyOf, sharedKey } from '../protection/curve25519.ts';
import { notAuthenticated, passRequired } from '../protection/protection.ts';
import type { KeyInfo } from '../types.ts';
import {
  decodeFrame,
  encodeFrame,
  type Hello,
  isChannelFrame,
  type Rejection,
} from './channel-wire.ts';
import type { PartyDeps } from './ports.ts';
import type { Services } from './services.ts';
import { tryRead } from './wire.ts';

/** Bounds the backlog of an unused channel, which saves the time to tell guarded packets from others. */
const BACKLOG_PER_PEER = 8;

/** What a protocol requires of its channel. */
export interface ChannelRules {
  readonly isProtected: boolean;
  /** The link whose shares are credentials. If undefined, only passes are. */
  readonly link: KeyInfo | undefined;
  /** Participants that need no credential, because they neither send nor receive a secret. */
  readonly exempt?: readonly PeerId[];
  /**
   * Returns the author of a guarded packet, or undefined for any other packet.
   * @throws BAD_MESSAGE.
   */
  readonly guardedAuthor: (packet: Uint8Array, clusterId: ClusterId) => PeerId | undefined;
}

interface ChannelSession {
  readonly sid: SessionId;
  readonly parties: readonly PeerId[];
  readonly proposer: PeerId;
  transmit(to: readonly PeerId[], message: Uint8Array): void;
  /** Whether a guarded packet may come from another participant than its author. */
  acceptsRelayed(packet: Uint8Array): boolean;
  fail(error: BzzzError): void;
}

function rejectionError(
  { host, by, problem }: Rejection,
  { nameOf = String }: Pick<PartyDeps, 'nameOf'>,
): BzzzError {
  if (problem === null) return passRequired(nameOf(host));
  return notAuthenticated(nameOf(host), nameOf(by), problem);
}

export class Channel {
  readonly #rules: ChannelRules;
  readonly #session: ChannelSession;
  readonly #services: Services;
  /** The key shared with each peer whose hello was accepted. */
  readonly #keys = new Map<PeerId, KeyObject>();
  /** The packets to send through the channel once it reaches their receiver. */
  #backlog: { readonly to: PeerId; readonly packet: Uint8Array }[] = [];
  #secret: Secret | undefined;
  /** `idle` lasts until a hello is needed, and `greeting` until it has been sent. */
  #phase: 'new' | 'idle' | 'greeting' | 'open' | 'closed' = 'new';

  constructor(rules: ChannelRules, session: ChannelSession, services: Services) {
    this.#rules = rules;
    this.#session = session;
    this.#services = services;
  }

  /** Not called for a resumed session, which has no guarded packets left to exchange. */
  start(): void {
    if (this.#phase !== 'new' || !this.#session.parties.includes(this.#services.self)) return;
    this.#phase = 'idle';
    if (this.#rules.isProtected || this.#keys.size > 0) this.#greet();
  }

  send(peers: readonly PeerId[], packet: Uint8Array): void {
    const { isProtected } = this.#rules;
    const isInUse = isProtected || this.#keys.size > 0;
    if (isInUse && this.#guardedAuthor(packet) === undefined) {
      this.#session.transmit(peers, packet);
      return;
    }
    const exposed = isProtected ? [] : peers.filter((peer) => !this.#keys.has(peer));
    if (exposed.length > 0) this.#session.transmit(exposed, packet);
    if (this.#phase === 'closed') return;
    if (!isInUse && this.#backlog.length >= BACKLOG_PER_PEER * this.#session.parties.length) return;
    for (const to of peers) this.#backlog.push({ to, packet });
    this.#flush();
  }

  /** Returns the packet for the state machine, if the message is or contains an acceptable one. */
  receive(from: PeerId, message: Uint8Array): Uint8Array | undefined {
    if (isChannelFrame(message)) return tryRead(() => this.#onFrame(from, message));
    if (!this.#rules.isProtected) return message;
    return tryRead(() => (this.#guardedAuthor(message) === undefined ? message : undefined));
  }

  close(): void {
    this.#phase = 'closed';
    this.#secret?.wipe();
    this.#keys.clear();
    this.#backlog = [];
  }

  #onFrame(from: PeerId, message: Uint8Array): Uint8Array | undefined {
    if (this.#phase === 'closed' || !this.#others().includes(from)) return undefined;
    const frame = decodeFrame(message);
    if (frame.type === 'data') return this.#onData(from, frame.ciphertext);
    if (frame.type === 'hello') this.#onHello(from, frame);
    // An accusation is unproven, so it counts as its sender's withdrawal.
    else this.#reject(frame, { party: from, reason: 'withdrawn' });
    return undefined;
  }

  #onData(from: PeerId, ciphertext: Uint8Array): Uint8Array | undefined {
    const key = this.#keys.get(from);
    const packet = key && decrypt(key, ciphertext, utf8Bytes(from));
    if (packet === undefined) return undefined;
    // With one share and all identity keys, a thief could otherwise speak for every participant.
    const isOwn = this.#guardedAuthor(packet) === from;
    return isOwn || this.#session.acceptsRelayed(packet) ? packet : undefined;
  }

  #onHello(host: PeerId, hello: Hello): void {
    if (this.#keys.has(host)) return;
    const { self } = this.#services;
    const { isProtected, exempt = [] } = this.#rules;
    const problem = isProtected && !exempt.includes(host) ? this.#verify(host, hello) : undefined;
    const info = taggedHash('bzzz/channel/key/1', this.#session.sid, ...[self, host].sort());
    const key = sharedKey(this.#ownSecret(), hello.key, info);
    if (problem !== undefined || key === undefined) {
      const reason = problem === undefined ? 'the one-time key is invalid' : problem;
      this.#reject({ host, by: self, problem: reason }, { party: host });
      return;
    }
    this.#keys.set(host, key);
    if (this.#phase === 'idle') this.#greet();
    this.#flush();
  }

  /** Returns undefined if the credential is valid. */
  #verify(
    host: PeerId,
    { key, credential, proof, passKeys }: Hello,
  ): Rejection['problem'] | undefined {
    const { protection, suites } = this.#services.deps;
    const { link } = this.#rules;
    const digest = this.#helloDigest(host, key, passKeys);
    if (credential === 'pass')
      return protection.passProblem(host, digest, proof) ?? this.#listProblem(passKeys);
    const point = link?.verifyingShares[link.parties.findIndex(({ peerId }) => peerId === host)];
    if (credential === 'none' || link === undefined || point === undefined) return null;
    const isValid = suiteOf(link.suite, suites).verifyShareProof(point, digest, proof);
    return isValid ? undefined : 'the proof does not match its current share';
  }

  /** A host with a pass is about to receive a share, so it must guard that share as this host does. */
  #listProblem(passKeys: Hello['passKeys']): string | undefined {
    if (passKeys === undefined)
      return 'its recovery list lacks a holder of the key; list all holders there with `bzzz recovery set FILE`';
    const own = new Map(this.#passKeys());
    return passKeys.every(([peer, passKey]) => passKey === (own.get(peer) ?? passKey))
      ? undefined
      : 'it lists another recovery key for a holder; run `bzzz recovery set FILE` with your own list on both hosts';
  }

  #passKeys(): NonNullable<Hello['passKeys']> {
    const holders = this.#rules.link?.parties.map(({ peerId }) => peerId) ?? [];
    return this.#services.deps.protection.list
      .filter(({ peerId }) => holders.includes(peerId) || this.#session.parties.includes(peerId))
      .map(({ peerId, passKey }) => [peerId, passKey]);
  }

  #greet(): void {
    this.#phase = 'greeting';
    this.#hello()
      .then((hello) => {
        if (this.#phase !== 'greeting') return;
        this.#phase = 'open';
        this.#session.transmit(this.#others(), encodeFrame(hello));
        this.#flush();
      })
      .catch((thrown: unknown) => this.#session.fail(toBzzzError(thrown)));
  }

  async #hello(): Promise<Hello> {
    const { self, shares, deps } = this.#services;
    const { link } = this.#rules;
    const key = publicKeyOf('X25519', this.#ownSecret());
    const share = link && (await shares.open(link));
    using _owned = share?.signingShare;
    const passKeys = this.#rules.isProtected && !share ? this.#passKeys() : undefined;
    const digest = this.#helloDigest(self, key, passKeys);
    const proof =
      link && share
        ? suiteOf(link.suite, deps.suites).proveShare(share, digest, deps.random)
        : deps.protection.proveWithPass(digest);
    const credential = share ? 'share' : proof ? 'pass' : 'none';
    return {
      type: 'hello',
      key,
      credential,
      proof: proof ?? new Uint8Array(),
      ...(passKeys && { passKeys }),
    };
  }

  #flush(): void {
    if (this.#phase !== 'open') return;
    const { self, deps } = this.#services;
    for (const { to, packet } of this.#backlog.splice(0)) {
      const key = this.#keys.get(to);
      if (key === undefined) this.#backlog.push({ to, packet });
      else if (this.#guardedAuthor(packet) !== undefined) {
        const ciphertext = encrypt(key, packet, utf8Bytes(self), deps.random);
        this.#session.transmit([to], encodeFrame({ type: 'data', ciphertext }));
      }
    }
  }

  /** Every host passes the reason on, so that no refusal reaches the proposer ahead of it. */
  #reject(rejection: Rejection, details: Readonly<Record<string, string>>): void {
    const { deps } = this.#services;
    const { sid, proposer } = this.#session;
    const error = rejectionError(rejection, deps);
    deps.log.warn(
      {
        sessionId: sid,
        peer: rejection.host,
        reason: error.message,
        hint: 'if no operator requested this session, the identity key of that host may have been stolen',
      },
      'a participant failed to authenticate for a protected key',
    );
    const everyone = new Set([...this.#others(), proposer]);
    this.#session.transmit([...everyone], encodeFrame({ ...rejection, type: 'reject' }));
    this.close();
    this.#session.fail(error.withDetails(details));
  }

  /** The session id covers the key and the participants. */
  #helloDigest(host: PeerId, key: Uint8Array, passKeys: Hello['passKeys']): Uint8Array {
    const { clusterId } = this.#services;
    const link = this.#rules.link?.sid ?? '';
    const list = encode(passKeys ?? null);
    return taggedHash('bzzz/channel/hello/1', clusterId, this.#session.sid, link, host, key, list);
  }

  #guardedAuthor(packet: Uint8Array): PeerId | undefined {
    return this.#rules.guardedAuthor(packet, this.#services.clusterId);
  }

  #ownSecret(): Secret {
    this.#secret ??= new Secret(this.#services.deps.random.bytes(KEY_BYTES));
    return this.#secret;
  }

  #others(): readonly PeerId[] {
    return this.#session.parties.filter((peer) => peer !== this.#services.self);
  }
}
