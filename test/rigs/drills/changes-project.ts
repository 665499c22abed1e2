/** The issue tracker of `changes.ts`, and the edits that lead to its later releases. */
import { Project } from '../../project/project.js';

export const SOURCE = 'src/tracker.machine.ts';

const TRACKER = `
import { cmd, index, type PageRequest, qry, ref, StateMachine } from 'decoraft';

export class User extends StateMachine {
  static readonly entities = 'users';
  private email = '';

  @cmd({ creates: true }) setEmail(email: string): void {
    this.email = email;
  }

  @qry read(): string {
    return this.email;
  }
}

export class Tenant extends StateMachine {
  static readonly entities = 'tenants';

  @cmd({ creates: true }) addBoard(key: string): void {
    ref.asSystem(Board, key).create();
  }

  @cmd remove(): void {
    this.sendEach(Board, { startsWith: this.key + '/' }).remove();
    this.destroy();
  }
}

export class Board extends StateMachine {
  static readonly entities = 'boards';

  @cmd({ creates: true, internal: true }) create(): void {}

  @cmd({ internal: true }) remove(): void {
    this.sendEach(Issue, { index: 'byBoard', prefix: [this.key] }).remove();
    this.destroy();
  }
}

/** Has no data, so a list stays open while its board is deleted. */
export class View extends StateMachine {
  static readonly entities = 'views';

  @qry list(page: PageRequest): { items: string[]; next?: string | undefined } {
    const { items, next } = ref.asSystem(Issue).byBoard({ ...page, prefix: [this.key] });
    return { items: items.map(({ entity }) => ref.asSystem(Issue, entity).describe()), next };
  }
}

export class Issue extends StateMachine {
  static readonly entities = 'issues';
  private board = '';
  private title = '';
  private priority = 0;
  private dueDay: number | undefined;

  @index byBoard() {
    return { key: [this.board, this.priority] as const };
  }

  @cmd({ creates: true }) create(board: string, priority: number, dueDay: number, hasComment: boolean): void {
    this.board = board;
    this.title = 'Issue ' + this.key;
    this.edit(priority, dueDay);
    if (hasComment) ref.asSystem(Comment, this.key + '/1').create();
  }

  @cmd edit(priority: number, dueDay: number): void {
    this.priority = priority;
    this.dueDay = dueDay;
  }

  @cmd({ internal: true }) remove(): void {
    this.sendEach(Comment, { startsWith: this.key + '/' }).remove();
    this.destroy();
  }

  @qry describe(): string {
    return [this.key, this.priority, this.dueDay].join();
  }
}

export class Comment extends StateMachine {
  static readonly entities = 'comments';

  @cmd({ creates: true, internal: true }) create(): void {}

  @cmd({ internal: true }) remove(): void {
    this.destroy();
  }
}
`;

const PLAN = `export class Plan extends StateMachine {
  static readonly entities = 'plans';
  private dueDay = 0;

  @cmd({ creates: true, internal: true }) setDue(dueDay: number): void {
    this.dueDay = dueDay;
  }

  @cmd({ internal: true }) remove(): void {
    this.destroy();
  }

  @qry due(): number {
    return this.dueDay;
  }
}`;

const MIGRATE = `override migrate(old: IssueState1): Partial<IssueState2> {
    return { hours: old.priority * 8 };
  }`;

const MOVE = `@cmd({ internal: true }) moveDue(): void {
    if (this.dueDay !== undefined) ref.asSystem(Plan, this.key).setDue(this.dueDay);
    this.dueDay = undefined;
  }`;

const NODE = `
import { startNode } from 'decoraft/server';
import { machines } from './generated/server.js';

const [id, dataDir, peers = ''] = process.argv.slice(2);
await startNode({ id, dataDir, peers: JSON.parse(peers), machines });
`;

type Edit = readonly [before: string, after: string];

const insertBefore = (place: string, text: string): Edit => [place, `${text}\n${place}`];

/** For the releases from 2 on: fill a field, change an index, add unique ones, and move a field. */
export const EDITS: readonly (readonly Edit[])[] = [
  [
    insertBefore('import {', "import type { IssueState1, IssueState2 } from './generated/issue.state.js';"),
    insertBefore('@index byBoard', `private hours = 0;\n${MIGRATE}`),
    insertBefore('this.priority = priority;', 'this.hours = priority * 8;'),
    ['this.dueDay]', 'this.dueDay, this.hours]'],
  ],
  [
    [MIGRATE, ''],
    ['[this.board, this.priority]', '[this.board, -this.hours]'],
  ],
  [
    insertBefore('@qry read', '@index({ unique: true }) byEmail() { return { key: this.email }; }'),
    insertBefore('@qry describe', '@index({ unique: true }) byTitle() { return { key: this.title }; }'),
  ],
  [
    ['this.dueDay = dueDay;', 'this.dueDay = dueDay; this.moveDue();'],
    ['this.dueDay,', 'this.dueDay ?? ref.asSystem(Plan, this.key).due(),'],
    insertBefore(
      'this.sendEach(Comment',
      'if (this.dueDay === undefined) ref.asSystem(Plan, this.key).remove();',
    ),
    insertBefore('@qry describe', MOVE),
    insertBefore('export class Comment', PLAN),
  ],
];

export function createProject(): Project {
  return new Project({
    'package.json': '{ "name": "tracker", "type": "module" }',
    [SOURCE]: TRACKER,
    'src/node.ts': NODE,
  });
}
