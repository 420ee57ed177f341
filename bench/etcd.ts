/**
 * Runs an etcd cluster on loopback as the baseline for the benchmarks. Uses the
 * `etcd` on the PATH, such as Debian's etcd-server, through its HTTP gateway (v3 JSON).
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../test/support/cluster.ts';
import { freePort } from '../test/support/free-port.ts';
import { bodyOf, call, type ServerAddress } from './http.ts';

export interface EtcdTiming {
  readonly heartbeatMs: number;
  readonly electionMs: number;
}

export const ETCD_DEFAULTS: EtcdTiming = { heartbeatMs: 100, electionMs: 1_000 };

/** @returns the etcd version, or undefined if etcd is not installed. */
export function etcdVersion(): string | undefined {
  const { status, stdout } = spawnSync('etcd', ['--version'], { encoding: 'utf8' });
  return status === 0 ? /etcd Version: (\S+)/.exec(stdout)?.[1] : undefined;
}

interface EtcdStatus {
  readonly leader: string;
  readonly raftTerm: number;
  readonly raftIndex: number;
  readonly self: string;
}

/** Command-line options of etcd, without their dashes. */
type Flags = Readonly<Record<string, string>>;

const base64 = (text: string): string => Buffer.from(text).toString('base64');

class EtcdNode {
  readonly name: string;
  readonly clientPort: number;
  readonly peerPort: number;
  readonly dataDir: string;
  #child: ChildProcess | undefined;

  constructor(name: string, home: string, clientPort: number, peerPort: number) {
    this.name = name;
    this.dataDir = join(home, name);
    this.clientPort = clientPort;
    this.peerPort = peerPort;
  }

  get peerUrl(): string {
    return `http://127.0.0.1:${this.peerPort}`;
  }

  get pid(): number {
    const pid = this.#child?.pid;
    if (pid === undefined) throw new Error(`${this.name} does not run`);
    return pid;
  }

  get running(): boolean {
    return this.#child?.exitCode === null && this.#child.signalCode === null;
  }

  start(timing: EtcdTiming, initial: string, more: Flags): void {
    const client = `http://127.0.0.1:${this.clientPort}`;
    const flags = {
      name: this.name,
      'data-dir': this.dataDir,
      'listen-client-urls': client,
      'advertise-client-urls': client,
      'listen-peer-urls': this.peerUrl,
      'initial-advertise-peer-urls': this.peerUrl,
      'initial-cluster': initial,
      'initial-cluster-state': 'new',
      'heartbeat-interval': String(timing.heartbeatMs),
      'election-timeout': String(timing.electionMs),
      'log-level': 'error',
      ...more,
    };
    const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
    const child = spawn('etcd', args, { stdio: 'ignore' });
    children.add(child);
    child.once('exit', () => children.delete(child));
    this.#child = child;
  }

  /** Sends a signal and waits for the process to exit, except for SIGSTOP and SIGCONT. */
  async signal(signal: NodeJS.Signals): Promise<void> {
    const child = this.#child;
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return;
    const ended = new Promise((done) => child.once('exit', done));
    child.kill(signal);
    if (signal !== 'SIGSTOP' && signal !== 'SIGCONT') await ended;
  }

  async status(): Promise<EtcdStatus> {
    const { body } = await this.#post('/v3/maintenance/status', {}, 1_000);
    const found = body as Record<string, string> & { header: { member_id: string } };
    return {
      leader: String(found.leader ?? 0),
      raftTerm: Number(found.raftTerm),
      raftIndex: Number(found.raftIndex),
      self: found.header.member_id,
    };
  }

  /**
   * @returns the time of the acknowledgement, or undefined if the put failed or its term was too
   * old.
   */
  async put(value: string, minTerm: number): Promise<number | undefined> {
    const json = { key: base64('failover'), value: base64(value) };
    const response = await this.#post('/v3/kv/put', json, PUT_MS).catch(() => undefined);
    if (response?.status !== 200) return undefined;
    const { header } = response.body as { header: { raft_term: string } };
    return Number(header.raft_term) >= minTerm ? response.at : undefined;
  }

  /** @param value base64-encoded. */
  async set(key: string, value: string): Promise<void> {
    await bodyOf(this.#address, '/v3/kv/put', { key: base64(key), value });
  }

  /** Compare-and-swap. @throws unless the key has `version`, which is 0 for a new key. */
  async setIf(key: string, value: string, version: number): Promise<void> {
    const { succeeded } = await bodyOf<{ succeeded?: boolean }>(this.#address, '/v3/kv/txn', {
      compare: [{ key: base64(key), target: 'VERSION', result: 'EQUAL', version }],
      success: [{ request_put: { key: base64(key), value } }],
    });
    if (!succeeded) throw new Error(`${key} does not have version ${version}`);
  }

  /** Reads a base64-encoded value. Without `consistent`, it comes from this node's replica. */
  async get(key: string, { consistent = false } = {}): Promise<string | undefined> {
    const json = { key: base64(key), serializable: !consistent };
    const { kvs } = await bodyOf<{ kvs?: { value: string }[] }>(
      this.#address,
      '/v3/kv/range',
      json,
    );
    return kvs?.[0]?.value;
  }

  /** @throws for an error status. */
  post<T>(path: string, json: unknown): Promise<T> {
    return bodyOf(this.#address, path, json);
  }

  get #address(): ServerAddress {
    return { host: '127.0.0.1', port: this.clientPort };
  }

  #post(path: string, json: unknown, timeoutMs: number) {
    return call(this.#address, 'POST', path, json, timeoutMs);
  }
}

const children = new Set<ChildProcess>();
process.once('exit', () => {
  for (const child of children) child.kill('SIGKILL');
});

/** Interval between put attempts. etcd does not retry a put that reached no leader. */
const PUT_EVERY_MS = 5;
/** Timeout of a put. Without it, a put forwarded to the dead leader would hang much longer. */
const PUT_MS = 250;
const GIVE_UP_MS = 30_000;

export class EtcdCluster {
  readonly #home = mkdtempSync(join(tmpdir(), 'etcd-bench-'));
  readonly #timing: EtcdTiming;
  readonly #flags: Flags;
  #nodes: readonly EtcdNode[] = [];

  constructor(timing: EtcdTiming, flags: Flags = {}) {
    this.#timing = timing;
    this.#flags = flags;
  }

  get nodes(): readonly EtcdNode[] {
    return this.#nodes;
  }

  node(i: number): EtcdNode {
    const node = this.#nodes[i];
    if (node === undefined) throw new Error(`there is no etcd ${i}`);
    return node;
  }

  async start(size = 3): Promise<void> {
    const nodes: EtcdNode[] = [];
    for (let i = 1; i <= size; i++) {
      nodes.push(new EtcdNode(`e${i}`, this.#home, await freePort(), await freePort()));
    }
    this.#nodes = nodes;
    for (const node of nodes) this.#run(node);
    await this.settled();
  }

  #run(node: EtcdNode, flags: Flags = {}): void {
    const initial = this.#nodes.map((n) => `${n.name}=${n.peerUrl}`).join(',');
    node.start(this.#timing, initial, { ...this.#flags, ...flags });
  }

  restart(node: EtcdNode): void {
    this.#run(node);
  }

  /** Starts a further member. etcd refuses that until all have been connected for 5 seconds. */
  async add(): Promise<{ node: EtcdNode; remove(): Promise<void> }> {
    const port = await freePort();
    const node = new EtcdNode(`e${port}`, this.#home, port, await freePort());
    const change = <T>(action: string, json: object) =>
      until(`etcd can ${action} a member`, () =>
        this.node(0).post<T>(`/v3/cluster/member/${action}`, json),
      );
    const { member } = await change<{ member: { ID: string } }>('add', {
      peerURLs: [node.peerUrl],
    });
    this.#nodes = [...this.#nodes, node];
    this.#run(node, { 'initial-cluster-state': 'existing' });
    const remove = async (): Promise<void> => {
      await change('remove', { ID: member.ID });
      await node.signal('SIGKILL');
      this.#nodes = this.#nodes.filter((other) => other !== node);
    };
    return { node, remove };
  }

  /**
   * Kills or freezes the leader.
   * @returns the ms from the signal until a survivor acknowledges a put in a newer term.
   */
  async fail(signal: 'SIGKILL' | 'SIGTERM' | 'SIGSTOP'): Promise<number> {
    const leader = await this.settled();
    const term = (await leader.status()).raftTerm;
    const survivors = this.#nodes.filter((node) => node !== leader);
    // Warm up the connections with one put before timing starts.
    for (const node of survivors) await node.put('before', term);
    const since = performance.now();
    const struck = leader.signal(signal);
    const at = await firstPut(survivors, since, term + 1);
    if (signal === 'SIGSTOP') await leader.signal('SIGCONT');
    await struck;
    if (signal !== 'SIGSTOP') this.#run(leader);
    return at - since;
  }

  /** Waits until all nodes agree on the leader and the log index, and returns the leader. */
  settled(): Promise<EtcdNode> {
    return until(
      'etcd has settled',
      async () => {
        const all = await Promise.all(this.#nodes.map((node) => node.status()));
        const [first] = all;
        const same = all.every((s) => s.leader === first?.leader && s.raftTerm === first.raftTerm);
        const spread =
          Math.max(...all.map((s) => s.raftIndex)) - Math.min(...all.map((s) => s.raftIndex));
        if (!same || spread > 0) return undefined;
        return this.#nodes[all.findIndex((s) => s.self === s.leader)];
      },
      GIVE_UP_MS,
    );
  }

  async stop(): Promise<void> {
    await Promise.all(this.#nodes.map((node) => node.signal('SIGKILL')));
    rmSync(this.#home, { recursive: true, force: true });
  }
}

/** Sends puts to the survivors round-robin, and returns the time of the first acknowledgement. */
async function firstPut(
  survivors: readonly EtcdNode[],
  since: number,
  minTerm: number,
): Promise<number> {
  let first: number | undefined;
  const tries: Promise<void>[] = [];
  while (first === undefined) {
    if (performance.now() - since > GIVE_UP_MS) throw new Error('no put was acknowledged');
    for (const node of survivors) {
      tries.push(
        node.put(`${since}`, minTerm).then((at) => {
          if (at !== undefined) first = Math.min(first ?? at, at);
        }),
      );
    }
    await sleep(PUT_EVERY_MS);
  }
  // Let outstanding puts finish before the next round.
  await Promise.all(tries);
  return first;
}
