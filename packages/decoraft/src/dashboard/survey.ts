import { getErrorMessageWithoutCode, hash128 } from '#base';
import type { AnyMachine, Dashboard, DashboardMetric, DashboardSubject } from './dashboard.js';
import { shorten } from './pages.js';
import type { FactRecord, ProblemRecord } from './records.js';

const MAX_PROBLEMS = 20;
const MAX_MESSAGE_LENGTH = 300;
/** A problem with a longer path links to the first page. */
const MAX_PATH_LENGTH = 4_096;
const MAX_EXPORTED_SUBJECTS = 200;
const MAX_NAME_LENGTH = 100;

type Values = NonNullable<DashboardSubject['values']>;

/** One value for Prometheus. */
export interface Sample {
  readonly metric: DashboardMetric;
  readonly labels: Readonly<Record<string, string>>;
  readonly value: number;
}

export const isCounter = ({ name }: DashboardMetric): boolean => name.endsWith('_total');

/** Keeps the first elements of each rank, and returns those of the lowest ranks. */
class Ranking<Element> {
  readonly #limit: number;
  readonly #byRank: Element[][] = [];

  constructor(limit: number) {
    this.#limit = limit;
  }

  add(rank: number, create: () => Element): void {
    const elements = (this.#byRank[rank] ??= []);
    if (elements.length < this.#limit) elements.push(create());
  }

  get best(): readonly Element[] {
    return this.#byRank.flat().slice(0, this.#limit);
  }
}

const RANK = { failure: 0, bad: 1, warn: 2, busy: 3, idle: 4 } as const;

/** Reduces any number of subjects to their sums, their worst problems, and a bounded set of samples. */
export class Survey {
  subjectCount = 0;
  readonly problemCounts = { bad: 0, warn: 0 };
  /** Whether an error or the time limit ended the survey. The results then cover only some subjects. */
  hasFailed = false;
  readonly #label: string | undefined;
  readonly #metrics: readonly (readonly [key: string, metric: DashboardMetric])[];
  readonly #sums = new Map<string, number>();
  readonly #problems = new Ranking<ProblemRecord>(MAX_PROBLEMS);
  readonly #exported = new Ranking<readonly [label: string, values: Values]>(MAX_EXPORTED_SUBJECTS);

  constructor({ label, metrics = {} }: Dashboard<AnyMachine>) {
    this.#label = label;
    this.#metrics = Object.entries(metrics);
  }

  add({ name, problems = [], values = {} }: DashboardSubject): void {
    if (this.hasFailed) throw new Error('the survey has ended');
    let rank: number = RANK.idle;
    for (const [key, metric] of this.#metrics) {
      const value = values[key];
      if (!isFiniteNumber(value)) continue;
      this.#sums.set(key, (this.#sums.get(key) ?? 0) + value);
      if (value > 0 && !isCounter(metric)) rank = RANK.busy;
    }
    for (const { message, path = [name], tone } of problems) {
      if (!Object.hasOwn(this.problemCounts, tone))
        throw new Error(`tone must be 'bad' or 'warn', got '${tone}'`);
      rank = Math.min(rank, RANK[tone]);
      this.#problems.add(RANK[tone], () => ({
        tone,
        subject: shorten(name, MAX_NAME_LENGTH),
        message: shorten(message, MAX_MESSAGE_LENGTH),
        path: path.join().length > MAX_PATH_LENGTH ? [] : path.map(String),
      }));
      this.problemCounts[tone]++;
    }
    this.#exported.add(rank, () => [toLabelValue(name), values]);
    this.subjectCount++;
  }

  fail(thrown: unknown): void {
    const message = shorten(`Not checked: ${getErrorMessageWithoutCode(thrown)}`, MAX_MESSAGE_LENGTH);
    this.#problems.add(RANK.failure, () => ({ tone: 'warn', subject: '', message, path: [] }));
    this.problemCounts.warn++;
    this.hasFailed = true;
  }

  get problems(): readonly ProblemRecord[] {
    return this.#problems.best;
  }

  get figures(): readonly FactRecord[] {
    return this.#metrics.flatMap(([key, { title, tone }]) =>
      title ? { title, tone, type: 'count', value: this.hasFailed ? undefined : this.#getSum(key) } : [],
    );
  }

  /** The number of subjects without samples of their own. */
  get omittedCount(): number {
    return this.#label === undefined ? 0 : Math.max(0, this.subjectCount - MAX_EXPORTED_SUBJECTS);
  }

  get samples(): readonly Sample[] {
    const label = this.#label;
    if (label === undefined) {
      const complete = this.hasFailed ? [] : this.#metrics;
      return complete.map(([key, metric]) => ({ metric, labels: {}, value: this.#getSum(key) }));
    }
    // Prometheus refuses a series that occurs twice.
    return [...new Map(this.#exported.best)].flatMap(([name, values]) =>
      this.#metrics.flatMap(([key, metric]) => {
        const value = values[key];
        return isFiniteNumber(value) ? { metric, labels: { [label]: name }, value } : [];
      }),
    );
  }

  #getSum(key: string): number {
    return this.#sums.get(key) ?? 0;
  }
}

function isFiniteNumber(value: unknown): value is number {
  return Number.isFinite(value);
}

/** Keeps long names with the same beginning apart. */
function toLabelValue(name: string): string {
  const short = shorten(name, MAX_NAME_LENGTH);
  return short === name ? name : `${short}${hash128(new TextEncoder().encode(name)).slice(0, 12)}`;
}
