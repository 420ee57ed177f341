/**
 * A client that fails over as docs/reference/guarantees.md recommends: if a host is down,
 * unresponsive or temporarily unable to serve a request, it retries on another host.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { BzzzError, toBzzzError } from '../../src/base/errors.ts';
import type { TestNode } from '../../test/support/cluster.ts';
import type { Request } from './requests.ts';
import { causeOf, type Tally } from './tally.ts';

/**
 * The timeout per host. A shorter one would duplicate requests that a busy host is still
 * processing, and add load.
 */
const TIMEOUT_MS = 10_000;
/** A request fails if no host has responded within this time. */
const DEADLINE_MS = 90_000;
/** The pause before retrying the same hosts. The timeout then doubles, in case they are busy. */
const ROUND_PAUSE_MS = 200;

/** Whether an error is transient, so that another host may succeed. */
const isTransient = (thrown: unknown): boolean =>
  thrown instanceof BzzzError &&
  ([502, 503, 504].includes(thrown.http) || thrown.details.certain === false);

/**
 * Sends one request with failover and records the outcome.
 * @param hosts the hosts in the order in which to try them.
 */
export async function sendWithFailover(
  request: Request,
  hosts: readonly TestNode[],
  tally: Tally,
): Promise<void> {
  const { kind } = request;
  const at = new Date().toISOString();
  const start = performance.now();
  const tried: string[] = [];
  const fail = (thrown: unknown): void =>
    tally.addFailure({ at, kind, cause: causeOf(thrown), ms: performance.now() - start, tried });
  for (let attempt = 0, hostTimeoutMs = TIMEOUT_MS; ; attempt++) {
    const remainingMs = DEADLINE_MS - (performance.now() - start);
    if (remainingMs <= 0)
      return fail(`deadline exceeded; last error: ${tried.at(-1)?.split(' ', 2)[1]}`);
    const host = hosts[attempt % hosts.length];
    if (host === undefined) throw new Error('no hosts');
    try {
      await request.send(host, Math.ceil(Math.min(remainingMs, hostTimeoutMs)), attempt > 0);
      return tally.addSuccess(kind, performance.now() - start, attempt > 0);
    } catch (thrown) {
      tried.push(`${host.name}: ${toBzzzError(thrown).code} ${toBzzzError(thrown).message}`);
      if (!isTransient(thrown)) return fail(thrown);
    }
    if ((attempt + 1) % hosts.length !== 0) continue;
    hostTimeoutMs *= 2;
    await sleep(ROUND_PAUSE_MS);
  }
}
