import { expect, test } from 'vitest';
import { run, Workspace } from './workspace.js';

const createJar = (itemType: string): string => `
import { cmd, StateMachine } from 'decoraft';
export class Jar extends StateMachine {
  @cmd add(item: ${itemType}): void { void item; }
}`;

const createFiller = (members: string): string => `
import { cmd, index, ref, StateMachine } from 'decoraft';
import { Jar } from './own/jar.machine.js';
export class Filler extends StateMachine {
  private tags: string[] = [];
  @cmd fill(): void { ref(Jar, 'jars', 'a').add(1); }
  ${members}
}`;

function generate(ownType: string, otherType: string, members = '') {
  const workspace = new Workspace({
    'other/jar.machine.ts': createJar(otherType),
    'own/jar.machine.ts': createJar(ownType),
    'filler.machine.ts': createFiller(members),
  });
  return run(workspace);
}

test('a caller depends on the types of its receiver, and not on a namesake', { tags: 'slow' }, () => {
  const readLink = (ownType: string, otherType: string) =>
    generate(ownType, otherType).builds.find(({ name }) => name === 'Filler')!.code.fingerprint[
      'calls Jar.add'
    ];
  const link = readLink('number', 'number');
  expect(readLink('number', 'string')).toBe(link);
  expect(readLink('number | string', 'number')).not.toBe(link);
});

test('a caller also depends on the subclasses of its receiver', { tags: 'slow' }, () => {
  const workspace = new Workspace({
    'own/jar.machine.ts': `${createJar('number')}\nexport class BigJar extends Jar {}`,
    'filler.machine.ts': createFiller(''),
  });
  const { fingerprint } = run(workspace).builds.find(({ name }) => name === 'Filler')!.code;
  expect(fingerprint['calls BigJar.add']).toMatch(/^cmd /);
});

test('code that replicas run at different moments cannot use ref()', { tags: 'slow' }, () => {
  const members = `
    @index byJar() { return { key: Number(ref.exists(Jar, 'jars', 'a')) }; }
    @index byTags() { return { key: this.tags }; }
    @index({ unique: Boolean(1) }) byLength() { return { key: this.tags.length }; }
    constructor() { super(); this.fill(); }`;
  const problems = generate('number', 'number', members).problems.map(
    ({ code, subject }) => `${code} ${subject}`,
  );
  expect(problems).toEqual([
    'ref-misplaced Filler.constructor',
    'ref-misplaced Filler.byJar',
    'index-key-list Filler.byTags',
    'index-option Filler.byLength',
  ]);
});
