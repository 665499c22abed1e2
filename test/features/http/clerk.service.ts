import { rpc, RpcService } from 'decoraft';

export class Clerk extends RpcService {
  static override readonly roles = ['user'];

  @rpc greet(name: string): string {
    return `${this.context.principal.id} greets ${name}`;
  }

  @rpc async *count(to: number): AsyncIterable<number> {
    for (let number = 1; number <= Math.min(to, 100); number++) yield number;
  }
}
