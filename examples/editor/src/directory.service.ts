import { DecoraftError, rpc, RpcService } from 'decoraft';
import type { ShardRing } from 'decoraft/sharding';

/** Runs on the nodes, because a page may not open a ring. */
export class Directory extends RpcService {
  static readonly service = 'directory';
  static override readonly roles = ['*'];
  ring: ShardRing | undefined;

  @rpc locate(document: string): string {
    if (this.ring?.isCurrent) return this.ring.node(document).address;
    throw new DecoraftError('Unavailable', 'this node does not know the servers at the moment');
  }
}
