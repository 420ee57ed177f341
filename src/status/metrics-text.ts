/**
 * A writer for the Prometheus text exposition format, version 0.0.4
 * (https://prometheus.io/docs/instrumenting/exposition_formats/).
 * @module
 */

type Labels = Readonly<Record<string, string>>;

/** One metric family. Its samples are written in insertion order. */
class Metric {
  readonly #head: string;
  readonly #name: string;
  readonly #samples = new Map<string, number>();

  constructor(type: 'gauge' | 'counter', name: string, help: string) {
    const text = help.replaceAll('\\', '\\\\').replaceAll('\n', '\\n');
    this.#head = `# HELP ${name} ${text}\n# TYPE ${name} ${type}\n`;
    this.#name = name;
  }

  /** Adds `value` to the sample with these labels. A new sample starts at 0. */
  add(value: number, labels: Labels = {}): void {
    const pairs = Object.entries(labels).map(([key, text]) => `${key}="${escapeLabel(text)}"`);
    const series = pairs.length === 0 ? this.#name : `${this.#name}{${pairs.join(',')}}`;
    this.#samples.set(series, (this.#samples.get(series) ?? 0) + value);
  }

  toString(): string {
    const lines = [...this.#samples].map(([series, value]) => `${series} ${formatNumber(value)}\n`);
    return `${this.#head}${lines.join('')}`;
  }
}

const escapeLabel = (text: string): string =>
  text.replaceAll('\\', '\\\\').replaceAll('\n', '\\n').replaceAll('"', '\\"');

const formatNumber = (value: number): string =>
  Number.isFinite(value) || Number.isNaN(value) ? `${value}` : value > 0 ? '+Inf' : '-Inf';

/** Collects the metrics of one scrape. */
export class MetricsText {
  readonly #metrics: Metric[] = [];

  gauge(name: string, help: string): Metric {
    return this.#add(new Metric('gauge', name, help));
  }

  counter(name: string, help: string): Metric {
    return this.#add(new Metric('counter', name, help));
  }

  #add(metric: Metric): Metric {
    this.#metrics.push(metric);
    return metric;
  }

  toString(): string {
    return this.#metrics.join('\n');
  }
}
