import { rpc, RpcService } from 'decoraft';
import { z } from 'zod';

export class Declined extends Error {
  readonly code = 'declined';
  readonly data = { reason: 'no funds' };
}

/** Its behaviour depends on the card: `empty`, `down`, `silent`, or `flaky` for two failures. */
export class Gateway extends RpcService {
  readonly attempts: { card: string; key: string | undefined; user: string; signal: AbortSignal }[] = [];
  isRepaired = false;
  /** Ends the latest silent attempt. */
  respond: (receipt: string) => void = () => undefined;

  /** @throws {Declined} */
  @rpc({ input: [undefined, z.string().min(1)] }) async charge(total: number, card: string): Promise<string> {
    const { idempotencyKey: key, principal, signal } = this.context;
    this.attempts.push({ card, key, user: principal.id, signal });
    const isFlaky = card === 'flaky' && this.attempts.filter((each) => each.key === key).length <= 2;
    if (card === 'empty') throw new Declined('the card was declined');
    if (isFlaky || (card === 'down' && !this.isRepaired)) throw new Error('ECONNRESET at secret.example');
    if (card === 'silent' && !this.isRepaired) return new Promise((resolve) => (this.respond = resolve));
    return `${total} from ${card}`;
  }
}
