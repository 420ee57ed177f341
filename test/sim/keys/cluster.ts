/**
 * Runs the key adversary against complete signing services, with real signatures and real time. It
 * is much slower than the simulator, and covers what the simulator omits: every message that can
 * carry a certificate, the comparison of configurations before a reshare, `key resolve`, and
 * signing. A seed fixes the choices of the adversary and the operators, but not the timing.
 *
 * The two faulty hosts are a quorum of the key's original configuration (2-of-3), but not of its
 * current one (3-of-5).
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { ed25519 } from '@noble/curves/ed25519.js';
import type { PeerId, SessionId } from '../../../src/base/brands.ts';
import { equalBytes, utf8Bytes } from '../../../src/base/bytes.ts';
import { encode } from '../../../src/base/codec.ts';
import { toBzzzError } from '../../../src/base/errors.ts';
import type { Direct } from '../../../src/base/ports.ts';
import type { AgreedChange } from '../../../src/mpc/certificate/consents.ts';
import { keyStateWire } from '../../../src/mpc/changes/key-state-wire.ts';
import { CHANGE_TOPIC, encodeChanges } from '../../../src/mpc/changes/wire.ts';
import { keyConfigOf, sameKeyConfig, withKeyConfig } from '../../../src/mpc/key-config.ts';
import { pack } from '../../../src/mpc/protocols/dkg/machine/messages.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import type { PartyServiceDeps } from '../../../src/mpc/service/kinds.ts';
import type { KeyConfig } from '../../../src/mpc/types.ts';
import { forever, type TestNode, until } from '../../mpc/service/cluster.ts';
import {
  consented,
  converged,
  entryAt,
  idsOf,
  KeyFixture,
  key,
  sign,
} from '../../mpc/service/key-fixture.ts';
import { createRng, type Rng } from '../random.ts';
import type { SeedResult } from '../seeds.ts';
import { Violation } from '../violation.ts';

/** The messages that can carry a certificate. */
const CHANNELS = [
  'an unknown session',
  'a finished session',
  'a pull',
  'a state request',
  'a state response',
] as const;
type Channel = (typeof CHANNELS)[number];

export const NO_CLUSTER_STATS = { offers: 0, forks: 0, signatures: 0, refusals: 0 };
type Stats = typeof NO_CLUSTER_STATS;

const FAULTY = ['node1', 'node2'];
const UNKNOWN = '00'.repeat(32) as SessionId;
const TIMEOUT_MS = 60_000;

class Campaign {
  readonly stats = { ...NO_CLUSTER_STATS };
  readonly lines: string[] = [];
  readonly #rng: Rng;
  #scene!: KeyFixture;
  /** The configurations that operators agreed to, in order. The checks use this as ground truth. */
  readonly #agreed: KeyConfig[] = [];
  /** Every link (signed result of a key generation, refresh or reshare) so far, oldest first. */
  readonly #links: Uint8Array[] = [];
  /** The certificate that faulty hosts return to each requester. */
  readonly #responses = new Map<
    PeerId,
    { readonly channel: Channel; readonly certificate: Uint8Array }
  >();

  constructor(seed: number) {
    this.#rng = createRng(seed);
  }

  get #honest(): readonly TestNode[] {
    return this.#scene.nodes.filter(({ name }) => !FAULTY.includes(name));
  }

  get #faulty(): readonly TestNode[] {
    return this.#scene.nodes.filter(({ name }) => FAULTY.includes(name));
  }

  get #config(): KeyConfig {
    return this.#agreed.at(-1) as KeyConfig;
  }

  async run(): Promise<void> {
    const rng = this.#rng;
    let approves = true;
    this.#scene = await KeyFixture.start(
      5,
      {},
      {
        consents: () => approves,
        patchDeps: (name, deps) => (FAULTY.includes(name) ? this.#corrupt(deps) : deps),
      },
    );
    try {
      const [first] = this.#scene.nodes;
      this.#agreed.push(keyConfigOf(entryAt(first).key));
      this.#links.push(entryAt(first).linkBytes);
      const participants = idsOf(this.#scene.nodes);
      await first.party.changeKey({ key, threshold: 3, participants }, forever());
      this.#agreed.push(keyConfigOf(entryAt(first).key));
      await this.#settle(1);
      approves = false;
      await this.#tighten();
      for (const channel of rng.shuffled(CHANNELS)) {
        await this.#deliver(rng.pick(this.#honest), this.#forge(), channel);
        this.#checkConfig();
      }
      await this.#askForLooseRules();
      await this.#checkSigning();
      await this.#forkAndResolve();
      await this.#refresh();
      await this.#scene.restart(rng.pick(this.#honest));
      this.#checkConfig();
      await this.#checkSigning();
    } finally {
      await this.#scene.cluster.stop();
    }
  }

  /**
   * Makes a host faulty. It starts no comparisons, tells every peer that their states match, and
   * sends only the certificates that the adversary chose.
   */
  #corrupt(deps: PartyServiceDeps): PartyServiceDeps {
    const { direct } = deps;
    const handle: Direct['handle'] = (topic, handler) =>
      direct.handle(topic, async (from, body) => {
        const { channel, certificate } = this.#responses.get(from) ?? {};
        if (topic === TOPICS.keyState) {
          const { state } = keyStateWire.readRequest(body);
          const isLie = channel === 'a state response' && certificate !== undefined;
          return keyStateWire.response(isLie ? { state, certificate } : { state });
        }
        if (topic !== TOPICS.certificates) return handler(from, body);
        const certificates = channel === 'a pull' && certificate !== undefined ? [certificate] : [];
        return wire.certsResponse({ certificates, retirements: [], more: false });
      });
    // The host's own comparisons are answered locally. Only the adversary's requests are sent.
    const request: Direct['request'] = async (to, topic, body, ...rest) => {
      const state = topic === TOPICS.keyState ? keyStateWire.readRequest(body).state : undefined;
      return state === undefined || state.config === UNKNOWN
        ? direct.request(to, topic, body, ...rest)
        : keyStateWire.response({ state });
    };
    return {
      ...deps,
      direct: new Proxy(direct, {
        get(target, name: keyof Direct) {
          if (name === 'request') return request;
          const member = name === 'handle' ? handle : target[name];
          return typeof member === 'function' ? member.bind(target) : member;
        },
      }),
    };
  }

  async #settle(epoch: number): Promise<void> {
    await converged(this.#honest, epoch);
    const { linkBytes } = entryAt(this.#scene.nodes[0]);
    if (!this.#links.some((link) => equalBytes(link, linkBytes))) this.#links.push(linkBytes);
    const hasShare = ({ party }: TestNode): boolean =>
      party.key(key).epoch === epoch && party.key(key).status === 'active';
    await until('all hosts have their shares', () => this.#scene.nodes.every(hasShare));
    this.#checkConfig();
  }

  /** The three honest operators add a limit on the message size. */
  async #tighten(): Promise<void> {
    const limits = { messageBytes: 8 + this.#rng.below(8) };
    this.lines.push(`the operators allow ${limits.messageBytes} bytes`);
    const request = { key, limits, timeoutMs: TIMEOUT_MS };
    await Promise.all(this.#honest.map(({ party }) => party.changeRules(request, forever())));
    this.#agreed.push({ ...this.#config, limits });
    await this.#settle(1);
  }

  async #refresh(): Promise<void> {
    const proposer = this.#rng.pick(this.#honest);
    const { epoch } = entryAt(proposer).key;
    this.lines.push(`${proposer.name} refreshes the key`);
    await proposer.party.changeKey({ key, timeoutMs: TIMEOUT_MS }, forever());
    await this.#settle(epoch + 1);
  }

  /**
   * Builds the change after `number` earlier ones, with consents from the faulty hosts and
   * `others`.
   */
  #change(
    number: number,
    before: KeyConfig,
    after: KeyConfig,
    ...others: TestNode[]
  ): AgreedChange {
    const { key: info } = entryAt(this.#scene.nodes[0]);
    return consented(withKeyConfig(info, before), number, after, [...this.#faulty, ...others]);
  }

  /**
   * Builds a certificate with the genuine links and a prefix of the genuine changes, followed by
   * changes that only the faulty hosts signed.
   */
  #forge(): Uint8Array {
    const rng = this.#rng;
    const kept = rng.pick([0, 0, 1, 2]);
    const changes = entryAt(this.#scene.nodes[0]).state.changes.slice(0, kept);
    const { limits: _limits, ...loose } = this.#config;
    let before = this.#agreed[kept] as KeyConfig;
    for (let left = rng.pick([0, 1, 3, 4]); left > 0; left--) {
      const after = left === 1 ? loose : { ...before, limits: { perMinute: 100 + left } };
      changes.push(this.#change(changes.length, before, after));
      before = after;
    }
    this.lines.push(`the adversary keeps ${kept} changes and adds ${changes.length - kept}`);
    return encode({ v: 3, links: this.#links, changes });
  }

  /** Has a faulty host deliver a certificate, and waits until the keyring has processed it. */
  async #deliver(to: TestNode, certificate: Uint8Array, channel: Channel): Promise<void> {
    const from = this.#rng.pick(this.#faulty);
    this.lines.push(`${from.name} sends ${to.name} a certificate in ${channel}`);
    this.stats.offers++;
    // Restart the host, because a session that is still in memory would consume the message.
    if (channel === 'a finished session') await this.#scene.restart(to);
    const { keyring } = to.deps;
    const { add, addEpoch } = keyring;
    let hasArrived = false;
    const watch = <T>(bytes: Uint8Array, call: Promise<T>): Promise<T> =>
      call.finally(() => {
        hasArrived ||= equalBytes(bytes, certificate);
      });
    keyring.add = (bytes, source) => watch(bytes, add.call(keyring, bytes, source));
    keyring.addEpoch = (id, bytes, agreed) =>
      watch(bytes, addEpoch.call(keyring, id, bytes, agreed));
    this.#responses.set(to.peerId, { channel, certificate });
    // Retry, because a host starts no pull while an earlier one from that peer is running.
    for (let tries = 0; !hasArrived; tries++) {
      if (tries === 300) throw new Violation('LIVENESS', `no certificate arrives in ${channel}`);
      await this.#provoke(from, to, certificate, channel);
      if (!hasArrived) await sleep(100);
    }
    this.#responses.delete(to.peerId);
    Object.assign(keyring, { add, addEpoch });
  }

  async #provoke(
    from: TestNode,
    to: TestNode,
    certificate: Uint8Array,
    channel: Channel,
  ): Promise<void> {
    const { keyId, sid } = entryAt(to).key;
    const request = (...message: [Parameters<Direct['request']>[1], Uint8Array]) =>
      from.deps.direct.request(to.peerId, ...message);
    if (channel === 'a state request') {
      const state = { config: UNKNOWN, link: sid };
      await request(TOPICS.keyState, keyStateWire.request({ keyId, state, certificate }));
    } else if (channel === 'a state response') {
      // `key trust` first compares with every peer, and then fails because none has this hash.
      const error = await failureOf(to.party.trustKey({ key, configHash: UNKNOWN }));
      if (error !== 'NOT_FOUND') throw new Violation('ANSWER', `key trust ended with ${error}`);
    } else if (channel === 'a pull') {
      to.party.peerConnected(from.peerId);
    } else {
      const session = channel === 'a finished session' ? sid : UNKNOWN;
      await request(TOPICS.message, wire.message(session, pack('certificate', certificate)));
    }
  }

  /** The faulty hosts propose a change with their own two consents, each sent twice. */
  async #askForLooseRules(): Promise<void> {
    const { limits: _limits, ...loose } = this.#config;
    const { body, consents } = this.#change(this.#agreed.length - 1, this.#config, loose);
    const message = encodeChanges([{ body, consents: [...consents, ...consents], denials: [] }]);
    this.lines.push('the adversary asks for loose rules');
    for (const { peerId } of this.#honest) {
      await this.#rng.pick(this.#faulty).deps.direct.request(peerId, CHANGE_TOPIC, message);
    }
  }

  /** Two honest operators consent to competing changes, and the faulty hosts consent to both. */
  async #forkAndResolve(): Promise<void> {
    const rng = this.#rng;
    const [winner, loser] = rng.shuffled(this.#honest) as [TestNode, TestNode];
    const before = this.#config;
    const number = this.#agreed.length - 1;
    const rate = (perMinute: number): KeyConfig => ({
      ...before,
      limits: { ...before.limits, perMinute },
    });
    // A host ignores the changes in a message for a session that it knows.
    const channels = CHANNELS.filter((channel) => channel !== 'a finished session');
    // Without the partition, the others might learn the loser's change first.
    const others = this.#honest.filter((node) => node !== loser);
    const partition = (isApart: boolean): void => {
      for (const { peerId } of others) this.#scene.cluster.net.cut(loser.peerId, peerId, isApart);
    };
    partition(true);
    for (const [node, config] of [
      [loser, rate(50)],
      [winner, rate(60)],
    ] as const) {
      const changes = [this.#change(number, before, config, node)];
      await this.#deliver(node, encode({ v: 3, links: this.#links, changes }), rng.pick(channels));
      if (!sameKeyConfig(entryAt(node).key, config)) {
        throw new Violation('LIVENESS', `${node.name} ignored an agreed change`);
      }
    }
    await converged(others);
    partition(false);
    this.stats.forks++;

    const proposer = rng.pick(this.#honest);
    const error = await failureOf(
      proposer.party.changeKey({ key, timeoutMs: TIMEOUT_MS }, forever()),
    );
    this.lines.push(`a refresh by ${proposer.name} during the fork ends with ${error}`);
    if (error === undefined || this.#scene.nodes.some((node) => entryAt(node).key.epoch > 1)) {
      throw new Violation('DEALING', 'hosts with different configurations completed a refresh');
    }
    await this.#checkSigning();

    this.lines.push(`the operators resolve the fork with ${winner.name}`);
    for (const { party } of rng.shuffled(this.#honest)) {
      await party.resolveKey({ key, with: winner.peerId });
    }
    this.#agreed.push(rate(60), rate(60));
    await this.#settle(1);
  }

  #checkConfig(): void {
    for (const node of this.#honest) {
      const entry = entryAt(node);
      if (entry.changeCount === this.#agreed.length - 1 && sameKeyConfig(entry.key, this.#config))
        continue;
      throw new Violation(
        'ROLLBACK',
        `${node.name} has a configuration that the operators did not agree to`,
      );
    }
  }

  /**
   * Checks that an honest host gets a valid signature, and that a faulty one cannot bypass the
   * rules.
   */
  async #checkSigning(): Promise<void> {
    const requester = this.#rng.pick(this.#honest);
    const text = `ok ${this.stats.signatures++}`;
    const { signature } = await sign(requester, text);
    const { groupKey } = entryAt(requester).key;
    if (!ed25519.verify(Buffer.from(signature, 'hex'), utf8Bytes(text), groupKey)) {
      throw new Violation('SPLIT', 'a signature does not verify');
    }
    // The faulty hosts drop the limit from their own state, so only honest holders can refuse.
    const entries = this.#faulty.map(entryAt);
    for (const entry of entries) Object.assign(entry.key, { limits: undefined });
    const error = await failureOf(
      sign(this.#rng.pick(this.#faulty), 'longer than the rules allow'),
    );
    for (const { key: info, state } of entries)
      Object.assign(info, { limits: state.config.limits });
    if (error === undefined) throw new Violation('ROLLBACK', 'holders signed against the rules');
    this.lines.push(`a request against the rules ends with ${error}`);
    this.stats.refusals++;
  }
}

/** Returns the error code of a call, or undefined if it succeeds. */
const failureOf = (call: Promise<unknown>): Promise<string | undefined> =>
  call.then(
    () => undefined,
    (error: unknown) => toBzzzError(error).code,
  );

export async function runClusterSeed(seed: number): Promise<SeedResult<Stats>> {
  const campaign = new Campaign(seed);
  const violation = await campaign.run().then(
    () => undefined,
    (error: unknown) =>
      error instanceof Violation ? error : new Violation('LIVENESS', String(error)),
  );
  const { stats, lines } = campaign;
  return { seed, violation, events: lines.length, ms: 0, stats, lines };
}
