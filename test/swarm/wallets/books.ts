import { InvariantViolated, type Operation } from 'decoraft/internal/testing';
import type { Statement } from './wallet.js';

/** The input of a recorded command of a wallet. */
export interface WalletInput {
  readonly key: string;
  readonly number: number;
}

export function createViolation(fact: string, finding: string): InvariantViolated {
  return new InvariantViolated({ fact, finding, nodes: [], indexes: [] });
}

const countTo = (length: number): number[] => Array.from({ length }, (_, at) => at + 1);
const sort = (numbers: readonly number[]): number[] => numbers.toSorted((left, right) => left - right);

/** Returns the first message, timer or ended session that has not had its effect exactly once. */
export function findUnsettled(statements: ReadonlyMap<string, Statement>): InvariantViolated | undefined {
  for (const [key, { entered, left, received, timers, wentBack }] of statements) {
    const lists = [
      ['timers-fire-once', 'the timers', sort(received['timer'] ?? []), countTo(timers)],
      ['sessions-end-once', 'the ended sessions', sort(left), sort(entered)],
      ...Array.from(
        statements,
        ([from, { paid }]) =>
          ['messages-once-in-order', `from ${from}`, received[from] ?? [], countTo(paid[key] ?? 0)] as const,
      ),
    ] as const;
    for (const [fact, what, actual, expected] of lists)
      if (actual.join() !== expected.join())
        return createViolation(fact, `${key} received ${what}: [${actual.join()}], not [${expected.join()}]`);
    if (wentBack > 0) return createViolation('positions-rise', `the index or time of ${key} went back`);
  }
  const total = [...statements.values()].reduce((sum, { balance }) => sum + balance, 0);
  return total === 0 ? undefined : createViolation('money-stays', `the balances add up to ${total}`);
}

/** Checks that each command ran at most once, in call order, and as its reply said. */
export function assertCommands(
  statements: ReadonlyMap<string, Statement>,
  history: readonly Operation[],
): void {
  for (const { process: client, input, outcome } of history) {
    const { key, number } = input as WalletInput;
    const ran = statements.get(key)?.received[client] ?? [];
    const times = ran.filter((other) => other === number).length;
    const what = `command ${number} of ${client} in ${key}`;
    if (times > Number(outcome.kind !== 'failed') || times < Number(outcome.kind === 'returned'))
      throw createViolation(
        'commands-once',
        `${what} has the outcome ${outcome.kind}, and ran ${times} times`,
      );
    const before = ran[ran.indexOf(number) - 1] ?? 0;
    if (before > number)
      throw createViolation('commands-in-order', `${what} ran after its command ${before}`);
  }
}

interface Reply {
  readonly client: string;
  readonly number: number;
  /** The position of the command among the changes of its wallet. */
  readonly count: number;
}

/** Checks at once that the replies of a wallet fit one sequence of changes, with each client in call order. */
export class Replies {
  readonly #byKey = new Map<string, Reply[]>();

  add(key: string, reply: Reply): void {
    const { client, count, number } = reply;
    const known = this.#byKey.get(key) ?? [];
    const other = known.find(
      (one) => one.count === count || (one.client === client && one.number < number !== one.count < count),
    );
    if (other) throw createViolation('commands-in-order', `${key} replied ${JSON.stringify([other, reply])}`);
    known.push(reply);
    this.#byKey.set(key, known);
  }
}

/** Checks that the numbered events of one wallet arrive once, in order and without gaps. */
export class EventSequence {
  readonly #name: string;
  #first: number | undefined;
  #last = 0;
  /** The earliest event that is known to follow the subscription. */
  #expected = Infinity;

  constructor(name: string) {
    this.#name = name;
  }

  receive(number: number): void {
    if (this.#first !== undefined && number !== this.#last + 1)
      throw createViolation('gapless-events', `${this.#name} received event ${number} after ${this.#last}`);
    this.#first ??= number;
    this.#last = number;
  }

  expect(number: number): void {
    this.#expected = Math.min(this.#expected, number);
  }

  /** @param count The number of the wallet's last event. */
  findMissing(count: number): InvariantViolated | undefined {
    const first = this.#first ?? Infinity;
    if (first <= this.#expected && (first === Infinity || this.#last === count)) return undefined;
    const finding = `received the events ${first} to ${this.#last}, not ${this.#expected} to ${count}`;
    return createViolation('gapless-events', `${this.#name} ${finding}`);
  }
}
