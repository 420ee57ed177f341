/** Calls through the client library, which chooses the hosts and retries by itself. */
import { type Application, CALLS, type Call } from '../harness/application.ts';
import { failuresOf } from '../harness/load.ts';
import { LIBRARY, must, type Outcome, ok } from '../history.ts';
import type { Round, Workload } from '../round.ts';
import { recordVoters } from './members.ts';

const TIMEOUT_MS = 10_000;
const FLOOD_CALLS = 2_000;
/** Enough for a flood at a tenth of the usual throughput. */
const FLOOD_TIMEOUT_MS = 240_000;

export const library: Workload = async (cluster) => {
  const application = await cluster.startApplication();

  return async (round) => {
    async function callEach(): Promise<Outcome<object>[]> {
      const pace = { count: CALLS.length, inFlight: CALLS.length };
      // The signal ends a call that ignores its timeout.
      const limits = { timeoutMs: TIMEOUT_MS, abortMs: 3 * TIMEOUT_MS };
      const { samples } = await application.run({ calls: CALLS, pace, ...limits });
      return samples.map(({ call, begin, end, failure }) => {
        const outcome: Outcome<object> = failure ? { result: 'unknown', ...failure } : ok({});
        const input = { call };
        round.recorder.operations.push({
          kind: 'call',
          host: LIBRARY,
          begin,
          end,
          input,
          ...outcome,
        });
        return outcome;
      });
    }
    // The voters determine which calls must succeed while a host is slow.
    await Promise.all([
      round.every(1_000, callEach),
      ...round.hosts.map((host) => round.every(1_500, () => recordVoters(round, host))),
    ]);

    return async () => {
      await round.eventually('every call of the library succeeds', async () =>
        (await callEach()).every(must),
      );
    };
  };
};

/** Starts many calls at once, as `Promise.all` does. The history gets one summary of them. */
export async function flood(
  round: Round,
  application: Application,
  calls: readonly Call[],
): Promise<void> {
  await round.recorder.record('flood', LIBRARY, { calls, count: FLOOD_CALLS }, async () => {
    const pace = { count: FLOOD_CALLS, inFlight: FLOOD_CALLS };
    const { samples, connections } = await application.run({
      calls,
      pace,
      timeoutMs: FLOOD_TIMEOUT_MS,
    });
    const example = samples.find(({ failure }) => failure)?.failure?.error;
    return ok({ connections, failures: failuresOf(samples), ...(example && { example }) });
  });
}
