import { spawnSync } from 'node:child_process';
import { expect, it, onTestFinished } from 'vitest';
import { Project } from '../../../project/project.js';

const MACHINE = `import { cmd, qry, type RowMigrations, StateMachine, table } from 'decoraft';

export type Json = string | number | boolean | null | Json[] | { [key: string]: Json };
export type Expression = number | ['+', Expression, Expression];
export interface Tree { children: Tree[]; named: Map<string, Tree>; pair?: [Tree, Json] }

export class Calls extends StateMachine {
  private rows = table<string, { input: Json }, 'type' | 'id'>({
    indexes: { type: ({ input }) => typeof input, id: (_row, id) => id },
  });
  private bare = table<string, Json>();
  private sums = table<string, Expression>();
  private trees = table<string, Tree>();

  @cmd put(id: string, input: Json, sum: Expression, tree: Tree): void {
    this.rows.set(id, { input });
    this.bare.set(id, this.rows.get(id)?.input ?? input);
    this.sums.set(id, sum);
    this.trees.set(id, this.trees.get(id) ?? tree);
    this.schedule(1, 'put', id, input, sum, tree);
  }

  @qry find(id: string) { return this.rows.get(id); }
  @qry findBare(id: string) { return this.bare.get(id); }
  @qry findSum(id: string) { return this.sums.get(id); }
  @qry list() { return this.rows.index('type').page({ limit: 9 }); }
}

export const migrations: RowMigrations<{ rows: Map<string, Json> }, { rows: Map<string, Json[]> }> = {
  rows: (old) => [old],
};
`;

const MISTAKES = `import { table } from 'decoraft';
import type { Tree } from './calls.machine.js';

const trees = table<string, Tree, 'size'>({ indexes: { size: (tree) => tree.children.length } });
// @ts-expect-error
trees.index('typo');
// @ts-expect-error
trees.get('a')?.children[0]?.children.pop();
// @ts-expect-error
trees.get('a')?.pair?.[0].children.pop();
// @ts-expect-error
table<string, number>().index('size');
// @ts-expect-error
table<string, number, 'size' | 'missing'>({ indexes: { size: (size) => size } });
table<string, number>({ indexes: { size: (size) => size } });
`;

it(
  'recursive rows compile with each TypeScript, and wrong names of indexes do not',
  { tags: 'long' },
  async () => {
    const compilerOptions = {
      target: 'es2022',
      module: 'nodenext',
      strict: true,
      experimentalDecorators: true,
      skipLibCheck: true,
      noEmit: true,
      types: [],
    };
    const project = new Project({ 'calls.machine.ts': MACHINE });
    onTestFinished(() => project.remove());
    await project.decoraft('generate');
    project.write({ 'mistakes.ts': MISTAKES, 'tsconfig.json': JSON.stringify({ compilerOptions }) });
    for (const compiler of ['typescript-5.9', 'typescript', 'typescript-7']) {
      const command = [project.path(`node_modules/${compiler}/bin/tsc`), '--pretty', 'false'];
      const { stdout } = spawnSync(process.execPath, command, { cwd: project.root, encoding: 'utf8' });
      expect(stdout.match(/^\S+/gm), stdout).toEqual([expect.stringMatching(/^mistakes\.ts\(15,/)]);
      expect(stdout).toContain('the names of the indexes, as in');
    }
  },
);
