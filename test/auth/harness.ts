/** Runs the HTTP front end on a loopback port, with real tokens and a fake node. */
import { mkdtemp, rm } from 'node:fs/promises';
import { type IncomingHttpHeaders, type RequestOptions, request } from 'node:http';
import { request as requestTls } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { AuditEvent } from '../../src/audit/row.ts';
import type { ConnectionRateLimits } from '../../src/auth/listener/connection-rate.ts';
import { type NetworkAccess, openNetworkAccess } from '../../src/auth/listener/network-access.ts';
import type { Permission } from '../../src/auth/scope.ts';
import { TokenStore } from '../../src/auth/token-store.ts';
import type { Logger, Service } from '../../src/base/ports.ts';
import { bearerOf } from '../../src/base/token-text.ts';
import { type ControlOptions, createControlServer } from '../../src/frontends/http/server.ts';
import { systemClock, systemRandom } from '../../src/system/system.ts';
import { fakeApi } from '../api/fake-api.ts';
import { type FakeNode, fakeNode } from '../api/fake-node.ts';
import { memoryKeyValue, quietLogger } from '../support/world.ts';

/** Limits high enough that the tests never hit them. */
const MANY: ConnectionRateLimits = {
  burst: 1e6,
  perSecond: 1e6,
  allBurst: 1e6,
  allPerSecond: 1e6,
  knownMs: 60_000,
};

export interface Reply {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly text: string;
  readonly code: string | undefined;
}

export class NetworkHarness {
  readonly node: FakeNode = fakeNode();
  readonly auditEvents: AuditEvent[] = [];
  /** The setting `audit.reads`. */
  auditsReads = false;
  /** The warnings logged so far. */
  readonly warnings: string[];
  readonly dir: string;
  readonly tokens: TokenStore;
  readonly access: NetworkAccess;
  readonly #server: Service;

  private constructor(
    dir: string,
    tokens: TokenStore,
    access: NetworkAccess,
    { log, warnings }: { readonly log: Logger; readonly warnings: string[] },
    options: Partial<ControlOptions>,
  ) {
    this.dir = dir;
    this.warnings = warnings;
    this.tokens = tokens;
    this.access = access;
    this.#server = createControlServer(
      { socketPath: join(dir, 'control.sock'), version: '0.2.0', graceMs: 200, ...options },
      {
        api: fakeApi(
          this.node,
          (event) => void this.auditEvents.push(event),
          () => this.auditsReads,
        ),
        clock: systemClock,
        log,
        network: access,
      },
    );
  }

  static async start(
    limits = MANY,
    { setupMs, ...options }: Partial<ControlOptions> & { readonly setupMs?: number } = {},
  ): Promise<NetworkHarness> {
    const dir = await mkdtemp(join(tmpdir(), 'bzzz-http-'));
    const warnings: string[] = [];
    const warn: Logger['warn'] = (_fields, message) => void warnings.push(message);
    const log: Logger = { ...quietLogger, warn, child: () => log };
    const tokens = await TokenStore.open({
      kv: memoryKeyValue(),
      suspendedKv: memoryKeyValue(),
      rotatedKv: memoryKeyValue(),
      clock: systemClock,
      random: systemRandom,
      log,
    });
    const access = await openNetworkAccess(
      {
        dataDir: dir,
        httpListen: '127.0.0.1:0',
        httpNames: ['attic.home.arpa'],
        listen: [],
        httpCertificate: undefined,
        httpKey: undefined,
      },
      {
        clock: systemClock,
        log,
        limits,
        setupMs,
        check: async (bearer, queuedBy) => {
          const grant = tokens.check(bearer);
          return grant && { ...grant, queuedBy: tokens.rightsOf(queuedBy) };
        },
      },
    );
    if (access === undefined) throw new Error('it is off');
    const harness = new NetworkHarness(dir, tokens, access, { log, warnings }, options);
    await harness.#server.start();
    return harness;
  }

  async stop(): Promise<void> {
    await this.#server.stop();
    await this.tokens.stop();
    await rm(this.dir, { recursive: true, force: true });
  }

  get port(): number {
    return Number(this.access.listener.endpoints[0]?.split(':').at(-1));
  }

  /** The plain HTTP URL. */
  get url(): string {
    return `http://127.0.0.1:${this.port}`;
  }

  /** Creates a token, and returns its bearer string. */
  async token(name: string, may: readonly Permission[], ttlMs = 3_600_000): Promise<string> {
    return bearerOf(await this.tokens.create({ name, may, ttlMs }));
  }

  /** @param more set `tls: false` for plain HTTP. */
  call(
    [method = 'GET', path = '/']: readonly string[],
    bearer: string | undefined,
    more: { headers?: Record<string, string>; body?: unknown; tls?: boolean; from?: string } = {},
  ): Promise<Reply> {
    const { headers = {}, body, tls = true, from } = more;
    const json = body === undefined ? undefined : JSON.stringify(body);
    const options: RequestOptions & { rejectUnauthorized: boolean } = {
      host: '127.0.0.1',
      port: this.port,
      method,
      path,
      agent: false,
      rejectUnauthorized: false,
      ...(from === undefined ? {} : { localAddress: from }),
      headers: {
        ...(bearer === undefined ? {} : { authorization: `Bearer ${bearer}` }),
        ...(json === undefined ? {} : { 'content-type': 'application/json' }),
        ...headers,
      },
    };
    return new Promise((done, fail) => {
      const outgoing = (tls ? requestTls : request)(options, (response) => {
        let text = '';
        response.setEncoding('utf8');
        response.on('data', (chunk) => {
          text += chunk;
          // Event streams never end by themselves.
          if (response.headers['content-type'] === 'text/event-stream') response.destroy();
        });
        response.on('close', () => {
          const isJson = /json/.test(response.headers['content-type'] ?? '');
          const code = isJson ? JSON.parse(text).error?.code : undefined;
          done({ status: response.statusCode ?? 0, headers: response.headers, text, code });
        });
      });
      outgoing.on('error', fail);
      outgoing.end(json);
    });
  }
}
