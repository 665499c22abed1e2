/** The table of packages in `docs/machines/determinism.md`, on three nodes with a virtual clock, so that calls share their millisecond. */
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { VirtualCluster } from '../support/virtual-cluster.js';
import { buildProgram } from './deployment.js';
import { Project } from './project.js';

const CALL_COUNT = 20;
/** For each package, its import and an expression for a new ID. Dates and schemas add a random part. */
const PACKAGES = {
  '@paralleldrive/cuid2': ['{ createId }', 'createId()'],
  '@sapphire/snowflake': ['{ Snowflake }', 'String(flakes.generate())'],
  bson: ['{ ObjectId }', 'new ObjectId().toHexString()'],
  dayjs: ['dayjs', "dayjs().add(1, 'day').toISOString() + crypto.randomUUID()"],
  'flake-idgen': ['FlakeId', "nextFlakeId().toString('hex')"],
  luxon: ['{ DateTime }', "DateTime.now().setZone('Asia/Tokyo').toISO() + crypto.randomUUID()"],
  moment: ['moment', "moment().add(1, 'day').format() + crypto.randomUUID()"],
  nanoid: ['{ nanoid }', 'nanoid()'],
  ulid: ['{ monotonicFactory, ulid }', 'ulid() + nextUlid()'],
  uuid: ['{ v1, v4, v7 }', '[v1, v4, v7][which % 3]!()'],
  valibot: ['* as v', 'v.parse(v.pipe(v.string(), v.uuid()), crypto.randomUUID())'],
  zod: ['* as z', 'Card.parse({}).id'],
};

const imports = Object.entries(PACKAGES).map(
  ([name, [names]]) => `// @ts-ignore -- Some have no types.\nimport ${names} from '${name}';`,
);
const cases = Object.entries(PACKAGES).map(([name, [, id]]) => `if (name === '${name}') return ${id};`);

const project = new Project({
  'src/ids.ts': `${imports.join('\n')}
const flakes = new Snowflake(1_600_000_000_000n);
const flakeIds = new FlakeId();
const nextFlakeId = flakeIds.next.bind(flakeIds);
const nextUlid = monotonicFactory();
const Card = z.object({ id: z.string().default(() => nanoid()) });
export function create(name: string, which: number): string {
  ${cases.join('\n')}
  throw new Error(name);
}`,
  'src/board.machine.ts': `import { cmd, qry, StateMachine } from 'decoraft';
import { type Steps, workflow, Workflow } from 'decoraft/workflows';
import { create } from './ids.js';
export class Board extends StateMachine {
  private ids = new Set<string>();
  @cmd add(name: string, which: number): void { this.ids.add(create(name, which)); }
  @cmd store(id: string): void { this.ids.add(id); }
  @qry count(): number { return this.ids.size; }
}
export class Order extends Workflow {
  @workflow *run(name: string, which: number): Steps<void> {
    const board = this.call(Board, 'boards', 'runs of ' + name);
    yield* board.store(create(name, which));
    yield* board.store(create(name, which));
  }
}`,
  'program.ts': `import { entities } from 'decoraft/server';
import { BoardClient } from './src/generated/board.client.js';
import { Board, Order } from './src/generated/operations.js';
import { OrderClient } from './src/generated/order.client.js';
export const createMachines = () => ({ boards: entities(Board), orders: entities(Order) });
export const open = (cluster) => ({
  boards: BoardClient.entities(cluster, 'boards'),
  orders: OrderClient.entities(cluster, 'orders'),
});`,
});

interface Clients {
  boards: { get(key: string): { add(name: string, which: number): Promise<void>; count(): Promise<number> } };
  orders: {
    get(key: string): {
      start(name: string, which: number): Promise<void>;
      status(): Promise<{ state: string; reason?: string }>;
    };
  };
}

let cluster: VirtualCluster;
let clients: Clients;

beforeAll(async () => {
  const program = await buildProgram<Clients>(project, 'first');
  cluster = await VirtualCluster.start({}, { machines: () => program.createMachines() });
  clients = program.open(await cluster.connect());
});

afterAll(async () => {
  await cluster.close();
  project.remove();
});

const page = readFileSync(new URL('../../docs/machines/determinism.md', import.meta.url), 'utf8');
const rows = Array.from(page.matchAll(/^\| (`.*?) +\| (right|refused) +\| (right|paused) +\|$/gm)).flatMap(
  ([, names = '', command, run]) =>
    Array.from(names.matchAll(/`(.+?)`/g), ([, name = '']) => ({ name, command, run })),
);
const numbers = Array.from({ length: CALL_COUNT }, (_, which) => which);
const count = (key: string): Promise<number> => cluster.during(clients.boards.get(key).count());

it('the page lists these packages', () => {
  expect(rows.map(({ name }) => name).toSorted()).toEqual(Object.keys(PACKAGES));
});

describe.each(rows)('$name', ({ command, name, run }) => {
  it(`is ${command} in commands`, async () => {
    const calls = numbers.map((which) => clients.boards.get(name).add(name, which));
    const results = await cluster.during(Promise.allSettled(calls));
    const errors = results.flatMap((result) => (result.status === 'rejected' ? String(result.reason) : []));
    expect(errors).toEqual(
      command === 'right' ? [] : numbers.map(() => expect.stringContaining(`package ${name}.`)),
    );
    expect(await count(name)).toBe(CALL_COUNT - errors.length);
  });

  it(`is ${run} in workflows`, async () => {
    const orders = numbers.map((which) => clients.orders.get(`${name} ${which}`));
    await cluster.during(Promise.all(orders.map((order, which) => order.start(name, which))));
    const expected =
      run === 'right'
        ? { state: 'completed' }
        : { state: 'paused', reason: expect.stringContaining(`package ${name}.`) };
    for (const order of orders) {
      let status = await cluster.during(order.status());
      while (status.state === 'running') status = await cluster.during(order.status());
      expect(status).toMatchObject(expected);
    }
    expect(await count(`runs of ${name}`)).toBe(run === 'right' ? 2 * CALL_COUNT : 0);
  });
});

it('all nodes have the same state', async () => {
  const nodes = [...cluster.nodes.keys()].map((id) => cluster.node(id));
  await cluster.until('all have applied', () => new Set(nodes.map((node) => node.appliedIndex)).size === 1);
  expect(new Set(nodes.map((node) => node.stateHash)).size).toBe(1);
});
