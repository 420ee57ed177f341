/**
 * Test helpers: hosts that replicate versions in memory, over a simulated network with a manual
 * clock.
 */

import type { ClusterId, PeerId } from '../../../src/base/brands.ts';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { contentCid } from '../../../src/base/codec.ts';
import type { DiskReserve } from '../../../src/base/disk-reserve.ts';
import { LIMITS } from '../../../src/base/limits.ts';
import { Listeners } from '../../../src/base/listeners.ts';
import type { DirectHandler, KeyValue, Signer } from '../../../src/base/ports.ts';
import { DEFAULT_QUOTAS } from '../../../src/dht/capacity.ts';
import { type Configurations, currentOf } from '../../../src/roster/quorums.ts';
import { parseSeries } from '../../../src/ucxl/parse.ts';
import { BallotStore } from '../../../src/ucxl/versions/conditional/ballot-store.ts';
import { Compactor } from '../../../src/ucxl/versions/erase/compactor.ts';
import type { RetentionRule } from '../../../src/ucxl/versions/erase/member-rules.ts';
import { Purges } from '../../../src/ucxl/versions/erase/purges.ts';
import { Uploads } from '../../../src/ucxl/versions/erase/uploads.ts';
import { Exchange } from '../../../src/ucxl/versions/exchange.ts';
import { SyncState } from '../../../src/ucxl/versions/quorum/sync-state.ts';
import { ContentStore } from '../../../src/ucxl/versions/store/content-store.ts';
import { VersionStore } from '../../../src/ucxl/versions/store/store.ts';
import { verifyVersions } from '../../../src/ucxl/versions/store/version.ts';
import { WantList } from '../../../src/ucxl/versions/store/want-list.ts';
import { Versions, type VersionsDeps } from '../../../src/ucxl/versions/versions.ts';
import {
  VersionWriter,
  type WriteOptions,
  type WriteResult,
} from '../../../src/ucxl/versions/writer.ts';
import {
  memoryKeyValue,
  quietLogger,
  type TestClock,
  testClock,
  testRandom,
  testSigner,
} from '../../support/world.ts';

export const CLUSTER = 'ab'.repeat(32) as ClusterId;
export const PAGE = 'ucxl://shared:notes@lab:handbook/page.md';

const nextTurn = (): Promise<void> => new Promise((done) => setImmediate(done));

/** Wraps a store so that all access fails once the process is killed. */
function killable(kv: KeyValue, lifecycle: { readonly isOver: boolean }): KeyValue {
  const live = (): KeyValue => {
    if (lifecycle.isOver) throw new Error('killed');
    return kv;
  };
  return {
    get: async (key) => live().get(key),
    put: async (...args) => live().put(...args),
    del: async (...args) => live().del(...args),
    batch: async (...args) => live().batch(...args),
    async *entries(...args) {
      for await (const row of live().entries(...args)) {
        live();
        yield row;
      }
    },
    sub: (name) => killable(kv.sub(name), lifecycle),
  };
}

export interface TestHost {
  readonly name: string;
  readonly kv: KeyValue;
  /** Simulates a crash: the host no longer reads, writes or sends anything. */
  readonly kill: () => void;
  readonly signer: Signer;
  readonly store: VersionStore;
  readonly contents: ContentStore;
  readonly wantList: WantList;
  readonly ballots: BallotStore;
  readonly purges: Purges;
  readonly exchange: Exchange;
  readonly writer: VersionWriter;
  readonly compactor: Compactor;
  readonly refused: string[];
  readonly forks: (readonly [string, string])[];
  /** The peers whose disk rollback this host has detected. */
  readonly rollbacks: PeerId[];
}

interface HostOptions {
  readonly kv?: KeyValue;
  readonly reserve?: DiskReserve;
  /** The quota for version records. A function is called on every use. */
  readonly maxBytes?: number | (() => number);
  /** The quota for small contents. */
  readonly maxContentBytes?: number;
  /** See `ExchangeDeps.isEnabled`. */
  readonly isEnabled?: (at?: string) => boolean;
  /** See `ExchangeDeps.bufferBytes`. */
  readonly bufferBytes?: number;
  /** The retention settings. */
  readonly rule?: () => RetentionRule;
  /** Whether the host was restored from a backup. */
  readonly mustAbstain?: () => boolean;
}

/** A network of test hosts. Requests for which `cut` returns true fail. */
export class TestLan {
  readonly clock: TestClock = testClock();
  readonly hosts: TestHost[] = [];
  /** The bytes sent and received, by topic. */
  readonly bytes = new Map<string, number>();
  cut: (from: PeerId, to: PeerId, topic?: string) => boolean = () => false;
  /** The voters in a host's roster. By default all members, including one that is restarting. */
  voters: (self?: PeerId) => readonly PeerId[] = () => [...this.#members].sort();
  /** A host's roster. By default it has a single epoch. */
  roster: (self: PeerId) => Configurations = (self) => [
    { members: [...this.#members], voters: this.voters(self) },
  ];
  /** Delays each request and each response. */
  latency: (to: PeerId) => Promise<void> = async () => {};
  /** Identities that are not in the roster. */
  readonly nonMembers = new Set<PeerId>();
  readonly observers = new Set<PeerId>();
  /** The peers that all hosts judge to be slow. */
  readonly slow = new Set<PeerId>();
  #starts = 0;
  readonly #members = new Set<PeerId>();
  readonly #handlers = new Map<string, DirectHandler>();
  readonly #listeners = new Map<PeerId, Listeners<PeerId, [live: boolean]>>();

  async add(
    name: string,
    {
      kv = memoryKeyValue(),
      maxBytes = DEFAULT_QUOTAS.records,
      maxContentBytes,
      isEnabled = () => true,
      mustAbstain = () => false,
      bufferBytes,
      reserve,
      rule = () => ({ keep: 0, ageMs: 0 }),
    }: HostOptions = {},
  ): Promise<TestHost> {
    const signer = await testSigner(name);
    const self = signer.peerId;
    this.#members.add(self);
    const lifecycle = { isOver: false };
    const disk = killable(kv, lifecycle);
    const contents = await ContentStore.open(disk, {
      reserve,
      ...(maxContentBytes !== undefined && { maxBytes: maxContentBytes }),
    });
    const store = await VersionStore.open({
      kv: disk,
      reserve,
      contents,
      clock: this.clock,
      clusterId: CLUSTER,
      // Use a different seed for each start.
      random: testRandom(`${name} ${this.#starts++}`),
      mayWrite: (author) => (this.nonMembers.has(author) ? undefined : true),
      memberCount: () => this.#members.size,
      nextTurn,
      get maxBytes() {
        return typeof maxBytes === 'number' ? maxBytes : maxBytes();
      },
    });
    const wantList = await WantList.open({ kv: disk, store, contents });
    const purges = await Purges.open({ kv: disk, store, contents, nextTurn });
    const ballots = await BallotStore.open(disk, this.clock.now());
    const others = (): readonly PeerId[] =>
      this.hosts.map((host) => host.signer.peerId).filter((peer) => peer !== self);
    const refused: string[] = [];
    const forks: (readonly [string, string])[] = [];
    const rollbacks: PeerId[] = [];
    const listeners = new Listeners<PeerId, [live: boolean]>();
    this.#listeners.set(self, listeners);
    const exchange = new Exchange({
      kv: disk,
      rule,
      clusterId: CLUSTER,
      store,
      contents,
      wantList,
      ballots,
      purges,
      clock: this.clock,
      signer,
      log: quietLogger,
      isEnabled,
      roundTrip: () => null,
      speed: { isSlow: (peer) => this.slow.has(peer) },
      bufferBytes,
      reserve,
      roster: () => this.roster(self),
      syncState: await SyncState.open(disk.sub('node'), 0),
      forked: (one, other) => forks.push([one.id, other.id]),
      refused: (_peer, reason) => refused.push(reason),
      onRollback: (peer) => rollbacks.push(peer),
      mustAbstain,
      isObserver: (peer) => this.observers.has(peer),
      verifyAhead: verifyVersions,
      nextTurn,
      direct: {
        handle: (topic, handler) => void this.#handlers.set(`${self}/${topic}`, handler),
        connected: () => others().filter((peer) => !this.cut(self, peer)),
        onPeer: (listener) => listeners.add(listener),
        request: async (to, topic, body, timeoutMs = LIMITS.directRequestMs) => {
          const endMs = this.clock.now() + timeoutMs;
          const handler = this.#handlers.get(`${to}/${topic}`);
          if (handler === undefined || this.cut(self, to, topic)) throw new Error('unreachable');
          await this.latency(to);
          if (lifecycle.isOver) throw new Error('killed');
          const response = (await handler(self, body)) ?? new Uint8Array();
          await this.latency(to);
          const isLate = this.clock.now() > endMs;
          if (lifecycle.isOver || isLate || this.cut(to, self, topic)) throw new Error('no answer');
          const bytes = (this.bytes.get(topic) ?? 0) + body.length + response.length;
          this.bytes.set(topic, bytes);
          return response;
        },
      },
    });
    const writer = new VersionWriter({
      store,
      contents,
      purges,
      exchange,
      signer,
      clusterId: CLUSTER,
      clock: this.clock,
      members: () => currentOf(this.roster(self)).members,
    });
    const kill = (): void => {
      lifecycle.isOver = true;
    };
    const large = { isWanted: () => false, unpin: async () => {}, isStoring: () => false };
    const { clock } = this;
    const compactor = new Compactor({
      store,
      contents,
      purges,
      large,
      clock,
      nextTurn,
      log: quietLogger,
    });
    const parts = { store, contents, wantList, ballots, purges, exchange, writer, compactor };
    const host = { name, kv, kill, signer, ...parts, refused, forks, rollbacks };
    this.hosts.push(host);
    return host;
  }

  /** Notifies a host that a peer connected or disconnected. */
  notifyPeer(host: TestHost, peer: PeerId, live = true): void {
    this.#listeners.get(host.signer.peerId)?.emit(peer, live);
  }

  /** Replaces a host's handler for one topic with a dishonest one. */
  override(
    { signer }: TestHost,
    topic: string,
    lie: (honest: DirectHandler) => DirectHandler,
  ): void {
    const name = `${signer.peerId}/${topic}`;
    this.#handlers.set(name, lie(this.#handlers.get(name) as DirectHandler));
  }

  /** Sends a request as `from`, which need not be a host in this network. */
  async ask(from: PeerId, to: TestHost, topic: string, body: Uint8Array): Promise<Uint8Array> {
    const handler = this.#handlers.get(`${to.signer.peerId}/${topic}`);
    return (await handler?.(from, body)) ?? new Uint8Array();
  }

  /** Advances the clock until `work` settles, by at most a minute. */
  async runUntilSettled<T>(work: Promise<T>): Promise<T> {
    let isDone = false;
    const end = (): void => {
      isDone = true;
    };
    work.then(end, end);
    for (let ms = 0; !isDone; ms++) {
      if (ms === 60_000) throw new Error('no end after a minute');
      await new Promise(setImmediate);
      this.clock.advance(1);
    }
    return work;
  }

  /** Kills a host and restarts it, by default on the same disk. */
  async restart(host: TestHost, kv = host.kv): Promise<TestHost> {
    host.kill();
    this.hosts.splice(this.hosts.indexOf(host), 1);
    return this.add(host.name, { kv });
  }

  /** Syncs every pair of hosts, repeatedly, so that all converge. */
  async syncAll(): Promise<void> {
    for (let round = 0; round < 3; round++) {
      for (const host of this.hosts) {
        for (const { signer } of this.hosts) {
          if (signer === host.signer || this.cut(host.signer.peerId, signer.peerId)) continue;
          await host.exchange.antiEntropy.sync(signer.peerId);
        }
        await host.exchange.transfer.sync(new AbortController().signal);
      }
    }
  }
}

/** Writes a text at {@link PAGE}, or at `at`. */
export function putText(
  { writer }: TestHost,
  text: string,
  { request, at = PAGE, ...options }: WriteOptions & { request?: string; at?: string } = {},
): Promise<WriteResult> {
  const content = utf8Bytes(text);
  const pin = contentCid(content).toString();
  const version = { pin, size: content.length, type: 'text/plain', content };
  const withRequest = request === undefined ? version : { ...version, request };
  return writer.write(parseSeries(at), withRequest, { mayDrop: true, ...options });
}

/** Creates `Versions` for a host, wired as in a real node. */
export function versionsOf(
  lan: TestLan,
  host: TestHost,
  deps: Partial<VersionsDeps> = {},
): Versions {
  const self = host.signer.peerId;
  const members = (): readonly PeerId[] => lan.hosts.map(({ signer }) => signer.peerId);
  const connected = (): readonly PeerId[] => members().filter((peer) => peer !== self);
  const eraser = { protectWrite: async () => () => {} };
  const { clock } = lan;
  const large = { isWanted: () => false, unpin: async () => {}, publish: async () => {} };
  const uploads = new Uploads({ ...host, clock, log: quietLogger, large, isInSync: () => true });
  const cautiousWallMs = (): number => clock.wallMs();
  return new Versions({
    ...host,
    clock,
    log: quietLogger,
    cautiousWallMs,
    uploads,
    eraser,
    self,
    members,
    connected,
    nextTurn,
    ...deps,
  });
}

/** Returns the numbers in the history of an address, with siblings. */
export async function numbersOn({ store }: TestHost, at = PAGE): Promise<number[]> {
  return (await Array.fromAsync(store.versionsOf(at, 0))).map(({ seq }) => seq);
}
