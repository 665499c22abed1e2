import { readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { MUTATIONS } from './mutations.js';

/** The latest results for one mutation, as cells of the table. A cell is empty if nothing ran. */
export interface Result {
  /** First seed that failed, or {@link SURVIVES}. */
  readonly seed: string;
  /** Failed check or error kind that revealed the mutation. */
  readonly caughtBy: string;
  /** Simulated seconds of all seeds up to the failed one. */
  readonly simulatedSeconds: string;
  /** Tier of the named test that failed: `first` or `later`; or {@link SURVIVES}. */
  readonly tier: string;
}

export const SURVIVES = 'survives';

const FILE = fileURLToPath(new URL('RESULTS.md', import.meta.url));
const HEAD = `# Mutations

Written by \`npm run mutations\`: each mutation breaks one line of the product. If it has a focus, the swarm runs the seed
in this table, and then seeds 1, 2, 3, … of that focus until it notices. If it names a test, that test must fail; the
last column has its tier. The unbroken product passed that seed and that test. Each cell is from the last run that
included it, and seeds shift when the code changes.
`;
const TABLE = `| mutation | point | focus | seed | caught by | simulated seconds | tier of its test |
| --- | --- | --- | ---: | --- | ---: | --- |`;

/** Reads the table by mutation name. */
export function readResults(): ReadonlyMap<string, Result> {
  const rows = readFileSync(FILE, 'utf8')
    .split('\n')
    .filter((line) => line.startsWith('|') && !/^\| (?:mutation |-)/.test(line));
  return new Map(
    rows.map((row) => {
      const [, name = '', ...cells] = row.split('|').map((cell) => cell.trim());
      const [seed = '', caughtBy = '', simulatedSeconds = '', tier = ''] = cells.slice(2);
      return [name, { seed, caughtBy, simulatedSeconds, tier }];
    }),
  );
}

/** Updates cells of one mutation, and removes mutations that no longer exist. */
export function writeResult(changed: string, cells: Partial<Result>): void {
  const known = readResults();
  const rows = MUTATIONS.map(({ name, point, test, focus }) => {
    const { caughtBy, seed, simulatedSeconds, tier } = { ...known.get(name), ...(name === changed && cells) };
    return [name, point, focus, seed, caughtBy, simulatedSeconds, test && tier];
  });
  const summary = describeFirstTier(rows.filter((row) => row.at(-1) === 'first').length, rows.length);
  writeFileSync(
    FILE,
    [HEAD, summary, '', TABLE, ...rows.map((row) => `| ${row.join(' | ')} |`), ''].join('\n'),
  );
}

export function describeFirstTier(caught: number, total: number): string {
  return `The first tier (\`npm test\`) catches at least ${caught} of ${total} mutations; only the named tests were run.`;
}
