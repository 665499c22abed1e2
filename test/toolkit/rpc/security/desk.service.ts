import { rpc, RpcService } from 'decoraft';

export class Desk extends RpcService {
  @rpc({ roles: ['editor'] }) open(drawer: string): string {
    return `${this.context.principal.id} opens ${drawer}`;
  }
}
