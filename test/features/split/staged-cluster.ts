import { DELIVER_METHOD, Split } from 'decoraft/internal/features/split';
import { decodeProposal, groupServiceName, isSplitProposal } from 'decoraft/internal/protocol';
import { type Dialer, isPart, methodId, PartJoiner, readFrames, serviceId } from 'decoraft/internal/rpc';
import type { RaftService } from 'decoraft/parts';
import { FaultyLinks } from '../../support/faulty-links.js';
import { SplitCluster } from './support.js';

const DELIVER = methodId(DELIVER_METHOD);

export const CHILD = 'chat--2';

/**
 * - `copy`: the parent has queued its entities, and still serves them.
 * - `hand-over`: the parent has applied the hand-over, and the child has not received it.
 * - `done`: the child has received everything.
 */
export type Stage = 'copy' | 'hand-over' | 'done';

/** Stops a split at a chosen stage, by holding its deliveries back. */
export class StagedCluster extends SplitCluster {
  /** The outgoing connections of each node. */
  readonly links = new Map<string, FaultyLinks>();
  readonly #held: (() => void)[] = [];
  #isBlocked: (from: string, toService: number) => boolean = () => false;

  constructor() {
    super({ snapshotTailEntries: 0 }, { dialer: (id, network) => this.#createDialer(id, network) });
  }

  /** Starts a split of `chat`, and resolves when it has stopped. */
  async splitUntil(stage: Stage): Promise<void> {
    const splitting = [...this.nodes.values()][0]!.splitGroup('chat');
    if (stage === 'done') return void (await this.during(splitting));
    // Its node may be closed.
    splitting.catch(() => undefined);
    await this.continueUntil(stage);
  }

  async continueUntil(stage: Stage): Promise<void> {
    const getStates = (group: string) => this.replicas(group).map((raft) => raft.replica.get(Split).state);
    if (stage === 'done') {
      this.unblock();
      await this.until(
        'the child serves',
        () => getStates(CHILD).some(({ parent, isImporting }) => parent && !isImporting) || undefined,
      );
      return;
    }
    const known = getStates('chat')[0]?.children.length ?? 0;
    const isReached = (): boolean =>
      getStates('chat').some(({ children, copy }) =>
        stage === 'copy' ? copy?.hasBegun && !copy.cursor : children.length > known,
      );
    this.#setBlocked(isReached);
    await this.until(`the split has reached its ${stage}`, isReached);
    this.#isBlocked = () => true;
  }

  /** Lets no delivery pass from one group to another. */
  block(from: string, to: string): void {
    this.#isBlocked = (sender, service) => sender === from && service === serviceId(groupServiceName(to));
  }

  unblock(): void {
    this.#setBlocked(() => false);
  }

  findLeader(group: string): Promise<RaftService> {
    return this.until(`${group} has a leader`, () => this.replicas(group).find(({ isLeader }) => isLeader));
  }

  /** Stops all nodes at once, without a word to each other or to clients. */
  async stopAll(): Promise<void> {
    const ids = [...this.nodes.keys()];
    for (const links of this.links.values()) for (const id of ids) links.refuse(this.address(id));
    for (const id of ids) this.network.sever(this.address(id));
    await this.closeNode(...ids);
  }

  async takeSnapshots(): Promise<void> {
    for (const raft of [...this.replicas('chat'), ...this.replicas(CHILD)])
      await this.during(raft.takeSnapshot());
  }

  #setBlocked(isBlocked: () => boolean): void {
    this.#isBlocked = isBlocked;
    for (const send of this.#held.splice(0)) send();
  }

  #createDialer(id: string, network: Dialer): Dialer {
    const links = new FaultyLinks(network, this.clock);
    this.links.set(id, links);
    return {
      dial: async (...args) => {
        const connection = await links.dial(...args);
        const pass = (whole: Uint8Array, pieces: readonly Uint8Array[]): void => {
          if (this.#hasBlockedDelivery(whole)) this.#held.push(() => pass(whole, pieces));
          else for (const piece of pieces) connection.send(piece);
        };
        // A large delivery travels in parts, and can only be recognized as a whole.
        const joiner = new PartJoiner();
        const parts: Uint8Array[] = [];
        const send = (message: Uint8Array): void => {
          if (!isPart(message)) return pass(message, [message]);
          parts.push(message);
          const whole = joiner.add(message, Infinity);
          if (whole) pass(whole, parts.splice(0));
        };
        return { ...connection, send };
      },
    };
  }

  #hasBlockedDelivery(message: Uint8Array): boolean {
    let isBlocked = false;
    readFrames(message, (frame) => {
      const proposal = frame.kind === 'call' && frame.method === DELIVER && decodeProposal(frame.payload);
      isBlocked ||= proposal && isSplitProposal(proposal) && this.#isBlocked(proposal.group, frame.service);
      return true;
    });
    return isBlocked;
  }
}
