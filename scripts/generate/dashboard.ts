/** Generates deploy/grafana.json, a dashboard for all hosts: `npm run generate metrics`. */

export const DASHBOARD = 'deploy/grafana.json';

type Query = readonly [expression: string, legend: string];
interface Panel {
  readonly title: string;
  readonly unit?: string;
  readonly kind?: 'stat';
  readonly queries: readonly Query[];
}

/** Hosts are identified by the `instance` label. */
const HOST = '{{instance}}';
const of = (expression: string): string => expression.replaceAll('$', '{instance=~"$instance"}');

const ROWS: readonly (readonly [title: string, panels: readonly Panel[]])[] = [
  [
    'Cluster',
    [
      { title: 'Ready hosts', kind: 'stat', queries: [[of('sum(bzzz_ready$)'), '']] },
      { title: 'Members', kind: 'stat', queries: [[of('max(bzzz_roster_members$)'), '']] },
      { title: 'Leaders', kind: 'stat', queries: [[of('sum(bzzz_leader$)'), '']] },
      {
        title: 'Pending approvals',
        kind: 'stat',
        queries: [[of('sum(bzzz_approvals_pending$)'), '']],
      },
      {
        title: 'Component health (1 = healthy, 0.5 = degraded, 0 = failed)',
        queries: [[of('min by (component) (bzzz_health$)'), '{{component}}']],
      },
      {
        title: 'Elections per hour',
        queries: [[of('max(changes(bzzz_term$[1h]))'), 'term changes']],
      },
    ],
  ],
  [
    'Keys',
    [
      {
        title: 'Keys at risk',
        queries: [[of('max by (problem) (bzzz_keys_at_risk$)'), '{{problem}}']],
      },
      {
        title: 'Keys without a current snapshot',
        queries: [[of('bzzz_keys_without_backup$'), HOST]],
      },
    ],
  ],
  [
    'Signatures',
    [
      {
        title: 'Sessions per second',
        unit: 'ops',
        queries: [
          [of('sum by (kind, state) (rate(bzzz_sessions_total$[5m]))'), '{{kind}} {{state}}'],
        ],
      },
      {
        title: 'Mean session duration',
        unit: 's',
        queries: [
          [
            of(
              'sum by (kind) (rate(bzzz_session_seconds_total$[5m])) / sum by (kind) (rate(bzzz_sessions_total$[5m]))',
            ),
            '{{kind}}',
          ],
        ],
      },
      { title: 'Queued signing requests', queries: [[of('bzzz_sign_requests_waiting$'), HOST]] },
      {
        title: 'Rejected signing requests (queue full)',
        unit: 'ops',
        queries: [[of('rate(bzzz_sign_requests_dropped_total$[5m])'), HOST]],
      },
    ],
  ],
  [
    'Backends',
    [
      {
        title: 'Requests per second by backend',
        unit: 'ops',
        queries: [
          [of('sum by (component) (rate(bzzz_mock_requests_total$[5m]))'), '{{component}} local'],
          [of('sum by (component) (rate(bzzz_real_requests_total$[5m]))'), '{{component}} network'],
        ],
      },
      {
        title: 'Mean latency by backend',
        unit: 's',
        queries: [
          [of('avg by (component) (bzzz_avg_latency_mock_seconds$)'), '{{component}} local'],
          [of('avg by (component) (bzzz_avg_latency_real_seconds$)'), '{{component}} network'],
        ],
      },
      {
        title: 'Error rate by backend',
        unit: 'percentunit',
        queries: [
          [of('max by (component) (bzzz_error_rate_mock$)'), '{{component}} local'],
          [of('max by (component) (bzzz_error_rate_real$)'), '{{component}} network'],
        ],
      },
      {
        title: 'Fallbacks and recoveries per hour',
        queries: [
          [
            of('sum by (component) (increase(bzzz_fallback_events_total$[1h]))'),
            '{{component}} fallback',
          ],
          [
            of('sum by (component) (increase(bzzz_recovery_events_total$[1h]))'),
            '{{component}} recovery',
          ],
        ],
      },
    ],
  ],
  [
    'Network',
    [
      { title: 'Disconnected hosts', queries: [[of('bzzz_peers_away$'), HOST]] },
      {
        title: 'Round-trip time',
        unit: 's',
        queries: [[of('bzzz_peer_round_trip_seconds$'), `${HOST} to {{peer}}`]],
      },
      {
        title: 'Announcement round-trip time',
        unit: 's',
        queries: [[of('bzzz_announce_round_trip_seconds$'), HOST]],
      },
      {
        title: 'Errors by component',
        unit: 'ops',
        queries: [
          [of('sum by (component) (rate(bzzz_component_errors_total$[5m]))'), '{{component}}'],
        ],
      },
    ],
  ],
  [
    'Capacity',
    [
      {
        title: 'Record store usage',
        unit: 'percentunit',
        queries: [[of('bzzz_record_store_used_ratio$'), HOST]],
      },
      {
        title: 'Audit log usage',
        unit: 'percentunit',
        queries: [[of('bzzz_audit_used_ratio$'), HOST]],
      },
      { title: 'Free disk space', unit: 'bytes', queries: [[of('bzzz_disk_free_bytes$'), HOST]] },
      {
        title: 'Resident memory',
        unit: 'bytes',
        queries: [[of('bzzz_process_resident_memory_bytes$'), HOST]],
      },
      {
        title: 'CPU usage',
        unit: 'percentunit',
        queries: [[of('rate(bzzz_process_cpu_seconds_total$[5m])'), HOST]],
      },
      {
        title: 'Event loop utilization',
        unit: 'percentunit',
        queries: [[of('rate(bzzz_event_loop_busy_seconds_total$[5m])'), HOST]],
      },
      {
        title: 'Timeout extension due to overload',
        unit: 's',
        queries: [[of('bzzz_overload_grace_seconds$'), HOST]],
      },
    ],
  ],
];

const SOURCE = { type: 'prometheus', uid: `\${source}` } as const;
/** Panel widths on Grafana's 24-column grid. */
const WIDTH = { stat: 6, timeseries: 12 } as const;

export function dashboard(): object {
  const panels: object[] = [];
  let y = 0;
  for (const [title, list] of ROWS) {
    panels.push({ id: panels.length + 1, type: 'row', title, gridPos: { x: 0, y, w: 24, h: 1 } });
    y++;
    let x = 0;
    let height = 0;
    for (const { title: name, kind = 'timeseries', unit = 'short', queries } of list) {
      const w = WIDTH[kind];
      if (x + w > 24) {
        x = 0;
        y += height;
      }
      height = kind === 'stat' ? 4 : 8;
      panels.push({
        id: panels.length + 1,
        type: kind,
        title: name,
        datasource: SOURCE,
        gridPos: { x, y, w, h: height },
        fieldConfig: { defaults: { unit, min: 0 }, overrides: [] },
        targets: queries.map(([expr, legendFormat], i) => ({
          refId: String.fromCharCode(65 + i),
          datasource: SOURCE,
          expr,
          legendFormat,
        })),
      });
      x += w;
    }
    y += height;
  }
  return {
    title: 'bzzz',
    uid: 'bzzz',
    schemaVersion: 39,
    version: 1,
    editable: true,
    refresh: '30s',
    time: { from: 'now-6h', to: 'now' },
    templating: {
      list: [
        { name: 'source', label: 'Data source', type: 'datasource', query: 'prometheus' },
        {
          name: 'instance',
          label: 'Host',
          type: 'query',
          datasource: SOURCE,
          refresh: 2,
          query: 'label_values(bzzz_info, instance)',
          multi: true,
          includeAll: true,
          allValue: '.*',
        },
      ],
    },
    panels,
  };
}
