import { execSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';

/** Tables by the name of their plot, or of a comment `table: NAME`. A row has its cells by heading. */
export type Tables = Record<string, Record<string, string>[]>;

const ROOT = new URL('../../', import.meta.url);
const PAGE = 'docs/performance.md';

/** Replaces the table and the line of conditions after each plot of the page, and draws the plots again. */
export function recordTables(tables: Tables, conditions: readonly string[]): void {
  let page = readFileSync(new URL(PAGE, ROOT), 'utf8');
  for (const [plot, rows] of Object.entries(tables)) {
    const old = new RegExp(
      String.raw`(?<=(?:\(plots/${plot}\.svg\)|<!-- table: ${plot} -->)\n\n)(\|.*\n)+\nMeasured with .*`,
    );
    if (!old.test(page)) throw new Error(`${PAGE} must show ${plot}.svg, a table and "Measured with …"`);
    const headings = Object.keys(rows[0]!);
    const lines = [headings, headings.map((_, at) => (at === 0 ? '---' : '--:')), ...rows.map(Object.values)];
    const table = lines.map((cells) => `| ${cells.join(' | ')} |\n`).join('');
    page = page.replace(old, `${table}\nMeasured with ${conditions.join(', ')}.`);
  }
  writeFileSync(new URL(PAGE, ROOT), page);
  execSync(`npx oxfmt ${PAGE} && node scripts/plots.mjs`, { cwd: ROOT });
  console.log(`Updated ${PAGE} and its plots.`);
}

export function format(value: number, maximumSignificantDigits = 3): string {
  return value.toLocaleString('en-US', { maximumSignificantDigits });
}
