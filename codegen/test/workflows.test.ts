import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { run, Workspace } from './workspace.js';

const FORGOTTEN = [
  'const step = this.sleep(1);',
  'const step = this.sleep(1); if (!step) return;',
  'const step = this.sleep(1); return `paid ${step}`;',
  'return this.sleep(1) ? 1 : 2;',
  '[1].map((ms) => this.sleep(ms));',
  '[1].forEach((ms) => this.sleep(ms));',
  'this.context.time > 0 && this.sleep(1);',
  'this.call(Shop, "shop").buy();',
  'this.call(Shop, "shop").buy().withUndo(() => this.sleep(1));',
  'this.race([this.sleep(1)]);',
  'return this.continueAsNew();',
  'yield this.sleep(1);',
  'const part = help(); yield* part; yield* part;',
  'const part = help(); for (const _ of [1, 2]) yield* part;',
  'const part = help(); yield* this.race([part]); return yield* part;',
];
const USED = [
  'yield* this.call(Shop, "shop").buy().withUndo(() => { return this.sleep(1); });',
  'const part = help(); if (this.context.time) yield* part; else yield* part;',
  'const part = help(); if (this.context.time) return yield* part; yield* part;',
  'let part = help(); yield* part; part = help(); yield* part;',
  'const step = this.sleep(1); yield* step;',
  'yield* (this.context.time > 0 ? this.sleep(1) : this.sleep(2));',
  'const steps = [1].map((ms) => this.sleep(ms)); for (const step of steps) yield* step;',
];

const RUN = '@workflow *run() {}';

/** Members of a class, and a part of the problem that they cause. */
const REFUSED = [
  [`${RUN} rows = table<string, number>();`, 'not allowed in a workflow'],
  [`${RUN} @sub onDone = event<() => number>();`, 'not allowed in a workflow'],
  [`${RUN} $count = 0;`, 'belongs to `Workflow`'],
  [`${RUN} query = '';`, 'belongs to `Workflow`'],
  [`${RUN} constructor(private race = 1) { super(); }`, 'belongs to `Workflow`'],
  [`${RUN} @field({ was: 'old' }) count = 0;`, 'is renamed'],
  [
    `${RUN} notes = ['']; @signal note(): void { this.add(); } add() { this.notes.push(''); }`,
    'is a signal but',
  ],
  ['@workflow *run() { yield* this.call(Shop, "shop").count(); }', 'this.query(Shop'],
  ['@workflow *run() { yield* this.query(Shop, "shop").buy(); }', 'this.call(Shop'],
] as const;

/** Each class has one line, from line 1. */
function generate(bodies: readonly string[], otherClasses = '') {
  const classes = bodies.map((body, at) => `export class Flow${at} extends Workflow { ${body} }`);
  const workspace = new Workspace({
    'node_modules/decoraft/index.d.ts': readFileSync(
      new URL('fixtures/modules/decoraft.d.ts', import.meta.url),
      'utf8',
    ),
    'node_modules/decoraft/workflows.d.ts': "export * from './index.js';",
    'flows.machine.ts': `${classes.join('\n')}
      import { cmd, event, field, qry, StateMachine, sub, table } from 'decoraft';
      import { signal, type Steps, Workflow, workflow } from 'decoraft/workflows';
      ${otherClasses}
      function* help(): Steps<void> {}
      export class Shop extends StateMachine { @cmd buy(): void {} @qry count(): number { return 1; } }`,
  });
  return run(workspace);
}

test('reports exactly the steps that cannot run', () => {
  const bodies = [...FORGOTTEN, ...USED];
  const { problems } = generate(bodies.map((body) => `@workflow *run() { ${body} }`));
  const found = problems.map(({ code, position }) => [code, bodies[position!.line - 1]]);
  expect(found).toEqual(FORGOTTEN.map((body) => ['step-not-run', body]));
});

test('does not take the types of a project for steps because of their names', () => {
  const { problems } = generate(
    ['@workflow *run() { describe(); list(); }'],
    `interface CallStep { name: string }
    interface Fork { tines: number }
    function describe(): CallStep { return { name: '' }; }
    function list(): Set<Fork | string> { return new Set(); }`,
  );
  expect(problems).toEqual([]);
});

test('refuses the members and calls that a run cannot have', () => {
  const { problems } = generate(REFUSED.map(([body]) => body));
  for (const [at, [body, text]] of REFUSED.entries())
    expect(JSON.stringify(problems.filter(({ position }) => position?.line === at + 1)), body).toContain(
      text,
    );
});

test('the remedy for a public start removes its problem', () => {
  const { problems } = generate(
    ['@workflow', '@workflow({ roles: [] })'].map(
      (decorator) => `static readonly access = 'owner'; ${decorator} *run() {}`,
    ),
    `export class Club extends StateMachine {
      @cmd bill(): void { this.send(Flow0, 'open', 'a').start(); this.send(Flow1, 'closed', 'a').start(); }
    }`,
  );
  expect(problems).toMatchObject([
    { subject: 'Flow0.start', remedy: expect.stringContaining('@workflow({ roles: [] })') },
  ]);
});
