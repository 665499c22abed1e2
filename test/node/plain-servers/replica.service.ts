import { rpc, RpcService } from 'decoraft';

/** One copy of a store with a primary and a backup. Each key is written once. */
export class Replica extends RpcService {
  static readonly service = 'replica';

  /** Outlives the process. */
  disk = new Map<string, string>();
  replicate: (key: string, value: string) => Promise<void> = async () => {};

  @rpc async put(key: string, value: string): Promise<void> {
    this.disk.set(key, value);
    await this.replicate(key, value);
  }

  @rpc copy(key: string, value: string): void {
    this.disk.set(key, value);
  }

  @rpc get(key: string): { value: string | undefined } {
    return { value: this.disk.get(key) };
  }
}
