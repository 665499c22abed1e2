import { rpc, RpcService } from 'decoraft';

export interface Charge {
  readonly idempotencyKey: string;
  readonly booking: string;
  readonly amount: number;
  readonly card: string;
}

export class Declined extends Error {
  readonly code = 'declined';
}

/** Sends a charge to the payment provider. Resolves with an HTTP status; may reject or hang. */
type Post = (charge: Charge, signal: AbortSignal) => Promise<number>;

export class Cashier extends RpcService {
  readonly #post: Post;

  constructor(post: Post) {
    super();
    this.#post = post;
  }

  /** @throws {Declined} */
  @rpc async charge(booking: string, amount: number, card: string): Promise<number> {
    const { idempotencyKey, signal } = this.context;
    const status = await this.#post({ idempotencyKey: idempotencyKey!, booking, amount, card }, signal);
    if (status === 402) throw new Declined('the card was declined');
    if (status !== 200) throw new Error(`the provider has responded with ${status}`);
    return amount;
  }
}
