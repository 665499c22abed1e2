/**
 * `npm run bench -- fields`: the CPU time of ordinary loops over 10,000 objects in the fields of a released machine,
 * against the same code on plain objects. A node and its client share this process.
 */
import { connect } from 'decoraft/client';
import { noopLogger } from 'decoraft/internal/base';
import { createSecret, startNode } from 'decoraft/server';
import { compileFunction } from 'node:vm';
import { buildProgram } from '../../test/project/deployment.js';
import { Project } from '../../test/project/project.js';
import { freePeers } from '../../test/support/node-process.js';

const ROUNDS = 5;
const ROUND_MICROS = 300_000;

/** The texts are both TypeScript and JavaScript. */
const FILL = `for (let id = 0; id < 10_000; id++) {
  const task = { id, rank: (id * 7_919) % 10_000 };
  this.list.push(task);
  this.byId.set(id, task);
}`;
const CALLS = [
  ['query: read one object', '@qry', 'return this.byId.get(n % 10_000).rank;'],
  ['query: filter an array', '@qry', 'return this.list.filter((task) => task.rank === n).length;'],
  [
    'query: loop over a Map',
    '@qry',
    'let sum = n; for (const task of this.byId.values()) sum += task.rank; return sum;',
  ],
  [
    'query: sort a copy',
    '@qry',
    'return this.list.toSorted((one, other) => one.rank - other.rank)[n % 10].id;',
  ],
  ['query: read a byte of 1 MB', '@qry', 'return this.bytes[n];'],
  ['command: change one object', '@cmd', 'return (this.byId.get(n % 10_000).id += 0);'],
  ['command: find the last element', '@cmd', 'return this.list.findIndex((task) => task.id === 9_999) + n;'],
  [
    'command: filter into the field',
    '@cmd',
    'this.list = this.list.filter((task) => task.id >= 0); return n;',
  ],
  ['command: write a byte of 1 MB', '@cmd', 'return (this.bytes[n] += 1);'],
] as const;

type Call = (n: number) => unknown;

const methods = CALLS.map(
  ([, decorator, body], at) => `${decorator} call${at}(n: number): number { ${body} }`,
);
const project = new Project({
  'src/tasks.machine.ts': `import { cmd, qry, StateMachine } from 'decoraft';
export class Tasks extends StateMachine {
  private list: { id: number; rank: number }[] = [];
  private byId = new Map<number, { id: number; rank: number }>();
  private memory = { bytes: new Uint8Array(1_000_000) };
  @cmd fill(): void { ${FILL} }
  ${methods.join('\n').replaceAll('this.bytes', 'this.memory.bytes')}
}`,
  'program.ts': `import { Tasks } from './src/generated/operations.js';
import { TasksClient } from './src/generated/tasks.client.js';
export const createMachines = () => ({ tasks: new Tasks() });
export const open = (cluster) => new TasksClient(cluster, 'tasks');`,
});

/** Returns the milliseconds of CPU for one call in the best round, because the first include the JIT compiler. */
async function measure(call: Call): Promise<string> {
  const rounds: number[] = [];
  while (rounds.length < ROUNDS) {
    const start = process.cpuUsage();
    let micros = 0;
    let count = 0;
    for (; micros < ROUND_MICROS; count++) {
      await call(count);
      const { system, user } = process.cpuUsage(start);
      micros = system + user;
    }
    rounds.push(micros / count / 1_000);
  }
  return Math.min(...rounds).toFixed(2);
}

process.env['NODE_ENV'] = 'production';
try {
  const program = await buildProgram<{ fill(): Promise<void> }>(project, 'bench');
  const common = { secret: createSecret(), logger: noopLogger };
  const machines = program.createMachines();
  const peers = await freePeers(['a']);
  const node = await startNode({ ...common, id: 'a', peers, dataDir: project.path('data'), machines });
  const cluster = await connect([node.address], common);
  const tasks = program.open(cluster);
  const plain = { list: [], byId: new Map(), bytes: new Uint8Array(1_000_000) };
  await tasks.fill();
  compileFunction(FILL).call(plain);

  const rows: Record<string, object> = {};
  for (const [at, [name, , body]] of CALLS.entries()) {
    const inMachine = await measure((Reflect.get(tasks, `call${at}`) as Call).bind(tasks));
    rows[name] = {
      'machine, ms': inMachine,
      'plain, ms': await measure(compileFunction(body, ['n']).bind(plain)),
    };
  }
  console.table(rows);
  await cluster.close();
  await node.close();
} finally {
  project.remove();
}
