/**
 * Test support: hosts with injectable faults in front of one in-memory daemon, and a manual clock.
 */
import { setImmediate } from 'node:timers/promises';
import { BzzzError } from '../../src/base/errors.ts';
import { Client } from '../../src/client/client.ts';
import type { Host, HostRequest, HostResponse } from '../../src/client/host.ts';
import { MockHost } from '../../src/client/mock.ts';
import type { Connector, ConnectorOptions } from '../../src/client/types.ts';
import { memoryWrites, type WriteStore } from '../../src/client/write-store.ts';
import { errorHeaders } from '../../src/frontends/http/envelopes.ts';
import { type TestClock, testClock, testRandom } from '../support/world.ts';

/**
 * `down` refuses connections, `unresponsive` never responds, and `lossy` executes requests but
 * loses the responses.
 */
export type Mode = 'up' | 'down' | 'unresponsive' | 'lossy';

/** One host of a cluster whose daemons all have the same state. */
export class TestHost implements Host {
  readonly id: string;
  readonly name: string;
  readonly #daemon: Host;
  mode: Mode = 'up';
  /** The number of requests in progress. */
  running = 0;
  /** The requests received, excluding probes, as `METHOD /path`. */
  readonly requests: string[] = [];
  /** Returns an error to respond with instead of calling the daemon, if any. */
  injectError: (request: HostRequest) => BzzzError | undefined = () => undefined;

  constructor(id: string, daemon: Host) {
    this.id = id;
    this.name = id;
    this.#daemon = daemon;
  }

  async send(request: HostRequest): Promise<HostResponse> {
    await setImmediate();
    if (request.signal.aborted) throw new Error('aborted');
    if (this.mode === 'down') throw this.#lost(false);
    if (this.mode === 'unresponsive') {
      return new Promise((_, fail) => {
        request.signal.addEventListener('abort', () => fail(new Error('aborted')), { once: true });
      });
    }
    if (request.path !== '/livez') {
      this.requests.push(`${request.method} ${request.path.replace(/\?.*/, '')}`);
    }
    const error = this.injectError(request);
    if (error !== undefined) return responseOf(error);
    // A long poll ends only if the clock advances.
    const weight = request.path === '/v1/locks/acquire' ? 0 : 1;
    this.running += weight;
    const response = await this.#daemon.send(request).finally(() => {
      this.running -= weight;
    });
    if (this.mode === 'lossy') throw this.#lost(true);
    return { ...response, chunks: this.#parts(response) };
  }

  close(): void {}

  async *#parts({ chunks: parts }: HostResponse): AsyncGenerator<Uint8Array> {
    for await (const part of parts) {
      if (this.mode !== 'up') throw this.#lost(true);
      yield part;
    }
  }

  #lost(sent: boolean): BzzzError {
    return new BzzzError('DAEMON_UNREACHABLE', `cannot connect to ${this.name}`, {
      details: { sent },
    });
  }
}

const responseOf = (error: BzzzError): HostResponse => ({
  status: error.http,
  headers: errorHeaders(error, undefined),
  type: 'application/json',
  chunks: (async function* () {
    yield new TextEncoder().encode(JSON.stringify({ error: error.toShape() }));
  })(),
});

export interface ClientFixture {
  readonly bzzz: Connector;
  readonly hosts: readonly TestHost[];
  readonly clock: TestClock;
  readonly store: WriteStore;
  readonly daemon: Host;
  /** Advances the clock until a promise settles. */
  readonly during: <T>(work: Promise<T>, mostMs?: number) => Promise<T>;
  /** Advances the clock. */
  readonly advance: (ms: number) => Promise<void>;
}

/** The number of digests in progress. They run on other threads, in real time. */
let hashing = 0;
const digest = crypto.subtle.digest.bind(crypto.subtle);
Object.defineProperty(crypto.subtle, 'digest', {
  // A worker loads this file again after another test has reset the module cache.
  configurable: true,
  value: (...args: Parameters<typeof digest>): Promise<ArrayBuffer> => {
    hashing++;
    return digest(...args).finally(() => hashing--);
  },
});

const STEP_MS = 10;
const LONG_STEP_MS = 100;

/** Creates a client for `n` hosts, on a manual clock. */
export function clientFixture(
  n: number,
  options: ConnectorOptions = {},
  store = memoryWrites(),
  sharedDaemon?: Host,
): ClientFixture {
  const clock = testClock();
  const daemon = sharedDaemon ?? new MockHost(clock);
  const hosts = Array.from({ length: n }, (_, i) => new TestHost(`h${i + 1}`, daemon));
  const random = testRandom(sharedDaemon ? 'other client' : 'client');
  const bzzz = new Client(options, {
    hosts,
    clock,
    idleClock: clock,
    store,
    random: (length) => random.bytes(length),
  });
  const turn = async (): Promise<void> => {
    for (let quiet = 0; quiet < 4; quiet++) {
      await setImmediate();
      if (hashing > 0 || hosts.some(({ running }) => running > 0)) quiet = 0;
    }
  };
  const pass = async (ms: number): Promise<void> => {
    for (let passed = 0; passed < ms; passed += LONG_STEP_MS) {
      await turn();
      clock.advance(Math.min(LONG_STEP_MS, ms - passed));
    }
    await turn();
  };
  return {
    bzzz,
    hosts,
    clock,
    store,
    daemon,
    advance: pass,
    async during(work, mostMs = 120_000) {
      let isOver = false;
      const end = (): void => {
        isOver = true;
      };
      work.then(end, end);
      for (let passed = 0; !isOver && passed < mostMs; passed += STEP_MS) {
        await turn();
        if (!isOver) clock.advance(STEP_MS);
      }
      if (!isOver) throw new Error(`not within ${mostMs} ms`);
      return work;
    },
  };
}
