import { DecoraftError, getDetail, hasCode } from '../../toolkit/base/index.js';
import { getClusterFingerprint } from '../../toolkit/host/index.js';
import { groupServiceName, inGroup } from '../../toolkit/protocol/index.js';
import type { Entry } from '../../toolkit/raft/index.js';
import { decodeValue, encodeValue, methodId, serviceId } from '../../toolkit/rpc/index.js';
import { ClusterAdmin, type ClusterAdminOptions, explainMissingFeature } from '../../toolkit/server/index.js';
import { BACKUP_ENTRIES_METHOD } from '../backup/index.js';
import { REPAIR_SERVICE } from './client.js';
import { RepairServiceClient } from './generated/repair-service.client.js';
import type { LinkedRepairProposal, RepairProposal, RepairResult } from './records.js';

/** The requests of `decoraft history repair` to the parts of one group. They need the role `decoraft:admin`. */
export class RepairClient {
  readonly #admin: ClusterAdmin;
  readonly #service: RepairServiceClient;
  /** The nodes that have responded. */
  readonly #addresses: readonly string[];

  /** @throws DecoraftError `ClusterMismatch` unless the group has this ID; like `ClusterAdmin.survey`. */
  static async connect(options: ClusterAdminOptions, clusterId: string): Promise<RepairClient> {
    const admin = new ClusterAdmin(options);
    try {
      const { nodes, view } = await admin.survey();
      const addresses = nodes.filter(({ info }) => info).map(({ address }) => address);
      if (view.cluster === getClusterFingerprint(clusterId)) return new RepairClient(admin, addresses);
      const problem = `the plan is for cluster ${clusterId}, but ${options.addresses[0]} belongs to another`;
      throw new DecoraftError('ClusterMismatch', `${problem}; correct the address, or make a new plan`);
    } catch (thrown) {
      admin.close();
      throw thrown;
    }
  }

  private constructor(admin: ClusterAdmin, addresses: readonly string[]) {
    this.#admin = admin;
    this.#service = new RepairServiceClient(admin, REPAIR_SERVICE);
    this.#addresses = addresses;
  }

  /**
   * Follows the key if a split has moved it. If a response is lost, the repeated request reports `changed`.
   */
  async repair(part: string, repair: LinkedRepairProposal | RepairProposal): Promise<RepairResult> {
    const response = await this.#service.with(inGroup(part)).repair(repair);
    return response.kind === 'moved' ? this.repair(response.group, repair) : response;
  }

  /** Runs `work` while the leader of a part accepts no commands. The leader ends that after a second. */
  async whileHeld(part: string, work: () => Promise<void>): Promise<void> {
    const service = this.#service.with(inGroup(part));
    await service.holdCommands(true);
    await work();
    await service.holdCommands(false);
  }

  /**
   * Returns the committed entries after an index; `undefined` if no node serves them, as after a compaction.
   */
  async readEntries(part: string, after: number): Promise<readonly Entry[] | undefined> {
    const service = serviceId(groupServiceName(part));
    for (const address of this.#addresses) {
      const signal = AbortSignal.timeout(this.#admin.timeoutMs);
      try {
        const channel = await this.#admin.channels.channel(address, { signal });
        const items = channel.stream(service, methodId(BACKUP_ENTRIES_METHOD), encodeValue(after), {
          signal,
        });
        const entries: Entry[] = [];
        for await (const item of items) entries.push(...(decodeValue(item) as Entry[]));
        return entries;
      } catch (thrown) {
        if (hasCode(thrown, 'PermissionDenied', 'Unauthenticated')) throw thrown;
        const lacksMethod = hasCode(thrown, 'Unimplemented') && !getDetail(thrown, 'isAbsent');
        if (lacksMethod) throw explainMissingFeature('backup', thrown);
      }
    }
    return undefined;
  }

  close(): void {
    this.#admin.close();
  }
}
