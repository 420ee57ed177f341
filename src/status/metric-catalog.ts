/**
 * Lists every metric that a daemon can export, by formatting a scrape of made-up values.
 * @module
 */
import { METRICS } from './metric-definitions.ts';
import { type MetricsInput, prometheusText } from './metrics.ts';

/** Includes a sample of every metric. */
export const SAMPLE: MetricsInput = {
  version: 'VERSION',
  backends: [
    {
      component: 'dht',
      backend: 'hybrid',
      active: 'real',
      percent: 30,
      isolated: true,
      generation: 2,
      previous: [],
    },
  ],
  metrics: [
    {
      component: 'dht',
      mock_requests: 3,
      real_requests: 5,
      fallback_events: 2,
      recovery_events: 1,
      avg_latency_mock: 4,
      avg_latency_real: 14,
      error_rate_mock: 0,
      error_rate_real: 0.25,
    },
  ],
  health: [
    {
      component: 'dht',
      backend: 'hybrid',
      status: 'degraded',
      error_count: 7,
      last_check: '2026-01-01T00:00:00.000Z',
      latency_ms: 12,
      reason: 'a "quoted"\nreason',
    },
  ],
  records: new Map([
    ['put', 9],
    ['refused.quota', 0],
  ]),
  content: {
    status: {
      usedBytes: 4_096,
      contents: 3,
      incomplete: 1,
      backlog: 2,
      dropped: 5,
      damaged: 6,
      underReplicated: 2,
      belowQuorum: 1,
      unchecked: 0,
    },
    events: new Map([
      ['sentBytes', 70],
      ['receivedBytes', 80],
      ['served', 4],
      ['wrong', 0],
    ]),
  },
  sessions: {
    ended: [{ kind: 'sign', name: 'completed', count: 2, ms: 500 }],
    phases: [{ kind: 'keygen', name: 'storing', count: 1, ms: 40 }],
    running: 1,
    waiting: 3,
    dropped: 4,
  },
  refusals: [{ key: 'wallet', rule: 'total', role: 'requester', count: 5 }],
  simple: METRICS.map(({ read: _read, ...figure }) => ({
    ...figure,
    samples: figure.label === undefined ? 1 : new Map([['x', 1]]),
  })),
};

interface Metric {
  readonly name: string;
  readonly type: string;
  readonly help: string;
  readonly labels: readonly string[];
}

/** Returns every metric that a daemon can export, sorted by name. */
export function allMetrics(): readonly Metric[] {
  const lines = prometheusText(SAMPLE).split('\n');
  const metrics = lines.flatMap((line): Metric[] => {
    const [, name = '', help = ''] = /^# HELP (\S+) (.*)$/.exec(line) ?? [];
    if (name === '') return [];
    const type = lines.find((other) => other.startsWith(`# TYPE ${name} `))?.split(' ')[3] ?? '';
    const sample = lines.find((other) => other.startsWith(`${name}{`)) ?? '';
    const labels = [...sample.matchAll(/(\w+)="/g)].map(([, label = '']) => label);
    return [{ name, type, help, labels }];
  });
  return metrics.sort((a, b) => (a.name < b.name ? -1 : 1));
}
