import { rpc, RpcService } from 'decoraft';
import { Full, Taken } from './seats.machine.js';

export class BoxOffice extends RpcService {
  /** @throws {Taken} For seat 1. */
  @rpc reserve(seat: number): void {
    if (seat === 1) throw new Taken({ by: 'ada', since: new Date(5) });
    throw new Full('a secret');
  }

  /** @throws {Full} Always. */
  @rpc async buy(): Promise<void> {
    await Promise.resolve();
    throw new Full('sold out');
  }

  /** @throws {Full} After the first seat. */
  @rpc async *offers(): AsyncGenerator<number> {
    yield await Promise.resolve(7);
    throw new Full('sold out');
  }
}
