/**
 * A cluster of real daemons that are killed, frozen or silently disconnected at chosen steps of
 * their sessions. `at-step.mjs` injects the fault inside each daemon.
 */
import { existsSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Cluster, projectRoot, type TestNode, until } from '../cluster.ts';
import { Lan, lanMissing } from '../netns.ts';
import { NO_FAULT_TTL_MS, newKey } from './protocols.ts';

export type Fault = 'kill' | 'stop' | 'cut';
export type Kind = 'keygen' | 'sign' | 'reshare' | 'repair';

/** The record that a daemon writes when a fault fires. */
export interface Fired {
  readonly name: string;
  readonly effect: string;
  /** Wall clock time in ms. */
  readonly at: number;
}

export interface KeyView {
  readonly keyId: string;
  readonly name: string;
  readonly sessionId: string;
  readonly status: string;
  readonly epoch: number;
  readonly threshold: number;
  readonly parties: readonly { readonly peerId: string }[];
}

export interface SessionView {
  readonly sessionId: string;
  readonly kind: string;
  readonly state: string;
  readonly error?: { readonly code: string };
  readonly culprits?: readonly string[];
}

const ENDED = new Set(['completed', 'failed', 'expired', 'cancelled']);
/** How long the cluster may take to converge on a busy machine. */
const CONVERGE_MS = 240_000;

/** Number of reshares after which a key is replaced, well before its certificate is full. */
const MAX_RESHARES = 25;

/** Returns the environment that lets a `FaultRig` using `dir` inject faults into a daemon. */
export const faultEnv = (dir: string): NodeJS.ProcessEnv => ({
  NODE_OPTIONS: `--import ${join(projectRoot, 'test/support/faults/at-step.mjs')}`,
  FAULT_DIR: dir,
});

/** Why links cannot be cut on this machine, or undefined if they can. */
export const cutMissing = lanMissing();

export class FaultRig {
  readonly cluster: Cluster;
  /** The nodes that hold keys and may fail. */
  readonly nodes: readonly TestNode[];
  readonly #lan: Lan | undefined;
  readonly #dir: string;
  #plans = 0;
  #moved = 1;
  /**
   * Stuck sessions that were already reported. They are ignored so that later cases do not fail
   * too.
   */
  readonly #stuck = new Set<string>();

  /**
   * @param n faults are injected into the first `n` nodes of the cluster.
   * @param dir the folder that was passed to `faultEnv`.
   */
  constructor(cluster: Cluster, n: number, dir: string, lan?: Lan) {
    this.cluster = cluster;
    this.nodes = cluster.nodes.slice(0, n);
    this.#lan = lan;
    this.#dir = dir;
  }

  /** Starts `n` daemons, on a virtual LAN if the machine supports one. */
  static async start(n: number): Promise<FaultRig> {
    const dir = mkdtempSync(join(tmpdir(), 'bzzz-faults-'));
    const lan = cutMissing === undefined ? new Lan(n) : undefined;
    try {
      // A fault may hit a session that the cluster started itself. Do not wait a minute for it to
      // expire.
      const env = { ...faultEnv(dir), BZZZ_SESSION_TIMEOUT: '20s' };
      const cluster = await Cluster.start(n, env, (i) => lan?.place(i));
      return new FaultRig(cluster, n, dir, lan);
    } catch (thrown) {
      lan?.remove();
      throw thrown;
    }
  }

  node(i: number): TestNode {
    return this.cluster.node(i);
  }

  named(name: string): TestNode {
    const node = this.nodes.find((each) => each.name === name);
    if (node === undefined) throw new Error(`no node ${name}`);
    return node;
  }

  /** Returns the effects of a node's latest session of the given kind. */
  steps(i: number, kind: Kind): readonly string[] {
    const file = join(this.#dir, `${this.node(i).name}.steps`);
    if (!existsSync(file)) return [];
    const lines = readFileSync(file, 'utf8').trim().split('\n');
    const own = lines.map((line) => line.split(' ')).filter(([of]) => of === kind);
    const last = own.at(-1)?.[1];
    return own.flatMap(([, sid, effect = '']) => (sid === last ? [effect] : []));
  }

  /** Arms a fault. It fires on the first of `nodes` that reaches the step. */
  arm(kind: Kind, step: number, fault: Fault, nodes: readonly number[]): void {
    if (fault === 'cut') this.#lan?.split([]);
    if (fault === 'kill') for (const i of nodes) this.node(i).mayBeKilled = true;
    rmSync(join(this.#dir, 'fired'), { force: true });
    const names = nodes.map((i) => this.node(i).name);
    const cuts = Object.fromEntries(
      nodes.map((i) => [this.node(i).name, this.#lan?.cutCommand(i) ?? []]),
    );
    const plan = { id: ++this.#plans, kind, step, fault, nodes: names, cuts };
    // Write the plan atomically, because daemons may read it at any time.
    writeFileSync(join(this.#dir, 'plan.next'), JSON.stringify(plan));
    renameSync(join(this.#dir, 'plan.next'), join(this.#dir, 'plan'));
  }

  /** Returns the fault that fired, or undefined if none has. */
  fired(): Fired | undefined {
    const file = join(this.#dir, 'fired');
    return existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as Fired) : undefined;
  }

  /**
   * Disarms the fault.
   * @returns false if it has already fired.
   */
  disarm(): boolean {
    try {
      rmSync(join(this.#dir, 'plan'));
      return true;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false;
      throw error;
    }
  }

  /**
   * The nodes that are not running. Any node here other than the fault's victim indicates a bug.
   */
  get down(): readonly string[] {
    return this.nodes.filter(({ running }) => !running).map(({ name }) => name);
  }

  /** Undoes a fault by restarting, resuming or reconnecting the node. */
  async restore(node: TestNode, fault: Fault): Promise<void> {
    if (fault === 'stop') await node.kill('SIGCONT');
    else if (fault === 'cut') this.#lan?.heal();
    else {
      await node.ended();
      await node.start();
    }
  }

  /** Brings back every node that is down. */
  async revive(): Promise<void> {
    this.disarm();
    for (const node of this.nodes) {
      if (node.running) await node.kill('SIGCONT');
      else await node.start();
    }
    await this.reconnectAll();
  }

  /** Restores all links and waits until the cluster is fully connected. */
  async reconnectAll(): Promise<void> {
    this.#lan?.heal();
    await this.cluster.meshed();
  }

  sign(node: TestNode, key: string, message: string, timeoutMs: number): Promise<Signed> {
    const body = { key, message, encoding: 'utf8', timeoutMs };
    return node.post<Signed>('/v1/sign', body, 120_000);
  }

  /** The name of the key used for reshares. */
  get reshareKey(): string {
    return `moving-${this.#moved}`;
  }

  /**
   * Replaces the reshare key when needed, because a certificate holds a limited number of changes.
   */
  async renewReshareKey(): Promise<void> {
    const keys = await this.node(0).get<KeyView[]>('/v1/keys');
    const now = keys.find(({ name }) => name === this.reshareKey);
    if (now !== undefined && now.epoch < MAX_RESHARES) return;
    if (now !== undefined) this.#moved++;
    const participants = this.nodes.slice(0, 3).map(({ peerId }) => peerId);
    await this.node(0).post('/v1/keys', newKey(this.reshareKey, participants, 2, NO_FAULT_TTL_MS));
    await this.agreed(this.reshareKey);
  }

  /** S1: waits until every session has ended on every node. */
  async ended(what: string): Promise<readonly SessionView[]> {
    let open: (SessionView & { readonly node: string })[] = [];
    const all = until(
      `${what}: all sessions have ended`,
      async () => {
        const lists = await Promise.all(
          this.nodes.map(async (node) => {
            const list = await node.get<SessionView[]>('/v1/sessions');
            return list.map((session) => ({ ...session, node: node.name }));
          }),
        );
        const running = lists.flat().filter(({ state }) => !ENDED.has(state));
        open = running.filter(({ sessionId }) => !this.#stuck.has(sessionId));
        return open.length === 0 && lists.flat();
      },
      CONVERGE_MS,
      100,
    );
    return all.catch((error: Error) => {
      const which = open.map(({ node, kind, sessionId, state }) => {
        this.#stuck.add(sessionId);
        return `${node} ${kind} ${sessionId.slice(0, 8)} ${state}`;
      });
      throw new Error(`${error.message}; open: ${which.join(', ')}`, { cause: error.cause });
    });
  }

  /**
   * Waits until no node is waiting for a share and all agree on the key's epoch. Returns their
   * views.
   */
  async agreed(name: string): Promise<readonly (KeyView | undefined)[]> {
    let seen = '';
    const views = until(
      `${name}: one key and one epoch everywhere`,
      async () => {
        const found = await Promise.all(
          this.nodes.map(async (node) => {
            const keys = await node.get<KeyView[]>('/v1/keys');
            return keys.find((key) => key.name === name);
          }),
        );
        const marks = found.map((key) => (key === undefined ? 'none' : markOf(key)));
        seen = found.map((key) => `${key?.status ?? 'none'}@${key?.epoch ?? ''}`).join(' ');
        const waits = found.some((key, i) => key !== undefined && isWaiting(key, this.node(i)));
        return !waits && new Set(marks).size === 1 && found;
      },
      CONVERGE_MS,
      100,
    );
    return views.catch((error: Error) => {
      throw new Error(`${error.message}; ${seen}`, { cause: error.cause });
    });
  }

  async stop(): Promise<void> {
    for (const node of this.nodes) {
      if (node.running) await node.kill('SIGCONT');
    }
    await this.cluster.stop();
    this.#lan?.remove();
    rmSync(this.#dir, { recursive: true, force: true });
  }
}

export interface Signed {
  readonly signature: string;
}

/** Whether the node should have a share for the key's current epoch but has not received it. */
const isWaiting = ({ status, parties }: KeyView, { peerId }: TestNode): boolean =>
  status === 'pending' ||
  (status !== 'active' && status !== 'lost' && parties.some((party) => party.peerId === peerId));

const markOf = ({ keyId, sessionId, epoch }: KeyView): string => `${keyId} ${sessionId} ${epoch}`;
