import {
  ByteReader,
  ByteWriter,
  DecoraftError,
  hasCode,
  NO_BYTES,
  noopLogger,
  PendingWaits,
  systemClock,
  systemRandom,
} from '../../base/index.js';
import { connect } from '../../client/index.js';
import { PLACEMENT_NAME, type PlacementOverview, PlacementServiceClient } from '../../placement/index.js';
import {
  type AcceptRequest,
  type CallDecision,
  DEFAULT_GROUP,
  encodeProposal,
  type FaultList,
  GROUP_METHOD,
  type GroupFaults,
  type GroupInfo,
  type GroupMember,
  groupServiceName,
  type MachineContents,
  type MachineRemovalRequest,
  type MessageList,
  type MessageSelection,
  type RangeProgress,
  type ReportedCall,
  type RollbackRequest,
  type RollbackStep,
  type StrandedReport,
  type StrandedRequest,
  writeMessageSelection,
} from '../../protocol/index.js';
import { type ChannelOptions, ChannelPool, decodeValue, encodeValue, serviceId } from '../../rpc/index.js';
import { Eraser } from '../erasure/eraser.js';
import type { DataReport, DataSubject, ErasureReport, ExportedData } from '../erasure/report.js';
import { LeaderClient } from '../group/leader-client.js';
import { noteStrandedCalls } from './rollback-preview.js';

export interface ClusterAdminOptions extends ChannelOptions {
  /** Addresses of members, at least one of which must respond. */
  readonly addresses: readonly string[];
  /** `main` by default. */
  readonly group?: string | undefined;
  /** Time limit of each change in milliseconds; 30,000 by default. */
  readonly timeoutMs?: number;
}

/** The response of one node to a survey, or the reason why there is none. */
export interface NodeReport {
  readonly address: string;
  readonly info?: GroupInfo;
  readonly error?: DecoraftError;
}

export interface ClusterSurvey {
  /** The view of the leader or, without one, of the node that has applied the most. */
  readonly view: GroupInfo;
  /** All given addresses, and all members. */
  readonly nodes: readonly NodeReport[];
}

interface MemberFaults {
  readonly id: string;
  /** `undefined` if the member did not respond. */
  readonly list: FaultList | undefined;
}

const INFO_TIMEOUT_MS = 3_000;
/** A part of a split group that is down delays the preview of a rollback by this time. */
const SEARCH_TIMEOUT_MS = 3_000;

const leaderTerm = ({ role, term }: GroupInfo): number => (role === 'leader' ? term : 0);

/**
 * Inspects and changes a running group from outside, as the command line does. Changes go to the leader. They
 * throw `Unavailable` if none confirms them in time, and are safe to repeat.
 */
export class ClusterAdmin {
  readonly #options: ClusterAdminOptions;
  readonly #channels: ChannelPool;
  readonly #client: LeaderClient;
  /** By group. An erasure visits all groups. */
  readonly #leaders = new Map<string, LeaderClient>();
  /** Also applies to the addresses that the cluster reports. */
  readonly #pin: string | undefined;

  constructor(options: ClusterAdminOptions) {
    const clock = systemClock;
    this.#options = options;
    this.#pin = options.addresses.map((address) => address.split('#')[1]).find((pin) => pin !== undefined);
    this.#channels = new ChannelPool({
      pin: this.#pin,
      ...options,
      clock,
      random: systemRandom,
      backoff: { baseMs: 50, maxMs: 500 },
    });
    this.#client = this.#getLeader(options.group ?? DEFAULT_GROUP);
  }

  #getLeader(group: string): LeaderClient {
    const leader =
      this.#leaders.get(group) ??
      new LeaderClient({
        channels: this.#channels,
        service: serviceId(groupServiceName(group)),
        clock: systemClock,
        waits: new PendingWaits(systemClock, noopLogger),
      });
    this.#leaders.set(group, leader);
    return leader;
  }

  /**
   * Queries the given addresses and all members once. Needs no leader.
   *
   * @throws DecoraftError With each node's reason if none responds; `ClusterMismatch` if the given addresses
   *   belong to different clusters.
   */
  async survey(): Promise<ClusterSurvey> {
    const given = await Promise.all(this.#options.addresses.map((address) => this.#query(address)));
    const { cluster, members } = selectView(given);
    const foreign = given.find(({ info }) => info && info.cluster !== cluster);
    if (foreign) {
      const message =
        `${foreign.address} belongs to another cluster than the other addresses; correct the list. ` +
        'After a restore, stop the nodes of the old cluster, and start them with empty directories';
      throw new DecoraftError('ClusterMismatch', message);
    }
    const missing = members.filter(
      ({ address, id }) => !given.some((node) => node.info?.id === id || node.address === address),
    );
    const others = await Promise.all(missing.map(({ address }) => this.#query(address, cluster)));
    const nodes = [...given, ...others];
    return { view: selectView(nodes), nodes };
  }

  /** Lets a learner become a voter when it has caught up. @throws DecoraftError `NotFound` */
  promote(id: string): Promise<void> {
    return this.#change(GROUP_METHOD.promote, new ByteWriter().text(id).finish());
  }

  /**
   * See `RaftService.remove`. Without `force`, throws `InvalidArgument` if no majority of the other voters
   * works.
   */
  remove(id: string, { force = false } = {}): Promise<void> {
    return this.#change(GROUP_METHOD.remove, new ByteWriter().text(id).finish(), (survey) => {
      if (!force) assertMajorityRemains(survey, id);
    });
  }

  /** See `RaftService.transferLeadership`. */
  transferLeadership(to = ''): Promise<void> {
    return this.#change(GROUP_METHOD.transfer, new ByteWriter().text(to).finish(), (survey) => {
      if (to !== '') assertCanLead(survey, to);
    });
  }

  /**
   * Switches an application in this group back to an earlier release, at one entry and without a deployment. It stays
   * there until another release is on all members. The parts of a split group follow a moment later. If the earlier
   * release needs indexes, this returns before they are built, and the switch follows. Cancels a staged release.
   *
   * @returns One step for each selected application; none if the group has no such application, or no deployment.
   * @throws DecoraftError `NotFound` for an unknown release; `InvalidArgument` with the `refusal` of a step, such as
   *   after a migration; `SchemaMismatch` if another member lacks the release.
   */
  async rollBack(request: RollbackRequest = {}): Promise<readonly RollbackStep[]> {
    const { group = DEFAULT_GROUP, timeoutMs = 30_000 } = this.#options;
    const addresses = listReachable(await this.survey());
    const response = await this.#client.call(GROUP_METHOD.rollBack, encodeValue(request), {
      addresses,
      timeoutMs,
    });
    const steps = decodeValue(response) as readonly RollbackStep[];
    if (!request.isDryRun || steps.every(({ from, to }) => from === to)) return steps;
    const search = async (part: string, query: StrandedRequest): Promise<StrandedReport> => {
      const options = { addresses, timeoutMs: SEARCH_TIMEOUT_MS };
      const report = await this.#getLeader(part).call(
        GROUP_METHOD.findStrandedCalls,
        encodeValue(query),
        options,
      );
      return decodeValue(report) as StrandedReport;
    };
    return noteStrandedCalls(steps, { group, rollback: request, search });
  }

  /** Counts what {@link removeMachine} would delete in this part of a group. Throws the same errors. */
  async previewMachineRemoval(name: string): Promise<MachineContents> {
    return decodeValue(await this.#requestRemoval({ name, action: 'preview' })) as MachineContents;
  }

  /**
   * Deletes a machine with its fields, tables, entities, timers and subscriptions. Messages to it become dead
   * letters. The parts of a split group follow a moment later. Safe to repeat. A node can start with a build
   * without the machine once its {@link survey} has it in `removedMachines`, and `isSwitchSaved`.
   *
   * @throws DecoraftError `NotFound` for an unknown machine; `InvalidArgument` for one of Decoraft's own.
   */
  async removeMachine(name: string): Promise<void> {
    await this.#requestRemoval({ name, action: 'remove' });
  }

  /**
   * Lets a removed machine start again without data, once all members register it. In a split group, first
   * wait until all parts have removed it.
   *
   * @throws DecoraftError `NotFound` if the group has never removed such a machine.
   */
  async reuseMachine(name: string): Promise<void> {
    await this.#requestRemoval({ name, action: 'reuse' });
  }

  #requestRemoval(request: MachineRemovalRequest): Promise<Uint8Array> {
    return this.#callLeader(GROUP_METHOD.removeMachine, encodeValue(request));
  }

  /** See `RaftService.holdUpgrades` and `releaseUpgrades`. */
  setUpgradesHeld(isHeld: boolean): Promise<void> {
    return this.#change(GROUP_METHOD.configure, encodeProposal({ kind: 'hold-upgrades', isHeld }));
  }

  /**
   * Stops the timers, the incoming messages and the runs of a machine, until {@link resume}. They wait, and
   * none is lost. The calls of clients and `sessionEnded()` continue. The parts of a split group follow a
   * moment later.
   *
   * @param machine A registered name. By default, all machines that the group runs.
   * @returns The names of all paused machines of the group.
   * @throws DecoraftError `NotFound` for an unknown machine; `InvalidArgument` for a part of a split group.
   */
  pause(machine?: string): Promise<readonly string[]> {
    return this.#setPaused(true, machine);
  }

  /**
   * Ends a {@link pause}, and returns and throws like it. If all members have a newer release, the group
   * switches first.
   */
  resume(machine?: string): Promise<readonly string[]> {
    return this.#setPaused(false, machine);
  }

  async #setPaused(isPaused: boolean, machine: string | undefined): Promise<readonly string[]> {
    const proposal = encodeProposal({ kind: 'pause', isPaused, machine });
    return decodeValue(await this.#callLeader(GROUP_METHOD.pause, proposal)) as readonly string[];
  }

  /**
   * Ends all sessions of a principal, with their subscriptions and locks. The principal can open new ones,
   * unless `isRevoked` refuses it.
   *
   * @returns The number of sessions.
   */
  async endSessions(principal: string): Promise<number> {
    const payload = new ByteWriter().text(principal).finish();
    return new ByteReader(await this.#callLeader(GROUP_METHOD.endSessions, payload)).u32();
  }

  /**
   * Lists the messages and timers that have failed or wait, or the running ranges of `sendEach`. Each part of a split
   * group has its own: pass its name as the option `group`.
   *
   * @throws DecoraftError `InvalidArgument` for an invalid selection.
   */
  async listMessages(selection: MessageSelection): Promise<MessageList> {
    const payload = writeMessageSelection(new ByteWriter(), selection).finish();
    return decodeValue(await this.#callLeader(GROUP_METHOD.listMessages, payload)) as MessageList;
  }

  /**
   * Returns the state of a range of `decoraft machine each`, or `undefined` if this part of the group has no record of it.
   *
   * @internal
   */
  async findRange(chain: number): Promise<RangeProgress | undefined> {
    const payload = new ByteWriter().u53(chain).finish();
    return decodeValue(await this.#callLeader(GROUP_METHOD.findRange, payload)) as RangeProgress | undefined;
  }

  /**
   * Sends dead letters again, after the messages that their receivers already have, or deletes messages for
   * good. Messages that wait need no retry. Selects like {@link listMessages}.
   *
   * @returns The number of selected messages.
   */
  async resolveMessages(action: 'retry' | 'discard', selection: MessageSelection): Promise<number> {
    // With this bound, a repeated request selects no newer message.
    const { count, lastId: to } = await this.listMessages(selection);
    if (count === 0) return 0;
    const proposal = encodeProposal({ kind: 'resolve-messages', action, selection: { ...selection, to } });
    await this.#change(GROUP_METHOD.resolveMessages, proposal);
    return count;
  }

  /**
   * Lists the latest calls that have run out of time, memory or stack, and the call for which the group waits. Calls
   * all members, because a query fails on one node only. Needs no leader.
   */
  async listFaults(): Promise<GroupFaults> {
    const { nodes, view } = await this.survey();
    const members = await Promise.all(
      view.members.map(async (member) => ({ id: member.id, list: await this.#readFaults(member, nodes) })),
    );
    return {
      undecided: members.find(({ id }) => id === view.id)?.list?.undecided,
      failed: mergeFailedCalls(members),
      unreachable: members.filter(({ list }) => !list).map(({ id }) => id),
    };
  }

  /**
   * Ends the wait for the call that {@link listFaults} reports as `undecided`. Resolves when the leader has accepted
   * the decision. An election can still discard it, so check that the wait has ended.
   *
   * @param action `skip` fails the call, **although an earlier leader may have acknowledged it**. `run` runs the call
   *   without limits, so an endless loop blocks the leader until its process is killed.
   * @throws DecoraftError `NotFound` unless the leader waits for a call of the entry `index`.
   */
  decideCall(action: 'skip' | 'run', index: number): Promise<void> {
    return this.#change(GROUP_METHOD.decideCall, encodeValue({ action, index } satisfies CallDecision));
  }

  /**
   * Decides which state a group keeps, if no member has the acknowledged one, or if states differ without a majority.
   * The other members copy it. **Calls that clients have seen succeed may then have another result, or none.** An
   * election can still discard the decision, so check that the group has a leader afterwards.
   *
   * @param index A `divergence.index` or `dispute.index` that {@link survey} reports.
   * @param keep The ID of a running voter; required during a dispute. Default: the one that was right for longest.
   * @throws DecoraftError `NotFound` for another index; `InvalidArgument` for another `keep`; without `keep`,
   *   `Unavailable` while a voter may still reach the acknowledged state.
   */
  acceptState(index: number, keep?: string): Promise<void> {
    return this.#change(GROUP_METHOD.acceptState, encodeValue({ index, keep } satisfies AcceptRequest));
  }

  async #readFaults(member: GroupMember, nodes: readonly NodeReport[]): Promise<FaultList | undefined> {
    const surveyed = nodes.find(({ info }) => info?.id === member.id);
    if (!surveyed) return undefined;
    // The surveyed address may be a node that only relays a placed group, or a forwarded port and the only way in.
    for (const address of new Set([member.address, surveyed.address])) {
      try {
        const response = await this.#client.callOne(
          address,
          GROUP_METHOD.listFaults,
          NO_BYTES,
          INFO_TIMEOUT_MS,
        );
        return decodeValue(response) as FaultList;
      } catch (thrown) {
        if (hasCode(thrown, 'PermissionDenied', 'Cancelled')) throw thrown;
      }
    }
    return undefined;
  }

  /**
   * Lists what {@link erase} would remove, and changes nothing. An entity is searched in the group of this
   * admin. A principal is searched in all groups, which reads every entity once.
   *
   * @throws DecoraftError `NotFound` for an unknown machine; `InvalidArgument`; `PermissionDenied` unless the
   *   caller is an administrator or a backend; `Unavailable` if a group has no leader.
   */
  async findData(subject: DataSubject): Promise<DataReport> {
    return (await this.#openEraser(subject)).find();
  }

  /**
   * Yields the entities, runs, rows and messages of {@link findData}, each as it is when it is read.
   * Each `Secret` appears as `[secret]`, unless you pass `revealsSecrets`.
   *
   * @throws DecoraftError Like {@link findData}; `Moved` if a split overtakes the export, which must start again.
   */
  async *exportData(
    subject: DataSubject,
    options: { readonly revealsSecrets?: boolean } = {},
  ): AsyncGenerator<ExportedData> {
    yield* (await this.#openEraser(subject)).export({ revealsSecrets: options.revealsSecrets === true });
  }

  /**
   * Erases an entity, a run with its children, or all that a principal owns. This cannot be undone: a restore
   * from the continuous backup erases the data again. Runs end without their undos. Resolves when a further
   * search has found nothing. Safe to repeat; `timeoutMs` applies to each of its steps.
   *
   * @throws DecoraftError Like {@link findData}; `Unavailable` if the erasure is incomplete, for example because
   *   the user still writes; errors of the backup's store.
   */
  async erase(subject: DataSubject): Promise<ErasureReport> {
    return (await this.#openEraser(subject)).erase();
  }

  async #openEraser(subject: DataSubject): Promise<Eraser> {
    const { group = DEFAULT_GROUP, timeoutMs = 30_000 } = this.#options;
    const addresses = listReachable(await this.survey());
    const call = async (part: string, request: object): Promise<unknown> => {
      const leader = this.#getLeader(part);
      return decodeValue(
        await leader.call(GROUP_METHOD.erase, encodeValue(request), { addresses, timeoutMs }),
      );
    };
    return new Eraser(subject, { call, clock: systemClock, group, timeoutMs });
  }

  /** Like `DecoraftNode.splitGroup`, but resolves at the start. {@link getPlacement} shows the progress. */
  startSplit(name: string): Promise<readonly string[]> {
    return this.#callPlacement((service) => service.startSplit(name));
  }

  /** See `DecoraftNode.setDraining`. */
  setDraining(id: string, isDraining: boolean): Promise<void> {
    return this.#callPlacement((service) => service.setDraining(id, isDraining));
  }

  /**
   * See `DecoraftNode.getPlacement`. @throws DecoraftError `Unimplemented` without the option `placement`.
   */
  getPlacement(): Promise<PlacementOverview> {
    return this.#callPlacement((service) => service.overview());
  }

  /** Calls the node with the newest table. */
  async #callPlacement<Result>(call: (service: PlacementServiceClient) => Promise<Result>): Promise<Result> {
    const { nodes, view } = await this.survey();
    const { address } = nodes.find(({ info }) => info === view)!;
    const { secret, timeoutMs = 30_000, tls, token, transport } = this.#options;
    const pin = this.#pin === undefined || address.includes('#') ? '' : `#${this.#pin}`;
    const cluster = await connect([address + pin], { secret, tls, token, ...(transport && { transport }) });
    try {
      return await call(
        new PlacementServiceClient(cluster.node(address + pin), PLACEMENT_NAME, { timeoutMs }),
      );
    } finally {
      await cluster.close();
    }
  }

  /** Cancels pending requests and closes the connections. */
  close(): void {
    for (const leader of this.#leaders.values()) leader.close();
    this.#channels.close();
  }

  async #change(method: string, payload: Uint8Array, check?: (survey: ClusterSurvey) => void): Promise<void> {
    await this.#callLeader(method, payload, check);
  }

  /**
   * Surveys first: the given node may be the one that is removed, and a list of two clusters must change
   * neither.
   */
  async #callLeader(
    method: string,
    payload: Uint8Array,
    check?: (survey: ClusterSurvey) => void,
  ): Promise<Uint8Array> {
    const { timeoutMs = 30_000 } = this.#options;
    const survey = await this.survey();
    check?.(survey);
    return this.#client.call(method, payload, { addresses: listReachable(survey), timeoutMs });
  }

  async #query(address: string, cluster?: number): Promise<NodeReport> {
    // A longer timeout also helps with nodes that are overloaded.
    const timeoutMs = Math.max(INFO_TIMEOUT_MS, Math.floor((this.#options.timeoutMs ?? 0) / 10));
    try {
      const response = await this.#client.callOne(address, GROUP_METHOD.info, NO_BYTES, timeoutMs);
      const info = decodeValue(response) as GroupInfo;
      if (info.cluster === (cluster ?? info.cluster)) return { address, info };
      return { address, error: new DecoraftError('ClusterMismatch', 'the node belongs to another cluster') };
    } catch (thrown) {
      return { address, error: DecoraftError.from(thrown) };
    }
  }
}

function listReachable({ nodes }: ClusterSurvey): string[] {
  return nodes.filter(({ info }) => info).map(({ address }) => address);
}

function mergeFailedCalls(members: readonly MemberFaults[]): readonly ReportedCall[] {
  const logged = new Map<string, ReportedCall>();
  const local: ReportedCall[] = [];
  for (const { id, list } of members) {
    for (const call of list?.failed ?? []) {
      const { args, index, key, method, user } = call;
      if (index === undefined) local.push({ ...call, node: id });
      else logged.set(JSON.stringify([index, method, key, user, args]), call);
    }
  }
  return [...logged.values(), ...local].toSorted((left, right) => right.timeMs - left.timeMs);
}

function selectView(nodes: readonly NodeReport[]): GroupInfo {
  const [view] = nodes
    .flatMap(({ info }) => info ?? [])
    .toSorted(
      (left, right) => leaderTerm(right) - leaderTerm(left) || right.appliedIndex - left.appliedIndex,
    );
  if (view) return view;
  const cause = nodes.find(({ error }) => error?.code !== 'Unavailable')?.error;
  const reasons = nodes.map(({ address, error }) => `\n  ${address}: ${error?.message}`).join('');
  throw new DecoraftError(cause?.code ?? 'Unavailable', `no node reported its status${reasons}`, { cause });
}

/**
 * Removing a healthy voter while another one is down can stop the group, which then cannot undo the change.
 */
function assertMajorityRemains({ nodes, view }: ClusterSurvey, id: string): void {
  const voters = view.members.filter(({ role }) => role !== 'learner').map((voter) => voter.id);
  const remaining = voters.filter((voter) => voter !== id);
  const down = remaining.filter((voter) => !nodes.some(({ info }) => info?.id === voter && info.leader));
  if (remaining.length === voters.length || down.length === 0 || 2 * down.length < remaining.length) return;
  throw new DecoraftError(
    'InvalidArgument',
    `without ${id}, no majority of the voters would work; first repair or remove ${down.join(', ')}, or pass --force to \`decoraft member remove\``,
  );
}

/** Commands pause during each attempt, so none is made for a node that is down or sick. */
function assertCanLead({ nodes, view }: ClusterSurvey, id: string): void {
  if (nodes.some(({ info }) => info?.id === id && info.isSick))
    throw new DecoraftError('Unavailable', `the disk of ${id} is full or slow; choose another voter`);
  const voters = view.members.filter(({ role }) => role === 'voter').map((voter) => voter.id);
  const able = voters.filter((voter) => nodes.some(({ info }) => info?.id === voter));
  if (able.includes(id)) return;
  throw new DecoraftError(
    'InvalidArgument',
    `${id} is not a voter that responds; choose one of ${able.join(', ')}`,
  );
}
