import { event, rpc, RpcService, sub } from 'decoraft';

/** The earlier build of {@link Renamed}. */
export class Original extends RpcService {
  @sub onHello = event<() => string>();

  @rpc hello(name: string): string {
    return name;
  }
}

export class Renamed extends RpcService {
  @sub({ was: 'onHello' }) onGreeted = event<() => string>();

  @rpc({ was: 'hello' }) greet(name: string): string {
    this.onGreeted().notify(name);
    return `hello ${name}`;
  }
}
