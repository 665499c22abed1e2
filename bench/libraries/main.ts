/**
 * `npm run bench -- libraries`: the CPU time of a released command that uses a library, because each call loads that
 * again. A node and its client share this process, so each figure includes both.
 */
import { connect } from 'decoraft/client';
import { noopLogger } from 'decoraft/internal/base';
import { createSecret, startNode } from 'decoraft/server';
import { cpSync } from 'node:fs';
import { buildProgram, type Program } from '../../test/project/deployment.js';
import { Project } from '../../test/project/project.js';
import { freePeers } from '../../test/support/node-process.js';

const SECRET = createSecret();
const BATCH = 100;
const ROUNDS = 5;
const ROUND_MICROS = 400_000;

const SCHEMA = 'const Order = z.object({ count: z.number().int().min(1) });';
const ZOD = `import { z } from 'zod'; ${SCHEMA}`;
const PARSE = 'Order.parse(order).count';

interface Variant {
  readonly head?: string;
  readonly decorator?: string;
  readonly value?: string;
}

const VARIANTS: Readonly<Record<string, Variant>> = {
  'no library': {},
  'a class of the user': {
    head: 'class Money { constructor(readonly cents: number) {} twice(): Money { return new Money(2 * this.cents); } }',
    value: 'new Money(order.count).twice().cents',
  },
  dayjs: { head: "import dayjs from 'dayjs';", value: "dayjs().add(order.count, 'day').date()" },
  'Zod as input schema': { head: ZOD, decorator: '@cmd({ input: Order })' },
  'Zod in the body, import { z }': { head: ZOD, value: PARSE },
  'Zod in the body, import * as z': { head: `import * as z from 'zod'; ${SCHEMA}`, value: PARSE },
  'Zod in the body, kept loaded': { head: `// decoraft-keep-loaded: only parses\n${ZOD}`, value: PARSE },
};

interface Till {
  sell(order: { count: number }): Promise<void>;
}

function createProject({ decorator = '@cmd', head = '', value = 'order.count' }: Variant): Project {
  const project = new Project({
    'src/till.machine.ts': `import { cmd, StateMachine } from 'decoraft';
${head}
export class Till extends StateMachine {
  private total = 0;
  ${decorator} sell(order: { count: number }): void { this.total += ${value}; }
}`,
    'program.ts': `import { Till } from './src/generated/operations.js';
import { TillClient } from './src/generated/till.client.js';
export const createMachines = () => ({ till: new Till() });
export const open = (cluster) => new TillClient(cluster, 'till', { timeoutMs: 60_000 });`,
  });
  cpSync(new URL('node_modules', import.meta.url), project.path('src/node_modules'), { recursive: true });
  return project;
}

/** Returns the microseconds of CPU for each call. */
async function measureRound(till: Till): Promise<number> {
  const start = process.cpuUsage();
  for (let calls = BATCH; ; calls += BATCH) {
    await Promise.all(Array.from({ length: BATCH }, () => till.sell({ count: 1 })));
    const { system, user } = process.cpuUsage(start);
    if (system + user >= ROUND_MICROS) return (system + user) / calls;
  }
}

/** Returns the best round, because the first ones include the work of the JIT compiler. */
async function measure(program: Program<Till>, dataDir: string): Promise<number> {
  const peers = await freePeers(['a']);
  const machines = program.createMachines();
  const node = await startNode({ id: 'a', peers, dataDir, machines, secret: SECRET, logger: noopLogger });
  const cluster = await connect([node.address], { secret: SECRET });
  const rounds: number[] = [];
  while (rounds.length < ROUNDS) rounds.push(await measureRound(program.open(cluster)));
  await cluster.close();
  await node.close();
  return Math.min(...rounds);
}

// In development, a node would repeat the commands that use a package.
process.env['NODE_ENV'] = 'production';
for (const [name, variant] of Object.entries(VARIANTS)) {
  const project = createProject(variant);
  try {
    const micros = await measure(await buildProgram(project, 'bench'), project.path('data'));
    console.log(name.padEnd(32), `${micros.toFixed(0).padStart(6)} µs`);
  } finally {
    project.remove();
  }
}
