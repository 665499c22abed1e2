import { createServer, type IncomingMessage, type Server } from 'node:http';
import { json } from 'node:stream/consumers';
import { setTimeout } from 'node:timers/promises';

interface Charge {
  readonly order: string;
  readonly cents: number;
  readonly card: string;
}

const VALID_CARDS = new Set(['tok_visa', 'tok_slow', 'tok_flaky']);

/** Stands in for a payment provider, in memory. Its methods return HTTP statuses. */
export class FakeProvider {
  /** The charges that have not been refunded. */
  charges: Charge[] = [];
  /** The progress of each charge, by its idempotency key. */
  readonly #requests = new Map<string, 'throttled' | 'pending' | 'charged'>();

  /** Charges once for each idempotency key. */
  async charge(key: string, charge: Charge): Promise<number> {
    const { card } = charge;
    const progress = this.#requests.get(key);
    if (progress === 'charged') return 204;
    if (progress === 'pending') return 409;
    if (card === 'tok_declined') return 402;
    if (!VALID_CARDS.has(card)) return 400;
    if (card === 'tok_flaky' && !progress) {
      this.#requests.set(key, 'throttled');
      return 429;
    }
    this.#requests.set(key, 'pending');
    if (card === 'tok_slow') await setTimeout(8_000, undefined, { ref: false });
    this.charges.push(charge);
    this.#requests.set(key, 'charged');
    // A real provider can also fail after it has taken the money.
    return card === 'tok_flaky' ? 500 : 204;
  }

  refund(order: string): number {
    this.charges = this.charges.filter((charge) => charge.order !== order);
    return 204;
  }
}

/** Serves `POST /charges` and `POST /refunds`. `GET` lists the charges. */
export function createPaymentServer(): Server {
  const provider = new FakeProvider();

  async function post(request: IncomingMessage): Promise<number> {
    const key = request.headers['idempotency-key'];
    if (typeof key !== 'string') return 400;
    const body = (await json(request)) as Charge;
    return request.url === '/refunds' ? provider.refund(body.order) : provider.charge(key, body);
  }

  return createServer((request, response) => {
    const respond = (status: number) => response.writeHead(status).end();
    if (request.method === 'POST') post(request).then(respond, () => respond(400));
    else response.end(JSON.stringify(provider.charges));
  });
}
