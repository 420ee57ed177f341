/**
 * Writes metrics in the text format of Prometheus, version 0.0.4:
 * https://prometheus.io/docs/instrumenting/exposition_formats/. Pure.
 * @module
 */

/** The names and values that tell the samples of one metric apart. */
type Labels = Readonly<Record<string, string>>;

/** One metric with its samples, in the order in which they came. */
class Metric {
  readonly #head: string;
  readonly #name: string;
  readonly #samples = new Map<string, number>();

  constructor(type: 'gauge' | 'counter', name: string, help: string) {
    const text = help.replaceAll('\\', '\\\\').replaceAll('\n', '\\n');
    this.#head = `# HELP ${name} ${text}\n# TYPE ${name} ${type}\n`;
    this.#name = name;
  }

  /** Adds to the sample with these labels, which begins at 0. */
  add(value: number, labels: Labels = {}): void {
    const pairs = Object.entries(labels).map(([key, text]) => `${key}="${escaped(text)}"`);
    const place = pairs.length === 0 ? this.#name : `${this.#name}{${pairs.join(',')}}`;
    this.#samples.set(place, (this.#samples.get(place) ?? 0) + value);
  }

  toString(): string {
    const lines = [...this.#samples].map(([place, value]) => `${place} ${numeral(value)}\n`);
    return `${this.#head}${lines.join('')}`;
  }
}

const escaped = (text: string): string =>
  text.replaceAll('\\', '\\\\').replaceAll('\n', '\\n').replaceAll('"', '\\"');

const numeral = (value: number): string =>
  Number.isFinite(value) || Number.isNaN(value) ? `${value}` : value > 0 ? '+Inf' : '-Inf';

/** The metrics of one scrape. */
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
