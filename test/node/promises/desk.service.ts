import { event, rpc, RpcService, sub } from 'decoraft';
import { PassThrough, type Readable } from 'node:stream';

export class Declined extends Error {
  readonly code = 'declined';
  readonly data = { reason: 'closed' };
}

/** A call that has reached the code of the service. */
export interface Visit {
  readonly signal: AbortSignal;
  /** Lets the call succeed. */
  readonly finish: () => void;
  /** The stream that the method has returned, if any. */
  stream?: Readable;
}

/** Serves every kind of call. A call throws for the ID `declined`, and otherwise lasts until the test finishes it. */
export class Desk extends RpcService {
  static readonly service = 'desk';
  static override readonly roles = ['staff'];

  readonly visits = new Map<string, Visit>();

  /** @throws {Declined} */
  @sub onNews = event<(id: string) => string>({ admit: (id) => this.#admit(id) });

  /** @throws {Declined} */
  @rpc wait(id: string): Promise<string> {
    return this.#enter(id);
  }

  /** @throws {Declined} */
  @rpc list(id: string): AsyncIterable<string> {
    const stream = new PassThrough({ objectMode: true });
    this.#enter(id).then(
      (last) => stream.end(last),
      () => undefined,
    );
    this.visits.get(id)!.stream = stream;
    return stream;
  }

  /** @throws {Declined} */
  @rpc collect(id: string, _items: AsyncIterable<string>): Promise<string> {
    return this.#enter(id);
  }

  #admit(id: string): boolean {
    this.#enter(id).then(
      (last) => this.onNews(id).notify(last),
      () => undefined,
    );
    return true;
  }

  #enter(id: string): Promise<string> {
    if (id === 'declined') throw new Declined('the desk is closed');
    const { signal } = this.context;
    const { promise, reject, resolve } = Promise.withResolvers<string>();
    signal.addEventListener('abort', () => reject(signal.reason));
    this.visits.set(id, { signal, finish: () => resolve('done') });
    return promise;
  }
}
