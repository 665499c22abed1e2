/** The users of `changes.ts`, and a model of their data. */
import { deepStrictEqual } from 'node:assert';
import { isDeepStrictEqual } from 'node:util';
import type { PageRequest } from 'decoraft';
import { type Cluster, createLiveList } from 'decoraft/client';
import type { LiveList } from 'decoraft/internal/client';
import { until } from '../../support/node-process.js';
import { Caller } from '../swarm/feature.js';

const LARGE = 'large';
const LARGE_BOARDS = Array.from({ length: 5 }, (_, at) => `${LARGE}/${at}`);
const OTHER_BOARDS = Array.from({ length: 10 }, (_, at) => `other${at}/0`);
const ISSUES_OF_OTHERS = 500;
const CALLS_PER_PASS = 250;
const PAGE = { limit: 20 };

/** The generated client of the first release, which the pages keep through all deployments. */
export interface Views {
  get(board: string): { list: (page: PageRequest) => Promise<{ items: string[]; next?: string }> };
}

export interface Period {
  readonly startMs: number;
  readonly endMs: number;
}

interface Issue {
  readonly key: string;
  readonly board: string;
  readonly hasComment: boolean;
  priority: number;
  dueDay: number;
}

const draw = (count: number): number => Math.floor(Math.random() * count);
const getTenant = (key: string): string => key.split('/')[0]!;

/** The commands of one client run in order, so the model changes when a command is sent. */
export class Load {
  readonly #client: Cluster;
  readonly #views: Views;
  readonly #timeoutMs: number;
  readonly #emails = new Map<string, string>();
  readonly #lists = new Map<string, LiveList<string>>();
  readonly #failures: unknown[] = [];
  readonly #others = createIssues(OTHER_BOARDS, ISSUES_OF_OTHERS);
  #large: readonly Issue[] = [];
  #boards = [...LARGE_BOARDS, ...OTHER_BOARDS];

  constructor(client: Cluster, views: Views, timeoutMs: number) {
    this.#client = client;
    this.#views = views;
    this.#timeoutMs = timeoutMs;
  }

  /** Creates the data, and opens two pages of a live list on each board. */
  async begin(issueCount: number): Promise<void> {
    this.#large = createIssues(LARGE_BOARDS, issueCount);
    await forEach(this.#boards, (board) =>
      this.#open('tenants').get(getTenant(board)).run('addBoard', board),
    );
    await forEach([...this.#large, ...this.#others], ({ board, dueDay, hasComment, key, priority }) =>
      this.#open('issues').get(key).run('create', board, priority, dueDay, hasComment),
    );
    for (const board of this.#boards) {
      const list = createLiveList(this.#views.get(board).list, PAGE);
      list.subscribe(({ error }) => error && this.#failures.push(error));
      this.#lists.set(board, list);
      await until(`the list of ${board} has loaded`, () => list.getSnapshot().items.length > 0);
      list.getSnapshot().loadMore();
    }
  }

  /** Sends calls at a fixed rate until `work` ends, however long they take. Returns those of the other tenants. */
  async during(intervalMs: number, work: () => Promise<unknown>): Promise<readonly Period[]> {
    const periods: Period[] = [];
    const calls: Promise<unknown>[] = [];
    const track = (call: Promise<unknown>) =>
      calls.push(call.catch((thrown: unknown) => this.#failures.push(thrown)));
    const timer = setInterval(() => {
      const startMs = performance.now();
      const user = `user${this.#emails.size}`;
      const measured = [
        this.setEmail(user, `${user}@example.com`),
        this.#edit(this.#others),
        this.#views.get(OTHER_BOARDS[draw(OTHER_BOARDS.length)]!).list(PAGE),
      ];
      for (const call of measured)
        track(call.then(() => periods.push({ startMs, endMs: performance.now() })));
      if (this.#large.length > 0) track(this.#edit(this.#large));
    }, intervalMs);
    await work().finally(() => clearInterval(timer));
    await Promise.all(calls);
    return periods;
  }

  setEmail(user: string, email: string): Promise<void> {
    this.#emails.set(user, email);
    return this.#open('users').get(user).run('setEmail', email);
  }

  removeLargeTenant(): Promise<void> {
    this.#large = [];
    this.#boards = OTHER_BOARDS;
    return this.#open('tenants').get(LARGE).run('remove');
  }

  /** Throws if a call or a list has failed, or if any entity, page or live list differs from the model. */
  async verify(release: number): Promise<void> {
    this.#assertNoFailure();
    const issues = [...this.#large, ...this.#others];
    const keys = issues.map(({ key }) => key);
    await this.#assertKeys('tenants', this.#boards.map(getTenant));
    await this.#assertKeys('boards', this.#boards);
    await this.#assertKeys('issues', keys);
    await this.#assertKeys(
      'comments',
      issues.flatMap(({ hasComment, key }) => (hasComment ? `${key}/1` : [])),
    );
    await this.#assertKeys('users', this.#emails.keys());
    if (release >= 5) await this.#assertKeys('plans', keys);
    await forEach([...this.#emails], async ([user, email]) =>
      deepStrictEqual(await this.#open('users').get(user).read<string>('read'), email),
    );
    for (const [board, list] of this.#lists) {
      const expected = describeList(
        issues.filter((issue) => issue.board === board),
        release,
      );
      deepStrictEqual(await this.#readList(board), expected);
      await until(`the live list of ${board} equals the model`, () => {
        const { hasMore, items } = list.getSnapshot();
        return isDeepStrictEqual(items, hasMore ? expected.slice(0, Math.max(1, items.length)) : expected);
      });
    }
    this.#assertNoFailure();
  }

  #assertNoFailure(): void {
    const { length } = this.#failures;
    if (length > 0) throw new Error(`${length} calls or lists have failed`, { cause: this.#failures[0] });
  }

  #edit(issues: readonly Issue[]): Promise<void> {
    const issue = issues[draw(issues.length)]!;
    issue.priority = 1 + draw(5);
    issue.dueDay = draw(365);
    return this.#open('issues').get(issue.key).run('edit', issue.priority, issue.dueDay);
  }

  async #assertKeys(machine: string, expected: Iterable<string>): Promise<void> {
    const stored = await Array.fromAsync(this.#open(machine).keys());
    deepStrictEqual({ [machine]: stored.toSorted() }, { [machine]: [...new Set(expected)].toSorted() });
  }

  async #readList(board: string): Promise<readonly string[]> {
    const items: string[] = [];
    let after: string | undefined;
    do {
      const page = await this.#views.get(board).list({ after, limit: CALLS_PER_PASS });
      items.push(...page.items);
      after = page.next;
    } while (after !== undefined);
    return items;
  }

  #open(machine: string) {
    return Caller.entities(this.#client, machine, {
      consistency: 'linearizable',
      timeoutMs: this.#timeoutMs,
    });
  }
}

/** The issues of each board are in the order of their keys. */
function createIssues(boards: readonly string[], count: number): readonly Issue[] {
  return Array.from({ length: count }, (_, at) => {
    const board = boards[at % boards.length]!;
    const key = `${board}/${String(at).padStart(7, '0')}`;
    return { key, board, priority: 1 + draw(5), dueDay: draw(365), hasComment: at % 7 === 0 };
  });
}

/** Release 2 adds the hours, and release 3 puts the highest priority first. */
function describeList(issues: readonly Issue[], release: number): readonly string[] {
  return issues
    .toSorted((one, other) => (release >= 3 ? -1 : 1) * (one.priority - other.priority))
    .map(({ dueDay, key, priority }) =>
      [key, priority, dueDay, ...(release >= 2 ? [priority * 8] : [])].join(),
    );
}

async function forEach<Item>(items: readonly Item[], work: (item: Item) => Promise<unknown>): Promise<void> {
  for (let at = 0; at < items.length; at += CALLS_PER_PASS)
    await Promise.all(items.slice(at, at + CALLS_PER_PASS).map(work));
}
