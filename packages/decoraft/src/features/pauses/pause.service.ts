import { withTimeout } from '../../toolkit/base/index.js';
import { type OperatorRequest, OperatorService } from '../../toolkit/server/index.js';
import { rpc } from '../../toolkit/service/index.js';
import { hasData } from './has-data.js';
import { type PauseProposal, Pauses } from './pauses.js';

/** Below the time after which a caller repeats its request. */
const MAX_SWITCH_WAIT_MS = 1_000;
const timedOut = () => new Error('a node does not respond');

export interface PauseState {
  readonly name: string;
  readonly isPaused: boolean;
}

/** Stops and continues the background work of the machines in a group. */
export class PauseService extends OperatorService {
  static override readonly roles = ['decoraft:admin'];

  /** Lists the machines that can be paused, by name. Any member responds, from the entries that it has applied. */
  @rpc list(): readonly PauseState[] {
    const { names, pausable } = this.request.member.replica.get(Pauses);
    return pausable.map((name) => ({ name, isPaused: names.includes(name) }));
  }

  /** Whether a machine has an entity, a row, a timer or a changed field in this part. An import pauses no such machine. */
  @rpc async hasData(machine: string): Promise<boolean> {
    const { reads, replica, snapshots } = this.request.leader;
    await reads.linearize();
    await snapshots.whenRestored();
    return hasData(replica, machine);
  }

  /**
   * Stops the timers, the incoming messages and the runs of a machine, until `resume`. They wait, and none is lost. The
   * calls of clients and `sessionEnded()` continue, but queues and cron jobs hand out no work.
   * The parts of a split group follow a moment later.
   *
   * Fails with `NotFound` for an unknown machine, and with `InvalidArgument` in a part of a split group.
   *
   * @param machine A registered name. By default, all machines that the group runs.
   * @returns The names of all paused machines of the group.
   */
  @rpc async pause(machine?: string): Promise<readonly string[]> {
    const { request } = this;
    const { isHeldCopy, pausable } = request.leader.replica.get(Pauses);
    // An entry for all machines replaces the whole order, and would thereby release a held copy.
    const selected = machine === undefined && isHeldCopy ? pausable : [machine];
    let paused: readonly string[] = [];
    for (const each of selected)
      paused = await propose(request, { kind: 'pauses.set', isPaused: true, machine: each });
    return paused;
  }

  /**
   * Ends a `pause`, and returns and fails like it. If all members have a newer release, the group switches first.
   * Without a machine, it also releases a restored copy.
   */
  @rpc async resume(machine?: string): Promise<readonly string[]> {
    const { request } = this;
    const { ports, service } = request.group;
    // An operator resumes right after deploying the correction, which the leader may not have noticed yet.
    const switching = service.upgrades.trySwitch(request.leader);
    await withTimeout(ports.clock, MAX_SWITCH_WAIT_MS, switching, timedOut).catch(() => undefined);
    return propose(request, { kind: 'pauses.set', isPaused: false, machine });
  }
}

function propose(request: OperatorRequest, proposal: PauseProposal): Promise<readonly string[]> {
  request.leader.replica.assertRoot('pause or resume machines');
  request.audit(
    `an operator requests to ${proposal.isPaused ? 'pause' : 'resume'} ${proposal.machine ?? 'all machines'}`,
  );
  return request.propose(proposal);
}
