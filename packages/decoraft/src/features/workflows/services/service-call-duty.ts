/**
 * # Service calls of workflows
 *
 * A command may do no I/O. So when a workflow calls a service, its run only records a pending step, and appears in a
 * queue on disk (see `features/workflows/engine/feature.ts`). This folder works through that queue, on the
 * leader:
 *
 * 1. It finds a step that is ready, and calls the service on this node.
 * 2. It appends the outcome to the log, as a `service-reply` entry.
 * 3. Every replica applies that entry, which records the outcome. After a failed attempt, the run sets a
 *    backoff, and the step becomes ready again later. An attempt that has timed out may still succeed. Its result
 *    is then logged too, and the first result in the log completes the step.
 *
 * Nothing in this folder is stored. A new leader finds every step without a logged outcome, and calls its service again
 * with the same idempotency key. That is why a service step runs at least once, and not exactly once.
 *
 * Read the files in this order:
 *
 * 1. This file: starts and stops the work when the leader changes.
 * 2. `service-caller.ts`: finds the ready steps, makes the attempts and logs their outcomes. `testMachine` uses it too.
 * 3. `service-attempt.ts` and `failed-attempt.ts`: decide whether an outcome ends the step, repeats it or
 *    pauses the run.
 * 4. `query-router.ts`: performs query steps, which wait in the same queue.
 * 5. `call-slots.ts`: limits the attempts in flight, for each service and each user, and paces their replies.
 */
import {
  DecoraftError,
  getErrorMessage,
  type Logger,
  type Principal,
  sleep,
  ThrottledLogger,
} from '../../../toolkit/base/index.js';
import type { Duty, HostPorts, RaftNode } from '../../../toolkit/host/index.js';
import { encodeProposal, type MachineId, type Proposal } from '../../../toolkit/protocol/index.js';
import type { RpcServer } from '../../../toolkit/rpc/server/index.js';
import { Workflows } from '../engine/feature.js';
import { ServiceCaller, type ServiceCallerOptions } from './service-caller.js';

/** The pause after a new leader has failed to confirm that its state is current. */
const CATCH_UP_RETRY_MS = 100;

/** The parts of a {@link ServiceCaller} that its group provides. */
type GroupParts = Pick<ServiceCallerOptions, 'isHeld' | 'query'>;

/** Runs a {@link ServiceCaller} while this node leads a group with workflows. */
export class ServiceCallDuty implements Duty {
  readonly #server: RpcServer;
  readonly #ports: HostPorts;
  readonly #logger: Logger;
  readonly #group: GroupParts;
  /** The caller of the current term. `undefined` while this node does not lead. */
  #caller: ServiceCaller | undefined;

  constructor(server: RpcServer, ports: HostPorts, group: GroupParts) {
    this.#group = group;
    this.#server = server;
    this.#ports = ports;
    this.#logger = new ThrottledLogger(ports.logger, ports.clock);
  }

  /** The listener for `CommandListeners.beforeChange`. It lets the leader find a new service step without a scan. */
  readonly noteChange = (machine: MachineId, key: string | undefined): void =>
    this.#caller?.noteChange(machine, key);

  leadershipChanged(node: RaftNode): void {
    this.stopped();
    if (node.isLeader && node.replica.get(Workflows).machines.size > 0) void this.#lead(node);
  }

  maintain(): void {
    this.#caller?.maintain();
  }

  stopped(): void {
    this.#caller?.stop();
    this.#caller = undefined;
  }

  /** Creates the caller for this term, and makes it dispatch whenever it reports work. */
  async #lead(node: RaftNode): Promise<void> {
    const { clock, soon } = this.#ports;
    // The flag starts as true, so that `onWork` schedules nothing before the first dispatch at the end of this method.
    let isDispatchScheduled = true;
    const dispatch = (): void => {
      isDispatchScheduled = false;
      if (this.#caller === caller) this.#dispatch(node, caller);
    };
    const caller = new ServiceCaller({
      workflows: node.replica.get(Workflows),
      server: this.#server,
      clock,
      logger: this.#logger,
      ...this.#group,
      propose: (proposal, principal) => this.#propose(node, proposal, principal),
      onWork() {
        // A command may be running now, and `dispatch` must not read the replica before that command has ended.
        if (!isDispatchScheduled) soon(dispatch);
        isDispatchScheduled = true;
      },
    });
    this.#caller = caller;
    // A new leader may not have applied all entries of earlier terms yet. Its state could then show a step as pending
    // that has ended long ago, and the service would be called again.
    while (this.#caller === caller && !(await hasCaughtUp(node))) await sleep(clock, CATCH_UP_RETRY_MS);
    dispatch();
  }

  #dispatch({ defersWork, replica, snapshots }: RaftNode, caller: ServiceCaller): void {
    // The state is incomplete during the import of a split, and while a snapshot is restored. `maintain` tries again.
    if (!replica.features.ownership.isReady || snapshots.whenRestored()) return;
    // The outcome of a call continues its run, which must not happen before an expected switch.
    if (defersWork) return;
    try {
      caller.dispatch();
    } catch (thrown) {
      this.#logger.log(
        'error',
        `could not read the service steps of workflows; retrying: ${getErrorMessage(thrown)}`,
      );
    }
  }

  /**
   * Appends an entry in the name of the run's starter. So the work of applying the entry counts against that user's
   * account, and the entry carries the user's current quotas.
   */
  async #propose(
    { proposer }: RaftNode,
    proposal: Proposal,
    principal: Principal | undefined,
  ): Promise<void> {
    const caller = principal && { principal, account: this.#server.getAccount(principal) };
    const { outcome } = await proposer.proposeStamped(encodeProposal(proposal), caller, 'steps');
    if (outcome.kind === 'error') throw new DecoraftError(outcome.code, outcome.message);
  }
}

/** Resolves with true once this leader has applied all committed entries, or with false if it cannot confirm that. */
function hasCaughtUp({ reads }: RaftNode): Promise<boolean> {
  return reads.linearize('round', { isAwaited: true }).then(
    () => true,
    () => false,
  );
}
