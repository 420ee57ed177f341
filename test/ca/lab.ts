/**
 * Hosts that run the real `Authorities` in virtual time. Threshold signing is a stand-in: a message
 * is signed once a threshold of holders has reviewed and recorded it.
 */
import { setImmediate } from 'node:timers/promises';
import { type KeyId, millis, type PeerId } from '../../src/base/brands.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { unlessAborted } from '../../src/base/pause.ts';
import type { Clock, DirectHandler } from '../../src/base/ports.ts';
import { Authorities } from '../../src/ca/service/authorities.ts';
import { claimCodec } from '../../src/ca/service/messages.ts';
import type { CaDeps, CaSignRequest } from '../../src/ca/service/ports.ts';
import { nextList } from '../../src/ca/state/revocations.ts';
import { ROWS } from '../../src/ca/state/rows.ts';
import { caRefusal, DAY_MS, type Leaf, type ManagedKey } from '../../src/ca/types.ts';
import type { Clearance } from '../../src/mpc/policy/authority.ts';
import { createRng, type Rng } from '../sim/random.ts';
import { VirtualTime } from '../sim/time.ts';
import { memoryKeyValue, quietLogger, testRandom } from '../support/world.ts';
import { TOY_FORMAT, toyLeaf, toySign, toySigned } from './toy-format.ts';

export const NEVER = new AbortController().signal;

export class Host {
  readonly id: PeerId;
  readonly name: string;
  disk = new Map<string, Uint8Array>();
  /** Hosts reach each other only on the same side of a partition. */
  side = 0;
  skewMs = 0;
  /** Undefined while the host is down. */
  handlers: Map<string, DirectHandler> | undefined;
  deps!: CaDeps;
  authorities!: Authorities;
  reviewOrder: CaDeps['reviewOrder'] = async () => {
    throw caRefusal('ca', 'the order was not validated');
  };

  constructor(name: string) {
    this.name = name;
    this.id = `12D3KooW${name.repeat(44)}` as PeerId;
  }

  get ca() {
    return this.authorities.list()[0]!;
  }

  get lists() {
    return this.ca.state.lists.state;
  }
}

export interface LabOptions extends Partial<Pick<CaDeps, 'formatOf'>> {
  readonly hosts?: number;
  readonly holders?: number;
  readonly threshold?: number;
  readonly key?: Partial<ManagedKey>;
  readonly sign?: (message: Uint8Array) => Uint8Array;
  readonly seed?: number;
  /** The mean delay of a message. */
  readonly delayMs?: number;
  readonly startMs?: number;
}

export class Lab {
  readonly time = new VirtualTime();
  readonly rng: Rng;
  readonly hosts: [Host, Host, Host, ...Host[]];
  key: ManagedKey;
  /** Sees every signature, including those that never reach a host. */
  onSigned: (message: Uint8Array, signature: Uint8Array) => void = () => {};
  readonly #options: LabOptions;
  #serial = 0x1000;

  constructor(options: LabOptions = {}) {
    const { hosts = 3, holders = hosts, threshold = 2, seed = 1 } = options;
    this.#options = options;
    this.rng = createRng(seed);
    this.hosts = [...'abcdefg'.slice(0, hosts)].map((name) => new Host(name)) as Lab['hosts'];
    const ids = this.hosts.map(({ id }) => id);
    const parties = ids.map((peerId, i) => ({ peerId, index: i + 1, role: 'persistent' }));
    this.key = {
      keyId: 'c'.repeat(64) as KeyId,
      name: 'tls',
      policy: 'auto',
      longestLifetimeMs: 7 * DAY_MS,
      ...options.key,
      threshold,
      parties: parties.slice(0, holders),
      requesters: ids,
      creator: ids[0],
    } as unknown as ManagedKey;
  }

  /** Starts all hosts, and waits for the first revocation list. */
  static async open(options?: LabOptions): Promise<Lab> {
    const lab = new Lab(options);
    for (const host of lab.hosts) await lab.start(host);
    await lab.advance(30_000);
    return lab;
  }

  get now(): number {
    return (this.#options.startMs ?? Date.UTC(2027, 0, 1)) + Math.floor(this.time.now);
  }

  async advance(ms: number, isDone = () => false): Promise<void> {
    const until = this.time.now + ms;
    do await setImmediate();
    while (!isDone() && this.time.step(until));
  }

  /** Advances the time until the work ends. */
  async run<T>(work: Promise<T>): Promise<T> {
    let isDone = false;
    void Promise.allSettled([work]).then(() => {
      isDone = true;
    });
    await this.advance(DAY_MS, () => isDone);
    return isDone ? work : Promise.reject(new Error('the work did not end within a day'));
  }

  async start(host: Host): Promise<void> {
    this.crash(host);
    const handlers = new Map<string, DirectHandler>();
    const isAlive = () => host.handlers === handlers;
    const clock: Clock = {
      now: () => millis(this.time.now),
      wallMs: () => this.now + host.skewMs,
      after: (ms, fn) => this.time.at(ms, () => isAlive() && fn()),
    };
    host.deps = {
      self: host.id,
      clock,
      random: testRandom(`${this.rng.next()}`),
      log: quietLogger,
      kv: memoryKeyValue(host.disk),
      formatOf: this.#options.formatOf ?? (() => TOY_FORMAT),
      keys: () => [this.key],
      peers: () => (isAlive() ? this.#peersOf(host).map(({ id }) => id) : []),
      direct: {
        handle: (topic, handler) => void handlers.set(topic, handler),
        request: (peer, topic, body) =>
          this.#call(host, peer, async (to) => (await to.handlers!.get(topic)!(host.id, body))!),
      },
      sign: (request, signal) =>
        isAlive() ? unlessAborted(signal, this.sign(host, request)) : new Promise(() => {}),
      reviewOrder: (...args) => host.reviewOrder(...args),
    };
    host.authorities = await Authorities.open(host.deps);
    host.handlers = handlers;
    host.authorities.start();
    this.#peersChanged();
  }

  crash(host: Host): void {
    host.handlers = undefined;
    host.disk = new Map(host.disk);
    this.#peersChanged();
  }

  async restore(host: Host, backup: Host['disk']): Promise<void> {
    host.disk = new Map(backup).set(ROWS.waiting(this.key.keyId), Uint8Array.of(0xf5));
    await this.start(host);
  }

  /** Separates these hosts from the others. Without hosts, it heals the partition. */
  partition(...hosts: readonly Host[]): void {
    for (const host of this.hosts) host.side = Number(hosts.includes(host));
    this.#peersChanged();
  }

  /**
   * @param isFaulty the requester skips its own checks, and keeps the signature to itself. It counts
   * as a signer only if `isFaulty` is `signer`.
   */
  async sign(
    host: Host,
    { message, claim, requestedBy: by }: Pick<CaSignRequest, 'message' | 'claim' | 'requestedBy'>,
    isFaulty: false | 'requester' | 'signer' = false,
  ): Promise<Uint8Array> {
    const { key } = this;
    const admit = async ({ authorities }: Host): Promise<Clearance> => {
      const clearance = await authorities.review({ key, message, claim, via: host.id, by });
      await clearance.record();
      return clearance;
    };
    const own = isFaulty ? undefined : await admit(host);
    const holders = key.parties.map(({ peerId }) => peerId);
    const isSigner = isFaulty !== 'requester' && holders.includes(host.id);
    const others = this.rng.shuffled(holders.filter((id) => !isSigner || id !== host.id));
    const cosigners: [PeerId, Clearance][] = [];
    let failure = new BzzzError('INSUFFICIENT_PARTIES', 'too few holders');
    while (cosigners.length + Number(isSigner) < key.threshold) {
      const peer = others.pop();
      if (peer === undefined) throw failure;
      try {
        cosigners.push([peer, await this.#call(host, peer, admit)]);
      } catch (error) {
        if (!(error instanceof BzzzError)) throw error;
        if (error.code !== 'PEER_UNREACHABLE') failure = error;
      }
    }
    const signature = (this.#options.sign ?? toySign)(message);
    this.onSigned(message, signature);
    await own?.signed(signature);
    const deliveries = (isFaulty ? [] : cosigners).map(([peer, clearance]) =>
      this.#call(host, peer, () => clearance.signed(signature)),
    );
    void Promise.allSettled(deliveries);
    return signature;
  }

  /** A new certificate in the toy format, valid for a week. */
  leaf(fields: Partial<Leaf> = {}, padding?: number): Leaf & { readonly message: Uint8Array } {
    const serial = (this.#serial++).toString(16);
    const validity = { from: this.now, until: this.now + 7 * DAY_MS };
    const names = [`h${serial}.lab`];
    const leaf: Leaf = { serial, subject: '', names, role: 'server', ...validity, ...fields };
    return { ...leaf, message: toyLeaf(leaf, padding) };
  }

  async issue(host: Host, leaf = this.leaf(), requestedBy = 'owner') {
    await host.ca.issue(leaf.message, { requestedBy, timeoutMs: 30_000 }, NEVER);
    return leaf;
  }

  revoke(host: Host, serials: readonly string[], requestedBy = 'owner') {
    return host.ca.revoke({ serials, caller: { requestedBy }, timeoutMs: 30_000 }, NEVER);
  }

  #peersOf(host: Host): Host[] {
    return this.hosts.filter((one) => one !== host && one.handlers && one.side === host.side);
  }

  #peersChanged(): void {
    for (const host of this.hosts) if (host.handlers) host.authorities.peersChanged();
  }

  async #call<T>(from: Host, peer: PeerId, work: (to: Host) => Promise<T>): Promise<T> {
    const { delayMs = 0 } = this.#options;
    const to = this.hosts.find(({ id }) => id === peer)!;
    const [sender, receiver] = [from.handlers, to.handlers];
    const travel = async (): Promise<void> => {
      if (delayMs > 0)
        await new Promise<void>((done) => this.time.at(this.rng.exponential(delayMs), done));
      const areAlive = sender && receiver && from.handlers === sender && to.handlers === receiver;
      if (!areAlive || from.side !== to.side)
        throw new BzzzError('PEER_UNREACHABLE', `${to.name} is unreachable`);
    };
    await travel();
    return work(to).finally(travel);
  }
}

/** Has the honest holders sign a list that none of them receives. */
export async function withhold(
  lab: Lab,
  host: Host,
  serials: readonly string[],
  from = lab.now,
  requestedBy = 'owner',
) {
  const content = nextList(host.lists, lab.key, from, serials);
  const message = host.ca.state.format.listMessage(content);
  const claim = claimCodec.encode({ kind: 'list', from, serials });
  await lab.run(lab.sign(host, { message, claim, requestedBy }, 'signer'));
  return { ...content, encoded: toySigned(message) };
}
