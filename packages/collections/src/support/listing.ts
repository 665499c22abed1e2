import { getPageLimit, takePage } from './checks.js';
import type { Data } from './data.js';

/** Selects a page of a listing that is sorted by name. */
export interface ListOptions {
  /** Only names that contain this text, ignoring the case of A to Z; all by default. */
  readonly search?: string | undefined;
  /** Only names after this one: the last of the previous page. */
  readonly after?: string | undefined;
  /** 1 to 1,000; 100 by default. Pages of large elements have fewer. */
  readonly limit?: number;
}

/** A page of a listing. */
export interface Listing<Summary> {
  readonly summaries: readonly Summary[];
  readonly hasMore: boolean;
}

interface ListingSource<Summary> {
  /** Distinct, in any order. */
  readonly names: Iterable<string>;
  /** Called only for names that may be on the page. */
  readonly includes?: (name: string) => boolean;
  readonly summarize: (name: string) => Summary;
  /** Returns the parts of a summary that may be large. */
  readonly getTexts: (summary: Summary) => Data;
}

/**
 * Returns a page of summaries, sorted by name. Reads each name once and sorts only a few of them, so that
 * commands need not maintain an index for operators.
 *
 * @throws DecoraftError `InvalidArgument` for an invalid limit.
 */
export function listByName<Summary>(source: ListingSource<Summary>, options: ListOptions): Listing<Summary> {
  const { getTexts, includes = () => true, names, summarize } = source;
  const { after, search = '' } = options;
  const limit = getPageLimit(options);
  const wanted = toLowerCase(search);
  let first: string[] = [];
  /** Later names cannot be among the first `limit + 1`. */
  let end: string | undefined;
  for (const name of names) {
    if ((after !== undefined && name <= after) || (end !== undefined && name > end)) continue;
    if ((wanted !== '' && !toLowerCase(name).includes(wanted)) || !includes(name)) continue;
    if (first.push(name) < 4 * limit) continue;
    first = first.toSorted().slice(0, limit + 1);
    end = first.at(-1);
  }
  const summaries = takePage(first.toSorted().slice(0, limit).map(summarize), getTexts);
  return { summaries, hasMore: summaries.length < first.length };
}

/** The case of other letters depends on the Unicode version of a node. */
function toLowerCase(text: string): string {
  return text.replaceAll(/[A-Z]+/g, (letters) => letters.toLowerCase());
}
