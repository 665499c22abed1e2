/** An issue tracker that keeps each issue twice, as an entity and as a row, so that one test covers both. */
import { cmd, index, type PageRequest, qry, ref, StateMachine, table, type TablePage } from 'decoraft';

export const ORDERS = ['newest', 'due', 'priority'] as const;
export type Order = (typeof ORDERS)[number];

export interface Facts {
  readonly number: number;
  readonly due: Date | null;
  readonly priority: bigint;
  readonly isOpen: boolean;
  readonly assignee: string;
  readonly labels: readonly string[];
  readonly words: readonly string[];
}

export interface View {
  /** With `joins`, the predicate reads the entity of each entry. */
  source: 'entities' | 'joins' | 'rows';
  /** An order, or the words of a search, whose results are in the order of their numbers. */
  by: Order | string[];
  reverse?: boolean;
  isOpen?: boolean | undefined;
  assignee?: string | undefined;
  label?: string | undefined;
  maxScanned?: number | undefined;
}

export function matches(facts: Facts, { assignee, isOpen, label }: View): boolean {
  return (
    (isOpen === undefined || facts.isOpen === isOpen) &&
    (assignee === undefined || facts.assignee === assignee) &&
    (label === undefined || facts.labels.includes(label))
  );
}

export function getRank({ due, number, priority }: Facts, order: Order): number | Date | bigint | null {
  return { newest: number, due, priority }[order];
}

const toOrderKeys = (org: string, facts: Facts) =>
  ORDERS.map((order) => [org, order, getRank(facts, order)] as const);
const toWordKeys = (org: string, { number, words }: Facts) =>
  words.map((word) => [org, word, number] as const);

export class Tracker extends StateMachine {
  static readonly partitioned = true;
  static override readonly access = 'everybody';
  private rows = table<[org: string, number: number], Facts, 'byOrder' | 'byWord'>({
    indexes: {
      byOrder: { keys: (facts, [org]) => toOrderKeys(org, facts) },
      byWord: { keys: (facts, [org]) => toWordKeys(org, facts) },
    },
  });
  private cursor: string | undefined = undefined;

  @cmd put(facts: Facts): void {
    this.rows.set([this.key, facts.number], facts);
    ref.asSystem(TrackedIssue, 'issues', this.toIssueKey(facts.number)).put(facts);
  }

  @cmd remove(number: number): void {
    this.rows.delete([this.key, number]);
    ref.asSystem(TrackedIssue, 'issues', this.toIssueKey(number)).remove();
  }

  @cmd putAndList(facts: Facts, view: View): number[] {
    this.put(facts);
    return this.list(view, { limit: 100 }).items;
  }

  /** Reads a list page by page, as a command that divides its work does. */
  @cmd advance(view: View): number[] {
    const { items, next } = this.list(view, { after: this.cursor, limit: 1 });
    this.cursor = next;
    return items;
  }

  @cmd misuse(mistake: 'delete' | 'clear' | 'command' | 'throw' | 'undefined' | 'count'): void {
    const range = { prefix: [this.key], limit: 9 } as const;
    const { byOrder } = ref(TrackedIssue, 'issues');
    const where = (): boolean => {
      if (mistake === 'throw') throw new Error('my own error');
      if (mistake === 'clear') this.rows.clear();
      else this.remove(1);
      return true;
    };
    if (mistake === 'delete' || mistake === 'clear') this.rows.page({ ...range, where });
    else if (mistake === 'undefined') byOrder({ ...range, where: undefined as never });
    else byOrder({ ...range, where, count: mistake === 'count' });
  }

  @qry list(view: View, page: PageRequest): TablePage<number> {
    const { by, maxScanned, reverse, source } = view;
    const options = { ...page, maxScanned, reverse };
    const range = Array.isArray(by)
      ? { ...options, prefix: [this.key] as const, intersect: by.map((word) => [this.key, word] as const) }
      : { ...options, prefix: [this.key, by] as const };
    const name = Array.isArray(by) ? 'byWord' : 'byOrder';
    const where = ({ entity, value }: { entity?: string; value: Facts }): boolean =>
      matches(source === 'joins' ? ref.asSystem(TrackedIssue, 'issues', entity!).read() : value, view);
    const { byOrder, byWord } = ref(TrackedIssue, 'issues');
    const listEntities = () =>
      'intersect' in range ? byWord({ ...range, where }) : byOrder({ ...range, where });
    const found = source === 'rows' ? this.rows.index(name).page({ ...range, where }) : listEntities();
    return { ...found, items: found.items.map(({ value }) => value.number) };
  }

  /** Sorts like the key of the row. */
  private toIssueKey(number: number): string {
    return `${this.key}/${String(number).padStart(5, '0')}`;
  }
}

export class TrackedIssue extends StateMachine {
  static readonly partitioned = true;
  private facts: Facts | undefined;

  @index({ access: 'owner', countPrefix: 1 }) byOrder() {
    return this.facts && { keys: toOrderKeys(this.key.split('/')[0]!, this.facts), value: this.facts };
  }

  @index({ access: 'owner', countPrefix: 1 }) byWord() {
    return this.facts && { keys: toWordKeys(this.key.split('/')[0]!, this.facts), value: this.facts };
  }

  @index({ global: true }) everywhere() {
    return { keys: this.facts?.words ?? [] };
  }

  @cmd({ internal: true }) put(facts: Facts): void {
    this.facts = facts;
  }

  @cmd({ internal: true }) remove(): void {
    this.destroy();
  }

  @qry read(): Facts {
    return this.facts!;
  }
}
