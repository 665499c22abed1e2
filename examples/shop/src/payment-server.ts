import { createServer, type IncomingMessage, type Server } from 'node:http';
import { json } from 'node:stream/consumers';
import { setTimeout } from 'node:timers/promises';

interface Charge {
  readonly order: string;
  readonly cents: number;
  readonly card: string;
}

/** Stands in for a payment provider, in memory. `POST` charges once for each idempotency key; `GET` lists the charges. */
export function createPaymentServer(): Server {
  const charges = new Map<string, Charge>();

  async function charge(request: IncomingMessage): Promise<number> {
    const key = request.headers['idempotency-key'];
    if (typeof key !== 'string') return 400;
    const body = (await json(request)) as Charge;
    if (body.card === 'tok_slow') await setTimeout(8_000);
    else if (body.card !== 'tok_visa') return 402;
    if (!charges.has(key)) charges.set(key, body);
    return 204;
  }

  return createServer((request, response) => {
    const respond = (status: number) => response.writeHead(status).end();
    if (request.method === 'POST') charge(request).then(respond, () => respond(400));
    else response.end(JSON.stringify([...charges.values()]));
  });
}
