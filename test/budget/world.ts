/**
 * Three real nodes in this process, on loopback and on one virtual clock. `target` is the leader and
 * receives the floods, `honest` is a bystander, and `mallory` is a member that holds a share.
 */

import { mkdtemp, rm } from 'node:fs/promises';
import { Agent, type RequestOptions, request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Api } from '../../src/api/api.ts';
import { createNodeContext } from '../../src/api/core/context.ts';
import { tryApprove } from '../../src/api/operations/roster-approvals.ts';
import { Recorder } from '../../src/audit/recorder.ts';
import type { AuditEvent } from '../../src/audit/row.ts';
import { authenticate } from '../../src/auth/authenticate.ts';
import { openNetworkAccess } from '../../src/auth/listener/network-access.ts';
import type { PeerId } from '../../src/base/brands.ts';
import type { Topic } from '../../src/base/budgets.ts';
import { createSigner } from '../../src/base/envelope.ts';
import type { Clock, Signer } from '../../src/base/ports.ts';
import { loadConfig } from '../../src/config/load.ts';
import { loadStartFiles } from '../../src/daemon/start-files.ts';
import { createControlServer } from '../../src/frontends/http/server.ts';
import { createAgent } from '../../src/frontends/ssh-agent/agent.ts';
import { DirectService } from '../../src/net/direct/direct.ts';
import { ConfigReloader } from '../../src/node/config-reload.ts';
import { Node } from '../../src/node/node.ts';
import type { Subject } from '../../src/roster/endorsement-rules.ts';
import { initNode, joinNode } from '../../src/storage/setup.ts';
import { EventLog } from '../../src/system/log/events.ts';
import { createLogger } from '../../src/system/log/log.ts';
import { rateLimitedLog } from '../../src/system/log/rate-limited-log.ts';
import { systemRandom } from '../../src/system/system.ts';
import { keyUnwrapper } from '../../src/ucxl/encrypted/keys.ts';
import { until } from '../net/support.ts';
import { testClock } from '../support/world.ts';

/** The virtual clock advances this much per tick, regardless of real time. */
const TICK_MS = 5;
const MANY = { burst: 1e6, perSecond: 1e6, allBurst: 1e6, allPerSecond: 1e6, knownMs: 60_000 };

export interface Host {
  readonly node: Node;
  readonly peerId: PeerId;
  readonly signer: Signer;
  readonly dir: string;
  /** The port of its HTTP listener. */
  readonly port: number;
  /** Its log lines. `acts` holds its audit events. */
  readonly lines: string[];
  readonly auditEvents: AuditEvent[];
  /** Starts new windows of the log and audit allowances. */
  readonly resetAllowances: () => void;
  /**
   * Calls the API as the owner.
   * @throws on an error response.
   */
  readonly call: <T>(method: string, path: string, body?: unknown) => Promise<T>;
  readonly stop: () => Promise<void>;
}

export interface Reply {
  readonly status: number;
  readonly text: string;
}

/** Makes one HTTP request. An event stream is closed as soon as it starts. */
export const http = (options: RequestOptions, body?: unknown): Promise<Reply> =>
  new Promise((resolve, reject) => {
    const headers = { ...options.headers, 'content-type': 'application/json' };
    const sent = request({ ...options, headers }, async (response) => {
      const status = response.statusCode ?? 0;
      if (response.headers['content-type'] === 'text/event-stream') response.destroy();
      const parts = response.destroyed ? [] : await response.toArray();
      resolve({ status, text: Buffer.concat(parts).toString() });
    });
    sent.on('error', reject).end(body === undefined ? undefined : JSON.stringify(body));
  });

/** Records an owner's approval of a change. It may still need that of a second host. */
export async function approve(
  { node }: Host,
  kind: Exclude<Subject['kind'], 'harden'>,
  peer: string,
): Promise<void> {
  await tryApprove(node, { kind, peer: peer as PeerId }, 'owner');
}

export async function startHost(
  dir: string,
  name: string,
  clock: Clock,
  settings: Record<string, string> = {},
): Promise<Host> {
  const env = {
    HOME: dir,
    BZZZ_DATA_DIR: dir,
    BZZZ_NODE_NAME: name,
    BZZZ_LISTEN: '/ip4/127.0.0.1/tcp/0',
    BZZZ_HTTP_LISTEN: '127.0.0.1:0',
    BZZZ_MDNS_ENABLED: 'false',
    ...settings,
  };
  const load = () => loadConfig({ env });
  const effective = await load();
  const { config } = effective;
  const files = await loadStartFiles(effective, () => {
    throw new Error(`${dir} is not set up`);
  });
  const lines: string[] = [];
  const sink = { write: (line: string) => void lines.push(line) };
  const root = createLogger({ level: 'info', format: 'json', sink });
  const { log, flush } = rateLimitedLog(root, clock, (level) => level !== 'debug');
  const events = new EventLog(clock);
  const auditEvents: AuditEvent[] = [];
  const recorder = new Recorder(events, clock, log);
  const attach = recorder.attach.bind(recorder);
  let reattach = (): void => {};
  recorder.attach = (target) => {
    const append = (event: AuditEvent, wallMs?: number): void => {
      auditEvents.push(event);
      target?.log.append(event, wallMs);
    };
    reattach = () => attach(target && { ...target, log: { append } });
    reattach();
  };
  const access = await openNetworkAccess(config, {
    clock,
    log,
    limits: MANY,
    check: async (bearer, queuedBy) => authenticate(node, bearer, queuedBy),
  });
  const version = '0.0.0';
  const deps = { effective, version, clock, random: systemRandom, log, events, recorder, access };
  const node: Node = await Node.open(files, deps);
  const reloader = new ConfigReloader(effective, { load, node, setLogLevel: () => {} });
  const refuseToStop = (): void => {
    throw new Error('a client stopped the daemon');
  };
  const daemon = {
    version,
    clock,
    log,
    events,
    logLosses: () => ({ lines: 0 }),
    shutdown: refuseToStop,
  };
  const context = createNodeContext(daemon, node, reloader, keyUnwrapper(files.key));
  const api = new Api({
    clock,
    context: async () => context,
    record: (event) => recorder.record(event),
    auditsReads: () => false,
  });
  const serving = { api, clock, log, events };
  const socketPath = config.controlSocket;
  const control = createControlServer({ socketPath, version }, { ...serving, network: access });
  const agent = createAgent([{ path: socketPath, access: 'owner' }], serving);
  await control.start();
  await agent.start();
  await node.start();
  const signer = createSigner(files.key);
  return {
    node,
    peerId: signer.peerId,
    signer,
    dir,
    port: Number(access?.listener.endpoints[0]?.split(':').at(-1)),
    lines,
    auditEvents,
    resetAllowances() {
      flush();
      reattach();
    },
    async call(method, path, body) {
      // An idle connection could time out unnoticed while a generator blocks the event loop.
      const { status, text } = await http({ socketPath, method, path, agent: false }, body);
      if (status >= 400) throw new Error(`${method} ${path}: ${text}`);
      return JSON.parse(text);
    },
    async stop() {
      await Promise.all([agent.stop(), control.stop()]);
      await node.stop(() => true);
    },
  };
}

export class World {
  readonly clock = testClock(Date.now());
  readonly keepAlive = new Agent({ keepAlive: true });
  /** Overrides mallory's response, unless it returns undefined. */
  respond: (topic: Topic, request: Uint8Array) => Uint8Array | undefined = () => undefined;
  /** The longest event-loop iteration, in CPU time so that other load does not affect it. */
  longestTurnMs = 0;
  target!: Host;
  honest!: Host;
  mallory!: Host;
  #root = '';
  #cpu = process.threadCpuUsage();
  readonly #ticks = setInterval(() => {
    const { user, system } = process.threadCpuUsage(this.#cpu);
    this.longestTurnMs = Math.max(this.longestTurnMs, (user + system) / 1_000);
    this.#cpu = process.threadCpuUsage();
    this.clock.advance(TICK_MS);
  }, TICK_MS);

  /** Starts the hosts, and creates the 2-of-3 key `release`, which signs anything. */
  async start(): Promise<void> {
    this.#root = await mkdtemp(join(tmpdir(), 'bzzz-budget-'));
    await initNode(join(this.#root, 'target'), 'lab', 'target');
    this.target = await startHost(join(this.#root, 'target'), 'target', this.clock);
    await until('a leader', () => this.target.node.leadership.election.isLeader);
    this.honest = await this.#join('honest');
    this.mallory = await this.#intercepted(() => this.#join('mallory'));
    const hosts = [this.target, this.honest, this.mallory];
    await until('all hosts know each other', () =>
      hosts.every(
        ({ node }) =>
          node.network.direct
            .connected()
            .filter((peer) => node.network.announcer.latest(peer)?.announcement.partyReady)
            .length === 2,
      ),
    );
    const participants = hosts.map(({ peerId }) => peerId);
    const key = { name: 'release', suite: 'ed25519', threshold: 2, participants };
    await this.target.call('POST', '/v1/keys', key);
    const secrets = { ...key, name: 'secrets', suite: 'x25519', limits: { perMinute: 64 } };
    await this.target.call('POST', '/v1/keys', secrets);
    await until('the keys', () => hosts.every(({ node }) => node.party.keys().length === 2));
    // Before that, mallory's responses could delay writes.
    await until('the target has caught up', () => !this.target.node.records.versions.isStale);
  }

  /** Discards the CPU time that the test itself has used since the last tick. */
  resetLongestTurn(): void {
    this.longestTurnMs = 0;
    this.#cpu = process.threadCpuUsage();
  }

  async stop(): Promise<void> {
    this.keepAlive.destroy();
    for (const host of [this.mallory, this.honest, this.target]) await host?.stop();
    clearInterval(this.#ticks);
    await rm(this.#root, { recursive: true, force: true, maxRetries: 5 });
  }

  async #join(name: string): Promise<Host> {
    const { invitation } = await this.target.call<{ invitation: string }>(
      'POST',
      '/v1/invitations',
      { noVoter: true },
    );
    const { peerId } = await joinNode(join(this.#root, name), invitation);
    if (this.honest !== undefined) await approve(this.honest, 'admit', peerId);
    const host = await startHost(join(this.#root, name), name, this.clock);
    await until(`${name} is ready`, () => host.node.unready().length === 0);
    return host;
  }

  /** Intercepts every handler that is registered during `start` with `respond`. */
  async #intercepted(start: () => Promise<Host>): Promise<Host> {
    const { handle } = DirectService.prototype;
    const world = this;
    DirectService.prototype.handle = function (topic, handler) {
      handle.call(
        this,
        topic,
        async (from, body) => world.respond(topic, body) ?? handler(from, body),
      );
    };
    try {
      return await start();
    } finally {
      DirectService.prototype.handle = handle;
    }
  }
}
