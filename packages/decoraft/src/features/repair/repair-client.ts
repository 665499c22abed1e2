import {
  DecoraftError,
  hasCode,
  noopLogger,
  PendingWaits,
  systemClock,
  systemRandom,
} from '../../base/index.js';
import { getClusterFingerprint } from '../../host/index.js';
import {
  encodeProposal,
  GROUP_METHOD,
  groupServiceName,
  type LinkedRepairProposal,
  type RepairProposal,
  type RepairResponse,
  type RepairResult,
} from '../../protocol/index.js';
import type { Entry } from '../../raft/index.js';
import { ChannelPool, decodeValue, encodeValue, methodId, serviceId } from '../../rpc/index.js';
import { BACKUP_ENTRIES_METHOD } from '../backup/backup.js';
import { LeaderClient } from '../group/leader-client.js';
import { ClusterAdmin, type ClusterAdminOptions } from './cluster-admin.js';

type Options = ClusterAdminOptions & { readonly timeoutMs: number };

/** The requests of `decoraft history repair` to the parts of one group. They need the role `decoraft:admin`. */
export class RepairClient {
  readonly #options: Options;
  readonly #channels: ChannelPool;
  readonly #leaders = new Map<string, LeaderClient>();

  /** @throws DecoraftError `ClusterMismatch` unless the group has this ID; like `ClusterAdmin.survey`. */
  static async connect(options: Options, clusterId: string): Promise<RepairClient> {
    const admin = new ClusterAdmin(options);
    const { nodes, view } = await admin.survey().finally(() => admin.close());
    if (view.cluster !== getClusterFingerprint(clusterId)) {
      const problem = `the plan is for cluster ${clusterId}, but ${options.addresses[0]} belongs to another`;
      throw new DecoraftError('ClusterMismatch', `${problem}; correct the address, or make a new plan`);
    }
    const pin = options.addresses.map((address) => address.split('#')[1]).find((one) => one !== undefined);
    const addresses = nodes.filter(({ info }) => info).map(({ address }) => address);
    return new RepairClient({ pin, ...options, addresses });
  }

  private constructor(options: Options) {
    this.#options = options;
    const backoff = { baseMs: 50, maxMs: 500 };
    this.#channels = new ChannelPool({ ...options, clock: systemClock, random: systemRandom, backoff });
  }

  /**
   * Follows the key if a split has moved it. If a response is lost, the repeated request reports `changed`.
   */
  async repair(part: string, repair: LinkedRepairProposal | RepairProposal): Promise<RepairResult> {
    const bytes = await this.#call(part, GROUP_METHOD.repair, encodeProposal(repair));
    const response = decodeValue(bytes) as RepairResponse;
    return response.kind === 'moved' ? this.repair(response.group, repair) : response;
  }

  /** Runs `work` while the leader of a part accepts no commands. The leader ends that after a second. */
  async whileHeld(part: string, work: () => Promise<void>): Promise<void> {
    await this.#call(part, GROUP_METHOD.holdCommands, Uint8Array.of(1));
    await work();
    await this.#call(part, GROUP_METHOD.holdCommands, Uint8Array.of(0));
  }

  /**
   * Returns the committed entries after an index; `undefined` if no node serves them, as after a compaction.
   */
  async readEntries(part: string, after: number): Promise<readonly Entry[] | undefined> {
    const service = serviceId(groupServiceName(part));
    for (const address of this.#options.addresses) {
      const signal = AbortSignal.timeout(this.#options.timeoutMs);
      try {
        const channel = await this.#channels.channel(address, { signal });
        const items = channel.stream(service, methodId(BACKUP_ENTRIES_METHOD), encodeValue(after), {
          signal,
        });
        const entries: Entry[] = [];
        for await (const item of items) entries.push(...(decodeValue(item) as Entry[]));
        return entries;
      } catch (thrown) {
        if (hasCode(thrown, 'PermissionDenied', 'Unauthenticated')) throw thrown;
      }
    }
    return undefined;
  }

  close(): void {
    for (const leader of this.#leaders.values()) leader.close();
    this.#channels.close();
  }

  #call(part: string, method: string, payload: Uint8Array): Promise<Uint8Array> {
    const leader =
      this.#leaders.get(part) ??
      new LeaderClient({
        channels: this.#channels,
        service: serviceId(groupServiceName(part)),
        clock: systemClock,
        waits: new PendingWaits(systemClock, noopLogger),
      });
    this.#leaders.set(part, leader);
    return leader.call(method, payload, this.#options);
  }
}
