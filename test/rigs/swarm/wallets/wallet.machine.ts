import { cmd, event, qry, type SessionId, StateMachine, sub } from 'decoraft';

/** The name of the one wallet that is a single machine, and so stays in the first group. */
export const BANK = 'bank';
export const KEYS = Array.from({ length: 12 }, (_, at) => `w${at}`);

/** Everything that has happened to a wallet. */
export interface Statement {
  /** The numbers from each client, from each other wallet and from the timers, in the order of arrival. */
  readonly received: Record<string, number[]>;
  /** The number of payments to each other wallet. */
  readonly paid: Record<string, number>;
  readonly entered: SessionId[];
  readonly left: SessionId[];
  balance: number;
  timers: number;
  /** The number of changes, and so of events. */
  count: number;
  index: number;
  timeMs: number;
  /** How often `context.index` or `context.time` was lower than before. */
  wentBack: number;
}

/** Records all that a split must move: commands, messages, timers and sessions. Each change is an event. */
export class Wallet extends StateMachine {
  private state: Statement = {
    received: {},
    paid: {},
    entered: [],
    left: [],
    balance: 0,
    timers: 0,
    count: 0,
    index: 0,
    timeMs: 0,
    wentBack: 0,
  };

  @sub onChanged = event<() => number>();

  override sessionEnded(session: SessionId): void {
    if (!this.state.entered.includes(session)) return;
    this.state.left.push(session);
    this.change();
  }

  /** Receives `amount`. Pays `number` along `route`, which forks where two or six wallets are left. */
  @cmd add(source: string, number: number, amount: number, route: readonly string[]): number {
    const { state } = this;
    (state.received[source] ??= []).push(number);
    state.balance += amount;
    const half = route.length === 2 || route.length === 6 ? route.length / 2 : 0;
    for (const [to, ...rest] of [route.slice(0, half), route.slice(half)]) {
      if (to === undefined) continue;
      const receiver = to === BANK ? this.send(Wallet, BANK) : this.send(Wallet, 'wallets', to);
      receiver.add(this.key ?? BANK, (state.paid[to] = (state.paid[to] ?? 0) + 1), number, rest);
      state.balance -= number;
    }
    return this.change();
  }

  /** Starts two timers for each delay, once the first timer of the previous delay has fired. */
  @cmd remind(source: string, number: number, delaysMs: readonly number[], route: readonly string[]): number {
    const [delayMs, ...later] = delaysMs;
    if (delayMs !== undefined) {
      this.schedule(delayMs, 'remind', 'timer', ++this.state.timers, later, []);
      this.schedule(delayMs, 'add', 'timer', ++this.state.timers, 0, route);
    }
    return this.add(source, number, 0, []);
  }

  @cmd enter(): void {
    this.state.entered.push(this.context.session!);
  }

  @qry count(): number {
    return this.state.count;
  }

  @qry read(): Statement {
    return this.state;
  }

  private change(): number {
    const { context, state } = this;
    if (context.index < state.index || context.time < state.timeMs) state.wentBack += 1;
    state.index = context.index;
    state.timeMs = context.time;
    this.onChanged().notify(++state.count);
    return state.count;
  }
}
