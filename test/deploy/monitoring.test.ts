/** Checks that the metrics, the alert rules and the dashboard use the same names. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { DASHBOARD, dashboard } from '../../scripts/generate/dashboard.ts';
import { root } from '../../scripts/root.ts';
import { allMetrics } from '../../src/status/metric-catalog.ts';

const read = (path: string): string => readFileSync(join(root, path), 'utf8');
const known = new Map(allMetrics().map((metric) => [metric.name, metric]));

/** Returns the metric names in a PromQL expression. */
const namesIn = (expression: string): readonly string[] =>
  expression.match(/\b(?:bzzz|process|nodejs)_\w+/g) ?? [];

interface Rule {
  readonly alert: string;
  readonly expr: string;
  readonly annotations: { readonly summary: string; readonly runbook: string };
}

describe('metrics', () => {
  it('follow the Prometheus naming conventions', () => {
    for (const { name, type, help } of known.values()) {
      expect(name).toMatch(/^(?:bzzz|process|nodejs)(?:_[a-z0-9]+)+$/);
      expect([name, name.endsWith('_total')]).toEqual([name, type === 'counter']);
      expect([name, help.length > 5]).toEqual([name, true]);
    }
  });
});

describe('the alert rules', () => {
  const { groups } = parse(read('deploy/alerts.yaml')) as { groups: { rules: Rule[] }[] };
  const rules = groups.flatMap((group) => group.rules);

  it.each(rules.map((rule) => [rule.alert, rule] as const))(
    '%s',
    (_name, { expr, annotations }) => {
      const names = namesIn(expr);
      expect(expr).toContain('bzzz');
      expect(names.filter((name) => !known.has(name))).toEqual([]);
      expect(annotations).toEqual({ summary: expect.any(String), runbook: expect.any(String) });
      for (const [, name = '', label] of expr.matchAll(/(bzzz_\w+)\{(\w+)/g)) {
        expect(known.get(name)?.labels).toContain(label);
      }
    },
  );
});

describe('the dashboard', () => {
  const written = JSON.parse(read(DASHBOARD)) as {
    panels: { title: string; targets?: { expr: string; legendFormat: string }[] }[];
  };

  it('is up to date (update with npm run generate metrics)', () => {
    expect(written).toEqual(dashboard());
  });

  it('queries only metrics and labels that exist', () => {
    const queries = written.panels.flatMap(({ targets = [] }) => targets);
    expect(queries.length).toBeGreaterThan(20);
    for (const { expr, legendFormat } of queries) {
      const names = namesIn(expr);
      expect(names.filter((name) => !known.has(name))).toEqual([]);
      // Behind the textfile collector, these names belong to node_exporter.
      expect(names.filter((name) => name.startsWith('process_'))).toEqual([]);
      for (const [, label = ''] of legendFormat.matchAll(/\{\{(\w+)\}\}/g)) {
        if (label !== 'instance') expect(known.get(names[0] ?? '')?.labels).toContain(label);
      }
    }
  });
});
