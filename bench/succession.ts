/**
 * Simulates leader failover at different network latencies, in virtual time:
 * `npm run bench -- succession`.
 *
 * `--runs N` sets the runs per latency (default 400), and `--timeout MS` the election timeout
 * (default 1000).
 */
import { parseArgs } from 'node:util';
import { failoverTimes, quantile } from '../test/election/failover-time.ts';
import { report, round } from './stats.ts';

const { values } = parseArgs({
  options: { runs: { type: 'string', default: '400' }, timeout: { type: 'string' } },
});
const runs = Number(values.runs);
const timeoutMs = Number(values.timeout ?? 1_000);
for (const voters of [3, 5]) {
  for (const ownRanks of [false, true]) {
    for (const roundTripMs of [0, 10, 40, 120, 240, 300, 400, 500]) {
      const line = { voters, roundTripMs, ownRanks, measured: true, timeoutMs };
      const [measured, unknown] = [true, false].map((known) => {
        const times = failoverTimes({ ...line, measured: known }, runs);
        return { p50: round(quantile(times, 0.5)), p95: round(quantile(times, 0.95)) };
      });
      report('succession', {
        voters,
        roundTripMs,
        ownRanks,
        ms: measured,
        line_not_measured: unknown,
      });
    }
  }
}
