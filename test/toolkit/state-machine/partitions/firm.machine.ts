import {
  type AccessRule,
  cmd,
  event,
  index,
  type Principal,
  qry,
  ref,
  StateMachine,
  sub,
  table,
} from 'decoraft';

const getFirm = (key: string): string => key.split('/')[0]!;
const isStaff = (caller: Principal, firm: unknown): boolean =>
  ref(Firm, 'firms', String(firm)).has(caller.id);

/** A tenant. Its key is the partition. */
export class Firm extends StateMachine {
  static readonly partitioned = true;
  private staff = new Set<string>();

  @cmd hire(id: string): void {
    this.staff.add(id);
  }

  @qry has(id: string): boolean {
    return this.staff.has(id);
  }

  @qry balances(firm: string = this.key): number[] {
    const { items } = ref(Till, 'tills').byName({ prefix: [firm], limit: 100 });
    return items.map(({ entity }) => ref(Till, 'tills', entity).read().cents);
  }

  @qry countTills(): number {
    return ref(Till, 'tills').byName.count([this.key]);
  }

  @qry findRichest(): string | undefined {
    return ref(Till, 'tills').byCents({ limit: 1, reverse: true }).items[0]?.entity;
  }

  @qry hasMemo(key: string): boolean {
    return ref.exists(Memo, 'memos', key);
  }
}

/** The key is that of a firm, a slash, and an ID. */
export class Till extends StateMachine {
  static readonly partitioned = true;
  static override readonly access: AccessRule<Till> = (caller, key) => isStaff(caller, getFirm(key));
  private name: readonly [firm: string, name: string] | undefined;
  private cents = 0;
  private lines = table<number, number>();

  @sub onBooked = event<() => number>();

  @index({ unique: true, countPrefix: 1, access: (caller, [firm]) => isStaff(caller, firm) }) byName() {
    return { key: this.name ?? ([getFirm(this.key), this.key] as const) };
  }

  @index({ global: true }) byCents() {
    return { key: this.cents };
  }

  @cmd rename(firm: string, name: string): void {
    this.name = [firm, name];
  }

  @cmd book(cents: number): void {
    this.cents += cents;
    this.lines.set(this.lines.size, cents);
    this.onBooked().notify(cents);
  }

  @cmd pay(to: string, cents: number): void {
    this.book(-cents);
    ref(Till, 'tills', to).book(cents);
  }

  /** Passes an amount along a chain of messages, and books it at the end. */
  // decoraft-allow deferred-command-public: tests begin the chain
  @cmd relay(path: string[], cents: number): void {
    const [next, ...rest] = path;
    if (next === undefined) this.book(cents);
    else this.send(Till, 'tills', next).relay(rest, cents);
  }

  @qry read(): { cents: number; lines: number[] } {
    return { cents: this.cents, lines: this.lines.range({ limit: 1_000 }).map(({ value }) => value) };
  }
}

/** Has no partitions, so a slash in its key has no meaning. */
export class Memo extends StateMachine {
  private lines = table<number, string>();

  @cmd write(count: number): void {
    for (let left = count; left > 0; left--) this.lines.set(this.lines.size, this.key);
  }

  @qry countRows(): number {
    return this.lines.range({ limit: 1_000 }).length;
  }
}
