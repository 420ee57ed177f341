/**
 * Test harness: a cluster of party services (the threshold-signing service of one host) in one
 * process. It uses real ciphersuites and signatures, with an in-memory network, DHT and disks.
 */

import type { ClusterId, Epoch, PeerId, Term } from '../../../src/base/brands.ts';
import type { Clock, KeyValue, Logger, Signer } from '../../../src/base/ports.ts';
import { Keyring } from '../../../src/mpc/keys/keyring.ts';
import { Keystore } from '../../../src/mpc/keys/keystore.ts';
import { StoppedKeys } from '../../../src/mpc/keys/stopped-keys.ts';
import type { PolicyHook } from '../../../src/mpc/policy/policy-program.ts';
import { type AnnouncedParty, createPool } from '../../../src/mpc/pool.ts';
import { Protection } from '../../../src/mpc/protection/protection.ts';
import { ageSealer } from '../../../src/mpc/protection/seal.ts';
import type { ProtocolContext } from '../../../src/mpc/protocols/context.ts';
import { ResultOutbox } from '../../../src/mpc/protocols/sign/outbox.ts';
import type { SessionKind } from '../../../src/mpc/runtime/kind.ts';
import type { PartyOptions, RecordsPort } from '../../../src/mpc/runtime/ports.ts';
import { TOPICS } from '../../../src/mpc/runtime/wire.ts';
import type { PartyServiceDeps } from '../../../src/mpc/service/kinds.ts';
import { Party } from '../../../src/mpc/service/party.ts';
import { SessionStore } from '../../../src/mpc/sessions/store.ts';
import type { PartySettings } from '../../../src/mpc/settings.ts';
import type { Member, Role, RosterView } from '../../../src/roster/types.ts';
import { nextTurn } from '../../../src/system/system.ts';
import { SUITE_TABLE } from '../../../src/threshold/suites/index.ts';
import type { Suites } from '../../../src/threshold/types.ts';
import { MemoryNet } from '../../support/memory-net.ts';
import { MemorySpools } from '../../support/memory-spool.ts';
import { testSettings } from '../../support/settings.ts';
import { steadyClock } from '../../support/steady-clock.ts';
import { memoryKeyValue, NO_PACKS, testRandom, testSigner } from '../../support/world.ts';

export const clusterId = 'c1'.repeat(32) as ClusterId;

/** A clock that counts its pending timers, to detect leaks. */
export interface CountingClock extends Clock {
  readonly running: () => number;
}

export function countingClock(): CountingClock {
  let running = 0;
  return {
    wallMs: () => Date.now(),
    now: steadyClock.now,
    after(ms, fn) {
      let open = true;
      running++;
      const done = (): void => {
        if (open) running--;
        open = false;
      };
      const cancel = steadyClock.after(ms, () => {
        done();
        fn();
      });
      return () => {
        done();
        cancel();
      };
    },
    running: () => running,
  };
}

export interface TestNode {
  readonly name: string;
  readonly peerId: PeerId;
  readonly signer: Signer;
  readonly role: Role;
  /** True for a clone that runs alongside another process with the same identity. */
  readonly isClone: boolean;
  /** Survives restarts. */
  readonly disk: Map<string, Uint8Array>;
  readonly clock: CountingClock;
  readonly log: string[];
  readonly events: { readonly kind: string; readonly data: Readonly<Record<string, unknown>> }[];
  party: Party;
  deps: PartyServiceDeps;
  boot: number;
  up: boolean;
}

/** An in-memory fake of the DHT, shared by all nodes. */
export class SharedRecords {
  readonly byAddress = new Map<string, Map<string, Uint8Array>>();
  readonly published: { readonly by: string; readonly address: string; readonly role: string }[] =
    [];
  /** False for a cluster that has more members than replicas. */
  reachesAllMembers = true;
  /** The addresses that nodes looked up on the network. */
  readonly lookups: string[] = [];
  /** Awaited before a node reads its local store. Simulates a slow disk. */
  beforeLocalRead: (node: string) => Promise<void> = () => Promise.resolve();
  /** Awaited before a node searches the network. */
  beforeLookup: () => Promise<void> = () => Promise.resolve();
  /** Awaited before a node publishes. Simulates a slow network. */
  beforePublish: (node: string) => Promise<void> = () => Promise.resolve();

  port(node: string): RecordsPort {
    const local = new Map<string, Uint8Array[]>();
    const publish = async (address: string, bytes: Uint8Array, role: string): Promise<void> => {
      await this.beforePublish(node);
      this.published.push({ by: node, address, role });
      const all = this.byAddress.get(address) ?? new Map<string, Uint8Array>();
      all.set(Buffer.from(bytes).toString('hex'), bytes);
      this.byAddress.set(address, all);
      local.set(address, [...(local.get(address) ?? []), bytes]);
    };
    return {
      publish,
      complete: (address, bytes) => publish(address, bytes, 'author'),
      packs: NO_PACKS,
      reachesAllMembers: () => this.reachesAllMembers,
      keep: async (address, bytes) => {
        const shareStatus = local.get(address) ?? [];
        if (shareStatus.length === 0) await publish(address, bytes, 'witness');
        return shareStatus;
      },
      candidates: async (address, where) => {
        if (where === 'anywhere') {
          this.lookups.push(address);
          await this.beforeLookup();
          return [...(this.byAddress.get(address)?.values() ?? [])];
        }
        const found = local.get(address) ?? [];
        await this.beforeLocalRead(node);
        return found;
      },
    };
  }
}

/** Restores a node's disk from a backup. The node must be down. */
export function restoreDisk({ disk }: TestNode, backup: ReadonlyMap<string, Uint8Array>): void {
  disk.clear();
  for (const [key, value] of backup) disk.set(key, value);
}

export interface ClusterOptions {
  readonly roles?: readonly Role[];
  readonly settings?: Partial<PartySettings>;
  readonly options?: Partial<PartyOptions>;
  /** Returns each node's policy program. */
  readonly judge?: (name: string) => PolicyHook;
  /** Whether a node's operator consents to key changes. By default all do. */
  readonly consents?: (name: string) => boolean;
  /** Modifies a node's dependencies, for example to make it misbehave. */
  readonly patchDeps?: (
    name: string,
    deps: PartyServiceDeps,
  ) => PartyServiceDeps | Promise<PartyServiceDeps>;
  /** Each node's spool capacity for messages above 1 MiB. */
  readonly spoolBytes?: number;
  /** Replaces the real ciphersuites. */
  readonly suites?: Suites;
  /** Constructs additional protocols for each node. */
  readonly kinds?: (context: ProtocolContext) => readonly SessionKind[];
  /** Wraps a node's key-value store, for example to inject disk failures. */
  readonly kv?: (name: string, inner: KeyValue) => KeyValue;
}

export class TestCluster {
  readonly net = new MemoryNet();
  readonly records = new SharedRecords();
  readonly spools = new MemorySpools((peer) =>
    this.nodes.some((one) => one.peerId === peer && one.up),
  );
  readonly nodes: TestNode[] = [];
  readonly #setup: ClusterOptions;
  #processes = 0;
  isRollbackPending = false;
  /** Hosts that have been removed from the roster. */
  readonly removed = new Set<PeerId>();
  /** Setting this hardens the cluster. */
  endorsedHosts: ReadonlySet<PeerId> | undefined;
  readonly unavailable = new Map<PeerId, Partial<AnnouncedParty>>();
  /** If set, every node reports this discovery failure. */
  discoveryError: string | undefined;
  /** Hosts that announce themselves as not ready. */
  readonly unready = new Set<PeerId>();
  /** Hosts that outlier detection reports as slow, and those that it wants probed. */
  readonly slow = new Set<PeerId>();
  readonly probes = new Set<PeerId>();
  /** Hosts that announce no tags, like those of the previous release. */
  readonly untagged = new Set<PeerId>();
  /** Called when a node learns a member's addresses from a token. */
  sighted: (by: PeerId, peer: PeerId, addresses: readonly string[]) => void = () => {};

  constructor(setup: ClusterOptions = {}) {
    this.#setup = setup;
  }

  static async start(count: number, setup: ClusterOptions = {}): Promise<TestCluster> {
    const cluster = new TestCluster(setup);
    for (let i = 0; i < count; i++) await cluster.admit();
    for (const node of cluster.nodes) await cluster.boot(node);
    return cluster;
  }

  /** Adds a member without starting it. */
  async admit(): Promise<TestNode> {
    const i = this.nodes.length;
    const name = `node${i}`;
    const signer = await testSigner(name);
    this.nodes.push({
      name,
      peerId: signer.peerId,
      signer,
      role: this.#setup.roles?.[i] ?? 'persistent',
      isClone: false,
      disk: new Map(),
      clock: countingClock(),
      log: [],
      events: [],
      boot: 0,
      up: false,
    } as unknown as TestNode);
    return this.node(i);
  }

  node(i: number): TestNode {
    const node = this.nodes[i];
    if (node === undefined) throw new Error(`no node ${i}`);
    return node;
  }

  roster(): RosterView {
    const members = new Map(
      this.nodes.map(({ peerId, role }): [PeerId, Member] => [
        peerId,
        { peerId, role, voter: false, noVoter: false, since: 0 as Epoch },
      ]),
    );
    const formerMembers = new Map([...members].filter(([peer]) => this.removed.has(peer)));
    for (const peer of this.removed) members.delete(peer);
    return {
      clusterId,
      clusterName: 'lab',
      tag: 'lab',
      founder: this.node(0).peerId,
      epoch: (1 + this.removed.size) as Epoch,
      term: 0 as Term,
      head: new Uint8Array(32),
      members,
      voters: this.isRollbackPending ? [] : [this.node(0).peerId],
      recoveries: [],
      formerMembers,
      ...(this.endorsedHosts && { hardenedAt: 1 as Epoch, endorsedHosts: this.endorsedHosts }),
      statusOf: (peer) =>
        members.has(peer) ? 'member' : formerMembers.has(peer) ? 'removed' : 'stranger',
    };
  }

  /** Starts a node from the contents of its disk. */
  async boot(node: TestNode): Promise<void> {
    node.boot++;
    this.#processes++;
    const { name, signer, clock, peerId } = node;
    const inner = memoryKeyValue(node.disk);
    const kv = this.#setup.kv?.(name, inner) ?? inner;
    // Give every process its own random stream, even if a boot counter is rolled back.
    const random = testRandom(`${name} process ${this.#processes}`);
    const logger = recordingLogger(node.log);
    const { direct, gossip } = node.isClone ? this.net.joinTwin(peerId) : this.net.join(peerId);
    const key = new Uint8Array(32).fill(7);
    const source = {
      kind: 'file' as const,
      path: 'memory',
      read: async () => [new Uint8Array(key)],
    };
    const keystore = await Keystore.open({
      kv: kv.sub('shares'),
      clusterId,
      self: peerId,
      random,
      source,
    });
    const sealer = ageSealer;
    const protection = await Protection.open({
      store: kv,
      keystore,
      sealer,
      clusterId,
      self: peerId,
      clock,
      log: logger,
    });
    const deps: PartyServiceDeps = {
      roster: () => this.roster(),
      direct,
      gossip,
      clock,
      random,
      signer,
      log: logger,
      pool: createPool(
        {
          parties: () => this.announced(),
          watch: () => () => {},
          discoveryError: () => this.discoveryError,
        },
        () => this.roster(),
      ),
      tags: { supports: (peer) => peer === peerId || !this.untagged.has(peer) },
      reach: {
        roundTrip: (peer) => this.net.roundTrip(peerId, peer),
        isReady: (peer) => !this.unready.has(peer),
        isSlow: (peer) => this.slow.has(peer),
        needsProbe: (peer) => this.probes.has(peer),
        addresses: () => [`/ip4/10.0.0.1/tcp/4750/p2p/${peerId}`],
        addAddresses: (peer, addresses) => this.sighted(peerId, peer, addresses),
      },
      keystore,
      protection,
      sealer,
      stops: await StoppedKeys.open(kv.sub('stopped'), keystore),
      changes: kv.sub('changes'),
      seals: kv.sub('seals'),
      replacements: kv.sub('replacements'),
      ledgers: kv.sub('ledgers'),
      restoration: kv.sub('restoration'),
      imports: kv.sub('imports'),
      keyring: await Keyring.open({
        kv: kv.sub('keys'),
        wallMs: () => clock.wallMs(),
        self: peerId,
        clusterId,
        roster: () => this.roster(),
        log: logger,
      }),
      sessions: await SessionStore.open({
        kv: kv.sub('sessions'),
        clusterId,
        signer,
        clock,
        log: logger,
      }),
      outbox: await ResultOutbox.open({ kv: kv.sub('results'), log: logger }),
      answers: kv.sub('answers'),
      spool: this.spools.join(peerId, this.#setup.spoolBytes),
      records: this.records.port(name),
      suites: this.#setup.suites ?? SUITE_TABLE,
      emit: (kind, data) => {
        node.events.push({ kind, data });
        if (kind === 'key.change' && data.answer === 'waiting') this.#onConsentRequest(node, data);
      },
      nextTurn,
      ...(this.#setup.judge === undefined ? {} : { policyProgram: this.#setup.judge(name) }),
    };
    node.deps = (await this.#setup.patchDeps?.(name, deps)) ?? deps;
    const settings = testSettings({ sessionTimeout: 20_000, ...this.#setup.settings });
    const options = { settings, ...this.#setup.options, boot: node.boot };
    node.party = new Party(options, node.deps, this.#setup.kinds);
    node.up = true;
    await node.party.start();
    for (const peer of direct.connected()) node.party.peerConnected(peer);
  }

  /** Plays the operator when a key change needs consent. */
  #onConsentRequest(node: TestNode, { sessionId, state }: Readonly<Record<string, unknown>>): void {
    if (state !== 'open' || !(this.#setup.consents?.(node.name) ?? true)) return;
    setImmediate(() => {
      // The change may have ended, or the node may be down, by the time this runs.
      if (node.up) node.party.sessions.approve(String(sessionId)).catch(() => {});
    });
  }

  /** Drops the messages of sessions, but not their proposals, until the result is called. */
  holdSessions(): () => void {
    this.net.tamper = ({ topic }) => (topic === TOPICS.message ? 'drop' : 'pass');
    return () => {
      this.net.tamper = () => 'pass';
    };
  }

  /** Starts a clone on a copy of a node's disk, with the same boot counter. */
  async clone(node: TestNode): Promise<TestNode> {
    const disk = new Map([...node.disk].map(([key, value]) => [key, value.slice()]));
    const boot = node.boot - 1;
    const own = { clock: countingClock(), log: [], events: [], up: false };
    const clone: TestNode = { ...node, ...own, disk, boot, isClone: true };
    await this.boot(clone);
    return clone;
  }

  announced(): readonly AnnouncedParty[] {
    return this.nodes.map(({ peerId, role, up }) => ({
      peerId,
      role,
      ready: true,
      draining: false,
      suites: [...SUITE_TABLE.keys()],
      fresh: up,
      ...this.unavailable.get(peerId),
    }));
  }

  /** Simulates SIGKILL: the node sends nothing more, and only its timers are cleaned up. */
  async kill(node: TestNode): Promise<void> {
    if (node.isClone) this.net.leaveTwin(node.peerId);
    else this.net.leave(node.peerId);
    node.up = false;
    await node.party.stop();
  }

  /** Removes a host from the roster, and notifies the running hosts as the daemon does. */
  remove({ peerId }: TestNode): void {
    this.removed.add(peerId);
    for (const { up, party } of this.nodes) if (up) party.rosterChanged();
  }

  async stop(): Promise<void> {
    for (const node of this.nodes) if (node.up) await this.kill(node);
  }
}

function recordingLogger(lines: string[]): Logger {
  const at =
    (level: string) =>
    (fields: object, message: string): void =>
      void lines.push(`${level} ${message} ${JSON.stringify(fields)}`);
  const logger: Logger = {
    error: at('error'),
    warn: at('warn'),
    info: at('info'),
    debug: at('debug'),
    child: () => logger,
  };
  return logger;
}

export const forever = (): AbortSignal => new AbortController().signal;

/** Polls until `check` returns true. */
export async function until(what: string, check: () => boolean, ms = 60_000): Promise<void> {
  const end = Date.now() + ms;
  while (!check()) {
    if (Date.now() > end) throw new Error(`never: ${what}`);
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
}

/** Waits until every node has the key's certificate. */
export const keyEverywhere = ({ nodes }: TestCluster): Promise<void> =>
  until('the key everywhere', () =>
    nodes.every(({ party }) => {
      const [key, ...more] = party.keys();
      return key !== undefined && key.status !== 'pending' && more.length === 0;
    }),
  );

/** Moves a delegate's share out of its host, as `bzzz key share` does. */
export function takeShare(party: TestNode['party'], name: string): string {
  const { text, receipt } = party.lendShare(name);
  party.settleShare(name, receipt, true);
  return text;
}
