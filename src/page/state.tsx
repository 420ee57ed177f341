/**
 * Three sections of the web UI: warnings, recent signatures, and the health of this host.
 * @module
 */

import type { JSX } from 'preact';
import { loginCaller } from '../access/types.ts';
import { componentName } from '../base/backend-names.ts';
import { callerName } from '../base/caller-text.ts';
import { counted } from '../base/counted.ts';
import { Caller } from './caller.tsx';
import { useCluster } from './cluster.tsx';
import { Command } from './command.tsx';
import { ago, type NameLookup, type Overview, span, type Tone, withNames } from './labels.ts';
import { Card } from './layout.tsx';
import { Text, TextWithCode } from './text.tsx';
import { useTruncatedList } from './truncated-list.tsx';

interface Props {
  readonly overview: Overview;
  readonly nameOf: NameLookup;
}

interface WarningsProps extends Pick<Overview, 'warnings'> {
  readonly title: string;
  /** Shows every item and every command, as a procedure needs. */
  readonly isComplete?: boolean;
}

/** Lists the warnings, with the commands that resolve them. A command appears only once. */
export function Warnings({ title, warnings, isComplete }: WarningsProps): JSX.Element | null {
  const { shown, button } = useTruncatedList(warnings, isComplete ? warnings.length : 4);
  if (warnings.length === 0) return null;
  return (
    <Card title={title} isUrgent>
      <ul>
        {shown.map(({ text, command }, i) => (
          <li key={text}>
            <TextWithCode of={text} />
            {command !== null &&
              !text.includes(command) &&
              (isComplete || shown.findIndex((one) => one.command === command) === i) && (
                <Command text={command} />
              )}
          </li>
        ))}
      </ul>
      {button}
    </Card>
  );
}

const OUTCOMES = { ok: 'Signed', refused: 'Refused', failed: 'Failed' } as const;

/** Lists signing requests with their requester, purpose and outcome. */
export function SignatureList({ signatures }: Pick<Overview, 'signatures'>): JSX.Element {
  const { overview, nameOf } = useCluster();
  const { shown, button } = useTruncatedList(signatures, 5);
  if (signatures.length === 0) return <p class="empty">No recent signatures on this host.</p>;
  return (
    <>
      <ul>
        {shown.map(({ time, key, asker, user, attribution, purpose, what, outcome, reason }) => (
          <li key={time + key}>
            <div class="row">
              <span>
                {user && (
                  <>
                    <Caller of={callerName(loginCaller(user), attribution ?? 'reported')} /> via{' '}
                  </>
                )}
                <span class={user ? '' : 'name'}>{nameOf(asker)}</span> requested a signature with
                key{' '}
                <span class="name">
                  <Text of={key} />
                </span>
                {purpose !== '' && (
                  <>
                    {' '}
                    for “<Text of={purpose} />”
                  </>
                )}
              </span>
              <small class={outcome === 'ok' ? '' : 'state bad'}>
                {OUTCOMES[outcome]} {ago(time, overview.at)}
              </small>
            </div>
            {what !== null && (
              <p class="soft line">
                <Text of={what} />
              </p>
            )}
            {reason !== null && (
              <p class="soft">
                <Text of={withNames(reason, nameOf)} />
              </p>
            )}
          </li>
        ))}
      </ul>
      {button}
    </>
  );
}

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
export function ThisHost({ overview, nameOf }: Props): JSX.Element {
  const { components, changes, at, self, version, startedAt } = overview;
  const unhealthy = components.filter(({ health }) => health.status !== 'healthy');
  if (useCluster().isLost) {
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
