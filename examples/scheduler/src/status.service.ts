import { rpc, RpcService } from 'decoraft';
import type { RaftService } from 'decoraft/parts';

export interface NodeStatus {
  readonly id: string;
  readonly isLeader: boolean;
  readonly uptimeSeconds: number;
}

/** Describes the node that receives the call. A service is not replicated, so each node has its own result. */
export class Status extends RpcService {
  static readonly service = 'status';
  readonly #raft: RaftService;

  constructor(raft: RaftService) {
    super();
    this.#raft = raft;
  }

  @rpc describe(): NodeStatus {
    return { id: this.#raft.id, isLeader: this.#raft.isLeader, uptimeSeconds: process.uptime() };
  }
}
