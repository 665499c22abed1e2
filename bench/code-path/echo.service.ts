import { rpc, RpcService } from 'decoraft';

/** The service of the path `service`. */
export class Echo extends RpcService {
  @rpc echo(text: string): string {
    return text;
  }
}
