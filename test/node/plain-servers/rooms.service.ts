import { event, rpc, RpcService, sub } from 'decoraft';

export interface Move {
  readonly user: string;
  readonly x: number;
  readonly note?: string;
}

type Verdict = boolean | { until: AbortSignal };

export class Rooms extends RpcService {
  static readonly service = 'rooms';

  /** The users whose subscriptions to `onGuarded` have not ended. */
  readonly present = new Set<string>();
  decide: (room: string, user: string) => Verdict | Promise<Verdict> = () => true;
  open: () => AsyncIterable<Uint8Array> | Promise<AsyncIterable<Uint8Array>> = async function* () {};
  work: () => Promise<void> = async () => {};

  @sub({ roles: ['*'] }) onMoved = event<(room: string) => Move>();
  @sub({ roles: ['*'] }) onArea = event<(area: { x: number; y: number }) => number>();
  @sub onClosed = event<() => string>();
  @sub({ roles: ['*'] }) onGuarded = event<(room: string) => number>({ admit: (room) => this.#admit(room) });

  @rpc({ roles: ['*'] }) move(room: string, x: number): string {
    const user = this.context.principal.id;
    this.onMoved(room).notify({ user, x });
    return user;
  }

  @rpc async wait(): Promise<string> {
    await this.work();
    return 'done';
  }

  @rpc async *count(to: number): AsyncGenerator<number> {
    for (let number = 1; number <= to; number++) yield number;
  }

  @rpc download(): AsyncIterable<Uint8Array> {
    return this.open() as AsyncIterable<Uint8Array>;
  }

  /** Returns the number of parts that it has read. */
  @rpc async upload(maxParts: number, parts: AsyncIterable<Uint8Array>): Promise<number> {
    let count = 0;
    if (maxParts > 0) for await (const _ of parts) if (++count === maxParts) break;
    return count;
  }

  @rpc async *echo(maxParts: number, parts: AsyncIterable<Uint8Array>): AsyncGenerator<number> {
    yield await this.upload(maxParts, parts);
  }

  @rpc async sum(values: AsyncIterable<number>): Promise<number> {
    return (await Array.fromAsync(values)).reduce((sum, value) => sum + value, 0);
  }

  #admit(room: string): Verdict | Promise<Verdict> {
    const { principal, signal } = this.context;
    this.present.add(principal.id);
    signal.addEventListener('abort', () => this.present.delete(principal.id));
    return this.decide(room, principal.id);
  }
}
