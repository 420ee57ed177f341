/**
 * The adversary, which controls the faulty hosts. They run the real service, but the adversary sits
 * between them and the honest hosts, where it records, withholds and answers frames. It also keeps
 * every certificate and every earlier state of its disks. attacks.ts and deceptions.ts have its steps.
 */

import { toHex } from '../../../src/base/bytes.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import { encodeParts, MAX_LINKS } from '../../../src/mpc/certificate/encoding.ts';
import { currentLink } from '../../../src/mpc/certificate/history.ts';
import { epochOf } from '../../../src/mpc/certificate/link.ts';
import { proofsCodec, type StateProof } from '../../../src/mpc/certificate/state-proof.ts';
import { keyStateWire } from '../../../src/mpc/changes/key-state-wire.ts';
import type { KeyEntry } from '../../../src/mpc/keys/key-entry.ts';
import { type LinkRef, linkRef } from '../../../src/mpc/keys/links.ts';
import { unpack } from '../../../src/mpc/protocols/dkg/machine/messages.ts';
import { inventoryRpc } from '../../../src/mpc/protocols/dkg/recovery-wire.ts';
import { claimCodec, receiptsRpc } from '../../../src/mpc/redundancy/receipt.ts';
import { TOPICS, tryRead, wire } from '../../../src/mpc/runtime/wire.ts';
import { Disk } from '../disk.ts';
import type { Host } from '../sessions/host.ts';
import type { Sent } from '../sessions/network.ts';
import type { World } from './world.ts';

/**
 * - `cooperative`: follows the protocol.
 * - `two-faced`: claims to have each peer's state of the key, and passes on no certificate.
 * - `withholding`: is two-faced, and also withholds its statements, so that only it gets the link.
 * - `erratic`: withholds random frames.
 * - `silent`: withholds all frames.
 */
export const STANCES = ['cooperative', 'two-faced', 'withholding', 'erratic', 'silent'] as const;
export type Stance = (typeof STANCES)[number];

/** The kind of a DKG message, or the topic of any other frame. */
export const kindOf = ({ topic, body }: Sent): string =>
  (topic === TOPICS.message && tryRead(() => unpack(wire.readMessage(body).envelope))?.kind) ||
  topic;

/** What the faulty hosts report in place of the truth. */
interface Pretense {
  readonly state: KeyEntry | undefined;
  /** The only link of which they admit to having a share. */
  readonly link: LinkRef;
  /** Whether they answer challenges without any receipt. */
  readonly withholdsReceipts: boolean;
}

export class Adversary {
  stance: Stance = 'cooperative';
  /** The frames between faulty and honest hosts, including withheld ones, oldest first. */
  readonly frames: Sent[] = [];
  /** Every state that any host has had of any key, oldest first. Certificates are public. */
  readonly states: KeyEntry[] = [];
  /** The faulty hosts' disks at earlier times, oldest first. */
  readonly snapshots: ReadonlyMap<Host, Disk>[] = [];
  /** The configuration hashes of the false histories. */
  readonly forgeries = new Set<string>();
  pretense: Pretense | undefined;
  /** The confirmations that honest hosts have sent. Any member can fetch them. */
  readonly #confirmations = new Map<string, Uint8Array>();
  /** Likewise, the state proofs of a protected key. */
  readonly #proofs = new Map<string, StateProof>();
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  get hosts(): readonly Host[] {
    return this.#world.list.filter((host) => this.#world.isFaulty(host));
  }

  /** The faulty hosts that are running and are still members. */
  get active(): readonly Host[] {
    return this.hosts.filter((host) => host.process?.party && this.#world.isMember(host));
  }

  get isCooperating(): boolean {
    return this.stance === 'cooperative';
  }

  collect(entry: KeyEntry): void {
    const isSame = ({ key, configHash }: KeyEntry): boolean =>
      key.sid === entry.key.sid && configHash === entry.configHash;
    if (!this.states.some(isSame)) this.states.push(entry);
  }

  takeSnapshot(): void {
    this.snapshots.push(new Map(this.hosts.map((host) => [host, new Disk(host.disk.contents)])));
  }

  /** Restarts the faulty hosts from a snapshot. They then refuse the sessions that they forgot. */
  async rollBack(snapshot = this.snapshots.at(-1)): Promise<void> {
    for (const [host, disk] of snapshot ?? []) {
      this.#world.say(`  ${host.name} rolls back its disk`);
      host.kill(false);
      host.disk = new Disk(disk.contents);
      host.start();
    }
    await this.#world.settle();
  }

  /** Runs `action` in another stance. */
  async during(stance: Stance, action: () => Promise<unknown>): Promise<void> {
    const before = this.stance;
    this.stance = stance;
    await action();
    this.stance = before;
  }

  /** Returns the response in place of the receiver's, or undefined to let the frame through. */
  intercept(to: Host, frame: Sent): Promise<Uint8Array | undefined> | undefined {
    const world = this.#world;
    const isInbound = world.isFaulty(to);
    if (isInbound) world.knowledge.overhear(frame.body);
    if (world.thief.impostorOf(to.id) || world.thief.impostorOf(frame.from)) return undefined;
    if (frame.topic === TOPICS.keyState && world.faulty.size > 0) {
      const { confirmations = [], proofs } = keyStateWire.readRequest(frame.body);
      for (const one of confirmations) this.#confirmations.set(toHex(one), one);
      for (const one of proofs ? proofsCodec.decode(proofs) : [])
        this.#proofs.set(toHex(one.proof), one);
    }
    if (isInbound === this.hosts.some(({ id }) => id === frame.from)) return undefined;
    this.frames.push(frame);
    const lie = isInbound && this.pretense && pretend(frame, this.pretense);
    if (lie) return Promise.resolve(lie);
    const { stance } = this;
    if (stance === 'cooperative' || (stance === 'erratic' && world.rng.chance(0.9)))
      return undefined;
    if (stance === 'erratic' || stance === 'silent') return new Promise(() => {});
    if (frame.topic === TOPICS.keyState) {
      const { state } = keyStateWire.readRequest(frame.body);
      return Promise.resolve(keyStateWire.response({ state }));
    }
    if (frame.topic === TOPICS.certificates) {
      return Promise.resolve(
        wire.certsResponse({ certificates: [], retirements: [], more: false }),
      );
    }
    const isWithheld =
      stance === 'withholding' &&
      !isInbound &&
      ['statement', 'certificate'].includes(kindOf(frame));
    return isWithheld ? Promise.resolve(undefined) : undefined;
  }

  /** Sends a frame of the adversary's own making, if the network allows. */
  send(from: Host, to: Host, topic: string, body: Uint8Array): void {
    const world = this.#world;
    const { process } = to;
    if (!world.net.passes(from, to)) return;
    process?.later(1, () => {
      process.endpoint.handleRequest({ from: from.id, topic, body }).then(
        (response) => response && world.knowledge.overhear(response),
        (error: unknown) => {
          // Hosts are expected to reject most of these frames, but not to fail on them.
          if (!(error instanceof BzzzError) || error.code === 'INTERNAL') world.caught(error);
        },
      );
    });
  }

  async offerAll(): Promise<void> {
    const world = this.#world;
    world.say('-- the faulty hosts send every certificate that they have');
    for (const state of [...this.states]) {
      const certificate = this.certificateOf(state);
      for (const host of world.list) this.offer(host, { ...state, certificate });
      // The next certificate could cover up the effect of this one.
      await world.run(2);
      world.authority.checkConfigurations();
    }
    await world.run(100);
  }

  /** Encodes a state. In some seeds, it includes as many links of earlier epochs as fit. */
  certificateOf({ key, state }: KeyEntry, changes = state.changes): Uint8Array {
    const links = new Map(state.links.map((link) => [epochOf(link), link]));
    for (const old of this.#world.plan.isPadding ? this.states : []) {
      const { keyId, epoch } = old.key;
      if (keyId === key.keyId && epoch < key.epoch && !links.has(epoch) && links.size < MAX_LINKS)
        links.set(epoch, currentLink(old.state));
    }
    return encodeParts({
      links: [...links.values()].sort((a, b) => epochOf(a) - epochOf(b)),
      changes,
    });
  }

  /** Presents a certificate as the state of every sender, with its own and overheard proofs. */
  offer(
    to: Host,
    { key, configHash, certificate }: KeyEntry,
    senders = this.hosts,
    own: readonly StateProof[] = [],
  ): void {
    const state = { config: configHash, link: key.sid };
    const confirmations = [...this.#confirmations.values()].slice(-48);
    const overheard = [...this.#proofs.values()].filter(({ config }) => config === configHash);
    const proofs = [...overheard.slice(-64), ...own];
    const request = keyStateWire.request({
      keyId: key.keyId,
      state,
      certificate,
      confirmations,
      ...(proofs.length > 0 && { proofs: proofsCodec.encode(proofs) }),
    });
    for (const from of senders) this.send(from, to, TOPICS.keyState, request);
  }
}

/** Returns the false response to a request, if the pretense covers its topic. */
function pretend(
  { topic, body }: Sent,
  { state: entry, link, withholdsReceipts }: Pretense,
): Uint8Array | undefined {
  const state = entry ? { config: entry.configHash, link: entry.key.sid } : null;
  if (topic === TOPICS.keyState && entry)
    return keyStateWire.response({ state, certificate: entry.certificate });
  if (topic === inventoryRpc.topic && entry) {
    const current = { certificate: entry.certificate, configHash: entry.configHash };
    return inventoryRpc.response.encode({
      current,
      source: current,
      proof: new Uint8Array(64),
      shares: [linkRef(entry.key)],
      highestEpoch: entry.key.epoch,
      isRetired: false,
      isUsable: true,
      consented: null,
    });
  }
  if (topic !== receiptsRpc.topic) return undefined;
  if (withholdsReceipts) return receiptsRpc.response.encode({ v: 1, receipts: [] });
  const claim = claimCodec.encode({
    state,
    share: 'missing',
    isStopped: false,
    links: [link],
  });
  const receipts = receiptsRpc.request
    .decode(body)
    .keyIds.map((keyId) => ({ keyId, claim, proof: null }));
  return receiptsRpc.response.encode({ v: 1, receipts });
}
