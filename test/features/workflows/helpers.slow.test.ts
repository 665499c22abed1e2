/** A released workflow notices a generator with steps that never runs, wherever that was made. */
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { buildProgram, createLibrary, deploy } from '../../project/deployment.js';
import { Project } from '../../project/project.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';

/** Each expression creates a generator that runs `step`, and returns 1. */
const FORMS = {
  'a function of the module': 'local(step)',
  'a function of another file': 'shared(step)',
  'a library': 'perform(step)',
  'a method of an object': 'helpers.run(step)',
  'a method that uses super': 'new Special().run(step)',
  'a closure': '(function* () { yield* step(); return 1; })()',
  'a callback': '[step].map(function* (each) { yield* each(); return 1; })[0]!',
  'a bound function': 'shared.bind(undefined, step)()',
  'a method of the class': 'this.own(step)',
  'a private method': 'this.#hidden(step)',
  'a static method': 'Refund.common(step)',
};

const SHARED = `import type { Steps } from 'decoraft';
export type Step = () => Steps<void>;
export function* shared(step: Step, result = 1): Steps<number> { yield* step(); return result * shared.length; }
export const helpers = { result: 1, *run(step: Step): Steps<number> { yield* step(); return this.result; } };
class Basic { result = 1; *run(step: Step): Steps<number> { yield* step(); return this.result; } }
export class Special extends Basic { override *run(step: Step): Steps<number> { return yield* super.run(step); } }
export function* count(to: number): Generator<number> { if (to > 1) yield* count(to - 1); yield to; }
export const drain = (items: Iterable<unknown>): number => [...items].length;`;

const MACHINE = `import { type Steps, Workflow, workflow } from 'decoraft/workflows';
import { perform } from 'steps';
import { count, drain, helpers, shared, Special, type Step } from './shared.js';
function* local(step: Step): Steps<number> { yield* step(); return 1; }
export class Refund extends Workflow {
  @workflow *run(form: string, use: string): Steps<number> {
    const step = () => this.sleep(1);
    const forms: Record<string, () => Steps<number>> = {
      ${Object.entries(FORMS)
        .map(([name, code]) => `'${name}': () => ${code}`)
        .join(',\n')}
    };
    if (use === 'ordinary') {
      const numbers = [count(3), count(3), count(3)];
      return numbers[0]!.next().value + drain(numbers[1]!) + drain(numbers[1]!);
    }
    const parts = [forms[form]!()];
    if (use === 'all') return (yield* this.all(parts))[0]!;
    if (use === 'spread') return drain(parts[0]!);
    let sum = 0;
    for (let round = 0; round < Number(use); round++) sum += yield* parts[0]!;
    return sum;
  }
  *own(step: Step): Steps<number> { yield* step(); return 1; }
  *#hidden(step: Step): Steps<number> { yield* step(); return 1; }
  static *common(step: Step): Steps<number> { yield* step(); return 1; }
}`;

const PROGRAM = `import { entities } from 'decoraft/server';
import { Refund } from './src/generated/operations.js';
import { RefundClient } from './src/generated/refund.client.js';
export const createMachines = () => ({ refunds: entities(Refund) });
export const open = (cluster) => RefundClient.entities(cluster, 'refunds');`;

interface Refunds {
  get(id: string): {
    start(form: string, use: string): Promise<void>;
    status(): Promise<{ state: string; reason?: string }>;
    result(): Promise<number>;
  };
}

const NEVER_RAN = 'paused: the step sleep was created, but never ran; write yield* before it';
let cluster: VirtualCluster;
let project: Project;
let refunds: Refunds;

beforeAll(async () => {
  vi.stubEnv('NODE_ENV', 'production');
  cluster = new VirtualCluster();
  project = new Project({
    ...createLibrary(
      'steps',
      'export function*perform(s){yield*s();return 1}',
      'export function perform<Item>(step: () => Iterable<Item>): Generator<Item, number, unknown>;',
    ),
    'src/shared.ts': SHARED,
    'src/refund.machine.ts': MACHINE,
    'program.ts': PROGRAM,
  });
  refunds = await deploy(cluster, await buildProgram<Refunds>(project, 'first'));
});

afterAll(async () => {
  vi.unstubAllEnvs();
  await cluster.close();
  project.remove();
});

it.each(Object.keys(FORMS))('pauses a run that never starts %s, or starts it twice', async (form) => {
  expect(await run(form, '1')).toBe(1);
  expect(await run(form, 'all')).toBe(1);
  expect(await run(form, '0')).toBe(NEVER_RAN);
  expect(await run(form, '2')).toContain('paused: a step runs only once');
});

it('pauses a run that iterates over steps', async () => {
  expect(await run('a library', 'spread')).toBe(NEVER_RAN);
});

it('lets a run read a generator without steps in part, twice or never', async () => {
  expect(await run('', 'ordinary')).toBe(4);
});

/** Returns the result of a run, or why it has none. */
async function run(form: string, use: string): Promise<number | string> {
  const refund = refunds.get(`${form} ${use}`);
  await cluster.during(refund.start(form, use));
  for (;;) {
    await cluster.pass(10);
    const { reason, state } = await cluster.during(refund.status());
    if (state === 'completed') return cluster.during(refund.result());
    if (state !== 'running') return `${state}: ${reason}`;
  }
}
