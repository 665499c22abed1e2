import type { Random } from 'decoraft/internal/base';
import { choose } from 'decoraft/internal/testing';
import type { Charge } from './cashier.service.js';

/** A payment provider that honours idempotency keys. It fails or hangs, before or after it takes the money. */
export class Provider {
  /** By their idempotency keys. */
  readonly charges = new Map<string, Charge>();
  readonly counts = { requests: 0, failed: 0, hung: 0, repeated: 0 };
  readonly #random: Random;

  constructor(random: Random) {
    this.#random = random;
  }

  /** Resolves with an HTTP status, or never. */
  readonly post = async (charge: Charge): Promise<number> => {
    const [{ charges, counts }, random] = [this, this.#random];
    const fault = random() < 0.25 ? choose(random, ['failed', 'failed', 'hung'] as const) : undefined;
    const isDeclined = charge.card === 'empty';
    counts.requests++;
    if (fault) counts[fault]++;
    if (charges.has(charge.idempotencyKey)) counts.repeated++;
    else if (!isDeclined && (!fault || random() < 0.5)) charges.set(charge.idempotencyKey, charge);
    await new Promise((resolve) => fault === 'hung' || setTimeout(resolve, choose(random, [0, 20, 300])));
    if (fault) return 503;
    return isDeclined ? 402 : 200;
  };
}
