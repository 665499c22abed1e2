import { DecoraftError, getErrorMessage, NO_BYTES, ThrottledLogger } from '../../base/index.js';
import { getNodeName, GROUP_METHOD } from '../../protocol/index.js';
import type { CallContext, Method } from '../../rpc/index.js';
import type { GroupHost } from '../node/group-host.js';
import type { RaftNode } from '../node/raft-node.js';
import { PartsReceiver } from '../peers/large-appends.js';
import { logRejection } from '../peers/peers.js';
import { type AddressedMessage, decodeMessage } from '../peers/raft-messages.js';

/** Receives the Raft messages of other nodes, checks their senders, and passes them to this node. */
export class RaftMessageService {
  readonly methods: readonly Method[] = [
    { kind: 'one-way', name: GROUP_METHOD.step, handle: (payload, call) => this.step(payload, call) },
    {
      kind: 'client-stream',
      name: GROUP_METHOD.stepInParts,
      handle: (header, parts, call) => this.#stepInParts(header, parts, call),
    },
  ];
  readonly #host: GroupHost;
  readonly #parts = new PartsReceiver();
  readonly #rejections: ThrottledLogger;

  constructor(host: GroupHost) {
    this.#host = host;
    this.#rejections = new ThrottledLogger(host.ports.logger, host.ports.clock);
  }

  /** Handles a Raft message of another server, received alone or in a batch for several groups. */
  step(payload: Uint8Array, call: CallContext): void {
    const node = this.#host.servingNode;
    const addressed = this.#decode(payload, call);
    if (!node || !addressed || !this.#accepts(node, addressed)) return;
    const { clocks, disk, firstRun, message, senderAddress, settled } = addressed;
    node.members.recordAddress(message.from, senderAddress);
    this.#host.ports.channels.watch?.noteMessage(node.members.findAddress(message.from) ?? senderAddress);
    node.membership.recordDisk(message.from, disk);
    if (clocks) node.logClock.receive(message, clocks);
    node.health.receive(addressed);
    node.driver.step(message);
    // `settled` is the index that the sender has applied as leader. Ignore it from a deposed leader, which
    // may have applied a call that an operator has skipped since.
    if (!settled || message.term < node.state.term) return;
    if (firstRun) node.verification.expect(settled, firstRun);
    node.containment.receiveAnnouncement(settled);
  }

  /** @param header The message without its entries: checked before this node spends memory on the parts. */
  async #stepInParts(
    header: Uint8Array,
    parts: AsyncIterable<Uint8Array>,
    call: CallContext,
  ): Promise<Uint8Array> {
    const node = this.#host.servingNode;
    const addressed = this.#decode(header, call);
    if (!node || !addressed || !this.#accepts(node, addressed) || addressed.message.term < node.state.term) {
      throw new DecoraftError('PermissionDenied', 'this node accepts no entries from the sender');
    }
    const payload = await this.#parts.join(parts);
    if (payload) this.step(payload, call);
    return NO_BYTES;
  }

  /** Whether the sender, as far as this node can tell, is a member of this cluster with its registered disk. */
  #accepts(node: RaftNode, { cluster, disk, message }: AddressedMessage): boolean {
    const { from } = message;
    if (cluster !== node.cluster) {
      const warning = 'ClusterMismatch: ignored a message from a server of another cluster';
      logRejection(this.#rejections, from, warning, { cluster, own: node.cluster });
      return false;
    }
    if (node.members.isRetired(from)) {
      // Do not warn in a placed group: each move of a replica removes a member that is still running.
      if (!this.#host.findHosts)
        logRejection(this.#rejections, from, 'ignored a message: its sender was removed from the cluster');
      return false;
    }
    if (node.members.isOtherDisk(from, disk)) {
      const warning =
        'ClusterMismatch: ignored a message from a server with another disk than the one registered';
      logRejection(this.#rejections, from, warning, { disk });
      return false;
    }
    return true;
  }

  #decode(payload: Uint8Array, { caller, connection }: CallContext): AddressedMessage | undefined {
    let addressed: AddressedMessage;
    try {
      addressed = decodeMessage(payload);
    } catch (thrown) {
      logRejection(this.#rejections, connection.remoteAddress, 'dropped an unreadable message', {
        reason: getErrorMessage(thrown),
      });
      return undefined;
    }
    caller?.assertIsNode(getNodeName(addressed.message.from));
    return addressed;
  }
}
