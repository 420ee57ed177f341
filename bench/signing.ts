/** Helpers that create keys and request signatures over a daemon's control socket. */
import { Agent, request } from 'node:http';
import { Cluster, type TestNode, until } from '../test/support/cluster.ts';
import { timed } from './stats.ts';

/** With more daemons than this on one machine, heartbeats arrive late. */
const LARGE_CLUSTER = 5;
const LONG_TIMEOUTS = { BZZZ_HEARTBEAT_INTERVAL: '500ms', BZZZ_ELECTION_TIMEOUT: '5s' };

/**
 * Starts `n` daemons. Large clusters get longer election timeouts, so that elections do not skew
 * the results.
 */
export const startSigners = (n: number, env: NodeJS.ProcessEnv = {}): Promise<Cluster> =>
  Cluster.start(n, n > LARGE_CLUSTER ? { ...LONG_TIMEOUTS, ...env } : env);

/**
 * Sends a POST to a node's control socket.
 * @param agent a keep-alive agent. Without one, opens a new connection.
 */
function post<T>(
  node: TestNode,
  path: string,
  body: unknown,
  agent: Agent | false = false,
): Promise<T> {
  return new Promise((done, fail) => {
    const call = request(
      {
        socketPath: node.socketPath,
        agent,
        path,
        method: 'POST',
        headers: { 'content-type': 'application/json' },
      },
      (response) => {
        let text = '';
        response.on('data', (chunk) => (text += chunk));
        response.on('end', () =>
          response.statusCode === 200 || response.statusCode === 201
            ? done(JSON.parse(text) as T)
            : fail(new Error(`${path}: ${response.statusCode} ${text}`)),
        );
      },
    );
    call.once('error', fail);
    call.end(JSON.stringify(body));
  });
}

let serial = 0;

/**
 * Generates a key once all participants have been discovered.
 * @returns its name.
 */
export async function createKey(
  node: TestNode,
  suite: string,
  threshold: number,
  parties: number,
): Promise<string> {
  const name = `k${serial++}-${suite}`;
  await until('a key', async () => {
    await post(node, '/v1/keys', { name, suite, threshold, parties });
    return true;
  });
  return name;
}

/** Signs a unique message. */
const sign = (
  node: TestNode,
  key: string,
  agent: Agent,
  path: string | undefined,
): Promise<{ readonly attempts: number }> => {
  const message = Buffer.from(`message ${process.pid} ${serial++}`).toString('hex');
  return post(node, '/v1/sign', { key, message, path }, agent);
};

/** The outcome of a batch of signatures. */
export interface SignedMany {
  readonly signed: number;
  /** Error counts by message. */
  readonly errors: Readonly<Record<string, number>>;
  /** Latencies of the successful signatures, in ms. */
  readonly latencies: readonly number[];
  /** The total number of attempts. It equals `signed` if nothing was retried. */
  readonly attempts: number;
  readonly ms: number;
}

/**
 * Signs `total` messages, `inFlight` at a time, over keep-alive connections as a busy service
 * would.
 * @param boundMs no new signature starts after this time.
 * @param nextPath returns the derivation path of each signature.
 */
export async function signMany(
  node: TestNode,
  key: string,
  total: number,
  inFlight: number,
  boundMs = 60_000,
  nextPath?: () => string,
): Promise<SignedMany> {
  const latencies: number[] = [];
  const errors: Record<string, number> = {};
  // Use a new agent per batch, because idle connections would time out during the noble baseline.
  const agent = new Agent({ keepAlive: true });
  const started = performance.now();
  let left = total;
  let attempts = 0;
  const worker = async (): Promise<void> => {
    while (left-- > 0 && performance.now() - started < boundMs) {
      try {
        const ms = await timed(async () => {
          const signature = await sign(node, key, agent, nextPath?.());
          attempts += signature.attempts;
        });
        latencies.push(ms);
      } catch (error) {
        const text = String(error).slice(0, 200);
        errors[text] = (errors[text] ?? 0) + 1;
      }
    }
  };
  await Promise.all(Array.from({ length: inFlight }, worker));
  agent.destroy();
  const ms = performance.now() - started;
  return { signed: latencies.length, errors, latencies, attempts, ms };
}
