/**
 * Complete signing services with users who own prefixes. The first host is compromised: it can
 * propose anything, replay the requests that it has seen, and forget what it has signed.
 */
import { onTestFinished } from 'vitest';
import { nextList } from '../../../src/access/list.ts';
import { creationHash, signStatement } from '../../../src/access/statements.ts';
import { sha256, utf8Bytes } from '../../../src/base/bytes.ts';
import type { OwnedKeyRequest } from '../../../src/mpc/api/requests.ts';
import { withFlag } from '../../../src/mpc/proposal.ts';
import { unpack } from '../../../src/mpc/protocols/dkg/machine/messages.ts';
import { completeRequest } from '../../../src/mpc/protocols/dkg/ownership.ts';
import { planKey } from '../../../src/mpc/protocols/dkg/plan-key.ts';
import { signPlan } from '../../../src/mpc/runtime/plan.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import type { KeygenProposal } from '../../../src/mpc/types.ts';
import { admin, firstList, loginKeyOf, signedBy, user } from '../../access/support.ts';
import { evidenceFor } from '../../mpc/policy/evidence.ts';
import {
  clusterId,
  forever,
  restoreDisk,
  TestCluster,
  type TestNode,
  until,
} from '../../mpc/service/cluster.ts';
import { listsOf, plan, propose, withAccessLists } from '../../mpc/service/users-fixture.ts';

const PREFIX = 'customer-';

const usersWith = (owner: string) => [
  admin('root'),
  user('other', { may: ['keys:other-'] }),
  user(owner, { may: [`keys:${PREFIX}`] }),
];

interface Forgery {
  readonly proposal?: (honest: KeygenProposal) => KeygenProposal;
  readonly signer?: string;
  readonly statement?: (world: World) => object;
  readonly hasNoEvidence?: true;
}

const setting = (fields: Partial<KeygenProposal>): Forgery => ({
  proposal: (honest) => ({ ...honest, ...fields }),
});

/** The ways in which the compromised host departs from a genuine request. */
export const FORGERIES: Readonly<Record<string, Forgery>> = {
  'omits the signed request': { hasNoEvidence: true },
  'creates an ordinary key': { proposal: ({ owner: _, guard: __, ...rest }) => rest },
  'imports a private key': { proposal: (honest) => withFlag(honest, 'dealt') },
  'drops a holder': {
    proposal: (honest) => {
      const dropped = honest.parties.find(({ peerId }) => peerId !== honest.proposer);
      const kept = honest.parties.filter((one) => one !== dropped);
      const parties = kept.map((one, i) => ({ ...one, index: i + 1 }));
      return { ...honest, parties, requesters: parties.map(({ peerId }) => peerId) };
    },
  },
  'becomes the only requester': { proposal: (one) => ({ ...one, requesters: [one.proposer] }) },
  'shortens the prefix': { proposal: (one) => ({ ...one, owner: { ...one.owner!, prefix: 'c' } }) },
  'changes the name': setting({ name: `${PREFIX}planted` }),
  'changes the suite': setting({ suite: 'ristretto255' }),
  'makes its own share necessary': setting({ threshold: 3 }),
  'requires approvals': setting({ guard: { approvals: 1 } }),
  'changes the policy': setting({ policy: 'approve' }),
  'adds a limit': setting({ limits: { perMinute: 1 } }),
  'adds a rule': setting({ allow: [{ form: 'ssh-login', limits: [] }] }),
  "uses another program's request": { signer: 'other' },
  "uses an administrator's request": { signer: 'root' },
  'uses an expired request': { statement: () => ({ expires: Date.now() - 3_600_000 }) },
  "uses another host's request": { statement: ({ honest }) => ({ via: honest[0]!.peerId }) },
};

export class World {
  /** The user who has the prefix now. */
  owner = 'shop';
  readonly cluster: TestCluster;
  readonly #lists = [firstList(usersWith(this.owner))];

  private constructor(cluster: TestCluster) {
    this.cluster = cluster;
  }

  static async start(hosts: number): Promise<World> {
    const disks = new Map<string, Map<string, Uint8Array>>();
    const cluster = await TestCluster.start(hosts, {
      patchDeps(name, deps) {
        disks.set(name, disks.get(name) ?? new Map());
        return withAccessLists(deps, disks.get(name));
      },
    });
    onTestFinished(() => cluster.stop());
    const world = new World(cluster);
    for (const node of cluster.nodes) listsOf(node).start();
    for (const node of cluster.nodes) await listsOf(node).install(world.#lists[0]!);
    return world;
  }

  get faulty(): TestNode {
    return this.cluster.node(0);
  }

  get members(): readonly TestNode[] {
    return this.cluster.nodes.filter(({ peerId }) => !this.cluster.removed.has(peerId));
  }

  get honest(): readonly TestNode[] {
    return this.members.slice(1);
  }

  #request(via: TestNode, options: OwnedKeyRequest, signer = this.owner, change = {}) {
    const expires = Date.now() + 60_000;
    const body = { options: JSON.stringify(options), via: via.peerId, expires, ...change };
    return { body, signed: signStatement('creation', body, loginKeyOf(signer, Date.now())) };
  }

  create(via: TestNode, options: OwnedKeyRequest, signal = forever()) {
    return via.party.createOwnedKey(options, this.#request(via, options).signed, signal);
  }

  /** A user's request to sign with the name, which the host `via` applies to `key`. */
  call(via: TestNode, name: string, signer = this.owner, key = name) {
    const message = utf8Bytes(`${Math.random()}`);
    const subject = { action: 'sign', key: name, messageHash: sha256(message) } as const;
    const signed = { subject, via: via.peerId, user: signer, wallMs: Date.now() };
    const evidence = evidenceFor({ ...signed, key: via.deps.keyring.get(key).key });
    return { key, message, fresh: false, ...evidence };
  }

  /** Returns the honest holders' responses when the compromised host forwards that request. */
  misuse(name: string, signer: string, key = name) {
    const { body } = plan(this.faulty, this.call(this.faulty, name, signer, key));
    const holders = this.#honestAmong(this.faulty.deps.keyring.get(key).key);
    return Promise.all(holders.map((node) => propose(this.faulty, node, body)));
  }

  #honestAmong({ parties }: Pick<KeygenProposal, 'parties'>): readonly TestNode[] {
    return this.honest.filter((node) => parties.some(({ peerId }) => peerId === node.peerId));
  }

  /** Returns the honest holders' responses to a proposal of the compromised host. */
  forge(options: OwnedKeyRequest, forgery: Forgery) {
    const { faulty } = this;
    const { deps, party } = faulty;
    const { signer = this.owner, proposal: change = (same) => same } = forgery;
    const { body, signed } = this.#request(faulty, options, signer, forgery.statement?.(this));
    const owner = { prefix: PREFIX, user: signer, request: creationHash(clusterId, body) };
    const { request } = completeRequest(options, deps.roster());
    const honest = planKey(request, () => false, party.kinds.dkg.context.options, deps, owner);
    const proposal = change(honest.signed.proposal);
    const frame = {
      ...signPlan(proposal, proposal.parties, deps).body,
      ...(!forgery.hasNoEvidence && { evidence: { request: signed, approvals: [] } }),
    };
    return Promise.all(this.#honestAmong(proposal).map((node) => propose(faulty, node, frame)));
  }

  /** The compromised host completes a key in secret, and tells the others that it has aborted. */
  async completeInSecret(options: OwnedKeyRequest): Promise<Uint8Array> {
    const { faulty, cluster } = this;
    const before = new Map(faulty.disk);
    cluster.net.tamper = ({ from, to, topic, body }) => {
      if (to === faulty.peerId && topic !== TOPICS.message && topic.startsWith('mpc/'))
        return 'drop';
      if (from !== faulty.peerId || topic === TOPICS.propose) return 'pass';
      if (topic !== TOPICS.message) return topic.startsWith('mpc/') ? 'drop' : 'pass';
      const { kind } = unpack(wire.readMessage(body).envelope);
      return kind === 'statement' || kind === 'certificate' ? 'drop' : 'pass';
    };
    const { keyId } = await this.create(faulty, options);
    const { certificate, key } = faulty.deps.keyring.get(keyId);
    await this.restart(faulty, () => {
      restoreDisk(faulty, before);
      cluster.net.tamper = () => 'pass';
    });
    await until('the holders have aborted', () =>
      this.#honestAmong(key).every(({ deps }) => deps.sessions.refusals.has(key.sid)),
    );
    return certificate;
  }

  /** Adds an honest host. */
  async join(): Promise<TestNode> {
    const node = await this.cluster.admit();
    await this.cluster.boot(node);
    listsOf(node).start();
    await listsOf(node).install(this.#lists[0]!);
    for (const list of this.#lists.slice(1)) await listsOf(node).submit(list);
    return node;
  }

  /**
   * Interrupts a creation after every holder except `silent` has confirmed. The disk of that holder
   * hangs until it restarts.
   */
  async interrupt(via: TestNode, options: OwnedKeyRequest, silent: TestNode): Promise<string> {
    silent.deps.keystore.putPending = () => new Promise(() => {});
    const client = new AbortController();
    const running = this.create(via, options, client.signal).catch(() => {});
    const holders = this.members.filter(
      (node) => node !== silent && (options.participants?.includes(node.peerId) ?? true),
    );
    const sessions = () =>
      holders.map(({ party }) => party.keys().find(({ name }) => name === options.name)?.sessionId);
    await until('the others have confirmed', () => sessions().every(Boolean));
    const [sid] = sessions();
    client.abort();
    await running;
    await until('it has ended', () => holders.every(({ party }) => party.runningSessions === 0));
    return sid!;
  }

  async remove(node: TestNode): Promise<void> {
    if (node.up) await this.cluster.kill(node);
    await listsOf(node).stop();
    this.cluster.remove(node);
  }

  async restart(node: TestNode, meanwhile?: () => void): Promise<void> {
    await this.cluster.kill(node);
    await listsOf(node).stop();
    meanwhile?.();
    await this.cluster.boot(node);
    listsOf(node).start();
  }

  /** Gives the prefix to a new user, and removes the old one. */
  async handOver(owner: string): Promise<void> {
    const list = signedBy(nextList([this.#lists.at(-1)!], { users: usersWith(owner) }), 'root');
    this.#lists.push(list);
    for (const node of this.members) await listsOf(node).submit(list);
    this.owner = owner;
  }
}
