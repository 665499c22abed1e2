import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { run, Workspace } from './workspace.js';

const TYPES = `import { cmd, event, index, qry, rpc, RpcService, StateMachine, sub, type Unchecked } from 'decoraft';
export interface Profile { name: string }
export interface Account { name: string; address: string }
export interface Tree { children: Tree[]; owner: Profile | Account }
export interface Chain { next: Chain | Profile }
export class Taken extends Error { readonly code = 'taken'; data!: Profile }
export class Owned extends Error { readonly code = 'taken'; data!: Account }
export class Known extends Error { readonly code = 'known'; data!: Profile | Account }`;

const returning = (type: string): string => `@qry read(): ${type} { throw new Error(); }`;

/** A member, and the place that the message names. */
const REFUSED: readonly (readonly [member: string, place: string])[] = [
  [returning('Profile | Account'), 'the result may be Profile or Account'],
  [returning('Account | Profile | undefined'), 'the result may be Profile or Account'],
  [returning("Omit<Account, 'address'> | Account"), 'the result may be'],
  [returning('Profile | (Profile & { nick?: string })'), 'the result may be Profile or { nick, name }'],
  [returning('{ all: Map<string, (Profile | Account)[]> }'), 'the result.all (value)[] may be'],
  [returning('(Profile & { avatar?: string }) | Account'), 'the result may be'],
  [returning('Tree'), 'the result.owner may be'],
  [returning('Profile[] | Account[]'), 'the result[] may be'],
  [returning('{ user: Profile } | { user: Account }'), 'the result.user may be'],
  // The larger member alone has the tag, or both may have the same value in it.
  [returning("Profile | (Account & { kind: 'own' })"), 'the result may be'],
  [returning("(Profile & { kind: 'a' | 'b' }) | (Account & { kind: 'b' })"), 'the result may be'],
  [returning("(Profile & { kind?: 'a' }) | (Account & { kind: 'b' })"), 'the result may be'],
  // Like the compiler, trimming takes only literals for tags.
  [returning('(Profile & { id: string }) | (Account & { id: number })'), 'the result may be'],
  ['@cmd write(): Profile | Account { throw new Error(); }', 'the result may be'],
  ['@sub onSeen = event<() => Profile | Account>();', 'the value may be'],
  ['@sub onSeen = event<(user: Profile | Account) => number>();', 'parameter user may be'],
  [
    '@index byName(): { key: string; value: Profile | Account } { throw new Error(); }',
    'the result.value may be',
  ],
  ['/** @throws {Known} */ @cmd write(): void {}', 'the data of error known may be'],
  ['/** @throws {Taken | Owned} */ @cmd write(): void {}', 'the data of error taken may be'],
];

const ACCEPTED: readonly string[] = [
  returning("(Profile & { kind: 'public' }) | (Account & { kind: 'own' })"),
  returning('{ ok: true } | { ok: false; reason: string }'),
  returning('{ value: null } | { value: string; since: Date }'),
  returning('{ id: `user-${string}` } | { id: `team-${string}`; size: number }'),
  returning('{ email: string } | { phone: string }'),
  returning('{ name: string; email?: string } | { name: string; phone?: string }'),
  returning('{ name: string; address?: string }'),
  returning('{ name: string; address?: never } | Account'),
  returning("['public', Profile] | ['own', Account]"),
  returning('Profile | Account[] | string'),
  returning('Unchecked<Profile | Account>'),
  returning('Chain'),
  '@qry read(isShort: boolean) { return isShort ? { name: 1 } : { name: 1, address: 2 }; }',
  '@cmd write(user: Profile | Account): void {}',
];

/** Each class has one line, from line 1. */
function findProblems(classes: readonly string[]) {
  const workspace = new Workspace({
    'node_modules/decoraft/index.d.ts': readFileSync(
      new URL('fixtures/modules/decoraft.d.ts', import.meta.url),
      'utf8',
    ),
    'all.machine.ts': `${classes.join('\n')}\n${TYPES}`,
  });
  return run(workspace).problems;
}

test('refuses exactly the outputs in which a member could keep the properties of a larger one', () => {
  const members = [...REFUSED.map(([member]) => member), ...ACCEPTED];
  // The compiler only reads a comment that starts a line.
  const classes = members.map(
    (member, at) =>
      `export class M${at} extends StateMachine { static readonly entities = 'm${at}';\n${member} }`,
  );
  const found = findProblems(classes).map(({ code, message, subject }) => [
    subject.split('.')[0],
    code,
    message,
  ]);
  expect(found).toEqual(
    REFUSED.map(([, place], at) => [`M${at}`, 'type-untagged-union', expect.stringContaining(place)]),
  );
});

test('an override with a comment of its own inherits the declared errors', () => {
  const classes = [
    'abstract class Base extends StateMachine {\n/** @throws {Known} */ @cmd write(): void {} }',
    'export class Own extends Base {\n/** Also counts. */ @cmd override write(): void { super.write(); } }',
  ];
  expect(findProblems(classes)).toMatchObject([
    { message: expect.stringContaining('the data of error known') },
  ]);
});

test('refuses the items of a stream, and names the property and the remedies', () => {
  const service =
    'export class Users extends RpcService { @rpc async *list(): AsyncGenerator<Profile | Account> {} }';
  expect(findProblems([service])).toMatchObject([
    {
      subject: 'Users.list',
      message: expect.stringContaining('a value that you return as Profile would keep its address'),
      remedy: expect.stringMatching(/a tag.*different methods.*optional/),
    },
  ]);
});
