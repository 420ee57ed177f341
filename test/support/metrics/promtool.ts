/** Evaluates deploy/alerts.yaml with `promtool test rules`. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { root } from '../../../scripts/root.ts';

export interface Scenario {
  readonly name: string;
  /** Values by series, one per minute, in the notation of promtool: `1x9` is 1 ten times. */
  readonly series: Readonly<Record<string, string>>;
  /** By minute, all alerts that fire, as `NAME` or `NAME INSTANCE`. */
  readonly firing: Readonly<Record<number, readonly string[]>>;
}

function sampleOf(alert: string) {
  const [name, instance = ''] = alert.split(' ');
  const labels = instance === '' ? '' : `,instance="${instance}"`;
  return { labels: `{alertname="${name}"${labels}}`, value: 1 };
}

const testOf = ({ name, series, firing }: Scenario) => ({
  name,
  interval: '1m',
  input_series: Object.entries(series).map(([series, values]) => ({ series, values })),
  promql_expr_test: Object.entries(firing).map(([minute, alerts]) => ({
    expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})',
    eval_time: `${minute}m`,
    exp_samples: alerts.map(sampleOf),
  })),
});

/** @returns promtool's report if other alerts fire than the expected ones, else the empty string. */
export function wrongAlerts(scenario: Scenario): string {
  const dir = mkdtempSync(join(tmpdir(), 'bzzz-promtool-'));
  try {
    const file = join(dir, 'test.yaml');
    const suite = { rule_files: [join(root, 'deploy/alerts.yaml')], tests: [testOf(scenario)] };
    writeFileSync(file, JSON.stringify(suite));
    const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', file]);
    return status === 0 ? '' : `exit code ${status}\n${stdout}${stderr}`;
  } finally {
    rmSync(dir, { recursive: true });
  }
}
