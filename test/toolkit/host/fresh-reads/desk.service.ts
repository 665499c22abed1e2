import { rpc, RpcService } from 'decoraft';

/** Calls the orders through a connection of its own. */
export class Desk extends RpcService {
  getOrder!: (key: string) => { save(total: number): Promise<void>; read(): Promise<number> };

  @rpc save(key: string, total: number): Promise<void> {
    return this.getOrder(key).save(total);
  }

  @rpc read(key: string): Promise<number> {
    return this.getOrder(key).read();
  }
}
