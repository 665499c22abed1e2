import { expect, test } from 'vitest';
import { GeneratorCache } from '../src/generate.js';
import { findSources, UserProject } from '../src/project.js';
import { machine, Workspace } from './workspace.js';

const importing = (name: string, module: string) =>
  machine(name, 'Item').replace('\n', `\nimport type { Item } from '${module}';\n`);

/** Returns a function that starts a run and returns the files that are not cached. */
function trackReads(workspace: Workspace): () => readonly string[] {
  const project = new UserProject(undefined);
  const cache = new GeneratorCache();
  return () => {
    project.refresh();
    const sources = project.open(findSources({ cwd: workspace.root }));
    const run = cache.startRun(sources, project.inputs());
    const read: string[] = [];
    for (const source of sources) {
      run.getClasses(source, () => {
        read.push(source.getBaseName());
        return [];
      });
    }
    return read;
  };
}

test('a file is read again only if it, its imports or global declarations changed', () => {
  const workspace = new Workspace({
    'a.machine.ts': importing('A', './one.js'),
    'b.machine.ts': importing('B', './two.js'),
    'one.ts': "export type { Item } from './deep.js';\n",
    'deep.ts': 'export interface Item { id: string }\n',
    'two.ts': 'export interface Item { id: string }\n',
  });
  const read = trackReads(workspace);
  expect(read()).toEqual(['a.machine.ts', 'b.machine.ts']);
  expect(read()).toEqual([]);

  workspace.write('deep.ts', 'export interface Item { id: number }\n');
  expect(read()).toEqual(['a.machine.ts']);

  workspace.write('b.machine.ts', importing('B', './two.js').replace('get()', 'got()'));
  expect(read()).toEqual(['b.machine.ts']);

  workspace.write(
    'two.ts',
    'export interface Item { id: string }\ndeclare global {\n  type Everywhere = 1;\n}\n',
  );
  expect(read()).toEqual(['a.machine.ts', 'b.machine.ts']);
  expect(read()).toEqual([]);
});
