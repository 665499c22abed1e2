import { readdirSync } from 'node:fs';
import { PAGES } from '../../support/documentation.js';

/** Runs against one side, and returns its observations as plain data. */
type Side = (context: never) => unknown;

/** Proves rows of a table. Has `both` or `differ`, or else a `reason` why nothing can run. */
export interface Scenario {
  /** Rows of tables, with cells joined by ` | ` and without backticks and the targets of links. */
  readonly rows: readonly string[];
  readonly theirs?: Side;
  readonly ours?: Side;
  /** The observations of each side, if they are equal. */
  readonly both?: unknown;
  /** Their observations and ours, if the rows state a difference. */
  readonly differ?: readonly [unknown, unknown];
  readonly reason?: string;
}

/** A file in `scenarios/`. Imports no rival, so that `npm test` can load it. */
export interface Subject {
  readonly name: string;
  /** The pages whose rows the scenarios quote. Several subjects may share a page. */
  readonly pages: readonly string[];
  /** Each function receives a new `World`, and returns the context of a scenario. */
  readonly setUp: { readonly theirs: Side; readonly ours: Side };
  readonly scenarios: readonly Scenario[];
}

export function loadSubjects(): Promise<readonly Subject[]> {
  const folder = new URL('scenarios/', import.meta.url);
  return Promise.all(
    readdirSync(folder).map(async (file) => ({
      ...((await import(new URL(file, folder).href)) as Subject),
      name: file.replace('.mjs', ''),
    })),
  );
}

/** Every table of these pages is a comparison. */
const COMPARING_PAGES = new Set(['docs/coordination/etcd.md', 'docs/data/coming-from.md']);
/** On any other page, the tables below these headings are. */
const COMPARING_SECTION = /^(Coming from |In each framework\n)/;

/** Returns the rows of all comparisons, by page. */
export function readComparisons(): ReadonlyMap<string, readonly string[]> {
  const comparisons = [...PAGES].map(([page, text]) => {
    const sections = text
      .split(/^## /m)
      .filter((section) => COMPARING_PAGES.has(page) || COMPARING_SECTION.test(section));
    return [page, sections.flatMap(parseRows)] as const;
  });
  return new Map(comparisons.filter(([, rows]) => rows.length > 0));
}

function parseRows(markdown: string): readonly string[] {
  return (markdown.match(/(^\|.*\n?)+/gm) ?? [])
    .flatMap((table) => table.trim().split('\n').slice(2))
    .map((row) => row.slice(1, -1).replaceAll(/\[([^\]]*)\]\([^)\s]*\.md[^)\s]*\)/g, '$1'))
    .map((row) => row.replaceAll('`', '').replaceAll(/ +/g, ' ').trim());
}
