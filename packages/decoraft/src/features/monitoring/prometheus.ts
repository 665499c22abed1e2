import type { DurationHistogram } from '../../toolkit/base/index.js';

export const PROMETHEUS_CONTENT_TYPE = 'text/plain; version=0.0.4; charset=utf-8';

type Labels = Readonly<Record<string, string>>;

/** Writes Prometheus' text format. Samples may be added in any order; the text groups them by name. */
export class MetricsWriter {
  /** Must be applied to each name that comes from data, such as that of a tenant or a queue. */
  readonly mask: (name: string) => string;
  /** Lines by metric name. */
  readonly #families: Map<string, string[]>;
  readonly #labels: Labels;

  constructor(mask: (name: string) => string, labels: Labels = {}, families = new Map<string, string[]>()) {
    this.mask = mask;
    this.#labels = labels;
    this.#families = families;
  }

  /** Returns a writer that adds samples with further labels to the same text. */
  with(labels: Labels): MetricsWriter {
    return new MetricsWriter(this.mask, { ...this.#labels, ...labels }, this.#families);
  }

  /** Writes nothing if the value is unknown. */
  gauge(name: string, help: string, value: number | boolean | undefined): void {
    if (value === undefined) return;
    this.#getFamily(name, 'gauge', help).push(formatSample(name, this.#labels, Number(value)));
  }

  counter(name: string, help: string, value: number): void {
    this.#getFamily(name, 'counter', help).push(formatSample(name, this.#labels, value));
  }

  /** Writes durations in seconds. */
  histogram(name: string, help: string, durations: DurationHistogram | undefined): void {
    if (!durations) return;
    const lines = this.#getFamily(name, 'histogram', help);
    for (const { boundMs, count } of durations.buckets) {
      const le = boundMs === Infinity ? '+Inf' : String(boundMs / 1_000);
      lines.push(formatSample(`${name}_bucket`, { ...this.#labels, le }, count));
    }
    lines.push(formatSample(`${name}_sum`, this.#labels, durations.sumMs / 1_000));
    lines.push(formatSample(`${name}_count`, this.#labels, durations.count));
  }

  toString(): string {
    return `${[...this.#families.values()].flat().join('\n')}\n`;
  }

  #getFamily(name: string, type: string, help: string): string[] {
    let lines = this.#families.get(name);
    if (lines) return lines;
    const escaped = help.replaceAll('\\', '\\\\').replaceAll('\n', '\\n');
    this.#families.set(name, (lines = [`# HELP ${name} ${escaped}`, `# TYPE ${name} ${type}`]));
    return lines;
  }
}

function formatSample(name: string, labels: Labels, value: number): string {
  const pairs = Object.entries(labels).map(
    ([label, text]) => `${label}="${text.replaceAll(/[\\"]/g, '\\$&').replaceAll('\n', '\\n')}"`,
  );
  return pairs.length === 0 ? `${name} ${value}` : `${name}{${pairs.join(',')}} ${value}`;
}
