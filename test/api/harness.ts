/** Runs the HTTP front end on a temporary unix socket, in front of a fake node. */
import { chmod, mkdtemp, rm } from 'node:fs/promises';
import { request } from 'node:http';
import { connect, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { AuditEvent } from '../../src/audit/row.ts';
import type { Logger, Service } from '../../src/base/ports.ts';
import { type ControlOptions, createControlServer } from '../../src/frontends/http/server.ts';
import { systemClock } from '../../src/system/system.ts';
import { fakeApi } from './fake-api.ts';
import { type FakeNode, fakeNode } from './fake-node.ts';

export interface HttpResponse {
  readonly status: number;
  readonly headers: NodeJS.Dict<string | string[]>;
  readonly text: string;
  // Tests compare bodies with literals, so precise types would add nothing.
  readonly json: Record<string, never> & { error: Record<string, unknown> };
}

export class Harness {
  readonly dir: string;
  readonly node: FakeNode;
  readonly logged: { level: string; message: string; fields: object }[] = [];
  /** The audit events written so far. */
  readonly auditEvents: AuditEvent[] = [];
  server: Service;
  #options: Partial<ControlOptions>;

  private constructor(dir: string, options: Partial<ControlOptions>) {
    this.dir = dir;
    this.node = fakeNode();
    this.#options = options;
    this.server = this.make();
  }

  static async start(options: Partial<ControlOptions> = {}): Promise<Harness> {
    const harness = new Harness(await mkdtemp(join(tmpdir(), 'bzzz-ctl-')), options);
    // Some tests set a umask that would make the directory unusable for anyone but root.
    await chmod(harness.dir, 0o700);
    await harness.server.start();
    return harness;
  }

  /** Starts a server that also has a group socket. */
  static async withGroup(options: Partial<ControlOptions> = {}): Promise<Harness> {
    const harness = new Harness(await mkdtemp(join(tmpdir(), 'bzzz-ctl-')), options);
    harness.server = harness.make({ groupSocketPath: harness.groupPath });
    await harness.server.start();
    return harness;
  }

  make(options: Partial<ControlOptions> = {}): Service {
    return createControlServer(
      { socketPath: this.path, version: '0.1.0', graceMs: 200, ...this.#options, ...options },
      {
        api: fakeApi(this.node, (event) => void this.auditEvents.push(event)),
        clock: systemClock,
        log: this.#log,
      },
    );
  }

  get #log(): Logger {
    const at = (level: string) => (fields: object, message: string) =>
      void this.logged.push({ level, message, fields });
    const log: Logger = {
      error: at('error'),
      warn: at('warn'),
      info: at('info'),
      debug: at('debug'),
      child: () => log,
    };
    return log;
  }

  get path(): string {
    return join(this.dir, 'control.sock');
  }

  /** A path for `groupSocketPath`. The server creates its directory. */
  get groupPath(): string {
    return join(this.dir, 'run', 'group.sock');
  }

  async stop(): Promise<void> {
    await this.server.stop();
    await rm(this.dir, { recursive: true, force: true });
  }

  call(
    method: string,
    path: string,
    body?: unknown,
    headers: Record<string, string> = {},
    socketPath = this.path,
  ): Promise<HttpResponse> {
    const octets = body instanceof Uint8Array;
    const bytes = body === undefined || octets ? body : JSON.stringify(body);
    return new Promise((done, fail) => {
      const outgoing = request(
        {
          socketPath,
          method,
          path,
          agent: false,
          headers: {
            ...(bytes === undefined
              ? {}
              : { 'content-type': octets ? 'application/octet-stream' : 'application/json' }),
            ...headers,
          },
        },
        (response) => {
          let text = '';
          response.setEncoding('utf8');
          response.on('data', (chunk) => (text += chunk));
          response.on('end', () => {
            const isJson = /application\/json/.test(response.headers['content-type'] ?? '');
            done({
              status: response.statusCode ?? 0,
              headers: response.headers,
              text,
              json: isJson ? JSON.parse(text) : undefined,
            });
          });
        },
      );
      outgoing.on('error', fail);
      outgoing.end(bytes);
    });
  }

  get(path: string): Promise<HttpResponse> {
    return this.call('GET', path);
  }

  /** Opens a raw connection. */
  raw(): Promise<Socket> {
    return new Promise((done, fail) => {
      const socket = connect(this.path);
      socket.once('error', fail);
      socket.once('connect', () => {
        socket.off('error', fail);
        socket.on('error', () => {});
        done(socket);
      });
    });
  }
}

/** Collects everything that a socket receives until it closes. */
export function untilClosed(socket: Socket): Promise<string> {
  return new Promise((done) => {
    let text = '';
    socket.on('data', (chunk) => (text += chunk));
    socket.once('close', () => done(text));
  });
}
