/** Generates docs/reference/metrics.md from the source: `npm run generate metrics`. */
import { prometheusText } from '../../../src/status/metrics.ts';
import { SAMPLE } from './sample.ts';

export const PAGE = 'docs/reference/metrics.md';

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

export function metricsPage(): string {
  const rows = allMetrics().map(({ name, type, help, labels }) => {
    const of = labels.map((label) => `\`${label}\``).join(', ');
    return `| \`${name}\` | ${type} | ${of} | ${help} |\n`;
  });
  return `# Metrics

The daemon exports the following metrics in the Prometheus text format at \`GET /metrics\`. Metric
names are stable across releases. To set up scraping and alerts, see
[Monitoring](../how-to/monitoring.md).

This page is generated from the source code by \`npm run generate metrics\`.

| Metric | Type | Labels | Description |
| --- | --- | --- | --- |
${rows.join('')}`;
}
