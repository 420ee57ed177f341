/**
 * Implements `bzzz demo`. It creates a cluster on this machine, signs with it, kills two daemons
 * during a request, and shows that the others complete it. It prints one line per step.
 * @module
 */
import { createPublicKey, verify } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { availableParallelism, loadavg } from 'node:os';
import { join } from 'node:path';
import { counted } from '../../base/counted.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import type { KeyView, SignResponse } from '../../mpc/api/responses.ts';
import type { StatusResponse } from '../../schemas/schemas.ts';
import { installationRoot } from '../../system/version.ts';
import {
  DAEMON_UMASK,
  eventually,
  LocalCluster,
  type LocalNode,
  type Settings,
} from './cluster.ts';
import { Progress } from './progress.ts';

export interface DemoOptions {
  /**
   * The number of nodes that hold a key share, from 5 to 10. One more node, the observer, holds
   * none.
   */
  readonly nodes: number;
  /** Whether to leave the cluster running. If the demo fails, only its files are kept. */
  readonly keep: boolean;
  readonly signal: AbortSignal;
  readonly print: (line: string) => void;
}

/** The result for `--json`. Times in ms. */
export interface DemoReport {
  readonly nodes: number;
  readonly threshold: number;
  readonly keyId: string;
  readonly signature: string;
  readonly address: string | null;
  readonly meshMs: number;
  /** The time until five members had become voters in leader elections. */
  readonly votersMs: number;
  /** The leader at the end. */
  readonly leader: { readonly peerId: string; readonly term: number };
  readonly keygenMs: number;
  readonly signMs: number;
  readonly survivedKillsMs: number;
  readonly totalMs: number;
  /** The folder of the cluster, if it was kept. */
  readonly folder?: string;
}

const KEY = 'demo';
const VOTERS = 5;
/** Each signature has a chance of at least one in six that a host stores no copy of it. */
const MAX_EXTRA_SIGNATURES = 60;
/** The base election timeout, which is multiplied by the load per core. */
const ELECTION_MS = 1_000;
const LONGEST_ELECTION_MS = 20_000;

/**
 * @throws BAD_USAGE for an invalid number of nodes, INTERRUPTED, or the error of the step that
 * failed.
 */
export async function runDemo(options: DemoOptions): Promise<DemoReport> {
  if (!Number.isInteger(options.nodes) || options.nodes < 5 || options.nodes > 10) {
    throw new BzzzError('BAD_USAGE', `--nodes must be between 5 and 10, got ${options.nodes}`, {
      why: 'the demo kills two holders, and a majority must survive',
      hint: 'use --nodes 5',
    });
  }
  const { nodes, keep, print } = options;
  const end = keep ? 'cluster' : 'temporary cluster';
  print(`Starting a ${end} on this machine: ${nodes} hosts and an observer`);
  const progress = new Progress(print);
  process.umask(DAEMON_UMASK);
  const cluster = await LocalCluster.create('demo', electionTiming());
  let stays = false;
  try {
    const aborted = new Promise<never>((_, reject) => {
      const stop = () => reject(new BzzzError('INTERRUPTED', 'the demo was interrupted'));
      if (options.signal.aborted) stop();
      options.signal.addEventListener('abort', stop, { once: true });
    });
    const report = await Promise.race([new Demo(cluster, options, progress).run(), aborted]);
    if (keep) {
      progress.setStep('restarting the killed daemons');
      await Promise.race([cluster.release(), aborted]);
      stays = true;
    }
    return report;
  } finally {
    progress.setStep('stopping the daemons');
    if (!stays) await cluster.remove(keep);
    progress.end();
  }
}

/**
 * Scales the election timeout with the load. On a busy machine a healthy leader can be silent for
 * so long that the normal timeout would cause endless elections.
 */
function electionTiming(): Settings {
  const waiting = Math.ceil((loadavg()[0] ?? 0) / availableParallelism());
  const ms = Math.min(LONGEST_ELECTION_MS, ELECTION_MS * (1 + waiting));
  return { electionTimeout: `${ms}ms`, heartbeatInterval: `${ms / 10}ms` };
}

class Demo {
  readonly #cluster: LocalCluster;
  readonly #options: DemoOptions;
  readonly #started = performance.now();
  readonly #threshold: number;
  readonly #progress: Progress;
  #keyId = '';

  constructor(cluster: LocalCluster, options: DemoOptions, progress: Progress) {
    this.#cluster = cluster;
    this.#options = options;
    this.#progress = progress;
    this.#threshold = Math.floor(options.nodes / 2) + 1;
  }

  async run(): Promise<DemoReport> {
    const { nodes } = this.#options;
    const message = await readFile(join(installationRoot(), 'README.md'));
    const [observer, meshMs] = await this.#timed(() => this.#formCluster());
    this.#print(`All ${nodes} hosts and the observer are connected (${meshMs} ms)`);

    const [first, votersMs] = await this.#timed(() => this.#voters());
    this.#print(
      `The cluster has ${VOTERS} voters, and ${this.#nameOf(first)} is the leader (${votersMs} ms)`,
    );

    const [key, keygenMs] = await this.#timed(() => this.#createKey());
    this.#print(
      `Generated a ${this.#threshold}-of-${nodes} Ed25519 key; no host has the full private key (${keygenMs} ms)`,
    );
    this.#print(`  ${key.address}`);

    const requester = this.#node(1);
    const [signed, signMs] = await this.#timed(() => this.#sign(requester, message));
    this.#print(
      `${signed.signers.length} hosts signed README.md at the request of ${requester.name} (${signMs} ms)`,
    );
    this.#verify(key, message, signed);
    await this.#resolveWithoutCopy(requester, signed);

    const second = Buffer.concat([message, Buffer.from('\nsigned once more\n')]);
    const [survived, survivedKillsMs] = await this.#timed(() => this.#signThroughKills(second));
    this.#print(
      `The remaining hosts completed the signature (${survivedKillsMs} ms, including the failover)`,
    );
    this.#verify(key, second, survived);
    const leader = await this.#leader();
    this.#print(`  ${this.#nameOf(leader)} is the new leader (term ${leader.term})`);

    await this.#resolveAt(observer, key.address);
    if (survived.address !== null) await this.#resolveAt(observer, survived.address);
    const totalMs = Math.round(performance.now() - this.#started);
    this.#print(`Done in ${(totalMs / 1_000).toFixed(1)} s`);
    const report = {
      nodes,
      threshold: this.#threshold,
      keyId: key.keyId,
      meshMs,
      keygenMs,
      signMs,
      votersMs,
      leader: { peerId: leader.peerId, term: leader.term },
      signature: survived.signature,
      address: survived.address,
      survivedKillsMs,
      totalMs,
    };
    return this.#options.keep ? { ...report, folder: this.#cluster.folder } : report;
  }

  async #formCluster(): Promise<LocalNode> {
    this.#progress.setStep('creating the cluster on node1');
    const founder = await this.#cluster.createFounder();
    this.#progress.setStep('inviting and starting the other hosts');
    const others = Array.from({ length: this.#options.nodes - 1 }, (_, i) => `node${i + 2}`);
    await this.#cluster.join(founder, {
      ...Object.fromEntries(others.map((name) => [name, 'persistent'] as const)),
      observer: 'observer',
    });
    this.#progress.setStep('waiting for all hosts to join and connect');
    await this.#cluster.waitForMesh();
    return this.#node(this.#options.nodes);
  }

  async #voters(): Promise<LeaderShape> {
    await eventually(`waiting for ${VOTERS} voters`, async () => {
      const { voters } = await this.#node(0).client.invoke('GET /v1/status');
      this.#progress.setStep(`waiting for voters (${voters} of ${VOTERS})`);
      return voters >= VOTERS ? voters : undefined;
    });
    return this.#leader();
  }

  /** Waits until a running node is the leader. */
  #leader(): Promise<LeaderShape> {
    const alive = this.#cluster.nodes.filter(({ running }) => running);
    this.#progress.setStep('waiting for a leader');
    return eventually('waiting for a leader', async () => {
      const status = await alive[0]?.client.invoke('GET /v1/status');
      const leader = status?.leader ?? undefined;
      return alive.some(({ peerId }) => peerId === leader?.peerId) ? leader : undefined;
    });
  }

  #nameOf({ peerId }: LeaderShape): string {
    return this.#cluster.nodes.find((node) => node.peerId === peerId)?.name ?? peerId;
  }

  async #createKey(): Promise<KeyView> {
    const { client } = this.#node(0);
    const config = { suite: 'ed25519', threshold: this.#threshold, parties: this.#options.nodes };
    let attempts = 0;
    const key = await this.#withRetries('generating the key', async () => {
      // An attempt that seemed to fail may have created the key after all.
      const [made] = await client.invoke('GET /v1/keys');
      if (made !== undefined) return made;
      const body = { ...config, name: attempts++ === 0 ? KEY : `${KEY}-${attempts}` };
      return client.invoke('POST /v1/keys', { body });
    });
    this.#keyId = key.keyId;
    return key;
  }

  #requestSignature(node: LocalNode, message: Uint8Array): Promise<SignResponse> {
    const body = { key: this.#keyId, message: Buffer.from(message).toString('hex') };
    return node.client.invoke('POST /v1/sign', { body });
  }

  #sign(node: LocalNode, message: Uint8Array): Promise<SignResponse> {
    // A repeated request returns the same signature.
    return this.#withRetries('signing', () => this.#requestSignature(node, message));
  }

  /** Retries a step, because the daemons may time out on a busy machine. */
  #withRetries<T>(what: string, work: () => Promise<T>): Promise<T> {
    this.#progress.setStep(what);
    return eventually(what, () =>
      work().catch((thrown: unknown) => {
        this.#progress.setStep(`${what} (retrying after an error: ${toBzzzError(thrown).message})`);
        throw thrown;
      }),
    );
  }

  /**
   * Demonstrates failover. It suspends all signers but two, so that a signing request cannot
   * complete, and then kills the requester and the leader. It resumes the other nodes, which must
   * elect a leader and complete the request.
   */
  async #signThroughKills(message: Uint8Array): Promise<SignResponse> {
    const leader = await this.#leader();
    const signers = this.#cluster.nodes.slice(0, this.#options.nodes);
    const victim = signers.find(({ peerId }) => peerId === leader.peerId);
    const [witness, proposer, ...others] = signers.filter((node) => node !== victim);
    if (witness === undefined || proposer === undefined || victim === undefined) {
      throw new BzzzError('INTERNAL', 'the demo has too few hosts to demonstrate failover');
    }
    const rest = [victim, ...others];
    for (const node of rest) node.signal('SIGSTOP');
    this.#progress.setStep(`requesting a second signature from ${proposer.name}`);
    const request = this.#requestSignature(proposer, message).catch((cause: unknown) => cause);
    await eventually('waiting for the request to reach a second host', async () => {
      const sessions = await witness.client.invoke('GET /v1/sessions');
      return sessions.find((s) => s.initiator === proposer.peerId && !ENDED.has(s.state));
    });
    await Promise.all([proposer.end('SIGKILL'), victim.end('SIGKILL')]);
    await request;
    this.#print(
      `Killed the requester (${proposer.name}) and the leader (${victim.name}) during a second signing request`,
    );
    for (const node of this.#cluster.nodes) node.signal('SIGCONT');
    return this.#sign(witness, message);
  }

  #verify(key: KeyView, message: Uint8Array, signed: SignResponse): void {
    const x = Buffer.from(key.publicKey, 'hex').toString('base64url');
    const publicKey = createPublicKey({ key: { kty: 'OKP', crv: 'Ed25519', x }, format: 'jwk' });
    if (!verify(null, message, publicKey, Buffer.from(signed.signature, 'hex'))) {
      throw new BzzzError('INTERNAL', 'node:crypto failed to verify the signature');
    }
    this.#print('  Verified the signature with node:crypto and the public key');
  }

  /**
   * Demonstrates a DHT lookup. The signers and the five hosts nearest to a result all store it, which
   * may be every host. The demo then signs other messages until a host is left out.
   */
  async #resolveWithoutCopy(requester: LocalNode, first: SignResponse): Promise<void> {
    for (let extra = 0; extra <= MAX_EXTRA_SIGNATURES; extra++) {
      const { address } =
        extra === 0 ? first : await this.#sign(requester, Buffer.from(`message ${extra}`));
      const line = address === null ? undefined : await this.#lookUp(requester, address);
      if (line === undefined) continue;
      if (extra > 0) {
        this.#print(`Signed ${counted(extra, 'more message')} to get a result that a host lacks`);
      }
      this.#print(line);
      this.#print(`  ${address}`);
      return;
    }
    this.#print('Every host has a copy of each signature, so no DHT lookup was needed');
  }

  /** Resolves a result on a host without a copy. Returns undefined if there is no such host. */
  async #lookUp(requester: LocalNode, address: string): Promise<string | undefined> {
    this.#progress.setStep('resolving the signature on a host without a copy');
    const query = { address };
    const { expected, actual } = await eventually(
      `waiting for a replica of ${address}`,
      async () => {
        const { parts } = await requester.client.invoke('GET /v1/dht/find', { query });
        return parts.find((part) => part.actual.length > 0);
      },
    );
    const node = this.#cluster.nodes.findLast(
      ({ peerId }) => !expected.includes(peerId) && !actual.includes(peerId),
    );
    if (node === undefined) return undefined;
    const { source, holders, size } = await eventually(`resolving ${address} on ${node.name}`, () =>
      node.client.invoke('GET /v1/records/resolve', { query }),
    );
    // The host may have received a copy in the meantime.
    if (source !== 'dht' || holders.includes(node.peerId)) return undefined;
    const from = counted(holders.length, 'host');
    return `${node.name} has no copy of the signature, and resolved it through the DHT (${size} bytes from ${from})`;
  }

  async #resolveAt(observer: LocalNode, address: string): Promise<void> {
    this.#progress.setStep('resolving the address on the observer');
    // Poll, because a record reaches the DHT only after the client has its response. If the node
    // that should publish the record was killed, another node takes over.
    const found = await eventually(`resolving ${address} on the observer`, () =>
      observer.client.invoke('GET /v1/records/resolve', { query: { address } }),
    );
    this.#print(
      `The observer, which holds no share, resolved this record (${found.size} bytes, source: ${found.source})`,
    );
    this.#print(`  ${address}`);
  }

  #node(i: number): LocalNode {
    const node = this.#cluster.nodes[i];
    if (node === undefined) throw new BzzzError('INTERNAL', `the demo has no host ${i + 1}`);
    return node;
  }

  async #timed<T>(work: () => Promise<T>): Promise<[T, number]> {
    const started = performance.now();
    const value = await work();
    return [value, Math.round(performance.now() - started)];
  }

  #print(line: string): void {
    this.#progress.print(line);
  }
}

type LeaderShape = NonNullable<StatusResponse['leader']>;

const ENDED: ReadonlySet<string> = new Set(['completed', 'failed', 'expired', 'cancelled']);
