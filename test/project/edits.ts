import type { ProblemCode } from '@decoraft/codegen';
import type { SHOP } from './shop.js';

/** Replaces every occurrence, in the machine's file by default. */
export type Replacement = readonly [before: string, after: string, file?: keyof typeof SHOP];

export interface Edit {
  readonly name: string;
  readonly changes: readonly Replacement[];
  /** Set if the new code can run the old entries. */
  readonly isHarmless?: true;
  /** The result of `buy` afterwards, if that changes. */
  readonly charge?: number;
  /** The generator's problem, a part of its advice, and the changes that follow that advice. */
  readonly refusal?: {
    readonly code: ProblemCode;
    readonly advice: string;
    readonly fix: readonly Replacement[];
  };
}

const add = (member: string): Replacement => ['  // more', `  ${member}\n  // more`];
const harmless = (name: string, ...changes: Replacement[]): Edit => ({ name, changes, isHarmless: true });
const released = (name: string, charge: number, ...changes: Replacement[]): Edit => ({
  name,
  changes,
  charge,
});
const refused = (
  name: string,
  changes: Replacement[],
  code: ProblemCode,
  advice: string,
  ...fix: Replacement[]
): Edit => ({ name, changes, refusal: { code, advice, fix } });

const MIGRATE = 'override migrate(old: ShopState1): Partial<ShopState2>';
const migrate = (result: string): Replacement[] => [
  ['const FEE', "import type { ShopState1, ShopState2 } from './generated/shop.state.js';\nconst FEE"],
  add(`${MIGRATE} { return ${result}; }`),
];
const drop = (name: string): [string, Replacement] => [
  `dropped = ['${name}']`,
  add(`static override readonly dropped = ['${name}'];`),
];

const TO_BIGINT: Replacement[] = [
  ['total = 0', 'total = 0n'],
  ['+= amount', '+= BigInt(amount)'],
  ['sum: this.total', 'sum: Number(this.total)'],
];

export const EDITS: readonly Edit[] = [
  harmless('a comment', ['@cmd buy', '/** Sells. */ @cmd buy']),
  harmless(
    'other formatting',
    ["'", '"'],
    ['+ FEE +', '\n+ (FEE) +'],
    ['else this.isHeld = false;', 'else { this.isHeld = false }'],
  ),
  harmless(
    'annotations of types',
    ['const amount =', 'const amount: number ='],
    ['private orders', 'protected readonly orders'],
  ),
  harmless('a renamed type', ['Order', 'Sale']),
  harmless('a renamed parameter', ['count', 'seats']),
  harmless('a renamed constant', ['FEE', 'SURCHARGE']),
  harmless('a renamed helper method', ['getTax', 'tax'], ['getTax', 'tax', 'till.ts']),
  harmless(
    'a constant that moves to another file',
    ['const FEE = 1;', "import { FEE } from './prices.js';"],
    ['enum', 'export const FEE = 1;\nenum', 'prices.ts'],
  ),
  harmless('another order of the fields', ['private total = 0;', ''], add('private total = 0;')),
  harmless('an edited query', ['sum: this.total', 'sum: Math.abs(this.total)']),
  harmless('a new query', add('@qry getMotto(): string { return this.motto; }')),
  harmless('a new command', add('@cmd reset(): void { this.total = 0; }')),
  harmless('a new event', add('@sub onClosed = event<() => string>();')),
  harmless('a new field for a new command', add('private likes = 0; @cmd like(): void { this.likes++; }')),
  harmless('a function that no command calls', ['EUR', 'USD', 'prices.ts']),
  harmless('other roles', ['@cmd buy', "@cmd({ roles: ['*'] }) buy"]),
  harmless('a new optional property', ['note?: string', 'note?: string; coupon?: string']),
  harmless('a command renamed with `was`', ['@cmd buy', "@cmd({ was: 'buy' }) purchase"]),
  harmless(
    'the command of a timer renamed with `was`',
    ['remind', 'nudge'],
    ['@cmd nudge', "@cmd({ was: 'remind' }) nudge"],
  ),

  released('another operator', 28, ['+ FEE', '- FEE']),
  released('another constant', 34, ['FEE = 1', 'FEE = 5']),
  released('a rule that old entries break', 30, [
    'const amount',
    "if (this.orders.length === 1) throw new Error('one each');\nconst amount",
  ]),
  released('a function in another file', 50, ['count *', '2 * count *', 'prices.ts']),
  released('the default of a parameter', 25, ['discount = 0', 'discount = 5', 'prices.ts']),
  released('the value of an enum', 32, ['= 10', '= 11', 'prices.ts']),
  released('a method of the base class', 35, ['return 2', 'return 7', 'till.ts']),
  released('a new override', 28, add('protected override getTax(): number { return 0; }')),
  released('a JSON file', 26, ['4', '0', 'settings.json']),
  released(
    'an updated package',
    36,
    ['3', '9', 'node_modules/shipping/index.js'],
    ['1.0.0', '1.0.1', 'node_modules/shipping/package.json'],
  ),
  released('an initial value', 30, ['total = 0', 'total = 1000']),
  released('a new field that a command uses', 37, add('private extra = 7;'), ['+ FEE', '+ FEE + this.extra']),
  released(
    'a new optional parameter',
    38,
    ['count: number', 'count: number, wrap = 8'],
    ['+ FEE', '+ FEE + wrap'],
  ),
  released(
    'a new required parameter',
    30,
    ['text: string', 'text: string, times: number'],
    ['= text', '= text.repeat(times)'],
  ),
  released('a removed command', 30, ['@cmd advertise', 'advertise']),
  released('the delay of a timer', 30, ['5000', '2500']),
  released('a new hook', 30, add("override sessionEnded(): void { this.motto += '!'; }")),
  released(
    'another unit in a field',
    30,
    ['+= amount', '+= 100 * amount'],
    ['sum: this.total', 'sum: this.total / 100'],
    ...migrate('{ total: 100 * old.total }'),
  ),

  refused('a renamed field', [['total', 'revenue']], 'field-dropped', "@field({ was: 'total' })", [
    'private revenue',
    "@field({ was: 'total' }) private revenue",
  ]),
  refused(
    'a removed field',
    [
      ["private motto = 'cheap';", ''],
      ['this.motto = text;', ''],
    ],
    'field-dropped',
    ...drop('motto'),
  ),
  refused(
    'a removed property',
    [['; note?: string', '']],
    'field-dropped',
    '({ note: _, ...rest }) => rest',
    ...migrate('{ orders: old.orders.map(({ note: _, ...rest }) => rest) }'),
  ),
  refused(
    'a field that moves into an object',
    [
      ['total = 0', 'books = { total: 0 }'],
      ['this.total', 'this.books.total'],
    ],
    'field-dropped',
    MIGRATE,
    ...migrate('{ books: { total: old.total } }'),
  ),
  refused(
    'another type of a field',
    TO_BIGINT,
    'field-changed',
    MIGRATE,
    ...migrate('{ total: BigInt(old.total) }'),
  ),
  refused(
    'a new required property',
    [
      ['note?: string', 'note?: string; seats: number'],
      ['{ buyer }', '{ buyer, seats: count }'],
    ],
    'field-changed',
    MIGRATE,
    ...migrate('{ orders: old.orders.map((order) => ({ ...order, seats: 1 })) }'),
  ),
  refused(
    'a migration that forgets a field',
    [...TO_BIGINT, ...migrate('{}')],
    'field-changed',
    'total: convert(old.total)',
    ['return {}', 'return { total: BigInt(old.total) }'],
  ),
  refused(
    'a migration with a wrong result',
    [...TO_BIGINT, ...migrate('{ total: String(old.total) }')],
    'migration-types',
    'the types of the new fields',
    ['String(old', 'BigInt(old'],
  ),
  refused(
    'the command of a timer renamed',
    [['remind', 'nudge']],
    'deferred-command-changed',
    "@cmd({ was: 'remind' })",
    ['@cmd nudge', "@cmd({ was: 'remind' }) nudge"],
  ),
  refused(
    'another parameter for a timer',
    [
      ['who: string', 'who: string[]'],
      ["'ada'", "['ada']"],
    ],
    'deferred-command-changed',
    '@cmd({ internal: true })',
    ['remind', 'remindAll'],
    add('@cmd({ internal: true }) remind(who: string): void { this.remindAll([who]); }'),
  ),
  refused(
    'a new required property of an event',
    [
      ['{ amount: number }', '{ amount: number; by: string }'],
      ['{ amount }', '{ amount, by: buyer }'],
    ],
    'event-changed',
    'accept the old values',
    ['by: string', 'by?: string'],
  ),
];
