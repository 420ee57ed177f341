/**
 * An in-memory network of signing state machines in virtual time. Each node has a minimal shell
 * that runs the effects, feeds back their results, consults the arbiter and shares results among
 * the sessions of one request.
 */

import { generateKeyPairFromSeed } from '@libp2p/crypto/keys';
import { z } from 'zod';
import type {
  ClusterId,
  Epoch,
  KeyId,
  Millis,
  PeerId,
  RequestId,
  SessionId,
} from '../../../../src/base/brands.ts';
import { equalBytes, sha256, taggedHash, toHex, utf8Bytes } from '../../../../src/base/bytes.ts';
import { decode, encode, field } from '../../../../src/base/codec.ts';
import type { OpenedEnvelope } from '../../../../src/base/envelope.ts';
import { BzzzError } from '../../../../src/base/errors.ts';
import type { Random, Signer } from '../../../../src/base/ports.ts';
import { hashRequest } from '../../../../src/mpc/policy/request.ts';
import { signProposal } from '../../../../src/mpc/proposal.ts';
import {
  type ArbiterEvent,
  type ArbiterState,
  NO_SESSIONS,
  stepArbiter,
} from '../../../../src/mpc/protocols/sign/machine/arbiter.ts';
import { requestOf } from '../../../../src/mpc/protocols/sign/machine/items.ts';
import { openSigning, stepSigning } from '../../../../src/mpc/protocols/sign/machine/machine.ts';
import {
  type MessageBody,
  openMessage,
  type SigningMessage,
  signMessage,
  unpackResults,
} from '../../../../src/mpc/protocols/sign/machine/messages.ts';
import {
  SIGNING_TIMING,
  type SigningTiming,
} from '../../../../src/mpc/protocols/sign/machine/timing.ts';
import type {
  SigningDeps,
  SigningInput,
  SigningOutcome,
  SigningStart,
  SigningState,
} from '../../../../src/mpc/protocols/sign/machine/types.ts';
import type { NoncePort } from '../../../../src/mpc/protocols/sign/nonces/types.ts';
import { requestIdsOf } from '../../../../src/mpc/request-id.ts';
import { optionsOf, wireOptions } from '../../../../src/mpc/signing-options.ts';
import type {
  KeyInfo,
  SignedProposal,
  SigningOptions,
  SignProposal,
} from '../../../../src/mpc/types.ts';
import type {
  FrostSuite,
  HashedMessage,
  KeyShare,
  Suite,
} from '../../../../src/threshold/types.ts';
import { LinkModel, type NetworkConditions } from '../../../sim/link-model.ts';
import type { Rng } from '../../../sim/random.ts';
import { Timers, VirtualTime } from '../../../sim/time.ts';
import { dealToyKey, type ToySuite, toySuite } from '../../../support/toy-suite.ts';
import { testRandom } from '../../../support/world.ts';

export const CLUSTER = toHex(sha256(utf8Bytes('test cluster'))) as ClusterId;

const peerIds: PeerId[] = [];
for (let i = 0; i < 16; i++) {
  const key = await generateKeyPairFromSeed('Ed25519', sha256(utf8Bytes(`signer ${i}`)));
  peerIds.push(key.publicKey.toString() as PeerId);
}

/** Returns test peer `n`, counting from 1. */
export function peer(n: number): PeerId {
  const id = peerIds[n - 1];
  if (id === undefined) throw new Error(`no peer ${n}`);
  return id;
}

const toyEnvelope = z.strictObject({
  signer: field.peerId,
  payload: field.bytesUpTo(1_000_000),
  tag: field.bytes(32),
});
const toyTag = (signer: PeerId, domain: string, payload: Uint8Array): Uint8Array =>
  taggedHash(`toy signature of ${signer}`, utf8Bytes(domain), payload);

/**
 * A fast fake for Ed25519 envelopes. It is forgeable, so tests sign only for peers that they play.
 */
export const toySigner = (peerId: PeerId): Signer => ({
  peerId,
  seal: (domain, payload) =>
    encode({ signer: peerId, payload, tag: toyTag(peerId, domain, payload) }),
});

export function toyOpen(domain: string, envelope: Uint8Array): OpenedEnvelope {
  const { signer, payload, tag } = decode('toy envelope', toyEnvelope, envelope, 1_000_000);
  if (!equalBytes(tag, toyTag(signer, domain, payload))) {
    throw new BzzzError('BAD_MESSAGE', 'invalid toy envelope signature for this domain');
  }
  return { signer, payload };
}

export interface DealtKey {
  readonly key: KeyInfo;
  readonly shares: ReadonlyMap<PeerId, KeyShare>;
}

type PublicParts = Pick<KeyInfo, 'groupKey' | 'commitments' | 'verifyingShares'>;

export function keyInfo(
  threshold: number,
  n: number,
  suite: Pick<Suite, 'name'>,
  parts: PublicParts,
): KeyInfo {
  const parties = Array.from({ length: n }, (_, i) => ({
    peerId: peer(i + 1),
    index: i + 1,
    role: 'persistent' as const,
  }));
  return {
    keyId: toHex(sha256(parts.groupKey)) as KeyId,
    name: 'test',
    suite: suite.name,
    threshold,
    parties,
    groupKey: parts.groupKey,
    commitments: parts.commitments,
    verifyingShares: parts.verifyingShares,
    purpose: 'tests',
    requesters: parties.map(({ peerId }) => peerId),
    policy: 'auto',
    epoch: 0,
    sid: toHex(sha256(utf8Bytes('keygen'))) as SessionId,
  };
}

export function toyKey(threshold: number, n: number, suite: FrostSuite): DealtKey {
  const dealt = dealToyKey(threshold, n, testRandom(`toy key ${threshold} of ${n}`));
  const shares = new Map(dealt.shares.map((share) => [peer(share.index), share]));
  return { key: keyInfo(threshold, n, suite, dealt), shares };
}

/** Returns the wire form of version 1, which has the fields of the only item. */
export function asVersion1(proposal: SignProposal): SignProposal {
  const { items, detailsHash: _none, ...session } = proposal;
  const [requestId] = requestIdsOf(proposal);
  return { ...session, ...items[0], v: 1, requestId } as unknown as SignProposal;
}

/** A decoded session message or result records. */
export type Decoded =
  SigningMessage | { readonly kind: 'result'; readonly records: readonly Uint8Array[] };

/** Decides what a receiver gets for each sent message. Models faulty parties and networks. */
export type Wire = (sent: {
  readonly from: PeerId;
  readonly to: PeerId;
  readonly sid: SessionId;
  readonly envelope: Uint8Array;
  readonly message: Decoded;
  readonly now: number;
}) => readonly { readonly envelope: Uint8Array; readonly delayMs: number }[];

/** Returns a wire that drops, duplicates and delays messages at random. */
export function badWire(rng: Rng, plan: NetworkConditions): Wire {
  const lines = new LinkModel({ rng, plan, peaceful: false });
  return ({ envelope }) => lines.deliveries().map((delayMs) => ({ envelope, delayMs }));
}

export interface NetOptions {
  readonly threshold: number;
  readonly n: number;
  /** By default, every message is delivered after 1 ms. */
  readonly wire?: Wire;
  readonly suite?: ToySuite;
  /** Defaults to fake envelopes. */
  readonly signerOf?: (peerId: PeerId) => Signer;
  readonly open?: (domain: string, envelope: Uint8Array) => OpenedEnvelope;
  /** Supplies a node's preprocessed nonces and commitments. */
  readonly nonces?: (net: Net, peerId: PeerId) => NoncePort | undefined;
  readonly real?: { readonly suite: FrostSuite; readonly dealt: DealtKey };
  /** Makes the key an ECDSA key. */
  readonly ecdsa?: {
    readonly dealt: DealtKey;
    readonly deps: (net: Net, peerId: PeerId) => Pick<SigningDeps, 'suite' | 'ot'>;
  };
  /** If set, messages are treated as too large for memory, and hashing one takes this long. */
  readonly hashMs?: number;
}

const streamingOf = ({ streaming }: FrostSuite) => {
  if (streaming === undefined) throw new Error('the suite signs messages in memory only');
  return streaming;
};

/** Converts a message to the hashed form that is used for large messages. */
export function hashedMessage(suite: FrostSuite, message: Uint8Array): HashedMessage {
  const hash = streamingOf(suite).h4();
  hash.update(message);
  const { length } = message;
  return {
    length,
    sha256: sha256(message),
    head: message,
    h4: hash.digest(),
    challenges: new Map(),
  };
}

/** The message of a session's only item, or those of all its items. */
type Messages = Uint8Array | readonly Uint8Array[];
const listOf = (messages: Messages): readonly Uint8Array[] =>
  messages instanceof Uint8Array ? [messages] : messages;

export interface ProposalOptions extends Partial<SignProposal> {
  readonly salt?: number;
  /** Returns an item's hash and path. */
  readonly options?: (item: number) => SigningOptions;
}

/** One session's machine on one node. */
export interface Machine {
  state: SigningState;
  readonly outcomes: SigningOutcome[];
  /** The outcomes of the items, in the order in which they were reported. */
  readonly ended: {
    readonly item: number;
    readonly outcome: SigningOutcome;
    readonly at: number;
  }[];
  readonly events: { readonly kind: string; readonly data: Readonly<Record<string, unknown>> }[];
  readonly ignored: { readonly from: PeerId; readonly reason: string }[];
  readonly records: Uint8Array[];
  readonly timers: Timers;
}

interface Node {
  readonly peerId: PeerId;
  alive: boolean;
  boot: number;
  random: Random;
  readonly arbiters: Map<RequestId, ArbiterState>;
  readonly sessions: Map<SessionId, Machine>;
  /** Messages that arrived before their session's proposal. */
  readonly waiting: Map<SessionId, { readonly from: PeerId; readonly envelope: Uint8Array }[]>;
}

export class Net extends VirtualTime {
  readonly suite: FrostSuite;
  readonly toy: ToySuite;
  readonly dealt: DealtKey;
  readonly nodes = new Map<PeerId, Node>();
  /** Every envelope sent so far, for leak checks and replays. */
  readonly sent: { from: PeerId; to: PeerId; sid: SessionId; envelope: Uint8Array }[] = [];
  wire: Wire;
  /** Number of inputs processed by all machines. */
  steps = 0;
  /** Called before each input is processed. */
  beforeStep: (net: Net, peerId: PeerId, input: SigningInput) => void = () => {};
  onEvent: (peerId: PeerId, event: Machine['events'][number]) => void = () => {};
  /** Returns a node's timeouts. */
  timing: (peerId: PeerId) => SigningTiming = () => SIGNING_TIMING;
  /** The hashing passes made so far, with their node and group commitment. */
  readonly hashed: { readonly peerId: PeerId; readonly groupCommitment: string }[] = [];
  readonly #messages = new Map<SessionId, readonly Uint8Array[]>();
  readonly #options: NetOptions;

  constructor(options: NetOptions) {
    super(200_000);
    this.#options = options;
    this.toy = options.suite ?? toySuite();
    this.suite = options.real?.suite ?? this.toy;
    this.dealt =
      (options.real ?? options.ecdsa)?.dealt ?? toyKey(options.threshold, options.n, this.toy);
    this.wire = options.wire ?? (({ envelope }) => [{ envelope, delayMs: 1 }]);
  }

  deps(peerId: PeerId): SigningDeps {
    const nonces = this.dealt.shares.has(peerId) ? this.#options.nonces?.(this, peerId) : undefined;
    return {
      ...(nonces === undefined ? {} : { nonces }),
      self: peerId,
      clusterId: CLUSTER,
      random: this.node(peerId).random,
      signer: (this.#options.signerOf ?? toySigner)(peerId),
      open: this.#options.open ?? toyOpen,
      suite: this.suite,
      timing: this.timing(peerId),
      now: () => this.now,
      ...this.#options.ecdsa?.deps(this, peerId),
    };
  }

  node(peerId: PeerId): Node {
    const known = this.nodes.get(peerId);
    if (known !== undefined) return known;
    const node: Node = {
      peerId,
      alive: true,
      boot: 1,
      random: testRandom(`${peerId} 1`),
      arbiters: new Map(),
      sessions: new Map(),
      waiting: new Map(),
    };
    this.nodes.set(peerId, node);
    return node;
  }

  proposal(
    proposer: PeerId,
    messages: Messages,
    { salt = 0, options = () => ({ path: [] }), ...rest }: ProposalOptions = {},
  ): SignedProposal<SignProposal> {
    const { keyId, suite, threshold, purpose } = this.dealt.key;
    const items = listOf(messages).map((message, item) => ({
      messageHash: sha256(message),
      ...wireOptions(options(item)),
    }));
    const proposal: SignProposal = {
      v: 2,
      clusterId: CLUSTER,
      proposer,
      rosterEpoch: 1 as Epoch,
      ttlMs: 60_000,
      nonce: sha256(utf8Bytes(`nonce ${salt}`)).slice(0, 16),
      kind: 'sign',
      keyId,
      keyEpoch: 0,
      suite,
      threshold,
      purpose,
      items,
      detailsHash: new Uint8Array(32),
      fresh: false,
      ...rest,
    };
    const signer = (this.#options.signerOf ?? toySigner)(proposer);
    return signProposal(proposal.v === 1 ? asVersion1(proposal) : proposal, signer);
  }

  /** Builds a node's inputs for a session. */
  startOf(peerId: PeerId, signed: SignedProposal<SignProposal>, messages: Messages): SigningStart {
    const { key, shares } = this.dealt;
    const share = shares.get(peerId);
    const { boot } = this.node(peerId);
    this.#messages.set(signed.sid, listOf(messages));
    const items = listOf(messages).map((bytes, item) => {
      const message = this.#options.hashMs === undefined ? bytes : hashedMessage(this.suite, bytes);
      const options = optionsOf(signed.proposal.items[item] ?? {});
      return hashRequest(key, { message, options }, CLUSTER);
    });
    return { signed, key, items, boot, ...(share === undefined ? {} : { share }) };
  }

  /** Opens a session on one node after a delay, as if the proposal had just arrived. */
  begin(
    peerId: PeerId,
    signed: SignedProposal<SignProposal>,
    messages: Messages,
    delayMs = 0,
    extra: Partial<SigningStart> = {},
  ): void {
    this.at(delayMs, () => {
      const node = this.node(peerId);
      if (!node.alive || node.sessions.has(signed.sid)) return;
      const start = { ...this.startOf(peerId, signed, messages), ...extra };
      const machine: Machine = {
        state: openSigning(start, this.deps(peerId)),
        outcomes: [],
        ended: [],
        events: [],
        ignored: [],
        records: [],
        timers: new Timers(this),
      };
      node.sessions.set(signed.sid, machine);
      for (const item of machine.state.session.items)
        if (!start.pending?.includes(item))
          this.#arbitrate(node, { type: 'opened' }, signed.sid, item);
      this.input(peerId, signed.sid, { type: 'start' });
      for (const { from, envelope } of node.waiting.get(signed.sid) ?? []) {
        this.input(peerId, signed.sid, { type: 'message', from, envelope });
      }
    });
  }

  /** Opens a session on its proposer and all holders. */
  beginAll(signed: SignedProposal<SignProposal>, messages: Messages, delayMs = 1): void {
    const { proposer } = signed.proposal;
    this.begin(proposer, signed, messages);
    for (const { peerId } of this.dealt.key.parties) {
      if (peerId !== proposer) this.begin(peerId, signed, messages, delayMs);
    }
  }

  /** Admits items that were pending on a node. */
  admit(peerId: PeerId, sid: SessionId, items: readonly number[]): void {
    for (const item of items) this.#arbitrate(this.node(peerId), { type: 'opened' }, sid, item);
    this.input(peerId, sid, { type: 'admitted', items });
  }

  machine(peerId: PeerId, sid: SessionId): Machine {
    const machine = this.node(peerId).sessions.get(sid);
    if (machine === undefined) throw new Error(`${peerId} has no session ${sid}`);
    return machine;
  }

  /**
   * Returns the outcomes that a node has reported so far. Empty if it does not have the session.
   */
  outcomes(peerId: PeerId, sid: SessionId): readonly SigningOutcome[] {
    return this.node(peerId).sessions.get(sid)?.outcomes ?? [];
  }

  /** Returns a node's `completed` outcome, or throws. */
  completion(peerId: PeerId, sid: SessionId) {
    const last = this.outcomes(peerId, sid).at(-1);
    if (last?.state !== 'completed') {
      throw new Error(`session of ${peerId} is not completed: ${JSON.stringify(last)}`);
    }
    return last;
  }

  /** Returns every peer that any node has blamed in any session. */
  blamed(): readonly PeerId[] {
    const all = [...this.nodes.values()].flatMap(({ sessions }) =>
      [...sessions.values()].flatMap(({ state }) => [...state.culprits.keys()]),
    );
    return [...new Set(all)].sort();
  }

  kill(peerId: PeerId): void {
    const node = this.node(peerId);
    node.alive = false;
    node.sessions.clear();
  }

  /** Restarts a node with no sessions or nonces and an incremented boot counter. */
  restart(peerId: PeerId): void {
    const node = this.node(peerId);
    node.alive = true;
    node.boot++;
    node.random = testRandom(`${peerId} ${node.boot}`);
    node.arbiters.clear();
    node.sessions.clear();
    node.waiting.clear();
  }

  runUntil(done: () => boolean): void {
    this.run(60_000, done);
  }

  input(peerId: PeerId, sid: SessionId, input: SigningInput): void {
    this.beforeStep(this, peerId, input);
    const node = this.node(peerId);
    const machine = node.sessions.get(sid);
    if (!node.alive || machine === undefined) return;
    this.steps++;
    const { state, effects } = stepSigning(machine.state, input, this.deps(peerId));
    machine.state = state;
    for (const effect of effects) {
      switch (effect.type) {
        case 'send':
          for (const to of effect.to) this.#send(peerId, to, sid, effect.envelope);
          break;
        case 'sendRound':
          this.#send(peerId, effect.to, sid, effect.envelope);
          break;
        case 'timer':
          machine.timers.set(effect.name, effect.ms, () => {
            const goesOn = node.sessions.get(sid) === machine;
            if (goesOn) this.input(peerId, sid, { type: 'timer', name: effect.name });
          });
          break;
        case 'clearTimer':
          machine.timers.clear(effect.name);
          break;
        case 'event':
          machine.events.push(effect);
          this.onEvent(peerId, effect);
          break;
        case 'signOwn':
          this.at(0, () => this.input(peerId, sid, { type: 'signOwn', attempt: effect.attempt }));
          break;
        case 'challenge': {
          const { groupCommitment } = effect;
          this.hashed.push({ peerId, groupCommitment: toHex(groupCommitment) });
          const { publicKey } = requestOf(machine.state.session, 0).derived;
          const hash = streamingOf(this.suite).challenge(groupCommitment, publicKey);
          hash.update(this.#messages.get(sid)?.[0] ?? new Uint8Array());
          const digest = hash.digest();
          this.at(this.#options.hashMs ?? 0, () => {
            const goesOn = node.sessions.get(sid) === machine;
            if (goesOn) this.input(peerId, sid, { type: 'challenge', groupCommitment, digest });
          });
          break;
        }
        case 'released':
          for (const item of effect.items) this.#arbitrate(node, effect, sid, item);
          break;
        case 'record':
          machine.records.push(effect.result.envelope);
          break;
        case 'ignored':
          machine.ignored.push(effect);
          break;
        case 'itemDone':
          machine.ended.push({ item: effect.item, outcome: effect.outcome, at: this.now });
          this.#ended(node, sid, effect.item, effect.outcome);
          break;
        case 'done':
          machine.outcomes.push(effect.outcome);
          break;
      }
    }
  }

  /** Delivers bytes to a machine as if `from` had sent them. */
  inject(from: PeerId, to: PeerId, sid: SessionId, envelope: Uint8Array): void {
    this.input(to, sid, { type: 'message', from, envelope });
  }

  seal(from: PeerId, sid: SessionId, body: MessageBody): Uint8Array {
    return signMessage(sid, body, this.deps(from));
  }

  open(sid: SessionId, envelope: Uint8Array) {
    const open = this.#options.open ?? toyOpen;
    return openMessage(sid, envelope, { clusterId: CLUSTER, open });
  }

  decode(sid: SessionId, envelope: Uint8Array): Decoded {
    const records = unpackResults(envelope);
    return records === undefined ? this.open(sid, envelope).message : { kind: 'result', records };
  }

  #send(from: PeerId, to: PeerId, sid: SessionId, envelope: Uint8Array): void {
    this.sent.push({ from, to, sid, envelope });
    const open = () => this.decode(sid, envelope);
    const sent = { from, to, sid, envelope, now: this.now };
    const copies = this.wire({
      ...sent,
      get message() {
        return open();
      },
    });
    for (const copy of copies) {
      this.at(copy.delayMs, () => {
        const node = this.node(to);
        if (node.sessions.has(sid)) this.inject(from, to, sid, copy.envelope);
        else if (node.alive) {
          const waiting = node.waiting.get(sid) ?? [];
          node.waiting.set(sid, [...waiting, { from, envelope: copy.envelope }]);
        }
      });
    }
  }

  #arbitrate(node: Node, what: ArbiterEvent, sid: SessionId, item: number): void {
    const requestId = this.#requestOf(node, sid, item);
    if (requestId === undefined) return;
    const before = node.arbiters.get(requestId) ?? NO_SESSIONS;
    const now = this.now as Millis;
    const { state, decisions, recheckMs } = stepArbiter(before, { ...what, sid, now });
    node.arbiters.set(requestId, state);
    if (recheckMs !== undefined) {
      this.at(recheckMs, () => node.alive && this.#arbitrate(node, { type: 'tick' }, sid, item));
    }
    for (const { sid: ruled, supersession } of decisions) {
      const item = node.sessions.get(ruled)?.state.session.itemOf.get(requestId);
      if (item === undefined) continue;
      const input: SigningInput = supersession
        ? { type: 'superseded', item, ...supersession }
        : { type: 'resumed', item };
      this.input(node.peerId, ruled, input);
    }
  }

  /** Returns an item's request id, unless its session makes fresh signatures. */
  #requestOf(node: Node, sid: SessionId, item: number): RequestId | undefined {
    const start = node.sessions.get(sid)?.state.session.start;
    return start?.signed.proposal.fresh ? undefined : start?.items[item]?.requestId;
  }

  #ended(node: Node, sid: SessionId, item: number, outcome: SigningOutcome): void {
    const requestId = this.#requestOf(node, sid, item);
    if (requestId === undefined) return;
    this.#arbitrate(node, { type: 'ended' }, sid, item);
    if (outcome.state !== 'completed') return;
    for (const [other, { state }] of node.sessions) {
      const equal = state.session.itemOf.get(requestId);
      if (other === sid || equal === undefined || state.items[equal]?.result) continue;
      if (this.#requestOf(node, other, equal) !== undefined)
        this.input(node.peerId, other, { type: 'result', records: [outcome.record] });
    }
  }
}
