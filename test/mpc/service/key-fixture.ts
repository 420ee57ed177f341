/** Test fixture: a cluster with one key named `release`, and helpers that play a faulty holder. */

import type { SessionId } from '../../../src/base/brands.ts';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { createChange, signConsent } from '../../../src/mpc/certificate/consents.ts';
import { keyConfigOf } from '../../../src/mpc/key-config.ts';
import type { KeyEntry } from '../../../src/mpc/keys/keyring.ts';
import { pack, unpack } from '../../../src/mpc/protocols/dkg/machine/messages.ts';
import { isChannelFrame } from '../../../src/mpc/runtime/channel-wire.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import type { KeyConfig, KeyInfo } from '../../../src/mpc/types.ts';
import {
  type ClusterOptions,
  clusterId,
  forever,
  keyEverywhere,
  TestCluster,
  type TestNode,
  until,
} from './cluster.ts';

export const key = 'release';
export const idsOf = (nodes: readonly TestNode[]) => nodes.map(({ peerId }) => peerId);
export const entryAt = ({ deps }: TestNode): KeyEntry => deps.keyring.get(key);

type Five = [TestNode, TestNode, TestNode, TestNode, TestNode];

export class KeyFixture {
  readonly cluster: TestCluster;
  readonly nodes: Five;

  private constructor(cluster: TestCluster) {
    this.cluster = cluster;
    this.nodes = cluster.nodes as Five;
  }

  /** Starts `count` hosts, of which the first three hold a 2-of-3 key. */
  static async start(
    count: number,
    rules: object = {},
    setup?: ClusterOptions,
  ): Promise<KeyFixture> {
    const cluster = await TestCluster.start(count, setup);
    const participants = idsOf(cluster.nodes.slice(0, 3));
    const request = { name: key, suite: 'ed25519', threshold: 2, participants, ...rules };
    await cluster.node(0).party.createKey(request, forever());
    await keyEverywhere(cluster);
    return new KeyFixture(cluster);
  }

  /** Makes `faulty` withhold its statements and any certificate that it assembles. */
  withhold({ peerId }: TestNode): void {
    this.cluster.net.tamper = ({ from, to, topic, body }) => {
      if (from !== peerId) return 'pass';
      if (to === undefined) return 'drop';
      if (topic !== TOPICS.message) return 'pass';
      const { envelope } = wire.readMessage(body);
      if (isChannelFrame(envelope)) return 'pass';
      const { kind } = unpack(envelope);
      return kind === 'statement' || kind === 'certificate' ? 'drop' : 'pass';
    };
  }

  /**
   * Runs a session in which `faulty` withholds the last statement. Kills that host as soon as it
   * has the complete link, which nobody else has, and returns the link.
   */
  async withheldLink(faulty: TestNode, begin: () => Promise<unknown>): Promise<Uint8Array> {
    this.withhold(faulty);
    const link = Promise.withResolvers<Uint8Array>();
    faulty.deps.keyring.addEpoch = (_keyId, bytes) => {
      link.resolve(bytes);
      return new Promise(() => {});
    };
    // The request must fail. Only the honest hosts' resulting state matters.
    begin().catch(() => {});
    const bytes = await link.promise;
    await this.cluster.kill(faulty);
    this.cluster.net.tamper = () => 'pass';
    return bytes;
  }

  async restart(...nodes: readonly TestNode[]): Promise<void> {
    for (const node of nodes) {
      await this.cluster.kill(node);
      await this.cluster.boot(node);
    }
  }
}

/** Sends a certificate in a session message and waits until the receiver has handled it. */
export const send = (from: TestNode, to: TestNode, certificate: Uint8Array): Promise<unknown> =>
  from.deps.direct.request(
    to.peerId,
    TOPICS.message,
    wire.message('00'.repeat(32) as SessionId, pack('certificate', certificate)),
  );

/** Builds a key change with fresh consents signed by these hosts. */
export function consented(
  before: KeyInfo,
  number: number,
  config: KeyConfig | null,
  by: readonly TestNode[],
) {
  const { id, body } = createChange(before, number, config);
  const consents = by.map(({ signer }) => signConsent(id, Date.now(), clusterId, signer).envelope);
  return { body, consents };
}

export const sign = ({ party }: TestNode, text: string) =>
  party.sign({ key, message: utf8Bytes(text), fresh: true, timeoutMs: 20_000 }, forever());

/** Waits until the hosts agree on the configuration and on a link of at least `epoch`. */
export const converged = (nodes: readonly TestNode[], epoch = 0): Promise<void> =>
  until('the hosts agree', () => {
    const entries = nodes.map(entryAt);
    const states = new Set(entries.map((entry) => entry.configHash + entry.key.sid));
    return states.size === 1 && entries.every((entry) => entry.key.epoch >= epoch);
  });

/** Gives the key a rule that only stored keys have, as holders that still accept it would. */
export async function addRemovedRule(
  holders: readonly [TestNode, ...TestNode[]],
  rule: Partial<Pick<KeyConfig, 'policy' | 'limits'>>,
): Promise<void> {
  const changesOf = ({ party }: TestNode) => party.kinds.dkg.context.changes;
  const [first, ...others] = holders;
  const entry = entryAt(first);
  const id = await changesOf(first).propose(entry, { ...keyConfigOf(entry.key), ...rule });
  for (const node of others) {
    await until('the change arrives', () => changesOf(node).find(id) !== undefined);
    await changesOf(node).approve(id);
  }
  await until('the change is done', () =>
    holders.every((node) => entryAt(node).changeCount > entry.changeCount),
  );
}
