/** Runs the rounds of `main.ts` and reports their medians: `rounds.ts PLAN_AS_JSON`. */
import { median } from '../support/quantiles.js';
import { recordTables } from './page.js';
import { type Figures, type Section, SECTIONS } from './sections.js';
import type { System } from './systems.js';

export interface Plan {
  readonly sections: readonly string[];
  readonly rounds: number;
  readonly scale: number;
  readonly computer: string;
  /** By name, for each system whose installation succeeded. */
  readonly versions: Record<string, string>;
}

const { computer, rounds, scale, sections, versions } = JSON.parse(process.argv[2]!) as Plan;
for (const section of sections.map((name) => SECTIONS[name]!)) {
  const obstacle = section.findObstacle?.();
  if (obstacle) console.error(`${section.title} cannot run, so the page keeps its old figures: ${obstacle}.`);
  else report(section, await measure(section));
}

/** Returns the figures of each system by round. Systems alternate, so that a slow minute affects them all. */
async function measure(section: Section): Promise<Map<System, Figures[]>> {
  const results = new Map(section.systems.map((system) => [system, [] as Figures[]]));
  const systems = section.systems.filter(({ install, name }) => !install || name in versions);
  for (let round = 1; round <= rounds; round++) {
    for (const system of round % 2 === 1 ? systems : systems.toReversed()) {
      console.log(`${section.title}, round ${round} of ${rounds}: ${system.name}`);
      try {
        results.get(system)!.push(await section.measure(system, scale));
      } catch (error) {
        console.error(`Continuing without this round of ${system.name}.`, error);
        process.exitCode = 1;
      }
    }
  }
  return results;
}

function report(section: Section, results: Map<System, Figures[]>): void {
  const tables = section.tabulate((system, step, figure) => {
    const values = results.get(system)!.map((figures) => figures[step]![figure]!);
    return values.length > 0 ? median(values) : Number.NaN;
  });
  for (const rows of Object.values(tables)) console.table(rows);
  const completed = Math.min(...Array.from(results.values(), ({ length }) => length));
  if (completed === 0) return console.error('A system is missing, so the page keeps its old figures.');
  const peers = section.systems.filter(({ install }) => install);
  recordTables(tables, [
    computer,
    ...new Set(peers.map(({ name }) => `${name} ${versions[name]}`)),
    `\`--rounds=${completed}${scale === 1 ? '' : ` --scale=${scale}`}\``,
  ]);
}
