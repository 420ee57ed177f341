/**
 * Measures how signing scales with the threshold (t = 2..10 of 10 holders) and key generation with
 * the number of participants (n = 3..10, t = 2). Runs on ten daemons, with a single-process noble
 * baseline. Options: `--suite`, and `--seconds S` per measurement.
 */
import { parseArgs } from 'node:util';
import { nobleKeygenMs, nobleSign } from './noble.ts';
import { createKey, signMany, startSigners } from './signing.ts';
import { quantiles, report, round, timed } from './stats.ts';

const { values } = parseArgs({
  options: {
    suite: { type: 'string', default: 'ed25519' },
    seconds: { type: 'string', default: '15' },
  },
});
const { suite } = values;
const boundMs = Number(values.seconds) * 1_000;
if (!(boundMs > 0)) throw new Error('--seconds takes a positive number');
const PARTIES = 10;

const cluster = await startSigners(PARTIES);
try {
  const target = cluster.node(1);
  // The first key generation waits until all participants have been discovered.
  await createKey(target, suite, 2, PARTIES);
  for (let n = 3; n <= PARTIES; n++) {
    const ms = await timed(async () => void (await createKey(target, suite, 2, n)));
    const noble = await nobleKeygenMs(suite, 2, n, 5);
    report('growth-keygen', { suite, n, ms: round(ms), noble_ms: noble, ratio: round(ms / noble) });
  }
  for (let t = 2; t <= PARTIES; t++) {
    const key = await createKey(target, suite, t, PARTIES);
    await signMany(target, key, 10, 1, boundMs);
    const { latencies, errors } = await signMany(target, key, 30, 1, boundMs);
    const ms = quantiles(latencies);
    const noble = await nobleSign(suite, t, PARTIES, 5);
    const ratio = round(ms.p50 / noble.ms);
    report('growth-sign', { suite, t, ms, errors, noble_ms: noble.ms, ratio });
  }
} finally {
  await cluster.stop();
}
process.exit();
