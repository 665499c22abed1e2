import { event, rpc, RpcService, sub } from 'decoraft';

/** A service whose members had other names in an earlier build. */
export class Renamed extends RpcService {
  @sub({ was: 'onHello' }) onGreeted = event<() => string>();

  @rpc({ was: 'hello' }) greet(name: string): string {
    this.onGreeted().notify(name);
    return `hello ${name}`;
  }
}
