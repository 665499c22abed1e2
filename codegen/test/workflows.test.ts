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
];
const USED = [
  'const step = this.sleep(1); yield* step;',
  'yield* (this.context.time > 0 ? this.sleep(1) : this.sleep(2));',
  'const steps = [1].map((ms) => this.sleep(ms)); for (const step of steps) yield* step;',
];

test('reports exactly the steps that cannot run', () => {
  const bodies = [...FORGOTTEN, ...USED];
  const classes = bodies.map(
    (body, at) => `export class Flow${at} extends Workflow { @workflow *run() { ${body} } }`,
  );
  const workspace = new Workspace({
    'node_modules/decoraft/index.d.ts': readFileSync(
      new URL('fixtures/modules/decoraft.d.ts', import.meta.url),
      'utf8',
    ),
    'flows.machine.ts': `import { Workflow, workflow } from 'decoraft'; ${classes.join('\n')}`,
  });
  const found = run(workspace).problems.map(({ code, position }) => [code, bodies[position!.line - 1]]);
  expect(found).toEqual(FORGOTTEN.map((body) => ['step-not-run', body]));
});
