/** The load of each section, which is the same for all of its systems, and its tables. */
import { setTimeout as pause } from 'node:timers/promises';
import { application } from '../application/section.js';
import {
  FAR_MS,
  findStraceObstacle,
  listCallers,
  MAX_WAIT_MS,
  measureTrips,
  measureWaits,
  NEAR_MS,
  NEW_LEADER,
  TRIP_STEPS,
} from './hosts.js';
import { format, type Tables } from './page.js';
import { type Load, Rig, type Sample } from './rig.js';
import {
  decoraft,
  decoraftEntities,
  decoraftWorkflows,
  etcd,
  restate,
  restateWorkflows,
  skeleton,
  type System,
  workerd,
} from './systems.js';

/** The results of one round, by step. */
export type Figures = Record<string, Partial<Sample>>;
type GetMedian = (system: System, step: string, figure: keyof Sample) => number;
type Loads = Record<string, Load & { readonly warmUpMs: number }>;

export interface Section {
  readonly title: string;
  readonly systems: readonly System[];
  /** Returns the reason why this computer cannot run the section, if there is one. */
  findObstacle?(): string | undefined;
  /** Runs one round, in new processes with empty disks. */
  measure(system: System, scale: number): Promise<Figures>;
  tabulate(getMedian: GetMedian): Tables;
}

/** In this order, so each step also warms the processes up for the next. */
const COMMANDS = {
  fresh: { connections: 1, callers: 1, warmUpMs: 0, durationMs: 2_000 },
  lone: { connections: 1, callers: 1, warmUpMs: 12_000, durationMs: 1_500 },
  separate: { connections: 64, callers: 64, warmUpMs: 2_000, durationMs: 1_500 },
  full: { connections: 1, callers: 512, warmUpMs: 1_500, durationMs: 1_500 },
  many: { connections: 1, callers: 64, warmUpMs: 0, durationMs: 750 },
  few: { connections: 1, callers: 8, warmUpMs: 0, durationMs: 750 },
} satisfies Loads;

const commands: Section = {
  title: 'Durable commands',
  systems: [decoraft, etcd, skeleton],
  measure: (system, scale) => runLoads(system, COMMANDS, scale),
  tabulate: (get) => ({
    commands: Object.entries({
      fresh: 'one caller, fresh processes',
      lone: 'one caller, after 14 s',
      separate: '64 connections, one call each',
      full: 'one connection, 512 in flight',
    }).map(([step, label]) => {
      const getRate = (system: System): number => get(system, step, 'perSecond');
      return {
        'Per second': label,
        ...toCells(commands, (system) => format(getRate(system))),
        'Times etcd': (getRate(decoraft) / getRate(etcd)).toFixed(2),
        'Times skeleton': (getRate(decoraft) / getRate(skeleton)).toFixed(2),
      };
    }),
    latency: commands.systems.flatMap((system) =>
      (['lone', 'few', 'many', 'full'] as const).map((step) => ({
        System: system.name,
        'In flight': format(COMMANDS[step].callers),
        'Per second': format(get(system, step, 'perSecond')),
        p50: `${format(get(system, step, 'p50Ms'), 2)} ms`,
        p99: `${format(get(system, step, 'p99Ms'), 2)} ms`,
      })),
    ),
  }),
};

const failOver: Section = {
  title: 'Fail-over',
  systems: [decoraft, etcd],
  measure: async (system) => ({
    crash: await loseLeader(system, 'SIGKILL'),
    silence: await loseLeader(system, 'SIGSTOP'),
  }),
  tabulate: (get) => ({
    'fail-over': Object.entries({ crash: 'crashes: `kill -9`', silence: 'is silent: `kill -STOP`' }).map(
      ([step, label]) => ({
        'The leader': label,
        ...toCells(failOver, (system) => `${format(get(system, step, 'maxMs'))} ms`),
      }),
    ),
  }),
};

const ENTITIES: Loads = {
  '64 connections, one call each': { connections: 64, callers: 64, warmUpMs: 2_500, durationMs: 1_500 },
  'one caller': { connections: 1, callers: 1, warmUpMs: 0, durationMs: 1_000 },
};

const entities: Section = {
  title: 'Entities over HTTP',
  systems: [decoraftEntities, restate, workerd],
  measure: (system, scale) => runLoads(system, ENTITIES, scale),
  tabulate: (get) => ({
    counters: Object.keys(ENTITIES).map((step) => ({
      'Per second': step,
      ...toCells(entities, (system) => format(get(system, step, 'perSecond'))),
    })),
  }),
};

const CHECKOUTS: Loads = {
  '64 buyers': { connections: 64, callers: 64, warmUpMs: 5_000, durationMs: 3_000 },
  'one buyer': { connections: 1, callers: 1, warmUpMs: 0, durationMs: 2_000 },
};

const workflows: Section = {
  title: 'Workflows over HTTP',
  systems: [decoraftWorkflows, restateWorkflows],
  measure: (system, scale) => runLoads(system, CHECKOUTS, scale),
  tabulate: (get) => ({
    checkouts: Object.keys(CHECKOUTS).map((step) => ({
      'Per second': step,
      ...toCells(workflows, (system) => format(get(system, step, 'perSecond'))),
      p50: `${workflows.systems.map((system) => format(get(system, step, 'p50Ms'), 2)).join(' against ')} ms`,
    })),
  }),
};

const sickHosts: Section = {
  title: 'Sick hosts',
  systems: [decoraft, etcd],
  findObstacle: findStraceObstacle,
  measure: measureWaits,
  tabulate: (get) => ({
    'sick-hosts': sickHosts.systems.flatMap((system) =>
      [NEW_LEADER, ...listCallers(system)].map((caller) => {
        const toCell = (fault: string): string => {
          const waitMs = get(system, `${fault} ${caller}`, 'maxMs');
          return `${waitMs >= MAX_WAIT_MS ? 'over ' : ''}${format(waitMs / 1_000, 2)} s`;
        };
        return {
          'Longest wait': `${system.name}: ${caller}`,
          'Host is silent': toCell('host'),
          'Disk hangs': toCell('disk'),
        };
      }),
    ),
  }),
};

const roundTrips: Section = {
  title: 'Round trips',
  systems: [decoraft, etcd],
  measure: measureTrips,
  tabulate: (get) => ({
    'round-trips': Object.keys(TRIP_STEPS).map((step) => ({
      'Round trips': step,
      ...toCells(roundTrips, (system) => {
        const addedMs =
          get(system, `${step} ${FAR_MS}`, 'p50Ms') - get(system, `${step} ${NEAR_MS}`, 'p50Ms');
        return (addedMs / (FAR_MS - NEAR_MS)).toFixed(1);
      }),
    })),
  }),
};

export const SECTIONS: Record<string, Section> = {
  application,
  commands,
  'fail-over': failOver,
  'sick-hosts': sickHosts,
  'round-trips': roundTrips,
  entities,
  workflows,
};

async function runLoads(system: System, steps: Loads, scale: number): Promise<Figures> {
  await using rig = new Rig();
  const run = rig.startClient((await system.start(rig)).client);
  const figures: Figures = {};
  for (const [name, step] of Object.entries(steps)) {
    await run({ ...step, durationMs: step.warmUpMs * scale });
    figures[name] = await run({ ...step, durationMs: step.durationMs * scale });
  }
  return figures;
}

/** Sends `signal` to the leader while one caller writes. The slowest write spans the fail-over. */
async function loseLeader(system: System, signal: NodeJS.Signals): Promise<Sample> {
  await using rig = new Rig();
  const { client, failOverClient = client, leader } = await system.start(rig);
  const run = rig.startClient(failOverClient);
  const load = { connections: 1, callers: 1, durationMs: 500 };
  await run(load);
  const [sample] = await Promise.all([run(load), pause(100).then(() => leader!.kill(signal))]);
  return sample;
}

function toCells({ systems }: Section, toCell: (system: System) => string): Record<string, string> {
  return Object.fromEntries(systems.map((system) => [system.name, toCell(system)]));
}
