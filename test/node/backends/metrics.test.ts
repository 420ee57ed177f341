/** The Prometheus text output: every documented metric with its value. */
import { describe, expect, it } from 'vitest';
import { SAMPLE } from '../../../src/status/metric-catalog.ts';
import { prometheusText } from '../../../src/status/metrics.ts';

const INPUT = { ...SAMPLE, simple: [] };

describe('the Prometheus text', () => {
  it('contains every documented metric', async () => {
    const lines = (await prometheusText(INPUT)).split('\n');
    const values = lines.filter((line) => line !== '' && !line.startsWith('#'));
    expect(values).toEqual([
      'bzzz_info{version="VERSION"} 1',
      'bzzz_mock_requests_total{component="dht"} 3',
      'bzzz_real_requests_total{component="dht"} 5',
      'bzzz_fallback_events_total{component="dht"} 2',
      'bzzz_recovery_events_total{component="dht"} 1',
      'bzzz_avg_latency_mock_seconds{component="dht"} 0.004',
      'bzzz_avg_latency_real_seconds{component="dht"} 0.014',
      'bzzz_error_rate_mock{component="dht"} 0',
      'bzzz_error_rate_real{component="dht"} 0.25',
      'bzzz_backend{component="dht",backend="hybrid"} 1',
      'bzzz_rollout_percent{component="dht"} 30',
      'bzzz_isolated{component="dht"} 1',
      'bzzz_health{component="dht"} 0.5',
      'bzzz_component_errors_total{component="dht"} 7',
      'bzzz_component_latency_seconds{component="dht"} 0.012',
      'bzzz_record_events_total{event="put"} 9',
      'bzzz_record_events_total{event="refused.quota"} 0',
      'bzzz_sessions_running 1',
      'bzzz_sign_requests_waiting 3',
      'bzzz_sign_requests_dropped_total 4',
      'bzzz_sessions_total{kind="sign",state="completed"} 2',
      'bzzz_session_seconds_total{kind="sign",state="completed"} 0.5',
      'bzzz_session_phases_total{kind="keygen",phase="storing"} 1',
      'bzzz_session_phase_seconds_total{kind="keygen",phase="storing"} 0.04',
      'bzzz_refused_requests_total{key="wallet",rule="total",role="requester"} 5',
      'bzzz_content_stored_bytes 4096',
      'bzzz_contents 3',
      'bzzz_contents_incomplete 1',
      'bzzz_contents_waiting 2',
      'bzzz_contents_under_replicated 2',
      'bzzz_contents_below_quorum 1',
      'bzzz_content_bytes_total{direction="sent"} 70',
      'bzzz_content_bytes_total{direction="received"} 80',
      'bzzz_content_events_total{event="served"} 4',
      'bzzz_content_events_total{event="wrong"} 0',
      'bzzz_content_events_total{event="damaged"} 6',
      'bzzz_content_events_total{event="dropped"} 5',
    ]);
    for (const [, name] of values.entries()) {
      const metric = /^\w+/.exec(name)?.[0] ?? '';
      expect(
        lines.some((line) => line.startsWith(`# TYPE ${metric} `)),
        metric,
      ).toBe(true);
      expect(
        lines.some((line) => line.startsWith(`# HELP ${metric} `)),
        metric,
      ).toBe(true);
    }
  });

  it('renders metrics with and without labels, and omits unknown values', () => {
    const metric = { type: 'gauge', name: 'bzzz_x', help: 'X' } as const;
    const text = prometheusText({
      ...INPUT,
      simple: [
        { ...metric, samples: 3 },
        { ...metric, name: 'bzzz_y', label: 'peer', samples: new Map([['a"b', 0.5]]) },
        { ...metric, name: 'bzzz_z', samples: undefined },
      ],
    });
    expect(text).toContain('# TYPE bzzz_x gauge\nbzzz_x 3\n');
    expect(text).toContain('bzzz_y{peer="a\\"b"} 0.5\n');
    expect(text).not.toContain('bzzz_z');
  });

  it('does not accumulate values across scrapes', async () => {
    await prometheusText(INPUT);
    expect(await prometheusText(INPUT)).toContain('bzzz_mock_requests_total{component="dht"} 3\n');
  });
});
