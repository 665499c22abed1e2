import type { Feature } from './feature.js';

/** Two features overlap if both have an effect within one such slice of virtual time. */
const SLICE_MS = 250;

/** The times at which the features of one run had an effect. */
export class Activity {
  readonly #slices = new Map<number, Set<string>>();

  note(feature: string, atMs: number): void {
    const slice = Math.floor(atMs / SLICE_MS);
    this.#slices.getOrInsertComputed(slice, () => new Set()).add(feature);
  }

  /** Includes the pair of each active feature with itself. */
  get pairs(): readonly string[] {
    return [...new Set([...this.#slices.values()].flatMap((active) => listPairs([...active])))];
  }
}

/** Counts for each pair of features the seeds in which they overlapped. */
export class Overlaps {
  readonly #features: readonly string[];
  readonly #counts: Map<string, number>;
  /** The pairs that no seed can draw. */
  readonly #excluded: readonly string[];

  constructor(features: readonly Feature[]) {
    this.#features = features.map(({ name }) => name);
    this.#counts = new Map(listPairs(this.#features).map((pair) => [pair, 0]));
    this.#excluded = features.flatMap(({ name, excludes = [] }) =>
      excludes.map((other) => toPair(name, other)),
    );
  }

  add(pairs: readonly string[]): void {
    for (const pair of pairs) this.#counts.set(pair, this.#counts.get(pair)! + 1);
  }

  get missing(): readonly string[] {
    return [...this.#counts].flatMap(([pair, count]) =>
      count === 0 && !this.#excluded.includes(pair) ? pair : [],
    );
  }

  toString(): string {
    const rows = this.#features.map((one, at) => {
      const counts = this.#features.slice(0, at + 1).map((other) => this.#counts.get(toPair(one, other))!);
      return formatRow(`${String(at + 1).padStart(2)} ${one}`, counts);
    });
    return [
      ...rows,
      formatRow(
        '',
        rows.map((_, at) => at + 1),
      ),
    ].join('\n');
  }
}

const toPair = (...features: string[]): string => features.toSorted().join(' + ');

function listPairs(features: readonly string[]): readonly string[] {
  return features.flatMap((one, at) => features.slice(at).map((other) => toPair(one, other)));
}

function formatRow(title: string, cells: readonly number[]): string {
  return title.padEnd(22) + cells.map((cell) => ` ${cell}`.padStart(5)).join('');
}
