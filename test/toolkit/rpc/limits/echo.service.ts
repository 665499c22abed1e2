import { event, rpc, RpcService, sub } from 'decoraft';

export class Echo extends RpcService {
  static override readonly roles = ['*'];

  @sub onPrinted = event<(topic: string) => string>();

  /** The calls that have hung so far. */
  hungCount = 0;

  /** With a negative length, hangs until the call is cancelled. */
  @rpc async print(length: number): Promise<string> {
    if (length >= 0) return 'x'.repeat(length);
    const { signal } = this.context;
    this.hungCount += 1;
    return new Promise((resolve) => signal.addEventListener('abort', () => resolve('')));
  }
}
