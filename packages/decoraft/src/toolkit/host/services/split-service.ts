import { ByteReader } from '../../base/index.js';
import { GROUP_METHOD, readFreshness, type SplitInfo } from '../../protocol/index.js';
import { type CallContext, encodeValue, type Method } from '../../rpc/index.js';
import { getStartedNode, type GroupHost } from '../node/group-host.js';
import type { AdmissionControllers } from './admission-controller.js';
import type { QueryService } from './query-service.js';

/** Tells clients the children of a split group, and the progress of its messages. */
export class SplitService {
  readonly methods: readonly Method[] = [
    {
      kind: 'unary',
      name: GROUP_METHOD.children,
      handle: (payload, call) =>
        this.#reads.run({ call, payload, count: 1 }, () => this.#describe(payload, call)),
    },
  ];
  readonly #host: GroupHost;
  readonly #queries: QueryService;
  readonly #reads: AdmissionControllers['reads'];

  constructor(host: GroupHost, queries: QueryService, { reads }: AdmissionControllers) {
    this.#reads = reads;
    this.#host = host;
    this.#queries = queries;
  }

  async #describe(payload: Uint8Array, call: CallContext): Promise<Uint8Array> {
    const node = getStartedNode(this.#host);
    await this.#queries.waitUntilFresh(node, { ...readFreshness(new ByteReader(payload)), calls: [] }, call);
    await node.snapshots.whenRestored();
    return encodeValue({ ...node.replica.describeSplit(), cluster: node.cluster } satisfies SplitInfo);
  }
}
