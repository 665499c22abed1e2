import type { Listing, ListOptions } from './listing.js';

const UNITS = [
  [86_400_000, 'days'],
  [3_600_000, 'h'],
  [60_000, 'min'],
] as const;

/** `90 s`, `12 min`, `3 days` */
export function describeAge(ageMs: number): string {
  const [unitMs, unit] = UNITS.find(([ms]) => ageMs >= 2 * ms) ?? [1_000, 's'];
  return `${Math.round(ageMs / unitMs)} ${unit}`;
}

/** `1 item`, `2,000 items` */
export function describeCount(count: number, noun: string): string {
  return `${count.toLocaleString('en')} ${noun}${count === 1 ? '' : 's'}`;
}

/** Yields the summaries of all pages. */
export async function* listAll<Summary extends { readonly name: string }>(
  list: (options: ListOptions) => Promise<Listing<Summary>>,
): AsyncIterable<Summary> {
  for (let after: string | undefined, hasMore = true; hasMore;) {
    const page = await list({ after, limit: 500 });
    yield* page.summaries;
    after = page.summaries.at(-1)?.name;
    ({ hasMore } = page);
  }
}
