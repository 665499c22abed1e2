/** A call that is stopped within a library must not change what later calls calculate. */
import { callGuard, NEVER_INTERRUPTS, type Sandbox } from 'decoraft/internal/base';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { buildProgram, createLibrary, deploy, type Program } from '../../../project/deployment.js';
import { Project } from '../../../project/project.js';
import { scriptCalls } from '../../../support/interrupt.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';

const createMoney = (name: string) =>
  createLibrary(
    name,
    `let scale = 100;
const round = (amount) => Math.round(amount * scale) / scale;
const descend = (depth) => (depth > 0 ? descend(depth - 1) + 1 : 0);
function inWholeUnits(work) {
  const usual = scale;
  scale = 1;
  const result = work();
  scale = usual;
  return result;
}
export const calculate = (depth) => inWholeUnits(() => descend(depth));
export const describe = (value) => inWholeUnits(() => Object.prototype.toString.call(value));
export class Money {
  constructor(amount) { this.amount = amount; }
  round() { return round(this.amount); }
}
export const ROUNDED = { '~standard': { version: 1, vendor: 'money', validate: (value) => (calculate(value), { value: round(value) }) } };`,
    `export function calculate(depth: number): number;
export function describe(value: unknown): string;
export class Money { constructor(amount: number); amount: number; round(): number; }
export const ROUNDED: { '~standard': { version: 1; vendor: string; validate(value: unknown): { value: number } } };`,
  );

const MACHINES = `import { cmd, event, qry, StateMachine, sub } from 'decoraft'; import { type Steps, Workflow, workflow } from 'decoraft/workflows';
import { calculate, describe, Money, ROUNDED } from 'money';
// decoraft-keep-loaded: it restores its scale
import * as kept from 'kept-money';

const ROWS = Array.from({ length: 1_000 }, () => ({ count: 0 }));

export class Bill extends StateMachine {
  amount = 0;
  private notes = new Map<string, string>();
  private rows = [ROWS[0]!];
  @cmd count(): number[] { const counts = this.rows.map((row) => ++row.count); this.rows.push(ROWS[1]!); return counts; }
  @sub onSet = event<() => number>();
  @cmd set(amount: number, depth: number): number {
    calculate(depth);
    this.amount = this.#round(amount);
    this.onSet().notify(amount);
    return this.read(0);
  }
  @cmd({ input: [ROUNDED] }) parse(amount: number): number { return amount; }
  @qry readKept(depth: number): number { kept.calculate(depth); return new kept.Money(this.amount).round(); }
  @qry misspell(): void { (ROWS as any).frist(); }
  @cmd abort(): number { return this.abortQuery(); }
  @qry abortQuery(): number { describe(this.notes); return this.read(0); }
  @qry read(depth: number): number {
    calculate(depth);
    const money = new Money(this.amount);
    return money instanceof Money ? money.round() : -1;
  }
  #round(amount: number): number { return new Money(amount).round(); }
}

export class Payment extends Workflow {
  @workflow *run(amount: number, depth: number): Steps<number> {
    const money = new Money(amount);
    yield* this.sleep(depth > 0 ? 30_000 : 40_000);
    calculate(depth);
    return money.round();
  }
}`;

const PROGRAM = `import { entities } from 'decoraft/server';
import { BillClient } from './src/generated/bill.client.js';
import { PaymentClient } from './src/generated/payment.client.js';
import { Bill, Payment } from './src/generated/operations.js';
export const createMachines = () => ({
  plain: new Bill(),
  'plain-entities': entities(Bill),
  payments: entities(Payment),
});
export const open = (cluster) => ({
  getBill: (name, key) => name.endsWith('entities') ? BillClient.entities(cluster, name).get(key) : new BillClient(cluster, name),
  getPayment: (id) => PaymentClient.entities(cluster, 'payments').get(id),
});`;

interface Clients {
  getBill(
    name: string,
    key: string,
  ): {
    set(amount: number, depth: number): Promise<number>;
    parse(amount: number): Promise<number>;
    read(depth: number): Promise<number>;
    readKept(depth: number): Promise<number>;
    count(): Promise<number[]>;
    misspell(): Promise<void>;
    abort(): Promise<number>;
    readonly live: { read(depth: number): AsyncIterable<number>; abortQuery(): AsyncIterable<number> };
  };
  getPayment(id: string): {
    start(amount: number, depth: number): Promise<void>;
    result(): Promise<number>;
    status(): Promise<{ state: string }>;
  };
}

const TOO_DEEP = 1e6;
/** Only the first try of a call lacks the stack for this depth. */
const NEEDS_SECOND_TRY = 100;
const STOPPED = { code: 'ResourceExhausted' };

/** Tries a stopped call again, as the real sandbox does after a pause of its process. */
const SANDBOX: Sandbox = {
  records: [],
  keep() {},
  setTerms() {},
  ...scriptCalls(function* () {
    const first = yield {
      ...NEVER_INTERRUPTS,
      enter(code) {
        callGuard.maxDepth = NEEDS_SECOND_TRY / 2;
        return code();
      },
    };
    return first.kind === 'fault' ? yield NEVER_INTERRUPTS : first;
  }),
};

let project: Project;
let program: Program<Clients>;

beforeAll(async () => {
  vi.stubEnv('NODE_ENV', 'production');
  project = new Project({
    ...createMoney('money'),
    ...createMoney('kept-money'),
    'src/bill.machine.ts': MACHINES,
    'program.ts': PROGRAM,
  });
  program = await buildProgram(project, 'first');
});

afterAll(() => {
  vi.unstubAllEnvs();
  project.remove();
});

describe.each(['plain', 'plain-entities'])('the machine %s', (name) => {
  async function startWithBills() {
    const { clients, cluster } = await start();
    const ada = clients.getBill(name, 'ada');
    await cluster.during(ada.set(24.98, 0));
    await cluster.during(ada.parse(1));
    return { ada, cluster, mallory: clients.getBill(name, 'mallory') };
  }

  it.each(['query', 'live query', 'command'] as const)(
    'calculates as before after a stopped %s',
    async (kind) => {
      const { ada, cluster, mallory } = await startWithBills();
      const amounts = ada.live.read(0)[Symbol.asyncIterator]();
      await cluster.during(amounts.next());
      const calls = {
        query: () => mallory.read(TOO_DEEP),
        'live query': () => readFirst(mallory.live.read(TOO_DEEP)),
        command: () => mallory.set(1, TOO_DEEP),
      };
      await expect(cluster.during(calls[kind]())).rejects.toMatchObject(STOPPED);
      expect(await cluster.during(ada.read(0))).toBe(24.98);
      expect(await cluster.during(ada.parse(1.25))).toBe(1.25);
      expect(await cluster.during(ada.set(7.25, 0))).toBe(7.25);
      expect(await cluster.during(amounts.next())).toMatchObject({ value: 7.25 });
    },
  );

  it.each([
    ['an input schema', 'parse', 1.25],
    ['a library that is kept loaded', 'readKept', 24.98],
  ] as const)('calculates as before after a call is stopped in %s', async (_place, method, expected) => {
    const { ada, cluster, mallory } = await startWithBills();
    await expect(cluster.during(mallory[method](TOO_DEEP))).rejects.toMatchObject(STOPPED);
    expect(await cluster.during(ada[method](1.25))).toBe(expected);
  });

  it('can change its copies of a constant that all calls share', async () => {
    const { ada, cluster } = await startWithBills();
    await cluster.during(ada.count());
    expect(await cluster.during(ada.count())).toEqual([2, 1]);
  });

  it('gives the second try of a call fresh code', async () => {
    const { ada, cluster } = await startWithBills();
    expect(await cluster.during(ada.read(NEEDS_SECOND_TRY))).toBe(24.98);
    expect(await cluster.during(readFirst(ada.live.read(NEEDS_SECOND_TRY)))).toBe(24.98);
    expect(await cluster.during(ada.set(7.25, NEEDS_SECOND_TRY))).toBe(7.25);
  });

  it('starts a call again with fresh code if its undo log ends a library', async () => {
    const { ada, cluster } = await startWithBills();
    expect(await cluster.during(ada.abort())).toBe(24.98);
    expect(await cluster.during(readFirst(ada.live.abortQuery()))).toBe(24.98);
  });

  it('is not affected by a stopped call in another group of the process', async () => {
    const { ada, cluster } = await startWithBills();
    const mallory = (await deploy(cluster, program, 'b')).getBill(name, 'mallory');
    await expect(cluster.during(mallory.read(TOO_DEEP))).rejects.toMatchObject(STOPPED);
    expect(await cluster.during(ada.read(0))).toBe(24.98);
  });
});

it('names a top-level value in an error as its source does', async () => {
  const { clients, cluster } = await start();
  await expect(cluster.during(clients.getBill('plain', '').misspell())).rejects.toThrow('ROWS.frist is not');
});

it('continues the runs of an older release with fresh code after one of them was stopped', async () => {
  const { clients, cluster } = await start();
  await cluster.during(clients.getPayment('ada').start(24.98, 0));
  await cluster.during(clients.getPayment('mallory').start(1, TOO_DEEP));
  project.replace('src/bill.machine.ts', 'return money.round();', 'return -money.round();');
  const second = await buildProgram<Clients>(project, 'second');
  await cluster.during((await deploy(cluster, second)).getPayment('bob').start(1, 0));
  // After this snapshot, only the two runs need the older release.
  await cluster.during(cluster.node('a').takeSnapshot());
  const upgraded = await deploy(cluster, second);
  expect(await cluster.during(upgraded.getPayment('ada').result())).toBe(24.98);
  expect(await cluster.during(upgraded.getPayment('mallory').status())).toMatchObject({ state: 'paused' });
});

async function start() {
  const cluster = new VirtualCluster({}, { openSandbox: () => SANDBOX });
  onTestFinished(() => cluster.close());
  return { cluster, clients: await deploy(cluster, program) };
}

async function readFirst(results: AsyncIterable<number>): Promise<number | undefined> {
  for await (const result of results) return result;
  return undefined;
}
