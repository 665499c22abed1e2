import {
  DecoraftError,
  getErrorMessage,
  type Logger,
  type Principal,
  sleep,
  ThrottledLogger,
} from '../../base/index.js';
import type { Duty, HostPorts, RaftNode } from '../../host/index.js';
import { encodeProposal, type MachineId, type Proposal } from '../../protocol/index.js';
import type { RpcServer } from '../../rpc/server/index.js';
import { ServiceCaller } from './service-caller.js';

const RETRY_MS = 100;

/** Runs a {@link ServiceCaller} while this node leads a group with workflows. */
export class ServiceSteps implements Duty {
  readonly #server: RpcServer;
  readonly #ports: HostPorts;
  readonly #logger: Logger;
  #caller: ServiceCaller | undefined;

  constructor(server: RpcServer, ports: HostPorts) {
    this.#server = server;
    this.#ports = ports;
    this.#logger = new ThrottledLogger(ports.logger, ports.clock);
  }

  /** See `CommandListeners.beforeChange`. */
  readonly noteChange = (machine: MachineId, key: string | undefined): void =>
    this.#caller?.noteChange(machine, key);

  leadershipChanged(node: RaftNode): void {
    this.stopped();
    if (node.isLeader && node.replica.workflows.machines.size > 0) void this.#lead(node);
  }

  maintain(): void {
    this.#caller?.maintain();
  }

  stopped(): void {
    this.#caller?.stop();
    this.#caller = undefined;
  }

  async #lead(node: RaftNode): Promise<void> {
    const { clock, soon } = this.#ports;
    let isScheduled = true;
    const dispatch = (): void => {
      isScheduled = false;
      if (this.#caller === caller) this.#dispatch(node, caller);
    };
    const caller = new ServiceCaller({
      workflows: node.replica.workflows,
      server: this.#server,
      clock,
      logger: this.#logger,
      propose: (proposal, principal) => this.#propose(node, proposal, principal),
      onWork() {
        if (!isScheduled) soon(dispatch);
        isScheduled = true;
      },
    });
    this.#caller = caller;
    // Until the entries of earlier terms are applied, the state shows steps as pending that have ended long ago.
    while (this.#caller === caller && !(await hasCaughtUp(node))) await sleep(clock, RETRY_MS);
    dispatch();
  }

  #dispatch({ replica, snapshots }: RaftNode, caller: ServiceCaller): void {
    if (replica.split.isImporting || snapshots.whenRestored()) return;
    try {
      caller.dispatch();
    } catch (thrown) {
      this.#logger.log(
        'error',
        `could not read the service steps of workflows; retrying: ${getErrorMessage(thrown)}`,
      );
    }
  }

  /** The entry is the user's own, so the user pays for its work, and it has the current quotas. */
  async #propose(
    { proposer }: RaftNode,
    proposal: Proposal,
    principal: Principal | undefined,
  ): Promise<void> {
    const caller = principal && { principal, account: this.#server.getAccount(principal) };
    const { outcome } = await proposer.proposeStamped(encodeProposal(proposal), caller);
    if (outcome.kind === 'error') throw new DecoraftError(outcome.code, outcome.message);
  }
}

function hasCaughtUp({ reads }: RaftNode): Promise<boolean> {
  return reads.linearize('round', { isAwaited: true }).then(
    () => true,
    () => false,
  );
}
