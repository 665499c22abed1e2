/** Checks the example of `docs/contributing/modules.md`. */
import { runPure } from 'decoraft/internal/state-machine';
import { afterAll, expect, it, vi } from 'vitest';
import { findRunningLine } from '../../packages/decoraft/src/toolkit/state-machine/fields/source-lines.js';
import { openProgram } from '../../packages/decoraft/src/toolkit/state-machine/modules/load.js';
import { ModuleApi } from '../../packages/decoraft/src/toolkit/state-machine/modules/module-api.js';
import type { Statement } from '../../packages/decoraft/src/toolkit/state-machine/modules/variables.js';
import { PAGES } from '../support/documentation.js';
import { Project } from './project.js';
import { toReleased } from './released-function.js';

const PAGE = PAGES.get('docs/contributing/modules.md')!;
const [source = '', compiled = ''] = Array.from(PAGE.matchAll(/```text\n([^]*?)```/g), ([, text]) => text);
const [variables = [], calls = []] = Array.from(PAGE.matchAll(/(?:^\| `.*\n)+/gm), ([rows]) =>
  rows
    .trim()
    .split('\n')
    .map((row) =>
      row
        .split('|')
        .slice(1)
        .map((cell) => cell.trim().replaceAll('`', '')),
    ),
);
const project = new Project({ 'till.ts': source });
afterAll(() => project.remove());

/** Loads the example, and finds the line of each statement. */
function load() {
  const lines = new Map<Statement, string>();
  // oxlint-disable-next-line unbound-method -- It is applied to its object below.
  const announce = ModuleApi.prototype.statement;
  const spy = vi.spyOn(ModuleApi.prototype, 'statement').mockImplementation(function (
    this: ModuleApi,
    ...args
  ) {
    const statement = announce.apply(this, args);
    lines.set(statement, findRunningLine()!.replace('till.ts:', ''));
    return statement;
  });
  try {
    const { classes, program } = openProgram(toReleased(project, 'till.ts', 'Till'));
    return { lines, program, methods: classes[0]!.prototype as Record<string, () => unknown> };
  } finally {
    spy.mockRestore();
  }
}

it('shows the code that the generator writes', () => {
  const { code } = toReleased(project, 'till.ts', 'Till').modules[0]!;
  for (const part of compiled.trim().split('\n\n')) expect(code).toContain(part);
});

it('shows the lifetime and the set-up of each variable', () => {
  const { lines, program } = load();
  const actual = program.variables.map(({ lifetime, name, setup }) => [
    name.replace(' of till.ts', ''),
    lifetime,
    setup.map((statement) => lines.get(statement)).join(', '),
  ]);
  expect(variables.map((row) => row.slice(0, 3))).toEqual(actual);
});

it('shows the statements that each call runs', () => {
  const { lines, methods, program } = load();
  const spies = Array.from(lines, ([statement, line]) => ({ line, spy: vi.spyOn(statement, 'run') }));
  const actual = ['tip', 'check', 'print'].map((name) => {
    const result = runPure(program, methods[name]!);
    const run = spies.filter(({ spy }) => spy.mock.calls.length > 0).map(({ line }) => line);
    for (const { spy } of spies) spy.mockClear();
    return [`${name}()`, run.join(', '), JSON.stringify(result)];
  });
  expect(calls.map((row) => row.slice(0, 3))).toEqual(actual);
});
