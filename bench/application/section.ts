/**
 * `npm run bench -- compare application` runs a marketplace on Decoraft and on PostgreSQL. Read `market.machine.ts` and
 * `sql-market.mjs` for the application, `workload.ts` for the load, and `backend.ts` for the measurement.
 */
import { deepStrictEqual } from 'node:assert';
import { format } from '../durable/page.js';
import { Rig } from '../durable/rig.js';
import type { Section } from '../durable/sections.js';
import type { System } from '../durable/systems.js';
import { getProgramPath, TYPESCRIPT_FLAGS } from '../support/processes.js';
import type { Report } from './backend.js';
import { installPostgres, startPostgres } from './postgres.js';
import { Release } from './release.js';

const BACKEND = [process.execPath, ...TYPESCRIPT_FLAGS, getProgramPath('application/backend')] as const;
const IMPORT = 'import rows';

let release: Promise<Release> | undefined;
/** The results of the first system. All others must return the same. */
let expected: Report['results'] | undefined;

const single = createPair(1);
const replicated = createPair(3);

export const application: Section = {
  title: 'An application',
  systems: [...single, ...replicated],
  async measure(system, scale) {
    await using rig = new Rig();
    const { client } = await system.start(rig);
    const report = JSON.parse(await rig.run(client, { BENCH_SCALE: String(scale) })) as Report;
    expected ??= report.results;
    deepStrictEqual(report.results, expected);
    const rates = Object.entries({ ...report.perSecond, [IMPORT]: report.importedPerSecond });
    return Object.fromEntries(rates.map(([label, perSecond]) => [label, { perSecond }]));
  },
  tabulate(get) {
    const toRows = (heading: string, pair: readonly System[]) => {
      const operations = Object.keys(expected ?? {});
      const toRow = (label: string, steps = [label]) => {
        const [ours = 0, theirs = 0] = pair.map((system) =>
          getGeometricMean(steps.map((step) => get(system, step, 'perSecond'))),
        );
        return {
          [heading]: label,
          Decoraft: format(ours),
          PostgreSQL: format(theirs),
          'Times PostgreSQL': (ours / theirs).toFixed(2),
        };
      };
      return [
        ...operations.map((label) => toRow(label)),
        toRow('**geometric mean**', operations),
        toRow(IMPORT),
      ];
    };
    return {
      application: toRows('Per second, one node', single),
      'replicated-application': toRows('Per second, three nodes', replicated),
    };
  },
};

function createPair(count: number): readonly System[] {
  const decoraft: System = {
    name: 'Decoraft',
    async start(rig) {
      release ??= new Release().build();
      const addresses = await (await release).startNodes(rig, count);
      return { client: [...BACKEND, ...addresses] };
    },
  };
  const postgres: System = {
    name: 'PostgreSQL',
    install: installPostgres,
    start: async (rig) => ({ client: [...BACKEND, await startPostgres(rig, count)] }),
  };
  return [decoraft, postgres];
}

function getGeometricMean(values: readonly number[]): number {
  return values.reduce((product, value) => product * value, 1) ** (1 / values.length);
}
