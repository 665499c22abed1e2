import { event, rpc, RpcService, sub } from 'decoraft';

/** Methods whose bodies a test provides. */
export class Feed extends RpcService {
  static override readonly roles = ['*'];

  /** Counts the calls of all methods except `ping`. */
  runCount = 0;
  onFollow: () => AsyncIterable<unknown> = async function* () {};
  onRun: () => Promise<unknown> = async () => {};

  @sub onNews = event<() => number>({ admit: () => this.onRun().then(() => true) });

  @rpc follow(): AsyncIterable<number> {
    this.runCount += 1;
    return this.onFollow() as AsyncIterable<number>;
  }

  @rpc async run(): Promise<void> {
    this.runCount += 1;
    await this.onRun();
  }

  @rpc async upload(values: AsyncIterable<number>): Promise<void> {
    this.runCount += 1;
    await this.onRun();
    for await (const _ of values);
  }

  @rpc ping(): string {
    return 'pong';
  }
}

/** Its streams must end their subscriptions too, although it has no other use for a context. */
export class LeanFeed extends RpcService {
  static override readonly roles = ['*'];

  onFollow: () => AsyncIterable<unknown> = async function* () {};

  override get ignoresContext(): boolean {
    return true;
  }

  @rpc follow(): AsyncIterable<number> {
    return this.onFollow() as AsyncIterable<number>;
  }
}
