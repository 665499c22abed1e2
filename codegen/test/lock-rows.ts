import type { Rule } from '../src/index.js';

/** A class before and after a change, and the expected result of the comparison. */
export interface Row {
  readonly claim: string;
  /** The members of `class Store`, or a whole file if it begins with `class`. */
  readonly before: string;
  readonly after: string;
  /** Whether `before` is kept as a release. */
  readonly isReleased?: true;
  /** The version of `before` in the lock. */
  readonly version?: number;
  /** Expected changes, as `rule subject`. */
  readonly changes: readonly `${Rule} ${string}`[];
}

const machine = (body: string): string => `class Store extends StateMachine { ${body} }`;
const PUT = '@cmd put(key: string): void {}';
const ACT = '@cmd act(action: Action): void {}';
const withEnum = (members: string, body: string): string => `${machine(body)} enum Action { ${members} }`;

export const ROWS: readonly Row[] = [
  { claim: 'nothing changed', before: PUT, after: PUT, changes: [] },
  {
    claim: 'an operation may be added',
    before: PUT,
    after: `${PUT} @qry get(): number { return 1; }`,
    changes: ['operation-added Store.get'],
  },
  {
    claim: 'an argument may gain an optional property',
    before: '@qry find(filter: { tag: string }): void {}',
    after: '@qry find(filter: { tag: string; owner?: string }): void {}',
    changes: ['arguments-widened Store.find'],
  },
  {
    claim: 'removing a property of an argument breaks clients',
    before: '@qry find(filter: { tag: string; owner?: string }): void {}',
    after: '@qry find(filter: { tag: string }): void {}',
    changes: ['query-arguments Store.find'],
  },
  {
    claim: 'removing a command breaks the log',
    before: `${PUT} @cmd drop(): void {}`,
    after: PUT,
    changes: ['code-not-kept Store', 'command-removed Store.drop'],
  },
  {
    claim: 'removing an internal command breaks the log',
    before: `${PUT} @cmd({ internal: true }) drop(): void {}`,
    after: PUT,
    changes: ['code-not-kept Store', 'command-removed Store.drop'],
  },
  {
    claim: 'removing a query breaks clients',
    before: `${PUT} @qry get(): number { return 1; }`,
    after: PUT,
    changes: ['query-removed Store.get'],
  },
  {
    claim: 'removing an event breaks the log',
    before: `${PUT} @sub onPut = event<(key: string) => number>();`,
    after: PUT,
    changes: ['event-changed Store.onPut', 'code-not-kept Store', 'event-removed Store.onPut'],
  },
  {
    claim: 'an operation may be renamed with `was`',
    before: PUT,
    after: `@cmd({ was: 'put' }) set(key: string): void {}`,
    changes: ['operation-renamed Store.set'],
  },
  {
    claim: 'an operation renamed without `was` is another operation',
    before: PUT,
    after: `@cmd set(key: string): void {}`,
    changes: ['code-not-kept Store', 'renamed-without-was Store.put'],
  },
  {
    claim: 'two renamed operations with the same signature cannot be matched',
    before: `${PUT} @cmd drop(key: string): void {}`,
    after: '@cmd set(key: string): void {} @cmd remove(key: string): void {}',
    changes: [
      'code-not-kept Store',
      'command-removed Store.drop',
      'command-removed Store.put',
      'operation-added Store.remove',
      'operation-added Store.set',
    ],
  },
  {
    claim: 'renaming a query without `was` breaks clients',
    before: `${PUT} @qry get(): number { return 1; }`,
    after: `${PUT} @qry read(): number { return 1; }`,
    changes: ['query-removed Store.get'],
  },
  {
    claim: 'an ID never changes',
    before: `@cmd({ was: 'set' }) put(key: string): void {}`,
    after: PUT,
    changes: ['code-not-kept Store', 'id-changed Store.put'],
  },
  {
    claim: 'a command cannot become a query: logs contain it',
    before: '@cmd get(): number { return 1; }',
    after: '@qry get(): number { return 1; }',
    changes: ['code-not-kept Store', 'kind-changed Store.get'],
  },
  {
    claim: 'a query that becomes a command breaks clients',
    before: '@qry get(): number { return 1; }',
    after: '@cmd get(): number { return 1; }',
    changes: ['query-removed Store.get'],
  },
  {
    claim: 'retiring an operation breaks clients',
    before: PUT,
    after: '@cmd({ internal: true }) put(key: string): void {}',
    changes: ['operation-internal Store.put'],
  },
  {
    claim: 'an internal operation may be revived',
    before: '@cmd({ internal: true }) put(key: string): void {}',
    after: PUT,
    changes: ['operation-revived Store.put'],
  },
  {
    claim: 'an optional parameter may be added',
    isReleased: true,
    before: PUT,
    after: '@cmd put(key: string, ttl?: number): void {}',
    changes: ['code-changed Store', 'arguments-widened Store.put'],
  },
  {
    claim: 'a required parameter cannot be added: old log entries lack it',
    before: PUT,
    after: '@cmd put(key: string, ttl: number): void {}',
    changes: ['code-not-kept Store', 'parameter-required Store.put'],
  },
  {
    claim: 'a parameter cannot be removed',
    before: '@cmd put(key: string, ttl: number): void {}',
    after: PUT,
    changes: ['code-not-kept Store', 'command-arguments Store.put'],
  },
  {
    claim: 'the type of a parameter may be widened',
    before: PUT,
    after: '@cmd put(key: string | number): void {}',
    changes: ['arguments-widened Store.put'],
  },
  {
    claim: 'the type of a parameter cannot be narrowed',
    before: '@cmd put(key: string | number): void {}',
    after: PUT,
    changes: ['code-not-kept Store', 'command-arguments Store.put'],
  },
  {
    claim: 'parameters of the same type cannot be reordered',
    before: '@cmd move(from: string, to: string): void {}',
    after: '@cmd move(to: string, from: string): void {}',
    changes: ['code-not-kept Store', 'parameters-reordered Store.move'],
  },
  {
    claim: 'a renamed parameter is reported although its type is widened',
    before: PUT,
    after: '@cmd put(name: string | number): void {}',
    changes: ['parameter-renamed Store.put', 'arguments-widened Store.put'],
  },
  {
    claim: 'a renamed parameter breaks HTTP clients',
    before: PUT,
    after: '@cmd put(name: string): void {}',
    changes: ['parameter-renamed Store.put'],
  },
  {
    claim: 'a required parameter of a query breaks clients only',
    before: '@qry get(key: string): number { return 1; }',
    after: '@qry get(key: string, at: number): number { return 1; }',
    changes: ['query-arguments Store.get'],
  },
  {
    claim: 'widening a result breaks clients',
    before: '@qry get(): number { return 1; }',
    after: '@qry get(): number | undefined { return 1; }',
    changes: ['result-changed Store.get'],
  },
  {
    claim: 'a result may be narrowed',
    before: '@qry get(): number | undefined { return 1; }',
    after: '@qry get(): number { return 1; }',
    changes: ['result-narrowed Store.get'],
  },
  {
    claim: 'the parameters of an event cannot change: subscriptions contain them',
    before: `${PUT} @sub onPut = event<(key: string) => number>();`,
    after: `${PUT} @sub onPut = event<(key: string, more: string) => number>();`,
    changes: ['event-changed Store.onPut', 'code-not-kept Store', 'event-parameters Store.onPut'],
  },
  {
    claim: 'the value of an event cannot be widened',
    before: `${PUT} @sub onPut = event<(key: string) => number>();`,
    after: `${PUT} @sub onPut = event<(key: string) => number | string>();`,
    changes: ['event-value Store.onPut'],
  },
  {
    claim: 'the value of an event cannot be narrowed: undelivered events have the old type',
    before: `${PUT} @sub onPut = event<(key: string) => number | string>();`,
    after: `${PUT} @sub onPut = event<(key: string) => number>();`,
    changes: ['event-changed Store.onPut', 'event-value Store.onPut'],
  },
  {
    claim: 'an enum may grow at its end, and its members may get other names',
    before: withEnum('Lock, Unlock', ACT),
    after: withEnum('Close, Unlock, Knock', ACT),
    changes: ['arguments-widened Store.act'],
  },
  {
    claim: 'an enum in an argument cannot be renumbered',
    before: withEnum('Lock, Unlock', ACT),
    after: withEnum('Knock, Lock, Unlock', ACT),
    changes: ['enum-changed Store.act', 'arguments-widened Store.act'],
  },
  ...[
    '@qry read(): { last?: Action }[] { return []; }',
    '@qry read(): Partial<Record<Action, number>> { return {}; }',
    '@qry read(): { [Action.Lock]: string; [Action.Unlock]: string }[] { return []; }',
    '@qry read(filter: Unchecked<Action>): void {}',
  ].map((member): Row => ({
    claim: `the members of an enum cannot change places in ${member}`,
    before: withEnum('Lock, Unlock', member),
    after: withEnum('Unlock, Lock', member),
    changes: ['enum-changed Store.read'],
  })),
  {
    claim: 'an enum cannot be renumbered under a new name',
    before: withEnum('Lock, Unlock', ACT),
    after: withEnum('Unlock, Lock', ACT).replaceAll('Action', 'Move'),
    changes: ['enum-changed Store.act'],
  },
  {
    claim: 'an enum in an event cannot be renumbered: undelivered events have the old values',
    before: withEnum('Lock, Unlock', '@sub onActed = event<() => Action>();'),
    after: withEnum('Unlock, Lock', '@sub onActed = event<() => Action>();'),
    changes: ['enum-renumbered Store.onActed', 'enum-changed Store.onActed'],
  },
  {
    claim: 'a field may be added',
    before: PUT,
    after: `${PUT} count = 0;`,
    changes: ['field-added Store.count'],
  },
  {
    claim: 'a field without an initialiser may be added',
    before: PUT,
    after: `${PUT} note?: string;`,
    changes: ['field-added Store.note'],
  },
  {
    claim: 'a field may be added with `declare`',
    before: PUT,
    after: `${PUT} declare note?: string;`,
    changes: ['field-added Store.note'],
  },
  {
    claim: 'a field cannot be removed',
    before: `${PUT} count = 0;`,
    after: PUT,
    changes: ['code-not-kept Store', 'field-dropped Store.count'],
  },
  {
    claim: 'the type of a field cannot change',
    before: `${PUT} readonly entries = new Map<string, number>();`,
    after: `${PUT} readonly entries = new Map<string, string>();`,
    changes: ['field-changed Store.entries'],
  },
  {
    claim: 'the type of a field may be widened',
    before: `${PUT} readonly entries = new Map<string, { a: number }>();`,
    after: `${PUT} readonly entries = new Map<string, { a: number; b?: string }>();`,
    changes: ['field-widened Store.entries'],
  },
  {
    claim: 'the kind of a typed array cannot change',
    before: `${PUT} bytes = new Float64Array(1);`,
    after: `${PUT} bytes = new Float32Array(1);`,
    changes: ['code-not-kept Store', 'field-changed Store.bytes'],
  },
  {
    claim: 'fields may be reordered',
    before: `${PUT} a = 1; b = 1;`,
    after: `${PUT} b = 1; a = 1;`,
    changes: [],
  },
  {
    claim: 'a machine may be renamed',
    before: machine(PUT),
    after: machine(PUT).replace('Store', 'Storage'),
    changes: ['machine-renamed Storage'],
  },
  {
    claim: 'a machine may be added',
    before: '',
    after: machine('@cmd appear(): void {}'),
    changes: ['machine-added Store'],
  },
  {
    claim: 'a machine cannot be removed',
    before: machine('@cmd vanish(): void {}'),
    after: '',
    changes: ['machine-removed Store'],
  },
  {
    claim: 'a version cannot be lowered',
    version: 2,
    before: PUT,
    after: PUT,
    changes: ['version-lowered Store'],
  },
  {
    claim: 'code cannot change without a release',
    before: PUT,
    after: PUT.replace('{}', '{ key.trim(); }'),
    changes: ['code-not-kept Store'],
  },
  {
    claim: 'released code may change',
    isReleased: true,
    before: PUT,
    after: PUT.replace('{}', '{ key.trim(); }'),
    changes: ['code-changed Store'],
  },
  {
    claim: 'partitions are a change of the code',
    isReleased: true,
    before: PUT,
    after: `static readonly partitioned = true; ${PUT}`,
    changes: ['code-changed Store'],
  },
  {
    claim: 'with a release, other arguments break only clients',
    isReleased: true,
    before: PUT,
    after: '@cmd put(key: number): void {}',
    changes: ['code-changed Store', 'command-arguments Store.put'],
  },
  {
    claim: 'a field may be renamed with `was`',
    isReleased: true,
    before: `${PUT} a = 1;`,
    after: `${PUT} @field({ was: 'a' }) b = 1;`,
    changes: ['code-changed Store', 'version-raised Store'],
  },
  {
    claim: 'discarding a field is never safe',
    isReleased: true,
    before: `${PUT} a = 1;`,
    after: `${PUT} static dropped = ['a'];`,
    changes: ['code-changed Store', 'version-raised Store', 'field-discarded Store.a'],
  },
  {
    claim: 'the command of a timer cannot be removed',
    before: `@cmd go(): void { this.schedule(1, 'put', ''); } ${PUT}`,
    after: '@cmd go(): void {}',
    changes: ['code-not-kept Store', 'command-removed Store.put', 'deferred-command-changed Store.put'],
  },
  {
    claim: 'a signal keeps its result',
    before: 'class Store extends Workflow { @workflow *run() {} @signal put(): number { return 1; } }',
    after: 'class Store extends Workflow { @workflow *run() {} @signal put(): string { return ""; } }',
    changes: ['awaited-result-changed Store.put', 'code-not-kept Store', 'result-changed Store.put'],
  },
  {
    claim: 'service methods may be added, accept more and return less',
    before: 'class Store extends RpcService { @rpc get(key: string): number | string { return 1; } }',
    after:
      'class Store extends RpcService { @rpc get(key: string, at?: number): number { return 1; } @rpc all(): void {} }',
    changes: ['operation-added Store.all', 'arguments-widened Store.get', 'result-narrowed Store.get'],
  },
  {
    claim: 'other changes of service methods break clients',
    before:
      'class Store extends RpcService { @rpc get(key: string): number { return 1; } @rpc all(): void {} @rpc list(): number[] { return []; } @rpc send(items: AsyncIterable<number>): void {} }',
    after:
      'class Store extends RpcService { @rpc get(key: number): string { return ""; } @rpc async *list(): AsyncGenerator<number> {} @rpc send(items: AsyncIterable<string>): void {} }',
    changes: [
      'method-removed Store.all',
      'method-arguments Store.get',
      'result-changed Store.get',
      'method-kind Store.list',
      'method-arguments Store.send',
    ],
  },
  {
    claim: 'a service may be added',
    before: '',
    after: 'class Store extends RpcService { @rpc appear(): void {} }',
    changes: ['service-added Store'],
  },
  {
    claim: 'removing a service breaks clients',
    before: 'class Store extends RpcService { @rpc all(): void {} }',
    after: '',
    changes: ['service-removed Store'],
  },
  {
    claim: 'a method and an event of a service may be renamed with `was`',
    before: 'class Store extends RpcService { @rpc all(): void {} @sub onPut = event<() => number>(); }',
    after: `class Store extends RpcService { @rpc({ was: 'all' }) list(): void {} @sub({ was: 'onPut' }) onSet = event<() => number>(); }`,
    changes: ['operation-renamed Store.list', 'operation-renamed Store.onSet'],
  },
  {
    claim: 'a method renamed without `was` is another method',
    before: 'class Store extends RpcService { @rpc all(): void {} @rpc get(key: string): void {} }',
    after: 'class Store extends RpcService { @rpc list(): void {} @rpc get(key: string): void {} }',
    changes: ['renamed-without-was Store.all'],
  },
  {
    claim: 'a service may be renamed',
    before: 'class Store extends RpcService { @rpc all(): void {} }',
    after: 'class Storage extends RpcService { @rpc all(): void {} }',
    changes: ['service-renamed Storage'],
  },
];
