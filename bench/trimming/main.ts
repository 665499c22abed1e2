/**
 * `npm run bench -- trimming`: the CPU time of a whole call that returns 50 rows, against the same call with the result
 * type `unknown`, which is not trimmed. A node and its client share this process, and talk over a socket.
 */
import { connect } from 'decoraft/client';
import { noopLogger } from 'decoraft/internal/base';
import { createSecret, type NodeOptions, startNode } from 'decoraft/server';
import { buildProgram } from '../../test/project/deployment.js';
import { Project } from '../../test/project/project.js';
import { freePeers } from '../../test/support/node-process.js';

/** Many short rounds alternate, so that a change in the speed of the computer affects both calls. */
const ROUNDS = 600;
const WARM_UP_ROUNDS = 120;
const CALLS_PER_ROUND = 3;

/** The names of the types, which are also the ends of the names of the methods. Each row has the type `Exact`. */
const TYPES = ['Whole', 'Exact', 'Trimmed'] as const;

/** Each type has each position equally often. */
const ORDERS = TYPES.flatMap((first) => {
  const others = TYPES.filter((type) => type !== first);
  return [
    [first, ...others],
    [first, ...others.toReversed()],
  ];
});

const KINDS = [
  { name: 'query, from a table', client: 'users', method: 'fromTable' },
  { name: 'query, from a field', client: 'users', method: 'fromField' },
  { name: 'command, from a table', client: 'users', method: 'takeFromTable' },
  { name: 'command, from a field', client: 'users', method: 'takeFromField' },
  { name: 'page of an index', client: 'people', method: 'by', range: { limit: 50 } },
  { name: 'service', client: 'directory', method: 'list' },
];

const IMPORT_ROWS = "import { createRow, type Exact, type Trimmed, type Whole } from './rows.js';";
const FROM_TABLE = 'return this.rows.range({ limit: 50 }).map(({ value }) => value);';

const forEachType = (write: (type: string) => string): string => TYPES.map(write).join('\n');

const project = new Project({
  'src/rows.ts': `export interface Exact {
  id: number; name: string; email: string; isAdmin: boolean; createdMs: number; tags: string[]; passwordHash: string;
}
export type Trimmed = Omit<Exact, 'passwordHash'>;
export type Whole = unknown;
export const createRow = (id: number): Exact => ({
  id, name: 'User ' + id, email: id + '@example.com', isAdmin: id === 0, createdMs: 1.8e12 + id, tags: ['new'],
  passwordHash: String(id).padStart(32, 'f'),
});`,
  'src/users.machine.ts': `import { cmd, qry, StateMachine, table } from 'decoraft';
${IMPORT_ROWS}
export class Users extends StateMachine {
  static readonly singleton = 'users';
  private readonly rows = table<number, Exact>();
  private list: Exact[] = [];
  @cmd add(id: number): void { this.rows.set(id, createRow(id)); this.list.push(createRow(id)); }
  ${forEachType(
    (type) => `@qry fromTable${type}(): ${type}[] { ${FROM_TABLE} }
  @qry fromField${type}(): ${type}[] { return this.list; }
  @cmd takeFromTable${type}(): ${type}[] { ${FROM_TABLE} }
  @cmd takeFromField${type}(): ${type}[] { return this.list; }`,
  )}
}`,
  'src/person.machine.ts': `import { cmd, index, StateMachine } from 'decoraft';
${IMPORT_ROWS}
export class Person extends StateMachine {
  static readonly entities = 'people';
  private id = 0;
  @cmd create(id: number): void { this.id = id; }
  ${forEachType(
    (type) => `@index by${type}(): { key: number; value: ${type} } {
    return { key: this.id, value: createRow(this.id) };
  }`,
  )}
}`,
  'src/directory.service.ts': `import { rpc, RpcService } from 'decoraft';
${IMPORT_ROWS}
const rows = Array.from({ length: 50 }, (_, id) => createRow(id));
export class Directory extends RpcService {
  static readonly service = 'directory';
  ${forEachType((type) => `@rpc list${type}(): ${type}[] { return rows; }`)}
}`,
  'program.ts': `import { createAppClient } from './src/generated/client.js';
export { machines, services } from './src/generated/server.js';
export const open = async (cluster) => {
  const clients = createAppClient(cluster);
  for (let id = 0; id < 50; id++) await Promise.all([clients.users.add(id), clients.people.get('p' + id).create(id)]);
  return clients;
};`,
});

/** Returns the microseconds of CPU for one call. */
async function measure(call: () => Promise<unknown>): Promise<number> {
  const start = process.cpuUsage();
  for (let count = 0; count < CALLS_PER_ROUND; count++) await call();
  const { system, user } = process.cpuUsage(start);
  return (system + user) / CALLS_PER_ROUND;
}

const getMedian = (values: readonly number[]): number =>
  values.toSorted((one, other) => one - other)[values.length >> 1]!;

/** Returns the median difference between the rounds of two calls. */
function formatCost(micros: readonly number[], baseMicros: readonly number[]): string {
  const ratio = getMedian(micros.map((each, round) => each / baseMicros.at(round)!));
  return `${(100 * (ratio - 1)).toFixed(1)} %`;
}

async function compare(clients: object, { client, method, range }: (typeof KINDS)[number]): Promise<object> {
  const micros = { Whole: [] as number[], Exact: [] as number[], Trimmed: [] as number[] };
  const args = range ? [range] : [];
  const owner: object = Reflect.get(clients, client);
  for (let round = -WARM_UP_ROUNDS; round < ROUNDS; round++) {
    for (const type of ORDERS.at(round % ORDERS.length)!) {
      const measured = await measure(() => Reflect.get(owner, method + type).apply(owner, args));
      if (round >= 0) micros[type].push(measured);
    }
  }
  return {
    'unknown, µs': Math.round(getMedian(micros.Whole)),
    'nothing to remove': formatCost(micros.Exact, micros.Whole),
    '1 of 7 properties removed': formatCost(micros.Trimmed, micros.Whole),
  };
}

process.env['NODE_ENV'] = 'production';
try {
  const program = await buildProgram<Promise<object>>(project, 'bench');
  const { machines, services } = program as typeof program &
    Required<Pick<NodeOptions, 'machines' | 'services'>>;
  const common = { secret: createSecret(), logger: noopLogger };
  const peers = await freePeers(['a']);
  await using node = await startNode({
    ...common,
    id: 'a',
    peers,
    dataDir: project.path('data'),
    machines,
    services,
  });
  await using cluster = await connect([node.address], common);
  const clients = await program.open(cluster);
  const rows: Record<string, object> = {};
  for (const kind of KINDS) rows[kind.name] = await compare(clients, kind);
  console.table(rows);
} finally {
  project.remove();
}
