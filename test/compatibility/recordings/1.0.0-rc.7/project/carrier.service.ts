import { rpc, RpcService } from 'decoraft';

export class Carrier extends RpcService {
  static readonly service = 'carrier';

  @rpc quote(): string {
    return 'by post';
  }
}
