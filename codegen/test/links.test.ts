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

const REGISTRY = `
import { qry, StateMachine } from 'decoraft';
export class Registry extends StateMachine {
  static readonly entities = 'registries';
  static readonly partitioned = 'root';
  @qry size(): number { return 0; }
}`;

/** A compiled package whose function calls `ref`. */
const PACKAGE = {
  'node_modules/owners/package.json': '{ "name": "owners", "type": "module", "exports": "./index.js" }',
  'node_modules/owners/index.d.ts': 'export declare function isOwner(id: string): boolean;',
  'node_modules/owners/index.js': `
    import { ref } from 'decoraft';
    const Owner = class { static entities = 'owners'; static partitioned = 'root'; };
    export const isOwner = (id) => ref.exists(Owner, id);`,
};

/** @param others The value of `partitioned` in the classes that the shop reaches. */
function generateShop(partitioned: string, others = "'root'") {
  const shop = `
    import { qry, ref, StateMachine } from 'decoraft';
    import { isOwner } from 'owners';
    import { Registry } from './registry.machine.js';
    export class Shop extends StateMachine {
      static readonly entities = 'shops';
      static readonly partitioned = ${partitioned};
      @qry count(): number { return ref(Registry, 'all').size(); }
      @qry hasOwner(): boolean { return isOwner(this.key); }
      @qry getKey(): string { return this.key; }
    }`;
  const files = Object.entries({ ...PACKAGE, 'registry.machine.ts': REGISTRY });
  const reached = Object.fromEntries(files.map(([path, text]) => [path, text.replace("'root'", others)]));
  return run(new Workspace({ ...reached, 'shop.machine.ts': shop }));
}

test('a partitioned class cannot reach the root, also not through a package', { tags: 'slow' }, () => {
  const problems = generateShop('true').problems.map(({ code, subject }) => `${code} ${subject}`);
  expect(problems).toEqual(['ref-to-root Shop.count', 'ref-to-root Shop.hasOwner']);
});

test('a class of the root cannot reach a partition', { tags: 'slow' }, () => {
  const problems = generateShop("'root'", 'true').problems.map(({ code, subject }) => `${code} ${subject}`);
  expect(problems).toEqual(['ref-from-root Shop.count', 'ref-from-root Shop.hasOwner']);
});

test('the calls of a package are links, which prevent a split without partitions', { tags: 'slow' }, () => {
  const { builds, problems } = generateShop('false');
  expect(problems).toEqual([]);
  const { declarations } = builds.find(({ name }) => name === 'Shop')!.code;
  expect(declarations?.links).toContainEqual({ isLogged: false, receiver: 'Owner', method: '*' });
});
