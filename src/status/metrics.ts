/**
 * Collects the node's metrics and formats them for Prometheus (`GET /metrics`). Names follow
 * https://prometheus.io/docs/practices/naming/ and must not change: dashboards use them.
 * @module
 */
import type { BackendMetrics } from '../base/backend-meter.ts';
import type { BlocksStatus } from '../dht/blocks/blocks.ts';
import type { BlockCounterName } from '../dht/blocks/counters.ts';
import type { HealthStatus } from '../dht/health.ts';
import type { RefusalCount } from '../mpc/policy/refusals.ts';
import type { PartyStats } from '../mpc/service/party.ts';
import type { Node } from '../node/node.ts';
import type { BackendView } from '../schemas/schemas.ts';
import { healthOf } from './health.ts';
import { type MetricReading, readMetrics } from './metric-definitions.ts';
import { MetricsText } from './metrics-text.ts';

/** The values of one scrape. */
export interface MetricsInput {
  readonly version: string;
  readonly backends: readonly BackendView[];
  readonly metrics: readonly BackendMetrics[];
  readonly health: readonly HealthStatus[];
  /** Event counters of the record store. */
  readonly records: ReadonlyMap<string, number>;
  readonly sessions: PartyStats;
  readonly refusals: readonly RefusalCount[];
  /** The state of the block store, and the event counters of block exchange. */
  readonly content: {
    readonly status: BlocksStatus;
    readonly events: ReadonlyMap<BlockCounterName, number>;
  };
  /**
   * The current values of the metrics that metric-definitions.ts defines, which have at most one
   * label.
   */
  readonly simple: readonly MetricReading[];
}

const HEALTH_VALUE = { healthy: 1, degraded: 0.5, failed: 0 } as const;

/** Formats one scrape. */
export function prometheusText(input: MetricsInput): string {
  const text = new MetricsText();
  text
    .gauge('bzzz_info', 'Version of bzzz, given as a label (the value is always 1)')
    .add(1, { version: input.version });
  backendRequests(input.metrics, text);
  backendSelections(input.backends, text);
  health(input.health, text);
  const records = text.counter('bzzz_record_events_total', 'Total number of record store events');
  for (const [event, n] of input.records) records.add(n, { event });
  sessions(input.sessions, text);
  const refused = text.counter(
    'bzzz_refused_requests_total',
    'Total number of requests to sign or decrypt that were refused by policy, by key, rule and the role of this host',
  );
  for (const { count, ...labels } of input.refusals) refused.add(count, labels);
  content(input.content, text);
  for (const reading of input.simple) writeSimple(reading, text);
  return `${text}`;
}

function writeSimple({ type, name, help, label, samples }: MetricReading, text: MetricsText): void {
  if (samples === undefined) return;
  const metric = text[type](name, help);
  if (typeof samples === 'number') metric.add(samples);
  else for (const [of, value] of samples) metric.add(value, { [label ?? 'of']: of });
}

function backendRequests(metrics: readonly BackendMetrics[], text: MetricsText): void {
  const mockRequests = text.counter(
    'bzzz_mock_requests_total',
    'Total number of requests to the local backend',
  );
  const realRequests = text.counter(
    'bzzz_real_requests_total',
    'Total number of requests to the network backend',
  );
  const fallbacks = text.counter(
    'bzzz_fallback_events_total',
    'Total number of fallbacks from the network backend to the local backend',
  );
  const recoveries = text.counter(
    'bzzz_recovery_events_total',
    'Total number of returns to the network backend after a fallback',
  );
  const mockMs = text.gauge(
    'bzzz_avg_latency_mock_seconds',
    'Mean latency of the local backend in seconds',
  );
  const realMs = text.gauge(
    'bzzz_avg_latency_real_seconds',
    'Mean latency of the network backend in seconds',
  );
  const mockErrors = text.gauge(
    'bzzz_error_rate_mock',
    'Fraction of requests to the local backend that failed',
  );
  const realErrors = text.gauge(
    'bzzz_error_rate_real',
    'Fraction of requests to the network backend that failed',
  );
  for (const one of metrics) {
    const labels = { component: one.component };
    mockRequests.add(one.mock_requests, labels);
    realRequests.add(one.real_requests, labels);
    fallbacks.add(one.fallback_events, labels);
    recoveries.add(one.recovery_events, labels);
    mockMs.add(one.avg_latency_mock / 1_000, labels);
    realMs.add(one.avg_latency_real / 1_000, labels);
    mockErrors.add(one.error_rate_mock, labels);
    realErrors.add(one.error_rate_real, labels);
  }
}

function backendSelections(backends: readonly BackendView[], text: MetricsText): void {
  const chosen = text.gauge('bzzz_backend', 'Selected backend of each component (1 if selected)');
  const percent = text.gauge(
    'bzzz_rollout_percent',
    'Percentage of records that use the selected backend',
  );
  const isolated = text.gauge(
    'bzzz_isolated',
    'Whether the component is forced to use its local backend (1) or not (0)',
  );
  for (const one of backends) {
    const { component } = one;
    chosen.add(1, { component, backend: one.backend });
    percent.add(one.percent, { component });
    isolated.add(one.isolated ? 1 : 0, { component });
  }
}

function health(list: readonly HealthStatus[], text: MetricsText): void {
  const status = text.gauge(
    'bzzz_health',
    'Health of each component (1 = healthy, 0.5 = degraded, 0 = failed)',
  );
  const errors = text.counter(
    'bzzz_component_errors_total',
    'Total number of errors in each component',
  );
  const latency = text.gauge(
    'bzzz_component_latency_seconds',
    'Duration of the last health check of each component, in seconds',
  );
  for (const one of list) {
    const labels = { component: one.component };
    status.add(HEALTH_VALUE[one.status], labels);
    errors.add(one.error_count, labels);
    latency.add(one.latency_ms / 1_000, labels);
  }
}

function sessions(stats: PartyStats, text: MetricsText): void {
  text.gauge('bzzz_sessions_running', 'Number of running sessions').add(stats.running);
  text.gauge('bzzz_sign_requests_waiting', 'Number of queued signing requests').add(stats.waiting);
  const full = 'Total number of signing requests rejected because the queue was full';
  text.counter('bzzz_sign_requests_dropped_total', full).add(stats.dropped);
  const ended = text.counter(
    'bzzz_sessions_total',
    'Total number of finished sessions, by kind and final state. A signing session counts once for each request.',
  );
  const durations = text.counter(
    'bzzz_session_seconds_total',
    'Total duration of finished sessions in seconds',
  );
  for (const { kind, name: state, count, ms } of stats.ended) {
    ended.add(count, { kind, state });
    durations.add(ms / 1_000, { kind, state });
  }
  const phases = text.counter(
    'bzzz_session_phases_total',
    'Total number of completed session phases',
  );
  const spent = text.counter(
    'bzzz_session_phase_seconds_total',
    'Total time spent in each session phase, in seconds',
  );
  for (const { kind, name: phase, count, ms } of stats.phases) {
    phases.add(count, { kind, phase });
    spent.add(ms / 1_000, { kind, phase });
  }
}

function content({ status, events }: MetricsInput['content'], text: MetricsText): void {
  text
    .gauge('bzzz_content_stored_bytes', 'Size of the large-content blocks on this host, in bytes')
    .add(status.usedBytes);
  text
    .gauge('bzzz_contents', 'Number of large content items stored on this host')
    .add(status.contents);
  text
    .gauge(
      'bzzz_contents_incomplete',
      'Number of large content items on this host that have missing blocks',
    )
    .add(status.incomplete);
  text
    .gauge(
      'bzzz_contents_waiting',
      'Number of large content items that are queued for a replication retry',
    )
    .add(status.backlog);
  text
    .gauge(
      'bzzz_contents_under_replicated',
      'Number of large content items on this host that have too few replicas online',
    )
    .add(status.underReplicated);
  text
    .gauge(
      'bzzz_contents_below_quorum',
      'Number of large content items on this host that have fewer replicas online than a quorum',
    )
    .add(status.belowQuorum);
  const bytes = text.counter(
    'bzzz_content_bytes_total',
    'Total size of the blocks exchanged with other hosts, in bytes',
  );
  const seen = text.counter(
    'bzzz_content_events_total',
    'Total number of events in the large-content store',
  );
  for (const [event, n] of events) {
    if (event === 'sentBytes') bytes.add(n, { direction: 'sent' });
    else if (event === 'receivedBytes') bytes.add(n, { direction: 'received' });
    else seen.add(n, { event });
  }
  seen.add(status.damaged, { event: 'damaged' });
  seen.add(status.dropped, { event: 'dropped' });
}

/** Reads the values for one scrape from the node. */
export function metricsInput(node: Node): MetricsInput {
  const { party, backends, records, deps } = node;
  const { blocks } = records.content;
  return {
    version: deps.version,
    backends: backends.list(),
    metrics: backends.metrics(),
    health: healthOf(node),
    records: records.counters.snapshot(),
    sessions: party.stats(),
    refusals: party.refusals.counts(),
    content: { status: blocks.status(), events: blocks.counters.snapshot() },
    simple: readMetrics(node),
  };
}
