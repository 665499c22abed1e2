/** The sources of an application that has every kind of bug in every place of user code. An argument selects the bug. */
import type { Files } from '../../../project/project.js';

/** The limit that each bug exceeds. A busy computer may reach the time limit before the memory limit. */
export const BUGS = {
  loop: /time/,
  caughtLoop: /time/,
  regexp: /time/,
  recursion: /stack/,
  caughtRecursion: /stack/,
  finiteRecursion: /stack/,
  growth: /memory|time/,
  allocation: /memory|time/,
} as const;

export type Bug = keyof typeof BUGS;

const MISBEHAVE = `const descend = (depth: number): number => (depth === 0 ? 0 : 1 + descend(depth - 1));
export function misbehave(bug: string): boolean {
  const kept: unknown[] = [];
  if (bug === 'loop') for (let day = 0; day < 365; day += 0);
  if (bug === 'caughtLoop') for (;;) try { misbehave('loop'); } catch { continue; }
  if (bug === 'regexp') /^(a+)+$/.test('a'.repeat(60) + 'b');
  if (bug === 'recursion') descend(-1);
  if (bug === 'caughtRecursion') try { descend(-1); } catch { return true; }
  if (bug === 'finiteRecursion') descend(2_000);
  if (bug === 'deep but allowed') descend(490);
  if (bug === 'growth') for (;;) kept.push(new Array(100_000).fill(0.5));
  // One native function fills the heap, which ends the process.
  if (bug === 'allocation') kept.push(new Array(1e9).fill(0));
  return true;
}`;

const MACHINES = `import { type AccessRule, cmd, event, index, qry, StateMachine, sub, table } from 'decoraft'; import { Workflow, workflow } from 'decoraft/workflows';
import { misbehave } from './misbehave.js';

const schema = {
  '~standard': {
    version: 1 as const,
    vendor: 'test',
    types: undefined as { input: string; output: string } | undefined,
    validate: (value: unknown) => ({ value: misbehave(String(value)) ? String(value) : '' }),
  },
};

export class Cart extends StateMachine {
  static override readonly access: AccessRule<Cart> = (_caller, _key, cart, { kind }) =>
    misbehave(cart.armed['access to ' + kind] ?? '');
  private items: string[] = [];
  private armed: Record<string, string> = {};
  private rows = table<number, string, 'checked'>({ indexes: { checked: (bug) => misbehave(bug) } });

  @sub onAdded = event<() => string>();
  @index byItems() { return { key: misbehave(this.armed['index'] ?? '') }; }
  @index({ access: (_caller, [bug]) => misbehave(String(bug)) }) byName() { return { key: this.key }; }

  @cmd add(bug: string): void {
    this.items.push(bug);
    this.rows.set(this.items.length, 'fine');
    this.onAdded().notify(bug);
    misbehave(bug);
  }
  @cmd({ internal: true }) addLater(bug: string): void { this.add(bug); }
  @cmd arm(place: string, bug: string): void { this.armed[place] = bug; }
  @cmd byTimer(bug: string): void { this.schedule(0, 'addLater', bug); }
  @cmd byMessage(bug: string): void { this.send(Cart, 'carts', this.key).addLater(bug); }
  @cmd addRow(bug: string): void { this.rows.set(0, bug); }
  @cmd({ input: [schema] }) addChecked(bug: string): void { this.items.push(bug); }
  @qry read(bug: string): boolean { return misbehave(bug); }
  @cmd getLazily(bug: string): { isFine: boolean } { return { get isFine() { return misbehave(bug); } }; }
  @qry throwLazily(bug: string): boolean {
    throw Object.assign(new Error('lazy'), { data: { get isFine() { return misbehave(bug); } } });
  }
  @qry count(): number { return this.items.length + this.rows.size; }
}

export class Hooked extends StateMachine {
  private armed: Record<string, string> = {};
  @cmd arm(place: string, bug: string): void { this.armed[place] = bug; }
  override sessionEnded(): void { misbehave(this.armed['sessionEnded'] ?? ''); }
}

export class Till extends StateMachine {
  static override readonly roles = ['*'];
  private total = 0;
  @cmd add(bug: string): void {
    this.total += 1;
    misbehave(bug);
  }
  /** Honest work, of about 2 ns per round. */
  @cmd work(rounds: number): number {
    let hash = 0;
    for (let round = 0; round < rounds; round++) hash = Math.imul(hash ^ round, 16_777_619);
    this.total += 1;
    return hash;
  }
  @qry read(bug: string): boolean { return misbehave(bug); }
  @qry count(): number { return this.total; }
}

export class Order extends Workflow {
  @workflow *run(bug: string, place?: string) {
    yield* this.sleep(10);
    if (place === 'query') yield* this.query(Cart, 'carts', this.key).read(bug);
    else misbehave(bug);
  }
}`;

const MIGRATION_TYPES = `import type { RowMigrations } from 'decoraft';
import type { NoteState1, NoteState2 } from './generated/note.state.js';
import type { SheetState1, SheetState2 } from './generated/sheet.state.js';`;

/** Classes whose second release has a bug for the data that the first has stored. */
const createAging = (
  isSecond: boolean,
): string => `import { cmd, index, qry, StateMachine, table } from 'decoraft';
import { misbehave } from './misbehave.js';
${isSecond ? MIGRATION_TYPES : ''}

export class Note extends StateMachine {
  private text${isSecond ? ': string[] = []' : " = ''"};
  @cmd add(bug: string): void { this.text = ${isSecond ? '[bug]' : 'bug'}; }
  @qry count(): number { return this.text.length; }
  ${isSecond ? 'override migrate(old: NoteState1): Partial<NoteState2> { return { text: misbehave(old.text) ? [old.text] : [] }; }' : ''}
}

export class Tag extends StateMachine {
  private text = '';
  @cmd add(bug: string): void { this.text = bug; }
  ${isSecond ? '@index byText() { return { key: misbehave(this.text) }; }' : ''}
}

export class Sheet extends StateMachine {
  private rows = table<number, ${isSecond ? 'boolean' : 'string'}>();
  @cmd add(bug: string): void { this.rows.set(0, ${isSecond ? "bug === ''" : 'bug'}); }
  ${isSecond ? 'static override readonly migrateRows: RowMigrations<SheetState1, SheetState2> = { rows: (bug: string) => misbehave(bug) };' : ''}
}`;

const NODE = `import { entities, startNode } from 'decoraft/server';
import { Cart, Hooked, Note, Order, Sheet, Tag, Till } from './generated/operations.js';

const [id, dataDir, peers = '{}', more = '{}'] = process.argv[4]?.startsWith('{') ? process.argv.slice(2) : [];
const machines = {
  till: new Till(),
  note: new Note(),
  carts: entities(Cart),
  hooked: entities(Hooked),
  orders: entities(Order),
  notes: entities(Note),
  tags: entities(Tag),
  sheets: entities(Sheet),
};
const { raft } = await startNode({ id, dataDir, peers: JSON.parse(peers), machines, ...JSON.parse(more) });
process.on('SIGUSR2', () => console.log('state', raft.appliedIndex, raft.stateHash));`;

const CLIENTS = ['cart', 'hooked', 'note', 'order', 'sheet', 'tag', 'till']
  .map((name) => `export * from './generated/${name}.client.js';`)
  .join('\n');

export const FIRST_RELEASE: Files = {
  'misbehave.ts': MISBEHAVE,
  'shop.machine.ts': MACHINES,
  'aging.machine.ts': createAging(false),
  'node.ts': NODE,
  'clients.ts': CLIENTS,
};

export const SECOND_RELEASE: Files = { 'aging.machine.ts': createAging(true) };

/** The methods of all generated clients. The clients only exist at run time, so this stands for their types. */
export interface AppClient {
  add(bug: string): Promise<void>;
  arm(place: string, bug: string): Promise<void>;
  byTimer(bug: string): Promise<void>;
  byMessage(bug: string): Promise<void>;
  addRow(bug: string): Promise<void>;
  addChecked(bug: string): Promise<void>;
  getLazily(bug: string): Promise<unknown>;
  throwLazily(bug: string): Promise<unknown>;
  work(rounds: number): Promise<number>;
  start(bug: string, place?: string): Promise<unknown>;
  status(): Promise<{ reason?: string } | undefined>;
  read(bug: string): Promise<boolean>;
  count(): Promise<number>;
  onAdded(): AsyncIterable<string>;
  readonly live: { read(bug: string): AsyncIterable<boolean> };
  with(options: object): AppClient;
}

export interface AppEntities {
  get(key: string): AppClient;
  byName(range: object): Promise<unknown>;
}
