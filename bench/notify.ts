/**
 * Measures whether a webhook slows down signing. Three daemons sign one message at a time while the
 * webhook is off, healthy, down (connection refused), slow (never responds) or failing (status 500).
 * The five cases take turns in every round. In all of them, a second key gets a request to change it
 * every 300 ms, so the signing host sends notifications throughout.
 *
 * Each result is the median over the rounds of the latency ratio to `off`, with its 95 % confidence
 * interval. `attempts` counts the deliveries that were tried. Options: `--rounds N`, `--turn-ms N`,
 * `--warm-up-ms N`.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { toBzzzError } from '../src/base/errors.ts';
import { Cluster } from '../test/support/cluster.ts';
import { freePort } from '../test/support/free-port.ts';
import { startReceiver } from '../test/support/webhook-receiver.ts';
import { interleave } from './interleave.ts';
import { createKey, signMany } from './signing.ts';
import { medianOf, quantiles, report } from './stats.ts';

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '18' },
    'turn-ms': { type: 'string', default: '600' },
    'warm-up-ms': { type: 'string', default: '8000' },
  },
});
const turnMs = Number(values['turn-ms']);
const REQUEST_EVERY_MS = 300;

const receivers = {
  healthy: await startReceiver(),
  slow: await startReceiver(() => {}),
  failing: await startReceiver((response) => response.writeHead(500).end()),
};
const urls = {
  off: null,
  healthy: receivers.healthy.url,
  down: `http://127.0.0.1:${await freePort()}/`,
  slow: receivers.slow.url,
  failing: receivers.failing.url,
};
const cases = Object.keys(urls) as (keyof typeof urls)[];

const cluster = await Cluster.start(3);
const node = cluster.founder;
let serial = 0;

/** Proposes key changes for one turn, and denies each. */
async function requestApprovals(): Promise<void> {
  for (let at = 0; at < turnMs; at += REQUEST_EVERY_MS) {
    const request = { limits: { perMinute: ++serial }, timeoutMs: 200 };
    const expired = node.post('/v1/keys/guarded/rules', request).catch(async (thrown: unknown) => {
      const { code, details } = toBzzzError(thrown);
      if (code !== 'SESSION_EXPIRED') throw thrown;
      await node.post(`/v1/sessions/${details.sessionId}/deny`);
    });
    await Promise.all([expired, sleep(REQUEST_EVERY_MS)]);
  }
}

/** The number of attempts that have ended, plus those that the slow receiver has left hanging. */
async function attemptsSoFar(): Promise<number> {
  const text = await node.control(30_000).text('GET', '/metrics');
  const counters = text.matchAll(/^bzzz_notifications?_(?:delivered|failures)_total (\d+)$/gm);
  return [...counters].reduce((sum, [, n]) => sum + Number(n), receivers.slow.bodies.length);
}

try {
  const key = await createKey(node, 'ed25519', 2, 3);
  const guarded = { name: 'guarded', suite: 'ed25519', threshold: 2, parties: 3 };
  await node.post('/v1/keys', guarded);
  await signMany(node, key, Number.POSITIVE_INFINITY, 1, Number(values['warm-up-ms']));
  const attempts = new Map<string, number>();
  const medians = await interleave(cases, 1 + Number(values.rounds), async (name, round) => {
    const change = { key: 'notify.url', value: urls[name], temporary: true };
    await Promise.all(cluster.nodes.map((one) => one.post('/v1/config', change)));
    const before = await attemptsSoFar();
    const [{ latencies, errors }] = await Promise.all([
      signMany(node, key, Number.POSITIVE_INFINITY, 1, turnMs),
      requestApprovals(),
    ]);
    if (Object.keys(errors).length > 0) throw new Error(JSON.stringify(errors));
    // The first round warms up the code for approvals and notifications.
    if (round === 0) return [];
    attempts.set(name, (attempts.get(name) ?? 0) + (await attemptsSoFar()) - before);
    return [quantiles(latencies).p50, latencies.reduce((a, b) => a + b) / latencies.length];
  });
  // Each turn contributed its median and then its mean, which also reflects rare delays.
  const series = (name: keyof typeof urls, offset: 0 | 1): readonly number[] =>
    medians.get(name)!.filter((_, i) => i % 2 === offset);
  const ratio = (name: keyof typeof urls, offset: 0 | 1) =>
    medianOf(series(name, offset).map((ms, i) => ms / series('off', offset)[i]!));
  for (const name of cases) {
    report('notify', {
      receiver: name,
      attempts: attempts.get(name),
      p50Ms: quantiles(series(name, 0)).p50,
      ...(name === 'off' ? {} : { median: ratio(name, 0), mean: ratio(name, 1) }),
    });
  }
} finally {
  await cluster.stop();
  for (const receiver of Object.values(receivers)) receiver.close();
}
