import { expect, test } from 'vitest';
import { run, Workspace } from './workspace.js';

const JAR = `
import { cmd, StateMachine } from 'decoraft';
export class Jar extends StateMachine {
  @cmd add(item: number): void { void item; }
}`;

const createFiller = (members: string): string => `
import { cmd, index, ref, StateMachine } from 'decoraft';
import { Jar } from './own/jar.machine.js';
export class Filler extends StateMachine {
  private tags: string[] = [];
  @cmd fill(): void { ref(Jar, 'jars', 'a').add(1); }
  ${members}
}`;

function generate(members: string) {
  const workspace = new Workspace({
    'own/jar.machine.ts': JAR,
    'filler.machine.ts': createFiller(members),
  });
  return run(workspace);
}

test('a caller also records the subclasses of its receiver', { tags: 'slow' }, () => {
  const workspace = new Workspace({
    'own/jar.machine.ts': `${JAR}\nexport class BigJar extends Jar {}`,
    'filler.machine.ts': createFiller(''),
  });
  const { declarations } = run(workspace).builds.find(({ name }) => name === 'Filler')!.code;
  expect(declarations?.links).toContainEqual({ isLogged: true, receiver: 'BigJar', method: 'add' });
});

test('code that replicas run at different moments cannot use ref()', { tags: 'slow' }, () => {
  const members = `
    @index byJar() { return { key: Number(ref.exists(Jar, 'jars', 'a')) }; }
    @index byTags() { return { key: this.tags }; }
    @index({ unique: Boolean(1) }) byLength() { return { key: this.tags.length }; }
    constructor() { super(); this.fill(); }`;
  const problems = generate(members).problems.map(({ code, subject }) => `${code} ${subject}`);
  expect(problems).toEqual([
    'ref-misplaced Filler.constructor',
    'ref-misplaced Filler.byJar',
    'index-key-list Filler.byTags',
    'index-option Filler.byLength',
  ]);
});
