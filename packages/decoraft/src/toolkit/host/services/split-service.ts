import { ByteReader, createRefusal, DecoraftError } from '../../base/index.js';
import { decodeProposal, GROUP_METHOD, readFreshness, type SplitInfo } from '../../protocol/index.js';
import { type CallContext, encodeValue, type Method } from '../../rpc/index.js';
import { getLeaderNode, getStartedNode, type GroupHost } from '../node/group-host.js';
import type { AdmissionControllers } from './admission-controller.js';
import type { QueryService } from './query-service.js';

/** Tells clients the children of a split group, and takes the deliveries of its neighbours to the log. */
export class SplitService {
  readonly methods: readonly Method[] = [
    {
      kind: 'unary',
      name: GROUP_METHOD.children,
      handle: (payload, call) =>
        this.#reads.run({ call, payload, count: 1 }, () => this.#describe(payload, call)),
    },
    { kind: 'unary', name: GROUP_METHOD.deliver, handle: (payload) => this.#deliver(payload) },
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
    const { appliedIndex: index, messages, split } = node.replica;
    const { children, settingsIndex } = split.state;
    const partitioned = split.listPartitioned();
    const queues = [messages.progress, split.messageProgress];
    return encodeValue({
      cluster: node.cluster,
      index,
      children,
      settingsIndex,
      partitioned,
      queues,
      links: split.linkProgress,
    } satisfies SplitInfo);
  }

  async #deliver(payload: Uint8Array): Promise<Uint8Array> {
    const node = getLeaderNode(this.#host);
    if (decodeProposal(payload).kind !== 'deliver')
      throw new DecoraftError('InvalidArgument', 'deliver only takes proposals of that kind');
    if (node.replica.machines.activations.semanticsVersion === undefined)
      throw createRefusal('Unavailable', 'the group has not agreed on its machines yet; retry');
    const { outcome } = await node.proposer.proposeStamped(payload);
    if (outcome.kind === 'value') return outcome.value;
    throw new DecoraftError(outcome.code, outcome.message);
  }
}
