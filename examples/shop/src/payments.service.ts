import { rpc, RpcService } from 'decoraft';

export class Declined extends Error {
  readonly code = 'declined';
}

/** Declares no roles, so users reach it only through a checkout. */
export class Payments extends RpcService {
  constructor(private readonly url: string) {
    super();
  }

  /** @throws {Declined} */
  @rpc async charge(order: string, cents: number, card: string): Promise<void> {
    // A request that the provider can never accept would keep its seats locked.
    if (!/^\w{1,64}$/.test(card)) throw new Declined('This card is invalid.');
    const response = await fetch(`${this.url}/charges`, {
      method: 'POST',
      headers: { 'content-type': 'application/json', 'idempotency-key': this.context.idempotencyKey! },
      body: JSON.stringify({ order, cents, card }),
      signal: this.context.signal,
    });
    if (response.status === 402) throw new Declined('Your card was declined.');
    if (!response.ok) throw new Error(`the payment provider has responded with ${response.status}`);
  }
}
