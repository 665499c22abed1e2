import { expect, test } from 'vitest';
import { writeFiles } from '../src/index.js';
import { release, run, Workspace } from './workspace.js';

const createSource = (name: string, members: string): string => `
import { cmd, index, StateMachine } from 'decoraft';
type State1 = { points: number; label: string };
type State2 = Partial<State1>;
export class ${name} extends StateMachine {
  private points = 0;
  private label = '';
  @index ranking() { return { key: this.rank() }; }
  private rank() { return this.points; }
  @cmd add(): void { this.points += 1; }
  ${members}
}`;

const migrate = (result: string): string => `migrate(old: State1): State2 { return ${result}; }`;

/** An added member, or a replacement. */
const EDITS: Readonly<Record<string, string | readonly [string, string]>> = {
  KeptByCommand: ['+= 1', '+= 2'],
  KeptByAccess: ['@index', "@index({ access: 'owner' })"],
  KeptByOtherIndex: '@index byLabel() { return { key: this.label }; }',
  KeptByMigration: migrate('{ ...old, label: old.label.trim() }'),
  RebuiltByConstructor: 'constructor() { super(); this.points ||= 1; }',
  RebuiltByHelper: ['return this.points', 'return -this.points'],
  RebuiltByMigration: migrate('{ points: 1 }'),
  RebuiltByOpaqueMigration: migrate('{ ...JSON.parse(old.label) }'),
};

test('an index is rebuilt only by a release that may change its entries', { tags: 'slow' }, () => {
  const workspace = new Workspace({ 'package.json': '{}' });
  const options = { lockPath: workspace.path('decoraft.lock.json') };
  for (const name in EDITS) workspace.write(`${name}.machine.ts`, createSource(name, ''));
  const before = run(workspace, options);
  writeFiles(before);
  release(before);
  for (const [name, edit] of Object.entries(EDITS)) {
    const source =
      typeof edit === 'string' ? createSource(name, edit) : createSource(name, '').replace(...edit);
    workspace.write(`${name}.machine.ts`, source);
  }
  const { builds, problems } = run(workspace, options);
  const first = before.builds.at(0)!.code.fingerprint['index ranking'];
  const rebuilt = builds.filter(({ code }) => code.fingerprint['index ranking'] !== first);
  expect(problems).toEqual([]);
  expect(rebuilt.map(({ name }) => name)).toEqual(
    Object.keys(EDITS).filter((name) => name.startsWith('Rebuilt')),
  );
});

test('an index only reads the state, and returns an entry', () => {
  const members = `
    @index changes() { return { key: this.points++ }; }
    @index caller() { return { key: String(this.context.principal) }; }
    @index nested() { return { key: [[1]] }; }
    @index keys() { return { key: 1 }; }`;
  const { problems } = run(new Workspace({ 'a.machine.ts': createSource('Score', members) }));
  expect(problems.map(({ code }) => code)).toEqual([
    'query-changes-state',
    'context-outside-command',
    'index-signature',
    'member-reserved-name',
  ]);
});
