/**
 * The card with the health of the host that serves the overview.
 * @module
 */
import type { JSX } from 'preact';
import { componentName } from '../base/backend-names.ts';
import { counted } from '../base/counted.ts';
import { useCluster } from './cluster.tsx';
import { ago, type Overview, span, type Tone } from './labels.ts';
import { Card } from './layout.tsx';
import { TextWithCode } from './text.tsx';

const TONES: Readonly<Record<string, Tone>> = { healthy: 'good', degraded: 'warn', failed: 'bad' };

/** Formats the latency and error rate of each backend that has served requests. */
function metricsText(m: NonNullable<Overview['components'][number]['metrics']>): string {
  const backend = (name: string, requests: number, ms: number, errors: number): string[] =>
    requests === 0
      ? []
      : [`${name} backend: ${ms.toFixed(1)} ms, ${(100 * errors).toFixed(1)}% errors`];
  return [
    ...backend('Local', m.mock_requests, m.avg_latency_mock, m.error_rate_mock),
    ...backend('Network', m.real_requests, m.avg_latency_real, m.error_rate_real),
    counted(m.fallback_events, 'fallback'),
  ].join('. ');
}

/**
 * Shows this host's uptime and health. The list of components starts expanded if any component is
 * unhealthy.
 */
export function ThisHost(): JSX.Element {
  const { overview, nameOf, isLost } = useCluster();
  const { components, changes, at, self, version, startedAt } = overview;
  const unhealthy = components.filter(({ health }) => health.status !== 'healthy');
  if (isLost) {
    return (
      <Card title="This host">
        <p class="empty">The health of {nameOf(self)} is unknown.</p>
      </Card>
    );
  }
  return (
    <section aria-labelledby="this-host">
      <h2 id="this-host">This host</h2>
      <p class="soft">
        {nameOf(self)} has been running bzzz {version} for {span(startedAt, at)}.
      </p>
      <details open={unhealthy.length > 0}>
        <summary>
          {unhealthy.length === 0 ? (
            <span class="state good">All {components.length} components are healthy</span>
          ) : (
            <span class="state warn">
              {unhealthy.length} of {components.length} components unhealthy
            </span>
          )}
        </summary>
        <Components components={components} />
      </details>
      {changes.slice(0, 5).map(({ time, component, from, to }) => (
        <p class="soft" key={time}>
          The {component} backend changed from {from} to {to} {ago(time, at)}
        </p>
      ))}
    </section>
  );
}

/** Lists the components, with the metrics of their local and network backends. */
function Components({ components }: Pick<Overview, 'components'>): JSX.Element {
  return (
    <ul aria-label="Component health">
      {components.map(({ health, metrics }) => (
        <li key={health.component}>
          <div class="row">
            <span class="name">{componentName(health.component)}</span>
            <span class={`state ${TONES[health.status]}`}>{health.status}</span>
          </div>
          {health.reason !== undefined && (
            <p>
              <TextWithCode of={health.reason} />
            </p>
          )}
          {metrics && <p class="soft">{metricsText(metrics)}</p>}
        </li>
      ))}
    </ul>
  );
}
