import { DecoraftError, sleep } from '../../base/index.js';
import { acceptState, collectFaults } from '../../host/index.js';
import {
  ADMIN_SERVICE,
  checkGroupLimits,
  checkMessageSelection,
  getNodeName,
  type GroupFaults,
  type GroupLimits,
  inGroup,
  type MachineContents,
  type MessageList,
  type MessageSelection,
  type RangeProgress,
  type RollbackRequest,
  type RollbackStep,
  type StrandedReport,
  type StrandedRequest,
} from '../../protocol/index.js';
import type { Method } from '../../rpc/index.js';
import { rpc } from '../../service/index.js';
import { AdminServiceClient } from './generated/admin-service.client.js';
import type { TimeAdvance } from './log-time-keeper.js';
import { type OperatorRequest, OperatorService } from './operator-service.js';
import { refuseUndeclared } from './refuse-undeclared.js';
import { noteStrandedCalls } from './rollback-preview.js';

/** A part of a split group that is down delays the preview of a rollback by this time. */
const SEARCH_TIMEOUT_MS = 3_000;

export interface ChangeOptions {
  /** Skips the check that the change is safe. */
  readonly force?: boolean | undefined;
}

/**
 * The methods that operators have for every group. Unless noted otherwise, they need a leader, and are safe to repeat.
 */
export class AdminService extends OperatorService {
  static override readonly roles = ['decoraft:admin'];

  /** People write these arguments. If a misspelt condition were dropped, it would select all messages. */
  override get methods(): readonly Method[] {
    return super.methods.map(refuseUndeclared);
  }

  /** Lets a learner become a voter when it has caught up. Fails with `NotFound` for an unknown member. */
  @rpc async promote(id: string): Promise<void> {
    await this.request.leader.membership.promote(id);
  }

  /**
   * Removes a member for good. A leader first transfers its leadership. Fails with `InvalidArgument` for the last voter
   * and, without `force`, if no majority of the other voters responds.
   */
  @rpc async remove(id: string, options?: ChangeOptions): Promise<void> {
    const { request } = this;
    if (!options?.force) await assertMajorityRemains(request, id);
    await request.leader.membership.remove(id);
  }

  /**
   * Makes another voter the leader, by default the one that can serve first. Fails with `InvalidArgument` if it cannot
   * lead, is sick or catching up, or, without `force`, does not respond.
   */
  @rpc async transferLeadership(to?: string, options?: ChangeOptions): Promise<void> {
    const { request } = this;
    if (to !== undefined && !options?.force) await assertCanLead(request, to);
    await request.leader.leadership.transfer(to);
  }

  /** Changes the limits of what the group keeps for its clients. Omitted limits stay unchanged. */
  @rpc async configure(limits: Partial<GroupLimits>): Promise<void> {
    const { leader } = this.request;
    leader.replica.assertRoot('have its own limits');
    await leader.proposer.proposeOwn({
      kind: 'configure',
      onlyFirst: false,
      limits: checkGroupLimits(limits),
    });
  }

  /**
   * Ends all sessions of a principal, with their subscriptions and locks. The principal can open new ones, unless
   * `isRevoked` refuses it. Each part of a split group has brief sessions of its own, and needs its own call.
   *
   * @returns The number of sessions.
   */
  @rpc endSessions(principal: string): Promise<number> {
    return this.request.group.service.sessions.endSessions(principal);
  }

  /**
   * Advances the log time of this part of a group to the clocks of the majority, if it is more than a minute late.
   * So that no lease ends early, the part first runs no commands, timers and messages for `longestLeaseMs`. Repeat the
   * call while it returns `waiting`: after 10 s without a call, the part continues with its late time.
   *
   * @param longestLeaseMs The longest time for which a client may rely on a timer or deadline, from 0 to 3,600,000.
   *   Fails with `InvalidArgument` otherwise.
   */
  @rpc async advanceTime(longestLeaseMs: number): Promise<TimeAdvance> {
    const { request } = this;
    const state = await request.group.logTime.advance(request.leader, longestLeaseMs, request.caller);
    if (state.kind === 'advanced') request.audit(`an operator has advanced the log time by ${state.byMs} ms`);
    return state;
  }

  /** While upgrades are held, all machines keep their releases, so that a new build can still be rolled back. */
  @rpc async setUpgradesHeld(isHeld: boolean): Promise<void> {
    const { leader } = this.request;
    leader.replica.assertRoot('hold upgrades');
    await leader.proposer.proposeOwn({ kind: 'hold-upgrades', isHeld });
  }

  /**
   * Switches an application back to an earlier release, at one entry and without a deployment. It stays there until
   * another release is on all members. The parts of a split group follow a moment later. If the earlier release needs
   * indexes, this returns before they are built, and the switch follows. Cancels a staged release.
   *
   * Fails with `NotFound` for an unknown release; with `InvalidArgument` and the `refusal` of a step, such as after a
   * migration; and with `SchemaMismatch` if another member lacks the release.
   *
   * @returns One step for each selected application; none if the group has no such application, or no deployment.
   */
  @rpc async rollBack(request?: RollbackRequest): Promise<readonly RollbackStep[]> {
    const { caller, group } = this.request;
    const steps = await group.service.rollbacks.rollBack(request ?? {}, caller);
    if (!request?.isDryRun || steps.every(({ from, to }) => from === to)) return steps;
    const admin = new AdminServiceClient(group.leaders, ADMIN_SERVICE, { timeoutMs: SEARCH_TIMEOUT_MS });
    const search = (part: string, query: StrandedRequest) =>
      admin.with(inGroup(part)).findStrandedCalls(query);
    return noteStrandedCalls(steps, { group: group.group, rollback: request, search });
  }

  /** Counts the waiting timers and messages that a rollback would fail, in one part. A dry run of `rollBack` calls it. */
  @rpc findStrandedCalls(request: StrandedRequest): Promise<StrandedReport> {
    return this.request.group.service.rollbacks.findStranded(request);
  }

  /** Counts what `removeMachine` would delete in this part of a group. Fails with the same errors. */
  @rpc async previewMachineRemoval(name: string): Promise<MachineContents> {
    const { reads, replica } = this.request.leader;
    await reads.linearize();
    return replica.removals.countContents(name);
  }

  /**
   * Deletes a machine with its fields, tables, entities, timers and subscriptions. Messages to it become dead letters.
   * The parts of a split group follow a moment later. A node can start with a build without the machine once its
   * survey has it in `removedMachines`, and `isSwitchSaved`.
   *
   * Fails with `NotFound` for an unknown machine, and with `InvalidArgument` for one of Decoraft's own.
   */
  @rpc async removeMachine(name: string): Promise<void> {
    const { request } = this;
    request.leader.replica.assertRoot('remove machines');
    await request.propose({ kind: 'remove-machine', name });
    request.audit(`an operator has removed machine ${name} with its data`);
  }

  /**
   * Lets a removed machine start again without data, once all members register it. In a split group, first wait until
   * all parts have removed it. Fails with `NotFound` if the group has never removed such a machine.
   */
  @rpc async reuseMachine(name: string): Promise<void> {
    const { request } = this;
    request.leader.replica.assertRoot('reuse machines');
    await request.propose({ kind: 'reuse-machine', name });
    request.audit(`an operator has allowed a new machine ${name}`);
  }

  /** Lists the messages and timers that have failed or wait, or the running ranges of `sendEach`. Each part has its own. */
  @rpc async listMessages(selection: MessageSelection): Promise<MessageList> {
    const { reads, replica, snapshots } = this.request.leader;
    checkMessageSelection(selection);
    if (!reads.hasCaughtUp) await reads.linearize();
    await snapshots.whenRestored();
    return replica.messages.list(selection);
  }

  /** Returns the state of a range of `decoraft machine each`, or `undefined` if this part has no record of it. */
  @rpc async findRange(chain: number): Promise<RangeProgress | undefined> {
    const { reads, replica, snapshots } = this.request.leader;
    if (!reads.hasCaughtUp) await reads.linearize();
    await snapshots.whenRestored();
    return replica.messages.ranges.findProgress(chain);
  }

  /**
   * Sends dead letters again, after the messages that their receivers already have, or deletes messages for good.
   * Messages that wait need no retry.
   *
   * @param selection Set `to`, so that a repeated call selects no newer message.
   * @returns The number of selected messages.
   */
  @rpc async resolveMessages(action: 'retry' | 'discard', selection: MessageSelection): Promise<number> {
    const { request } = this;
    const { count, lastId, records } = await this.listMessages(selection);
    // The arguments may be secret.
    const { command, id, key, sender } = records[0] ?? {};
    request.audit(`an operator requests to ${action} ${count} message(s)`, {
      first: { id, sender, command, key },
      lastId,
    });
    await request.leader.proposer.proposeOwn({ kind: 'resolve-messages', action, selection });
    return count;
  }

  /**
   * Lists the latest calls that have run out of time, memory or stack, and the call for which the group waits. Calls all
   * members, because a query fails on one node only. Needs no leader.
   */
  @rpc listFaults(): Promise<GroupFaults> {
    return collectFaults(this.request.group.host);
  }

  /**
   * Ends the wait for the call that `listFaults` reports as `undecided`. Returns when the leader has accepted the
   * decision. An election can still discard it, so check that the wait has ended. Fails with `NotFound` unless the
   * leader waits for a call of the entry `index`.
   *
   * @param action `skip` fails the call, **although an earlier leader may have acknowledged it**. `run` runs the call
   *   without limits, so an endless loop blocks the leader until its process is killed.
   */
  @rpc decideCall(action: 'skip' | 'run', index: number): void {
    this.request.leader.containment.inquiries.decide({ action, index });
    this.request.audit(`an operator has decided to ${action} a call`, { index });
  }

  /**
   * Decides which state a group keeps, if no member has the acknowledged one, or if states differ without a majority.
   * The other members copy it. **Calls that clients have seen succeed may then have another result, or none.** An
   * election can still discard the decision, so check that the group has a leader afterwards.
   *
   * Fails with `NotFound` for another index, and with `InvalidArgument` for another `keep`. Without `keep`, it fails
   * with `Unavailable` while a voter may still reach the acknowledged state.
   *
   * @param index A `divergence.index` or `dispute.index` of the survey.
   * @param keep The ID of a running voter; required during a dispute. Default: the one that was right for longest.
   */
  @rpc acceptState(index: number, keep?: string): Promise<void> {
    const { caller, group } = this.request;
    return acceptState(group.host, { index, keep }, caller?.principal.id);
  }
}

/** Removing a healthy voter while another one is down can stop the group, which then cannot undo the change. */
async function assertMajorityRemains(request: OperatorRequest, id: string): Promise<void> {
  const voters = await listVoters(request);
  const remaining = voters.filter(({ name }) => name !== id);
  const down = remaining.filter(({ isSilent }) => isSilent).map(({ name }) => name);
  if (remaining.length === voters.length || down.length === 0 || 2 * down.length < remaining.length) return;
  throw new DecoraftError(
    'InvalidArgument',
    `without ${id}, no majority of the voters would work; first repair or remove ${down.join(', ')}, or pass --force to \`decoraft member remove\``,
  );
}

/** Commands pause during each attempt, so none is made for a node that is down. */
async function assertCanLead(request: OperatorRequest, id: string): Promise<void> {
  const able = (await listVoters(request)).filter(({ isSilent }) => !isSilent).map(({ name }) => name);
  if (able.includes(id)) return;
  throw new DecoraftError(
    'InvalidArgument',
    `${id} is not a voter that responds; choose one of ${able.join(', ')}`,
  );
}

async function listVoters(request: OperatorRequest) {
  const list = () => {
    const { health, id: ownId, voters } = request.leader;
    return voters.map((id) => ({
      name: getNodeName(id),
      isSilent: id !== ownId && health.getCondition(id) === 'silent',
    }));
  };
  // A new leader may not have received the first responses yet.
  const { ports, settings } = request.group;
  if (list().some(({ isSilent }) => isSilent))
    await sleep(ports.clock, settings.electionTicks * settings.tickMs);
  return list();
}
