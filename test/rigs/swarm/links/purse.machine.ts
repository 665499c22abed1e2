import { cmd, qry, ref, StateMachine, table } from 'decoraft';

export const PURSES = ['p0', 'p1', 'p2', 'p3', 'p4', 'p5'];
/** A further purse, which books transfers with 0 cents. So its erasure destroys no money. */
export const WITNESS = 'witness';
export const FIRST_CENTS = 1_000;

/** `throws`: the last receiver throws after its changes. `caught`: its caller also catches that error. */
export type Ending = 'succeeds' | 'throws' | 'caught';

export interface Statement {
  readonly cents: number;
  /** The ID of each transfer, with its effect on this purse. */
  readonly lines: readonly (readonly [number, number])[];
  /** The IDs of the transfers whose timers have fired. */
  readonly confirmed: readonly number[];
}

const open = (key: string) => ref.asSystem(Purse, 'purses', key);

/** Each purse of a transfer changes a field and a row, and schedules a timer. */
export class Purse extends StateMachine {
  private stored = FIRST_CENTS;
  private lines = table<number, number>();
  private confirmed: number[] = [];

  /** Pays `cents` along the route, and then a fee of 1 cent to the first receiver, which so gets a second command. */
  @cmd pay(id: number, cents: number, route: string[], ending: Ending): void {
    this.book(id, -cents - 1);
    open(route[0]!).pass(id, cents, route.slice(1), ending);
    open(route[0]!).pass(id, 1, [], 'succeeds');
  }

  @cmd payWithWitness(id: number, cents: number, route: string[], ending: Ending): void {
    open(WITNESS).pass(id, 0, [], 'succeeds');
    this.pay(id, cents, route, ending);
  }

  /** Keeps 1 cent, and passes the rest on. The last purse keeps all. */
  @cmd pass(id: number, cents: number, route: string[], ending: Ending): void {
    const [next, ...rest] = route;
    this.book(id, next === undefined ? cents : 1);
    if (next === undefined && ending !== 'succeeds') throw new Error('refused');
    try {
      if (next !== undefined) open(next).pass(id, cents - 1, rest, ending);
    } catch (thrown) {
      if (ending !== 'caught') throw thrown;
    }
  }

  @cmd confirm(id: number): void {
    this.confirmed.push(id);
  }

  @qry balance(): number {
    return this.stored;
  }

  /** Joins all purses. */
  @qry balances(): number[] {
    return PURSES.map((key) => open(key).balance());
  }

  @qry read(): Statement {
    const lines = this.lines.range({ limit: 1_000 }).map(({ key, value }) => [key, value] as const);
    return { cents: this.balance(), lines, confirmed: this.confirmed };
  }

  private book(id: number, cents: number): void {
    if (!this.lines.has(id)) this.schedule(50, 'confirm', id);
    this.stored += cents;
    this.lines.set(id, (this.lines.get(id) ?? 0) + cents);
  }
}
