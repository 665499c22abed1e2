import { rpc, RpcService } from '../../toolkit/service/index.js';
import type { LeaderReport, NodeLabel, PlacementOverview } from './records.js';

/** Implemented by the placement of a node. */
export interface PlacementHost {
  readonly label: NodeLabel;
  reportLeaders(): Promise<readonly LeaderReport[]>;
  getOverview(): Promise<PlacementOverview>;
  startSplit(name: string): Promise<readonly string[]>;
  setDraining(node: string, isDraining: boolean): Promise<void>;
}

/** Shows and changes the placement, on any node. */
export class PlacementService extends RpcService {
  static override readonly roles = ['decoraft:admin'];

  readonly #host: PlacementHost;

  constructor(host: PlacementHost) {
    super();
    this.#host = host;
  }

  /** The leader of `main` calls this every second, to find the nodes that are up. */
  @rpc label(): NodeLabel {
    return this.#host.label;
  }

  /** Lists the placed groups that this node leads. */
  @rpc leaders(): Promise<readonly LeaderReport[]> {
    return this.#host.reportLeaders();
  }

  /** Combines this node's copy of the table with the reports of all nodes. Needs no leader. */
  @rpc overview(): Promise<PlacementOverview> {
    return this.#host.getOverview();
  }

  /** See `DecoraftNode.splitGroup`, but does not wait for the end. @returns The names of the new groups. */
  @rpc startSplit(name: string): Promise<readonly string[]> {
    return this.#host.startSplit(name);
  }

  @rpc setDraining(node: string, isDraining: boolean): Promise<void> {
    return this.#host.setDraining(node, isDraining);
  }
}
