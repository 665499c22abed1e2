import { createRefusal, DecoraftError, getErrorMessage, type Wait } from '../../toolkit/base/index.js';
import { getLeaderNode, type RaftNode } from '../../toolkit/host/index.js';
import { type Finding, decodeProposal } from '../../toolkit/protocol/index.js';
import type { Method } from '../../toolkit/rpc/index.js';
import type { Feature, FeaturePart, GroupStatus, Metrics } from '../../toolkit/server/index.js';
import { Split } from './feature.js';

/** Unary, between the leaders of two groups: takes a `DeliverProposal`, and returns a `Receipt`. */
export const DELIVER_METHOD = 'deliver';

/** Lets the placement divide the entities of a group. Needs the feature `pauses`. */
export const split: Feature = { name: Split.feature, state: Split, attach: (group) => new SplitPart(group) };

/** Takes the deliveries of neighbours to the log, and switches a child to the releases that its root runs. */
class SplitPart implements FeaturePart {
  readonly methods: readonly Method[] = [
    { kind: 'unary', name: DELIVER_METHOD, access: 'node', handle: (payload) => this.#deliver(payload) },
  ];
  readonly #group: GroupStatus;
  readonly #split: Split;
  #isFollowing = false;
  /** The reason why the last attempt to follow the root has failed. */
  #obstacle: string | undefined;
  /** See `SplitState.settingsIndex`. */
  #seenSettingsIndex = 0;

  constructor(group: GroupStatus) {
    this.#group = group;
    this.#split = group.replica.get(Split);
  }

  /** Follows the root as soon as its settings have arrived. {@link maintain} repeats an attempt that has failed. */
  applied(): void {
    const { ports, servingNode: node } = this.#group;
    if (!node || this.#split.state.settingsIndex === this.#seenSettingsIndex) return;
    this.#seenSettingsIndex = this.#split.state.settingsIndex;
    ports.soon(() => this.maintain(node));
  }

  maintain(node: RaftNode): void {
    const definitions = node.isLeader ? this.#split.listDefinitionsToCopy() : [];
    if (definitions.length === 0) this.#obstacle = undefined;
    if (definitions.length === 0 || this.#isFollowing) return;
    this.#isFollowing = true;
    void this.#group.service.rollbacks
      .switchTo(node, definitions)
      .catch((thrown: unknown) => (this.#obstacle = getErrorMessage(thrown)))
      .finally(() => (this.#isFollowing = false));
  }

  waits(): readonly Wait[] {
    const details = this.#obstacle;
    return details === undefined ? [] : [{ what: 'its switch to the releases of its root group', details }];
  }

  findProblems(): readonly Finding[] {
    return this.waits().map(({ details, what }) => ({
      code: 'part-waits',
      subject: what,
      message: `${what} fails: ${details}`,
    }));
  }

  measure(out: Metrics): void {
    if (!this.#split.hasNeighbours) return;
    const count = this.#split.state.links.reduce((sum, { outgoing }) => sum + outgoing.length, 0);
    out.gauge(
      'decoraft_split_pending_parts',
      'Pieces of messages, events and copies that wait for another part (shard).',
      count,
    );
  }

  async #deliver(payload: Uint8Array): Promise<Uint8Array> {
    const node = getLeaderNode(this.#group.host);
    if (decodeProposal(payload).kind !== 'split.deliver')
      throw new DecoraftError('InvalidArgument', 'deliver only takes proposals of that kind');
    if (node.replica.machines.activations.semanticsVersion === undefined)
      throw createRefusal('Unavailable', 'the group has not agreed on its machines yet; retry');
    const { outcome } = await node.proposer.proposeStamped(payload);
    if (outcome.kind === 'value') return outcome.value;
    throw new DecoraftError(outcome.code, outcome.message);
  }
}
