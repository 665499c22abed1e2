import { expect, test } from 'vitest';
import { listUnbuiltIndexes, writeFiles } from '../src/index.js';
import { release, run, Workspace } from './workspace.js';

const createSource = (name: string, members: string): string => `
import { cmd, index, StateMachine, table } from 'decoraft';
type State1 = { points: number; label: string; tags: string[]; notes: string[] };
type State2 = Partial<State1>;
type Rows<From, To> = Record<string, (old: number) => number>;
export class ${name} extends StateMachine {
  private points = 0;
  private label = '';
  private tags: string[] = [];
  private notes: string[] = [];
  private games = table<string, number>({ indexes: { byScore: (score) => score } });
  @index ranking() { return { key: this.rank(), value: this.tags }; }
  private rank() { return this.points; }
  @cmd add(): void { this.points += 1; }
  ${members}
}`;

const migrate = (result: string, before = ''): string =>
  `migrate(old: State1): State2 { ${before}; return ${result}; }`;
const MIGRATE_ROWS = 'static readonly migrateRows: Rows<State1, State2> = { games: (old) => old * 2 };';

/** An added member, or a replacement. */
const EDITS: Readonly<Record<string, string | readonly [string, string]>> = {
  KeptByCommand: ['+= 1', '+= 2'],
  KeptByAccess: ['@index', "@index({ access: 'owner' })"],
  KeptByOtherIndex: '@index byLabel() { return { key: this.label }; }',
  KeptByMigration: migrate('{ ...old, label: old.label.trim() }'),
  KeptByOwnObject: migrate('{ notes }', 'const notes: string[] = []; notes.push(`${old.points}`)'),
  KeptByRead: migrate('old.points > 0 ? { label: old.tags.map((tag) => tag.trim()).join() } : {}'),
  KeptByReadingHelper: `${migrate('{ label: this.show(old) }')} show(state: State1) { return state.tags.join(); }`,
  KeptByRows: MIGRATE_ROWS,
  RebuiltByAssignment: migrate('{}', '(old.points as number)++'),
  RebuiltByChangingHelper: `${migrate('{}', 'this.clear(old)')} clear(state: State1) { state.points = 0; }`,
  RebuiltByConstructor: 'constructor() { super(); this.points ||= 1; }',
  RebuiltByCopy: migrate('{}', 'const copy = { ...old }; copy.tags.pop()'),
  RebuiltByHelper: ['return this.points', 'return -this.points'],
  RebuiltByMigration: migrate('{ points: 1 }'),
  RebuiltByOpaqueMigration: migrate('{ ...JSON.parse(old.label) }'),
  RebuiltByOtherState: migrate('{ ...old }', 'old = JSON.parse(old.label)'),
  RebuiltBySharedObject: migrate('{ label: old.notes.sort().join() }'),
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

/** Returns a function that releases a source, and names the indexes that its deployment builds. */
function createBuildLister() {
  const workspace = new Workspace({ 'package.json': '{}' });
  return (source: string, repairsMigration = false): readonly string[] => {
    workspace.write('score.machine.ts', source);
    const result = run(workspace, { lockPath: workspace.path('decoraft.lock.json'), repairsMigration });
    expect(result.problems).toEqual([]);
    const names = listUnbuiltIndexes(result.application!);
    writeFiles(result);
    release(result);
    return names;
  };
}

test('a migration builds its indexes once, and again after a repair', { tags: 'slow' }, () => {
  const listBuilds = createBuildLister();
  const plain = createSource('Score', '');
  const migrating = createSource('Score', migrate('{ points: 2 }') + MIGRATE_ROWS);
  const both = ['Score.ranking', 'Score.games.byScore'];
  expect(listBuilds(plain)).toEqual([]);
  expect(listBuilds(migrating)).toEqual(both);
  expect(listBuilds(migrating.replace('points: 2', 'points: 3'), true)).toEqual(both);
  const renamed = plain
    .replace('cmd,', 'cmd, field,')
    .replace('private games', "@field({ was: 'games' }) private matches");
  expect(listBuilds(renamed)).toEqual([]);
  expect(listBuilds(renamed.replace('@index', '@index({ unique: true })'))).toEqual(['Score.ranking']);
});

test('a repair that fills a new table names its index', { tags: 'slow' }, () => {
  const listBuilds = createBuildLister();
  listBuilds(createSource('Score', ''));
  listBuilds(createSource('Score', migrate("{ label: 'new' }")));
  const added =
    'private names = table<number, string>({ indexes: { once: { key: (name) => name, unique: true } } });';
  const filling = migrate('{ names: new Map(old.tags.entries()) } as State2');
  expect(listBuilds(createSource('Score', added + filling), true)).toContain('Score.names.once');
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
