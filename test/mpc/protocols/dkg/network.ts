/**
 * An in-memory network of DKG state machines in virtual time. Each node has a simulated disk that
 * survives crashes, and a test can crash any node at any effect.
 */
import { expect } from 'vitest';
import { z } from 'zod';
import type { ClusterId, Epoch, PeerId } from '../../../../src/base/brands.ts';
import { equalBytes, sha256, taggedHash, toHex, utf8Bytes } from '../../../../src/base/bytes.ts';
import { decode, encode, field } from '../../../../src/base/codec.ts';
import { createSigner, type OpenedEnvelope, openEnvelope } from '../../../../src/base/envelope.ts';
import { BzzzError } from '../../../../src/base/errors.ts';
import type { Signer } from '../../../../src/base/ports.ts';
import { signProposal } from '../../../../src/mpc/proposal.ts';
import {
  type Attestation,
  checkPending,
  createKeygen,
  type Dealing,
  type DealingDeps,
  type KeygenDeps,
  type KeygenEffect,
  type KeygenInput,
  type KeygenOutcome,
  type KeygenState,
  readInquiry,
  resumeKeygen,
  stepKeygen,
} from '../../../../src/mpc/protocols/dkg/machine/index.ts';
import { openMessage } from '../../../../src/mpc/protocols/dkg/machine/messages.ts';
import type {
  DkgProposal,
  KeygenProposal,
  KeyInfo,
  SignedProposal,
} from '../../../../src/mpc/types.ts';
import type { KeyShare, Suite } from '../../../../src/threshold/types.ts';
import { LinkModel } from '../../../sim/link-model.ts';
import { createRng } from '../../../sim/random.ts';
import { Timers, VirtualTime } from '../../../sim/time.ts';
import { testKey, testRandom } from '../../../support/world.ts';

export const CLUSTER = toHex(sha256(utf8Bytes('a cluster'))) as ClusterId;
export const TTL_MS = 40_000;

/** Real host identities. Position i belongs to party i + 1, and the last one holds no share. */
export const SIGNERS: readonly Signer[] = await Promise.all(
  [1, 2, 3, 4, 5, 6, 7, 8].map(async (i) => createSigner(await testKey(`party ${i}`))),
);

const toySchema = z.strictObject({
  p: field.peerId,
  d: z.string(),
  b: field.bytesUpTo(100_000),
  t: field.bytes(32),
});
const toyTag = (peer: string, domain: string, payload: Uint8Array): Uint8Array =>
  taggedHash('toy seal', utf8Bytes(peer), utf8Bytes(domain), payload);

/** A fast fake signer without cryptography. Forgery tests use the real signers. */
export const toySigner = ({ peerId }: Signer): Signer => ({
  peerId,
  seal: (domain, payload) =>
    encode({ p: peerId, d: domain, b: payload, t: toyTag(peerId, domain, payload) }),
});

export function toyOpen(domain: string, envelope: Uint8Array): OpenedEnvelope {
  const { p, d, b, t } = decode('toy envelope', toySchema, envelope, 200_000);
  if (d !== domain || !equalBytes(t, toyTag(p, d, b))) {
    throw new BzzzError('BAD_MESSAGE', 'toy seal');
  }
  return { signer: p, payload: b };
}

interface Disk {
  signed?: SignedProposal<DkgProposal>;
  /** The attestation of a witness, which has no share. */
  consent?: Attestation;
  share?: { readonly share: KeyShare; readonly attestation: Attestation };
  refusal?: Uint8Array;
  certificate?: Uint8Array;
}

/** Lets a node replace or drop its outgoing packets. */
export type Tamper = (to: PeerId, packet: Uint8Array, node: Node) => readonly Uint8Array[];

export interface Node {
  readonly peerId: PeerId;
  readonly deps: KeygenDeps;
  readonly disk: Disk;
  state: KeygenState | undefined;
  /** The timers of the current process. A crash cancels them. */
  timers: Timers;
  outcome: KeygenOutcome | undefined;
  pending: boolean;
  ends: KeygenOutcome[];
  events: { readonly kind: string; readonly data: Readonly<Record<string, unknown>> }[];
  tamper: Tamper | undefined;
  /** Names of the `store` effects that fail on this node. */
  broken: Set<string>;
}

export interface Options {
  readonly threshold: number;
  readonly parties: number;
  readonly suite: Suite;
  /** Seed for the network's random behaviour. */
  readonly seed?: number;
  readonly real?: boolean;
  /** The proposer's index in SIGNERS. Defaults to 0. */
  readonly proposer?: number;
  /** Probabilities that a message is lost and that it is duplicated. */
  readonly loss?: number;
  readonly duplicates?: number;
  readonly nonce?: number;
  readonly ttlMs?: number;
  /** Runs a refresh or reshare instead. Supplies its proposal and each participant's dealing. */
  readonly other?: (used: readonly Signer[]) => {
    readonly signed: SignedProposal<DkgProposal>;
    readonly dealing: (participant: number, deps: DealingDeps) => Dealing;
  };
}

export class Network {
  readonly nodes: readonly Node[];
  readonly signed: SignedProposal<DkgProposal>;
  readonly down = new Set<Node>();
  readonly frames: Uint8Array[] = [];
  /** Number of effects executed so far. Tests use it to choose a crash point. */
  executed = 0;
  onEffect: ((node: Node, effect: KeygenEffect, when: 'before' | 'after') => void) | undefined;
  readonly #time = new VirtualTime(200_000);
  readonly #lines: LinkModel<PeerId>;
  readonly #options: Options;

  constructor(options: Options) {
    this.#options = options;
    const { seed = 1, loss: drop = 0, duplicates: duplicate = 0 } = options;
    const plan = { drop, duplicate, delay: 10, straggle: 0, straggleMs: 0 };
    this.#lines = new LinkModel({ rng: createRng(seed), plan, peaceful: false });
    const { parties, threshold, suite, real = false, proposer = 0 } = options;
    const used = SIGNERS.slice(0, Math.max(parties, proposer + 1)).map((s) =>
      real ? s : toySigner(s),
    );
    const open = real ? openEnvelope : toyOpen;
    const other = options.other?.(used);
    this.signed =
      other?.signed ??
      signProposal(
        proposalOf(
          used.map(({ peerId }) => peerId),
          { ...options, proposer },
        ),
        used[proposer]!,
      );
    expect(this.signed.proposal.threshold).toBe(threshold);
    this.nodes = used
      .filter((_, i) => i < parties || i === proposer)
      .map((signer, i) => ({
        peerId: signer.peerId,
        deps: {
          ...(other === undefined
            ? {}
            : { dealing: other.dealing(i + 1, { clusterId: CLUSTER, open, suite }) }),
          self: signer.peerId,
          clusterId: CLUSTER,
          random: testRandom(`${signer.peerId}/${seed}`),
          signer,
          open,
          suite,
        },
        disk: {},
        state: undefined,
        timers: new Timers(this.#time),
        outcome: undefined,
        pending: false,
        ends: [],
        events: [],
        tamper: undefined,
        broken: new Set(),
      }));
  }

  /** True if the network uses real signatures and a real suite. */
  get isReal(): boolean {
    return this.#options.real === true;
  }

  node(index: number): Node {
    return this.nodes[index - 1]!;
  }

  /** Starts all nodes except `late`, which the test starts itself. */
  start(late?: Node): this {
    for (const node of this.nodes) {
      node.state = createKeygen(this.signed, node.deps);
      if (node !== late) this.enqueue(node, { type: 'start' });
    }
    return this;
  }

  /** Discards all of a node's state except its disk. */
  crash(node: Node): void {
    node.timers.stop();
    const timers = new Timers(this.#time);
    Object.assign(node, { state: undefined, timers, outcome: undefined, pending: false });
  }

  /** Restarts a node from its disk. With an empty disk, it knows nothing of the session. */
  restart(node: Node): void {
    const { signed, share, consent, refusal, certificate } = node.disk;
    const attestation = consent ?? share?.attestation;
    if (signed === undefined) return;
    if (share !== undefined) checkPending(node.deps.suite, share.share, share.attestation);
    this.#take(
      node,
      resumeKeygen(
        {
          signed,
          ...(attestation === undefined ? {} : { attestation }),
          ...(refusal === undefined ? {} : { refusal }),
          ...(certificate === undefined ? {} : { certificate }),
        },
        node.deps,
      ),
    );
  }

  /** Advances time by `ms`, or until `done` returns true; see {@link VirtualTime.run}. */
  run(ms?: number, done?: () => boolean): this {
    this.#time.run(ms, done);
    return this;
  }

  /** Delivers all messages and their replies. No timer is short enough to fire. */
  settle(): this {
    return this.run(1_000);
  }

  /** Queues an input after everything that is currently due. */
  enqueue(node: Node, input: KeygenInput): void {
    this.#later(node, 0, () => this.input(node, input));
  }

  input(node: Node, input: KeygenInput): void {
    if (node.state !== undefined) this.#take(node, stepKeygen(node.state, input, node.deps));
  }

  send(from: PeerId, to: PeerId, packet: Uint8Array): void {
    this.frames.push(packet);
    const node = this.nodes.find(({ peerId }) => peerId === to);
    if (node === undefined) return;
    for (const ms of this.#lines.deliveries()) {
      this.#later(node, ms, () => this.#arrive(from, node, packet));
    }
  }

  #arrive(from: PeerId, node: Node, packet: Uint8Array): void {
    if (node.state !== undefined) {
      this.input(node, { type: 'message', from, envelope: packet });
      return;
    }
    // A node with no record of the session learns of it only from an inquiry.
    if (node.disk.signed !== undefined || this.down.has(node)) return;
    const signed = readInquiry(packet, CLUSTER, node.deps.open);
    if (signed !== undefined) this.#take(node, resumeKeygen({ signed }, node.deps));
  }

  /** Schedules a callback that is dropped if the node crashes first. */
  #later(node: Node, ms: number, what: () => void): void {
    const { timers } = node;
    this.#time.at(ms, () => {
      if (node.timers === timers) what();
    });
  }

  /** Executes a step's effects in order, then feeds their results back to the machine. */
  #take(node: Node, step: { state: KeygenState; effects: readonly KeygenEffect[] }): void {
    const { timers } = node;
    const results: KeygenInput[] = [];
    node.state = step.state;
    for (const effect of step.effects) {
      this.executed++;
      this.onEffect?.(node, effect, 'before');
      if (node.timers !== timers) return;
      if (effect.type === 'store') results.push(this.#store(node, effect));
      else this.#execute(node, effect);
      this.onEffect?.(node, effect, 'after');
      if (node.timers !== timers) return;
    }
    for (const result of results) this.input(node, result);
  }

  #execute(node: Node, effect: Exclude<KeygenEffect, { type: 'store' }>): void {
    switch (effect.type) {
      case 'send':
        for (const to of effect.to) {
          expect(to).not.toBe(node.peerId);
          const packets = node.tamper?.(to, effect.envelope, node) ?? [effect.envelope];
          for (const packet of packets) this.send(node.peerId, to, packet);
        }
        return;
      case 'timer':
        node.timers.set(effect.name, effect.ms, () =>
          this.input(node, { type: 'timer', name: effect.name }),
        );
        return;
      case 'clearTimer':
        node.timers.clear(effect.name);
        return;
      case 'event':
        node.events.push(effect);
        return;
      case 'wipe':
        expect(refuserOf(node), "no share is wiped before its party's own refusal is durable").toBe(
          node.peerId,
        );
        delete node.disk.share;
        delete node.disk.consent;
        return;
      case 'done':
        node.outcome = effect.outcome;
        node.pending = effect.pending;
        node.ends.push(effect.outcome);
    }
  }

  #store(node: Node, effect: KeygenEffect & { type: 'store' }): KeygenInput {
    const { name } = effect;
    if (node.broken.has(name)) {
      const error = new BzzzError('DISK_FAILED', `no space for ${name}`).toShape();
      return { type: 'storeFailed', name, error };
    }
    if (effect.name === 'accepted') node.disk.signed = this.signed;
    else if (effect.name === 'refusal') {
      node.disk.refusal = effect.refusal;
      node.disk.signed ??= this.signed;
    } else if (effect.name === 'certificate') node.disk.certificate = effect.certificate;
    else if (effect.name === 'attestation') node.disk.consent = effect.attestation;
    else if (effect.name === 'share') {
      const { index, signingShare } = effect.share;
      const share = { index, signingShare: signingShare.copy() };
      checkPending(node.deps.suite, share, effect.attestation);
      node.disk.share = { share, attestation: effect.attestation };
    }
    return { type: 'stored', name };
  }
}

function proposalOf(
  peers: readonly PeerId[],
  { threshold, parties, proposer = 0, nonce = 1, ttlMs = TTL_MS, suite }: Options,
): KeygenProposal {
  const holders = peers.slice(0, parties);
  return {
    v: 1,
    kind: 'keygen',
    clusterId: CLUSTER,
    proposer: peers[proposer]!,
    rosterEpoch: 3 as Epoch,
    ttlMs,
    nonce: new Uint8Array(16).fill(nonce),
    suite: suite.name,
    name: 'release',
    threshold,
    parties: holders.map((peerId, i) => ({ peerId, index: i + 1, role: 'persistent' })),
    purpose: 'releases',
    requesters: [...holders].sort(),
    policy: 'auto',
  };
}

/** Returns the author of the refusal on a node's disk. */
export const refuserOf = ({ deps, disk }: Node): PeerId | undefined =>
  disk.refusal && openMessage(CLUSTER, deps.open, 'refusal', disk.refusal).author;

/**
 * Asserts that the session produced no key. A share or consent may remain only if the node attested
 * it and another party's refusal ended the session, because a certificate could then still appear.
 */
export function expectNoKey(node: Node, what = ''): void {
  const { disk, outcome, peerId } = node;
  expect(disk.certificate, what).toBeUndefined();
  expect(outcome?.state, what).not.toBe('completed');
  if (disk.share === undefined && disk.consent === undefined) return;
  expect([undefined, peerId], what).not.toContain(refuserOf(node));
}

/** Returns the key that a node completed with. */
export function keyInfoOf(node: Node): KeyInfo {
  if (node.outcome?.state !== 'completed') {
    throw new Error(`not completed: ${JSON.stringify(node.outcome)}`);
  }
  return node.outcome.keyInfo;
}
