/** The buyers and the checks of bookings, for the swarm and for the drill `checkouts`. */
import { isRejected, type RunStatus } from 'decoraft';
import type { Cluster } from 'decoraft/client';
import { DecoraftError, hasCode, type Random } from 'decoraft/internal/base';
import { choose, integerBetween } from 'decoraft/internal/testing';
import { check, sum } from '../feature.js';
import { PAUSE_MS, PRICE, type VenueState } from './booking.machine.js';
import { BookingClient } from './generated/booking.client.js';
import { VenueClient } from './generated/venue.client.js';
import { Provider } from './provider.js';

export interface Plan {
  readonly calls: readonly ('cancel' | 'pay' | 'start' | 'think')[];
  /** The possible answers, in addition to `taken`. For an empty card, `paid` stands for `declined`. */
  readonly answers: readonly string[];
  /** How long the run waits for `pay`. */
  readonly timeoutMs: number;
}

export interface Order extends Plan {
  readonly id: string;
  readonly venues: string[];
  readonly seat: number;
  readonly card: string;
  /** Whether `start` was acknowledged. */
  hasStarted?: boolean;
  /** `paid`, or the code of the error, once the buyer has received it. */
  answer?: string;
  /** The release that its steps showed at the latest audit. */
  release?: number;
}

export const getCode = ({ code, data }: { code: string; data?: unknown }): string =>
  Object(data).code ?? code;

export class Sales {
  readonly orders: Order[] = [];
  readonly provider: Provider;
  /** A backup may lack a start or a signal, while the provider keeps the charges that have followed. */
  isRestored = false;
  readonly #random: Random;
  readonly #venues: readonly string[];

  constructor(random: Random, venues: number) {
    this.provider = new Provider(random);
    this.#random = random;
    this.#venues = Array.from({ length: venues }, (_, at) => `v${at}`);
  }

  /** The range of seats moves on, so that buyers compete, but no venue sells out. */
  draw(plans: readonly Plan[]): Order {
    const [{ length }, random] = [this.orders, this.#random];
    const order = {
      ...choose(random, plans),
      id: `b${length}`,
      venues: [...new Set([choose(random, this.#venues), choose(random, this.#venues)])],
      seat: Math.floor((8 * length) / this.#venues.length) + integerBetween(random, 0, 7),
      card: random() < 0.1 ? 'empty' : 'visa',
    };
    this.orders.push(order);
    return order;
  }

  /** Makes the calls of an order, and waits for its answer. Rejects if a call fails. */
  async buy(run: BookingClient, order: Order, think: () => Promise<unknown>): Promise<void> {
    const { answers, calls, card, seat, timeoutMs, venues } = order;
    const actions = {
      start: () => run.start(venues, seat, timeoutMs).then(() => (order.hasStarted = true)),
      pay: () => run.pay(card).catch((thrown) => isRejected(thrown, 'run-ended') || Promise.reject(thrown)),
      cancel: () => run.cancel(),
      think,
    };
    for (const call of calls) await actions[call]();
    try {
      await run.result();
      order.answer = 'paid';
    } catch (thrown) {
      if (!hasCode(thrown, 'CommandRejected', 'Cancelled', 'DeadlineExceeded')) throw thrown;
      order.answer = getCode(DecoraftError.from(thrown));
    }
    const possible = answers.map((answer) => (answer === 'paid' && card === 'empty' ? 'declined' : answer));
    check(['taken', ...possible].includes(order.answer), 'answers-fit-calls', JSON.stringify(order));
  }

  /** Compares the runs with the answers, the venues and the provider. Returns the three sums of money. */
  async audit(client: Cluster): Promise<Record<'charged' | 'paid' | 'sold', number>> {
    const bookings = BookingClient.entities(client, 'bookings');
    const venues = VenueClient.entities(client, 'venues');
    const statuses = await readAll(this.orders, ({ id }) => bookings.get(id).status());
    const states = await readAll(this.#venues, (key) => venues.get(key).read());
    const charges = new Map<string, number>();
    for (const { amount, booking } of this.provider.charges.values())
      charges.set(booking, (charges.get(booking) ?? 0) + amount);

    let totalPaid = 0;
    for (const [order, status] of statuses) {
      const own = order.venues.map((key) => states.get(key)!);
      const answer = this.#checkStatus(order, status);
      for (const { steps } of own) checkSteps(order, answer, steps.get(order.id) ?? []);
      const paid = status?.state === 'completed' ? status.result : 0;
      const sold = PRICE * own.filter(({ seats }) => seats.get(order.seat)?.booking === order.id).length;
      const charged = this.isRestored && paid === 0 ? 0 : (charges.get(order.id) ?? 0);
      const finding = `${order.id} has paid ${paid}, has seats for ${sold}, and was charged ${charged}`;
      check(paid === sold && paid === charged, 'paid-is-sold-is-charged', finding);
      totalPaid += paid;
    }
    return {
      paid: totalPaid,
      sold: PRICE * sum(Array.from(states.values(), countSold)),
      charged: sum([...charges.values()]),
    };
  }

  /** Returns the answer of the run; `undefined` if it has not started. */
  #checkStatus(order: Order, status: RunStatus | undefined): string | undefined {
    const finding = JSON.stringify({ ...order, status });
    check(status?.state !== 'running' && status?.state !== 'paused', 'runs-end', finding);
    if (status?.state === 'completed')
      check(status.endedMs >= status.startedMs + PAUSE_MS, 'sleeps-last', finding);
    const answer = status && (status.state === 'completed' ? 'paid' : getCode(status.error));
    const isKept = answer ? answer === (order.answer ?? answer) : !order.hasStarted;
    check(isKept || this.isRestored, 'answers-stay', finding);
    return answer;
  }
}

/** Checks that a venue has run each step once, and that the first and the last are of the same release. */
function checkSteps(order: Order, answer: string | undefined, steps: readonly string[]): void {
  // `all` throws the error of its first branch, so a cancellation may hide a refusal.
  const isRefused = (answer === 'taken' || answer === 'Cancelled') && !steps.includes('reserve');
  const common = [...(isRefused ? [] : ['reserve']), answer === 'paid' ? 'sell' : 'release'];
  order.release = steps[0] === 'greet' ? 2 : 1;
  const expected = order.release === 2 ? ['greet', ...common, 'thank'] : common;
  check(
    steps.join() === (answer ? expected.join() : ''),
    'steps-run-once',
    `${order.id} is ${answer} after [${steps.join()}]`,
  );
}

export function countSold({ seats }: VenueState): number {
  for (const [seat, { booking, isSold }] of seats)
    check(isSold, 'holds-end', `${booking} still holds seat ${seat}`);
  return seats.size;
}

/** Reads a few at a time, to stay below the smallest limit of pending reads. */
export async function readAll<Key, Value>(
  keys: readonly Key[],
  read: (key: Key) => Promise<Value>,
): Promise<Map<Key, Value>> {
  const values = new Map<Key, Value>();
  for (let at = 0; at < keys.length; at += 8)
    await Promise.all(keys.slice(at, at + 8).map(async (key) => values.set(key, await read(key))));
  return values;
}
